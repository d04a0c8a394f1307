package edge

import (
	"context"
	"fmt"
	"slices"
	"strings"

	"tiercel/cluster/model"
	"tiercel/cluster/replication"
	"tiercel/messages"
)

func (c *Client) describeVolume(ctx context.Context, volume uint64) (*messages.DescribeVolumesReply, error) {
	return consult[*messages.DescribeVolumesReply](ctx, c, "read", &messages.DescribeVolumes{
		Header: &messages.Header{}, Volumes: []uint64{volume},
	})
}

// stranded replaces the error of a read if the master does not hear from enough undamaged members either.
// Clients do not retry that error.
func stranded(err error, row *messages.VolumeRow, silent []string) error {
	var down []string
	for _, m := range row.GetMembers() {
		if slices.Contains(silent, m.Disk) {
			down = append(down, m.Disk)
		}
	}
	readable := row.Tolerates(func(m *messages.VolumeMember) bool {
		return replication.Filled(m) && !m.Damaged && !slices.Contains(silent, m.Disk)
	}) >= 0
	if readable || len(down) == 0 || model.CodeOf(err) != model.CodeUnavailable {
		return err
	}
	remedy := "start that worker"
	if model.Tier(row.Tier) == model.TierRebuildable {
		remedy += ", store the file again, or delete it with 'tiercel replication drop'"
	}
	needs := strings.Join(down, " or ") + ", which is down; " + remedy
	if s := row.Scheme(); s.Coded() {
		needs = fmt.Sprintf("%d of its %d fragments; start the workers that are down: %s", s.Data(), s.Fragments(),
			strings.Join(down, ", "))
	}
	return model.Errorf(model.CodeUnavailable, "read", "this tier %d file needs %s", row.Tier, needs).
		With("workers", strings.Join(down, ",")).With(model.DetailReason, model.ReasonStranded)
}
