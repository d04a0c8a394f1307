package coordinator

import (
	"cmp"
	"slices"
	"time"

	"google.golang.org/protobuf/proto"

	"tiercel/actors/runtime"
	"tiercel/cluster/license"
	"tiercel/cluster/model"
	"tiercel/cluster/placement"
	"tiercel/cluster/tier"
	"tiercel/messages"
)

// onWorkerReport stores the reports of a node's disks and passes them on.
func (c *Coordinator) onWorkerReport(ctx *runtime.Context, m *messages.WorkerReport) {
	if m.DataDir == nil {
		return
	}
	// The id of a data directory is that of its node.
	node := m.DataDir.Disk
	before := c.reports[node]
	c.reports[node] = m
	c.network.Heard(node, ctx.Now())
	c.volumes.Heard(node)
	ctx.Send(ctx.Runtime().Local(messages.MembershipPath), m)
	for _, old := range before.GetDisks() {
		if !slices.ContainsFunc(m.Disks, func(r *messages.CapacityReport) bool { return r.Disk == old.Disk }) {
			delete(c.Space, old.Disk)
		}
	}
	first := false
	// Opening means that the worker is still opening disks, so its list may be incomplete.
	changed := before.GetOpening() != m.Opening
	renewed := make(map[string]*placement.Space, 1+len(m.Disks))
	for _, r := range append([]*messages.CapacityReport{m.DataDir}, m.Disks...) {
		old := c.Space[r.Disk]
		s := &placement.Space{Report: r, At: ctx.Now()}
		switch {
		case old == nil:
			first = true
		case len(m.Disks) > 0 && ctx.Now().Sub(old.At) < c.cfg.ReconcileTick/2 && proto.Equal(old.Report, r):
			continue // the urgent report of another disk repeats it
		case old.Report.AcceptsWrites != r.AcceptsWrites || old.Report.Missing != r.Missing:
			changed = true
		}
		if old != nil && r != m.DataDir { // it may have waited in the worker for a tick, and lack that tick's writes
			// So the bytes that were granted since the previous report still count against this one.
			s.Earlier = old.Granted - old.Earlier
			s.Granted = s.Earlier
		}
		c.Space[r.Disk] = s
		renewed[r.Disk] = s
		ctx.Send(ctx.Runtime().Local(messages.PlacementPath), r)
	}
	c.carryOutstanding(renewed)
	// A new disk starts a round immediately only if writes may be waiting for it. Otherwise the round is delayed, so
	// that it covers all workers that join together.
	if changed || (first && (!c.ready || len(c.short) > 0)) {
		c.volumes.Reconcile(ctx)
	} else if first && !c.newcomersPending {
		c.newcomersPending = true
		ctx.After(newcomersPause, newcomersDue{})
	}
	c.updateReady(ctx)
}

// carryOutstanding charges the new reports of a node with the bytes that were granted and have not arrived. The bytes
// do not count against later reports: by then they have arrived, or the write was given up.
func (c *Coordinator) carryOutstanding(renewed map[string]*placement.Space) {
	for _, open := range c.usable {
		for i := range open {
			if open[i].Outstanding == 0 {
				continue
			}
			for _, disk := range c.usableByID[open[i].Volume].replicas {
				if s := renewed[disk]; s != nil {
					s.Granted += uint64(open[i].Outstanding)
					s.Earlier = s.Granted
					open[i].Outstanding = 0
				}
			}
		}
	}
}

// disksTimeout is how long writes wait for the disks of a new worker, and a new master for those of any worker.
const disksTimeout = 5 * time.Second

// findOpening updates c.disksOpening and c.diskless at the end of a round.
func (c *Coordinator) findOpening(ctx *runtime.Context) {
	diskless := make(map[string]time.Time)
	c.disksOpening = false
	for i, node := range c.Nodes {
		if row := c.Rows[i]; row.State != messages.WorkerState_LEFT && c.opensDisks(ctx, node, row) {
			c.disksOpening = true
			if len(row.ContentDisks(node)) == 0 {
				diskless[node] = cmp.Or(c.diskless[node], ctx.Now())
			}
		}
	}
	c.diskless = diskless
}

// opensDisks reports whether a worker has disks that are not open yet, or not yet in the log.
func (c *Coordinator) opensDisks(ctx *runtime.Context, node string, row *messages.WorkerRow) bool {
	r := c.reports[node]
	// Without a report, a worker whose data directory takes no volumes is expected to bring disks if the log has none
	// for it yet, or if it is the master's own.
	if r == nil {
		return row.MetadataOnly && row.State == messages.WorkerState_HEALTHY &&
			(len(row.Disks) == 0 || node == string(ctx.Runtime().Node()))
	}
	// A working disk is unseen if its logged state is not yet that of its worker, or the newest round has not reached
	// it.
	unseen := func(d *messages.CapacityReport) bool {
		state := c.DiskRow(d.Disk).GetState()
		return d.Failing == "" && state != messages.WorkerState_LEFT &&
			(state != row.State || c.volumes.Newest.Reached[d.Disk] == nil)
	}
	return c.Space[node].Present(ctx.Now()) && (r.Opening || slices.ContainsFunc(r.Disks, unseen))
}

// awaitDisks reports whether a write should wait, because its volume lacks a copy that a new worker will soon provide.
func (c *Coordinator) awaitDisks(now time.Time, t model.Tier, volume uint64) bool {
	for _, since := range c.diskless { // any of them: the order does not matter
		if now.Sub(since) < disksTimeout {
			wanted := tier.Wanted(c.Cluster.GetTiers(), t, int(c.Cluster.GetReplicationFactor()))
			// A copy that the licence does not allow will never come, so no write waits for it.
			return len(c.usableByID[volume].replicas) < license.Copies(c.Cluster, t, wanted)
		}
	}
	return false
}
