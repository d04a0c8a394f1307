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

// stranded replaces the unavailable error of a read if too few complete, undamaged members are outside of silent: the
// workers whose reports to the master are overdue, and the missing disks. The new error names what to bring back, and
// clients do not retry it.
func stranded(err error, row *messages.VolumeRow, silent []string) error {
	var down []string
	for _, m := range row.GetMembers() {
		if isAmong(silent, m.Disk) {
			down = append(down, m.Disk)
		}
	}
	// Tolerates is negative if the members that pass are too few for a read. If enough are left, or none is down, the
	// failure may be temporary, and the original error lets the client retry.
	readable := row.Tolerates(func(m *messages.VolumeMember) bool {
		return replication.Filled(m) && !m.Damaged && !isAmong(silent, m.Disk)
	}) >= 0
	if readable || len(down) == 0 || model.CodeOf(err) != model.CodeUnavailable {
		return err
	}
	remedy := "start that worker"
	// The worker still reports, so only its disk is missing.
	if !slices.Contains(silent, messages.NodeOf(down[0])) {
		remedy = "mount that disk"
	}
	// Files of this tier can be rebuilt from their source, so giving them up is an option.
	if model.Tier(row.Tier) == model.TierRebuildable {
		remedy += ", store the file again, or delete it with 'tiercel cluster replication drop'"
	}
	needs := strings.Join(down, " or ") + ", which is down; " + remedy
	if s := row.Scheme(); s.Coded() {
		needs = fmt.Sprintf("%d of its %d fragments; start the workers that are down: %s", s.Data(), s.Fragments(),
			strings.Join(down, ", "))
	}
	return model.Errorf(model.CodeUnavailable, "read", "this tier %d file needs %s", row.Tier, needs).
		With("workers", workersOf(down)).With(model.DetailReason, model.ReasonStranded)
}

// missingDisks returns the members, other than data directories, that the log has as unreachable or gone. Their workers
// may still report to the master.
func (c *Client) missingDisks(row *messages.VolumeRow) []string {
	return slices.DeleteFunc(memberDisks(row), func(disk string) bool {
		// A data directory has the id of its node.
		return disk == messages.NodeOf(disk) || !c.holders.isAway(disk)
	})
}

// isAmong reports whether ids has a disk or its node.
func isAmong(ids []string, disk string) bool {
	return slices.Contains(ids, disk) || slices.Contains(ids, messages.NodeOf(disk))
}

// workersOf returns the nodes of some disks, separated by commas.
func workersOf(disks []string) string {
	var nodes []string
	for _, disk := range disks {
		if node := messages.NodeOf(disk); !slices.Contains(nodes, node) {
			nodes = append(nodes, node)
		}
	}
	return strings.Join(nodes, ",")
}
