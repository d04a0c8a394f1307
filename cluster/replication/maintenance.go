package replication

import (
	"fmt"

	"tiercel/cluster/compaction"
	"tiercel/cluster/durability"
	"tiercel/messages"
)

// leastReachable is the number of reachable copies below which maintenance does not postpone a repair.
const leastReachable = 2

// isExcused reports whether a copy on an unreachable worker is expected back from maintenance. A damaged copy, or one
// that a job has not finished, is not worth waiting for.
func isExcused(d *Disk, m *messages.VolumeMember) bool {
	return d.Maintenance && !m.Damaged && (m.Verified || m.Job == 0)
}

// wantedNow returns how many reachable copies a volume should have while its excused copies are offline. These count as
// present, except that content in use must survive one more failure.
func (p *planner) wantedNow(v *volume) int {
	if len(v.excused) == 0 {
		return v.wanted
	}
	wanted := v.target - p.domainsOf(v, v.excused)
	if v.row.LiveBytes > 0 || compaction.Pinned(p.in.Pins, v.row) {
		// With replicas, k is 1 and others is 0, so this asks for leastReachable copies. A fragment is replaced only if
		// at most k other fragments are reachable.
		others := v.count(func(f *volume) bool { return f != v && (f.hasCopy() || len(f.pending) > 0) })
		wanted = max(wanted, leastReachable+v.row.Scheme().Data()-1-others)
	}
	return min(v.wanted, wanted)
}

func lastCopyReason(disk string) reason {
	return reason{
		workerJob(messages.JobKind_REPAIR, disk),
		fmt.Sprintf("worker %s is in maintenance, and volumes are down to their last copy", messages.NodeOf(disk)),
	}
}

// awaitExcused adds a blocker to a job that cannot give up a copy of a volume until an excused copy is back.
func (p *planner) awaitExcused(v *volume, key JobKey) {
	if len(v.excused) > 0 && p.domainsOf(v, v.good) < v.wanted {
		p.addBlocker(key,
			fmt.Sprintf("it ends when worker %s is back from maintenance", messages.NodeOf(v.excused[0].Disk)))
	}
}

// domainsInService counts the failure domains of new volumes that can hold copies and are not in maintenance.
func (p *planner) domainsInService() int {
	var inService durability.Topology
	for i := range p.in.Disks {
		if d := &p.in.Disks[i]; canHold(d) && !d.Maintenance {
			inService.Add(d.Location())
		}
	}
	return inService.Count(p.domain())
}
