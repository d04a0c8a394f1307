package compaction

import (
	"maps"
	"slices"
	"time"

	"tiercel/actors/runtime"
	rules "tiercel/cluster/compaction"
	"tiercel/cluster/model"
	"tiercel/cluster/quota"
	"tiercel/messages"
)

// Readers pin volumes in their local node's memory, and the compactor asks all nodes before it drops an emptied
// volume. A reader first makes its pin and then checks that the volume is not emptied. So either the reader sees that
// it came too late, or the compactor sees the pin. This is the protocol of hazard pointers (Michael, 2004).

const (
	// pinsTimeout is how long a node may be silent before volumes are dropped without its answer.
	pinsTimeout = 15 * time.Second
	// maxAsked limits the volumes of one request, which must fit into a message.
	maxAsked = 1 << 15
	// maxAllowances does the same for its tenants.
	maxAllowances = 4096
)

// readers is what the compactor knows of the pins of readers.
type readers struct {
	first   map[uint64]uint64 // number of the first request that named an emptied volume
	news    uint64            // number of the newest request that named an emptied volume for the first time
	awaited int               // nodes that have not answered that request or a later one, and are not silent
	askedAt time.Time
	nodes   map[string]*pinsOf

	replays    rules.Replays
	forReplays []uint64 // volumes that it has pinned

	lookup     uint64           // number of the newest lookup of quotas
	tenants    []string         // that it is about
	allowances map[string]int64 // of those that have a quota
}

// pinsOf is what one node has answered.
type pinsOf struct {
	request uint64 // newest that it has answered
	pins    []*messages.ReaderPin
	tenants []string
	waiting time.Time // when the oldest request that it has not answered was sent; zero: there is none
}

// askReaders asks all nodes which of the emptied volumes they have pinned.
func (c *Compactor) askReaders(ctx *runtime.Context, rows []*messages.VolumeRow) {
	r := &c.readers
	now := ctx.Now()
	c.lookupAllowances(ctx)
	c.lastRequest++
	req := &messages.ListPins{Header: &messages.Header{Request: c.lastRequest}, AllowanceBytes: r.allowances}
	first := make(map[uint64]uint64)
	for _, row := range rows {
		// The volumes that backups hold are named, too, so that the status shows all that holds them.
		if row.State == messages.VolumeState_OPEN || row.LiveBytes > 0 || len(req.Volumes) == maxAsked {
			continue
		}
		req.Volumes = append(req.Volumes, row.Id)
		req.VolumeBytes = append(req.VolumeBytes, row.SealedEnd)
		// Only a retiring volume that no backup has pinned can be dropped. The cluster's row has the pins of backups.
		if rules.Emptied(row) && !rules.Pinned(c.cluster.GetPins(), row) {
			// Only answers to this request or a later one prove that the volume has no pin. An earlier answer may
			// precede a pin that was made before the volume was emptied.
			if first[row.Id] = r.first[row.Id]; first[row.Id] == 0 {
				first[row.Id] = c.lastRequest
				r.news = c.lastRequest
			}
			// Short makes the nodes end the pins of stalled readers, because a disk needs the space.
			req.Short = req.Short ||
				slices.ContainsFunc(row.Members, func(m *messages.VolumeMember) bool { return c.isShort(m.Disk) })
		}
	}
	// A newly emptied volume is asked about immediately. Otherwise the request is repeated at intervals.
	due := r.news == c.lastRequest || now.Sub(r.askedAt) >= pinsEvery.Get(ctx)
	if due {
		r.askedAt = now
	}
	r.first = first
	r.awaited = 0
	for i, node := range c.nodes {
		n := r.nodes[node]
		switch {
		case c.workers[i].State == messages.WorkerState_LEFT:
			delete(r.nodes, node)
			continue
		case n == nil:
			n = &pinsOf{}
			r.nodes[node] = n
		// The reported pins of a silent node still count until the log has it as unreachable.
		case len(req.Volumes) == 0 || (n.silent(now) && c.workers[i].State >= messages.WorkerState_UNREACHABLE):
			n.pins = nil
			n.tenants = nil
		}
		if r.awaits(n, now) {
			r.awaited++
		}
		if due && (len(req.Volumes) > 0 || !n.waiting.IsZero()) { // a silent node is asked until it is back
			if n.waiting.IsZero() {
				n.waiting = now
			}
			ctx.Request(ctx.Runtime().Peer(model.NodeID(node), messages.GatewayPath), req)
		}
	}
}

// lookupAllowances asks the catalog for the quotas of the tenants whose downloads hold volumes. A tenant's allowance,
// which follows from its quota, limits the deleted content that its downloads may pin.
func (c *Compactor) lookupAllowances(ctx *runtime.Context) {
	r := &c.readers
	var tenants []string
	for _, node := range c.nodes {
		if n := r.nodes[node]; n != nil {
			tenants = append(tenants, n.tenants...)
		}
	}
	if len(tenants) == 0 {
		r.allowances = nil
		return
	}
	slices.Sort(tenants)
	tenants = slices.Compact(tenants)
	c.lastRequest++
	r.lookup = c.lastRequest
	r.tenants = tenants[:min(len(tenants), maxAllowances)]
	usage := &messages.QuotaStand{}
	// A write of no bytes serves to read the tenant's limit and usage.
	for _, tenant := range r.tenants {
		usage.Writes = append(usage.Writes, &messages.QuotaQuestion{Tenant: tenant, Tier: uint32(model.TierCritical)})
	}
	ctx.Request(ctx.Runtime().Local(messages.CatalogPath), &messages.Lookup{
		Header: &messages.Header{Request: r.lookup},
		Items:  []*messages.LookupItem{{Kind: &messages.LookupItem_QuotaStand{QuotaStand: usage}}},
	})
}

func (r *readers) onQuotas(request uint64, m *messages.QuotaStandReply) {
	if request != r.lookup || len(m.Writes) != len(r.tenants) {
		return
	}
	r.allowances = make(map[string]int64) // the old map is part of a message
	for i, w := range m.Writes {
		if w.Limited {
			r.allowances[r.tenants[i]] = quota.Account{LimitBytes: w.LimitBytes, UsedBytes: w.UsedBytes}.Allowance()
		}
	}
}

func (n *pinsOf) silent(now time.Time) bool {
	return !n.waiting.IsZero() && now.Sub(n.waiting) >= pinsTimeout
}

func (r *readers) awaits(n *pinsOf, now time.Time) bool { return n.request < r.news && !n.silent(now) }

// onPins stores an answer. dropUnpinned visits all nodes, so it runs only after the last awaited answer, or if a pin
// may have ended. It also runs after each read of the rows.
func (c *Compactor) onPins(ctx *runtime.Context, m *messages.ListPinsReply) {
	r := &c.readers
	request := m.Header.GetRequest()
	n := r.nodes[m.Node]
	// Ignore answers that are outdated, or whose number this instance of the actor has not issued.
	if n == nil || request <= n.request || request > c.lastRequest {
		return
	}
	awaited := r.awaits(n, ctx.Now()) && request >= r.news
	hadPins := len(n.pins) > 0
	*n = pinsOf{request: request, pins: m.Pins, tenants: m.Tenants}
	if awaited {
		r.awaited--
	}
	if hadPins || (awaited && r.awaited == 0) {
		c.dropUnpinned(ctx)
	}
}

// dropUnpinned drops the emptied volumes for which every node has answered without a pin, or is silent.
func (c *Compactor) dropUnpinned(ctx *runtime.Context) {
	// answered becomes the newest request that all nodes have answered, except for the silent ones.
	answered := c.lastRequest
	pinned := make(map[uint64]bool)
	// These coded volumes are kept for nodes that this master has not seen yet. Such a node may have log entries that
	// the cluster has lost, and needs the fragments to replay them.
	for _, id := range c.readers.forReplays {
		pinned[id] = true
	}
	for _, n := range c.readers.nodes { // a minimum and a set: the order does not matter
		if !n.silent(ctx.Now()) {
			answered = min(answered, n.request)
		}
		for _, pin := range n.pins {
			for _, id := range pin.Volumes {
				pinned[id] = true
			}
		}
	}
	if c.compaction.paused() {
		return
	}
	for _, id := range slices.Sorted(maps.Keys(c.readers.first)) {
		if c.readers.first[id] <= answered && !pinned[id] && c.rows[id] != nil {
			c.drop(ctx, id)
		}
	}
}

// readerPins returns the pins of readers by node.
func (c *Compactor) readerPins() map[string][]*messages.ReaderPin {
	pins := make(map[string][]*messages.ReaderPin)
	for node, n := range c.readers.nodes { // a map: the order does not matter
		pins[node] = n.pins
	}
	return pins
}
