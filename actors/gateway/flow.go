package gateway

import (
	"slices"
	"time"

	"tiercel/actors/runtime"
	"tiercel/cluster/model"
	"tiercel/messages"
)

// flow limits the content that has a grant and is not stored yet. Each tier has one for large writes and one for small
// writes, because they go to different volumes.
type flow struct {
	bytes      int
	primaries  map[string]int   // the number of writes in flight, by the disk that was granted
	progressAt time.Time        // when a write in flight last advanced
	batch      uint64           // of the write that entered last; the rest of that batch follows it
	waiting    map[string][]*op // by tenant, the oldest first; no entry is empty
	turns      []string         // the tenants in waiting, the next one first
}

// flowOf returns the flow of a write whose tier is resolved.
func (g *Gateway) flowOf(o *op) *flow {
	// Tiers count from 1, so the remainder gives the last tier the first two flows.
	i := 2 * (int(o.file.Tier) % len(model.Tiers))
	if o.large {
		i++
	}
	return &g.flows[i]
}

// enterFlow reports whether o may ask for a volume. If not, o waits in its flow.
func (g *Gateway) enterFlow(ctx *runtime.Context, o *op) bool {
	// The write already counts as in flight, as on a retry, or it has no content to count.
	if o.flow != nil || !o.hasContent {
		return true
	}
	f := g.flowOf(o)
	tenant := o.file.Tenant
	// A new write does not overtake those that wait, even if there is room now.
	if len(f.turns) == 0 && f.admit(ctx, o) {
		return true
	}
	if f.waiting == nil {
		f.waiting = make(map[string][]*op)
	}
	if f.waiting[tenant] == nil {
		f.turns = append(f.turns, tenant)
	}
	f.waiting[tenant] = append(f.waiting[tenant], o)
	o.waitsIn = f
	return false
}

// admit adds o to the content in flight, and reports whether there was room. The rest of a batch is admitted even
// beyond the limit, so that its items stay together.
func (f *flow) admit(ctx *runtime.Context, o *op) bool {
	if f.full(flowBytes.Get(ctx)) && !f.continuesBatch(o) {
		return false
	}
	f.bytes += len(o.body)
	f.batch = o.batch
	o.flow = f
	o.waitsIn = nil
	return true
}

// full reports whether the flow has reached its limit. The limit grows by half for each further disk of a node that
// is being written, so that all of them can be busy.
func (f *flow) full(limit int) bool {
	if f.bytes < limit {
		return false
	}
	nodes := make(map[string]bool)
	for disk := range f.primaries {
		nodes[messages.NodeOf(disk)] = true
	}
	return f.bytes >= limit+(len(f.primaries)-len(nodes))*limit/2
}

// setPrimary records the disk to which a write in flight goes, or none.
func (o *op) setPrimary(disk string) {
	f := o.flow
	if f.primaries[o.primary] > 1 {
		f.primaries[o.primary]--
	} else {
		delete(f.primaries, o.primary)
	}
	if o.primary = disk; disk == "" {
		return
	}
	if f.primaries == nil {
		f.primaries = make(map[string]int)
	}
	f.primaries[disk]++
}

func (f *flow) continuesBatch(o *op) bool { return o.batch != 0 && o.batch == f.batch }

// leaveFlow frees the room of a write that is stored, was refused, or has ended.
func (o *op) leaveFlow() {
	if o.flow != nil {
		o.flow.bytes -= len(o.body)
		o.setPrimary("")
		o.flow = nil
	}
}

// admitWaiting moves the writes for which there is room to the Begin queue, and reports whether there were any. Tenants
// take turns.
func (g *Gateway) admitWaiting(ctx *runtime.Context) bool {
	before := len(g.beginQueue)
	for i := range g.flows {
		for f := &g.flows[i]; len(f.turns) > 0; {
			tenant := f.turns[0]
			o := f.waiting[tenant][0]
			rest := f.waiting[tenant][1:]
			// A write that was answered while it waited is only removed.
			if g.ops[o.id] == o {
				if !f.admit(ctx, o) {
					break
				}
				g.beginQueue = append(g.beginQueue, o)
			}
			f.waiting[tenant] = rest
			// The tenant leaves the rotation, or goes to its end. It keeps its turn until its batch is complete.
			if len(rest) == 0 {
				delete(f.waiting, tenant)
				f.turns = slices.Delete(f.turns, 0, 1)
			} else if !f.continuesBatch(rest[0]) {
				f.turns = append(f.turns[1:], tenant)
			}
		}
	}
	return len(g.beginQueue) > before
}

// reportUse tells the master which volumes have slow writes in flight, so that it postpones planned seals.
func (g *Gateway) reportUse(ctx *runtime.Context) {
	every := reportUseEvery.Get(ctx)
	if !g.serving() || g.now.Sub(g.reportedUse) < every {
		return
	}
	g.reportedUse = g.now
	writes := make(map[uint64]uint32)
	for _, o := range g.ops {
		// A write is slow if it has not reached its commit one interval after it asked for the volume. A
		// deferred part waits on purpose, and is no reason for compaction to yield.
		if o.volume != 0 && o.state != committing && !g.isDeferred(o) && g.now.Sub(o.began) >= every {
			writes[o.volume]++
		}
	}
	if len(writes) > 0 {
		ctx.Send(g.onMasterNode(ctx, messages.CoordinatorPath), &messages.VolumesInUse{Writes: writes})
	}
}
