package edge

import (
	"context"
	"slices"
	"strings"

	"tiercel/cluster/model"
	"tiercel/messages"
)

func (c *Client) describeVolume(ctx context.Context, volume uint64) (*messages.DescribeVolumesReply, error) {
	return consult[*messages.DescribeVolumesReply](ctx, c, "read", &messages.DescribeVolumes{
		Header: &messages.Header{}, Volumes: []uint64{volume},
	})
}

// stranded replaces the error of a read if the master has not heard from any worker with an undamaged copy either.
// Clients do not retry that error.
func stranded(err error, row *messages.VolumeRow, silent []string) error {
	var down []string
	for _, m := range row.GetMembers() {
		if slices.Contains(silent, m.Node) {
			down = append(down, m.Node)
		} else if !m.Damaged {
			return err
		}
	}
	if len(down) == 0 || model.CodeOf(err) != model.CodeUnavailable {
		return err
	}
	remedy := "start that worker"
	if model.Tier(row.Tier) == model.TierRebuildable {
		remedy += ", store the file again, or delete it with 'tiercel replication drop'"
	}
	return model.Errorf(model.CodeUnavailable, "read", "this tier %d file needs %s, which is down; %s",
		row.Tier, strings.Join(down, " or "), remedy).
		With("workers", strings.Join(down, ",")).With(model.DetailReason, model.ReasonStranded)
}
