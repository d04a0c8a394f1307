package gateway

import (
	"maps"
	"slices"
	"time"

	"github.com/asynkron/protoactor-go/actor"

	"tiercel/actors/runtime"
	"tiercel/cluster/model"
	"tiercel/cluster/upgrade"
	"tiercel/messages"
)

const maxReads = 1 << 15

// reads batches lookups. A poll covers only reads that arrived before it began; later reads wait for the next.
type reads struct {
	waiting   []*read       // for a poll
	polls     []*readBatch  // wait for their index; oldest first
	pollTimer runtime.Timer // nil unless the next poll is scheduled
	roundTrip time.Duration // how long the last poll took to reach a majority

	reusing []*read // need no poll
	known   knownIndex

	lookups map[uint64]*readBatch // wait for the catalog
	voters  []*messages.Peer      // as the master last reported them
	count   int
	shown   uint64       // highest applied index of any reply so far
	lostAt  time.Time    // when the master was lost; zero if there is one
	probeAt time.Time    // when the local catalog is probed next; zero while it serves reads
	remote  model.NodeID // the follower that serves them in its place; empty: the master
	probes  int          // since another follower has passed one
}

type read struct {
	from     *actor.PID
	request  uint64
	item     *messages.LookupItem
	checked  bool // a write depends on it, so a quorum must confirm it
	arrived  time.Time
	budget   time.Duration // time allowed without progress
	deadline time.Time

	confirmedIn *readBatch // nil unless a catalog has answered it at a confirmed index
}

type readBatch struct {
	id        uint64
	items     []*read
	since     time.Time
	unchecked bool
	reuses    bool // it has the known index, and had no poll
	poll      poll
	master    model.NodeID  // the master that was asked for the index
	epoch     model.Epoch   // in which the index was confirmed
	index     uint64        // that a catalog must have applied to answer
	follower  model.NodeID  // whose catalog is asked in place of the master's, or empty
	due       runtime.Timer // set with follower
}

func (g *Gateway) onRead(ctx *runtime.Context, msg any) {
	r := &read{from: ctx.Sender(), item: &messages.LookupItem{}}
	var h *messages.Header
	var err error
	switch m := msg.(type) {
	case *messages.Stat:
		h = m.Header
		r.item.Kind = &messages.LookupItem_Stat{Stat: m}
		err = checkName(m.Tenant, m.Path)
	case *messages.ReadManifest:
		h = m.Header
		r.item.Kind = &messages.LookupItem_Manifest{Manifest: m}
		err = checkName(m.Tenant, m.Path)
	case *messages.List:
		h = m.Header
		r.item.Kind = &messages.LookupItem_List{List: m}
		err = model.CheckTenant(m.Tenant)
		if err == nil {
			err = model.CheckStoredPrefix(m.Prefix)
		}
	case *messages.Query:
		h = m.Header
		r.item.Kind = &messages.LookupItem_Query{Query: m}
		err = m.Check()
		if err == nil {
			err = g.checkMaster(ctx, m.GetAuditOutbox().GetAsMaster() || m.GetSubscriptions().GetAsMaster())
		}
		// An older catalog would not know the kind. The version is 0 until a master has announced it.
		if version := g.clusterVersion(); err == nil && version != 0 {
			_, err = upgrade.Fit(g.cfg.Added, m, version)
		}
	case *messages.ClusterStatus:
		h = m.Header
		r.item.Kind = &messages.LookupItem_Status{Status: m}
	case *messages.DescribeVolumes:
		h = m.Header
		r.item.Kind = &messages.LookupItem_DescribeVolumes{DescribeVolumes: m}
		// The pin is made before the lookup. Then either the compactor sees it, or the reader sees that its volume was
		// emptied. The pin stays on this node, so the lookup does not carry it.
		if m.Pin != nil {
			err = g.cfg.Pins.hold(m.Pin, g.now)
			r.item.Kind = &messages.LookupItem_DescribeVolumes{
				DescribeVolumes: &messages.DescribeVolumes{Header: m.Header, Volumes: m.Volumes},
			}
		}
	case *messages.ReadLink:
		h = m.Header
		r.item.Kind = &messages.LookupItem_Link{Link: m}
		err = g.checkMaster(ctx, m.AsMaster)
	case *messages.FindAffected:
		h = m.Header
		r.item.Kind = &messages.LookupItem_FindAffected{FindAffected: m}
	}
	r.request = h.GetRequest()
	timeout := g.budget(h)
	if r.item.GetStatus() != nil {
		timeout = min(timeout, queryTimeout)
	}
	if err == nil && g.reads.count >= maxReads && !r.urgent() {
		err = model.Errorf(model.CodeOverloaded, "read", "%d reads are in flight; try again", g.reads.count)
	}
	// A refused read is counted, too, because answerRead subtracts it.
	g.reads.count++
	if err != nil {
		g.answerRead(ctx, r, messages.RefusedAnswer(r.item, messages.FromError(err)))
		return
	}
	r.checked = h.GetCheckedOnly()
	r.arrived = g.now
	r.budget = timeout
	r.deadline = g.now.Add(timeout)
	switch {
	case g.mayReuse(h):
		g.queueReuse(ctx, r)
		return
	case r.urgent():
		g.reads.waiting = append([]*read{r}, g.reads.waiting...)
	default:
		g.reads.waiting = append(g.reads.waiting, r)
	}
	g.flushReads(ctx)
}

// urgent reports whether r is never shed, and overtakes the other reads. All clients of a node depend on such a read.
func (r *read) urgent() bool { return r.item.GetQuery().Traits().GetUrgent() }

func checkName(tenant, path string) error {
	if err := model.CheckTenant(tenant); err != nil {
		return err
	}
	return model.CheckStoredPath(path)
}

// checkMaster rejects a read that only the master's node may make, if this is another node.
func (g *Gateway) checkMaster(ctx *runtime.Context, masterOnly bool) error {
	if masterOnly && (!g.serving() || g.master.Node != string(ctx.Runtime().Node())) {
		return model.Errorf(model.CodeNoMaster, "read", "this node is not the master")
	}
	return nil
}

// batchSize returns how many of the waiting reads fit into one message.
func batchSize(ctx *runtime.Context, waiting []*read) int {
	waiting = waiting[:min(len(waiting), maxReadsBatch.Get(ctx))]
	// A read whose answer may be large gets its own batch, so the batch ends before the first such read.
	at := slices.IndexFunc(waiting, func(r *read) bool {
		list := r.item.GetList()
		return r.item.GetLink() != nil ||
			(list.GetOf() == messages.List_RELEASE_FILES && list.Limit != 1) ||
			(r.item.GetQuery() != nil && !r.item.GetQuery().Traits().GetSmall())
	})
	if at < 0 {
		return len(waiting)
	}
	return max(at, 1)
}

// takeBatch removes the next batch from a queue of reads.
func (g *Gateway) takeBatch(ctx *runtime.Context, queue *[]*read) *readBatch {
	n := batchSize(ctx, *queue)
	g.nextID++
	b := &readBatch{
		id: g.nextID, items: slices.Clone((*queue)[:n]), since: ctx.Now(), master: model.NodeID(g.master.Node),
		epoch: model.Epoch{Generation: g.master.EpochGeneration},
	}
	clear((*queue)[:n]) // the rest of the queue must not keep these reads in memory
	*queue = (*queue)[n:]
	return b
}

// flushReads requests read indexes for the waiting reads, if the next poll may begin.
func (g *Gateway) flushReads(ctx *runtime.Context) {
	if g.serving() {
		g.reads.lostAt = time.Time{}
	} else if g.reads.lostAt.IsZero() {
		g.reads.lostAt = ctx.Now()
	}
	if len(g.reads.waiting) == 0 {
		return
	}
	if !g.serving() {
		g.flushUnchecked(ctx)
		return
	}
	if g.awaitsGap(ctx) {
		return
	}
	for len(g.reads.waiting) > 0 && len(g.reads.polls) < maxPolls.Get(ctx) {
		g.startPoll(ctx, g.takeBatch(ctx, &g.reads.waiting))
	}
}

func (g *Gateway) requestReadIndex(ctx *runtime.Context, b *readBatch) {
	ctx.Request(g.onMasterNode(ctx, messages.LogPath), &messages.ReadIndex{Header: &messages.Header{Request: b.id}})
}

// flushUnchecked answers from the catalog of this node while there is no master, never from an index older than that of
// an earlier reply.
func (g *Gateway) flushUnchecked(ctx *runtime.Context) {
	if g.cfg.ShownDirectly != nil {
		g.reads.shown = max(g.reads.shown, g.cfg.ShownDirectly())
	}
	// Nothing is answered unchecked before this gateway has seen a master or a reply, or during a brief loss of the
	// master.
	if (g.reads.shown == 0 && g.master == nil) || ctx.Now().Sub(g.reads.lostAt) < uncheckedAfter.Get(ctx) {
		return
	}
	var items, kept []*read
	for _, r := range g.reads.waiting {
		if r.checked || len(items) == maxReadsBatch.Get(ctx) {
			kept = append(kept, r)
		} else {
			items = append(items, r)
		}
	}
	if g.reads.waiting = kept; len(items) == 0 {
		return
	}
	g.nextID++
	b := &readBatch{id: g.nextID, items: items, since: ctx.Now(), unchecked: true}
	// At least 1, so that an empty catalog does not answer.
	b.index = max(1, g.reads.shown)
	g.lookup(ctx, b, ctx.Runtime().Local(messages.CatalogPath), nil)
}

// requeueReads requeues the reads that were sent to a master that is gone. The next master answers them, or the local
// catalog while there is none.
//
// It also forgets the known index, because the next master may have another log. That is safe only because no earlier
// poll is left, which could set it to a lower value.
func (g *Gateway) requeueReads() {
	g.requeueIf(func(b *readBatch) bool { return !b.unchecked })
	g.reads.waiting = append(g.reads.waiting, g.reads.reusing...)
	g.reads.reusing = nil
	g.reads.known = knownIndex{}
}

// requeueIf puts the reads of the batches in flight for which lost returns true back at the front of the queue.
func (g *Gateway) requeueIf(lost func(*readBatch) bool) {
	for _, b := range slices.Backward(slices.Clone(g.reads.polls)) {
		if lost(b) {
			g.endPoll(b)
			g.reads.waiting = append(b.items, g.reads.waiting...)
		}
	}
	for _, id := range slices.Sorted(maps.Keys(g.reads.lookups)) {
		if b := g.reads.lookups[id]; lost(b) {
			delete(g.reads.lookups, id)
			g.reads.waiting = append(b.items, g.reads.waiting...)
		}
	}
}

// lookup sends the batch to a catalog, which answers once it has applied the batch's index.
func (g *Gateway) lookup(ctx *runtime.Context, b *readBatch, catalog *actor.PID, confirmedBy *messages.ClusterRow) {
	req := &messages.Lookup{
		Header: &messages.Header{Request: b.id}, MinApplied: b.index, ConfirmedBy: confirmedBy,
		Items: b.lookupItems(),
	}
	b.since = ctx.Now()
	g.reads.lookups[b.id] = b
	b.trace(ctx)
	ctx.Request(catalog, req)
}

func (b *readBatch) lookupItems() []*messages.LookupItem {
	items := make([]*messages.LookupItem, len(b.items))
	for i, r := range b.items {
		items[i] = r.item
	}
	return items
}

func (g *Gateway) onReadIndex(ctx *runtime.Context, m *messages.ReadIndexReply) {
	b := g.polled(m.Header.GetRequest())
	if b == nil {
		return
	}
	g.endPoll(b)
	if m.Error != nil {
		// The leader is changing: the reads wait for the next sweep.
		g.reads.waiting = append(b.items, g.reads.waiting...)
		return
	}
	g.nextID++ // the answers to the poll may be older than this index
	g.onConfirmed(ctx, &readBatch{id: g.nextID, items: b.items, master: b.master, epoch: b.epoch}, m.Index, m.Term)
}

func (g *Gateway) onLookup(ctx *runtime.Context, m *messages.LookupReply) {
	if b := g.polled(m.Header.GetRequest()); b != nil {
		// The master has answered the reads together with the poll. route uses that once the index is confirmed.
		b.poll.answers = m
		return
	}
	b, ok := g.reads.lookups[m.Header.GetRequest()]
	// Only a lookup at a follower has a timer. Applied is 0 if that catalog has refused it.
	if ok && b.due != nil && m.Applied == 0 {
		g.onFollowerFailed(ctx, b.id)
		return
	}
	// A duplicate of a poll can have been answered at another index. It is ignored if that is below the confirmed one.
	// A reply without the answers is ignored, too, and the sweep requeues the reads.
	if !ok || len(m.Answers) != len(b.items) || (b.poll.withLookup && m.Applied != 0 && m.Applied < b.index) {
		return
	}
	if b.due != nil {
		b.due.Stop()
		// A batch without reads is a probe; see probeCatalogs.
		if len(b.items) == 0 {
			g.onProbePassed(ctx, b.follower)
		}
	}
	delete(g.reads.lookups, b.id)
	g.reads.shown = max(g.reads.shown, m.Applied)
	if !b.unchecked && m.Applied != 0 {
		g.noteConfirmed(b, m.Applied)
	}
	for i, r := range b.items {
		if b.unchecked {
			mark(m.Answers[i])
		}
		g.answerRead(ctx, r, m.Answers[i])
	}
}

// mark flags an answer of the local catalog as not confirmed by a quorum. For a Stat it turns not_found into no_master:
// the file may exist, and a client that trusted not_found might recreate it or delete related data.
func mark(a *messages.LookupAnswer) {
	switch k := a.Kind.(type) {
	case *messages.LookupAnswer_Stat:
		if k.Stat.Unchecked = true; k.Stat.Error.GetCode() == string(model.CodeNotFound) {
			k.Stat.Error = messages.FromError(model.Errorf(model.CodeNoMaster, "stat",
				"this node has no such file, but it has lost the master, so its list of files may be out of date; "+
					"try again, or ask another node").
				With(model.DetailConsistency, model.ConsistencyUnchecked))
		}
	case *messages.LookupAnswer_Manifest:
		k.Manifest.Unchecked = true
	case *messages.LookupAnswer_List:
		k.List.Unchecked = true
	case *messages.LookupAnswer_Query:
		k.Query.Unchecked = true
	case *messages.LookupAnswer_Status:
		k.Status.Unchecked = true
	case *messages.LookupAnswer_DescribeVolumes:
		k.DescribeVolumes.Unchecked = true
	case *messages.LookupAnswer_FindAffected:
		k.FindAffected.Unchecked = true
	}
}

func (g *Gateway) answerRead(ctx *runtime.Context, r *read, a *messages.LookupAnswer) {
	g.reads.count--
	var reply messages.Headed
	switch k := a.Kind.(type) {
	case *messages.LookupAnswer_Stat:
		// The catalog has only logged states. The master's announcement adds the workers that have just stopped
		// reporting, and the faults that it has detected.
		k.Stat.Silent = g.silentWorkers(nil)
		k.Stat.Faults = g.faultsWith(k.Stat.Faults)
		reply = k.Stat
	case *messages.LookupAnswer_Manifest:
		reply = k.Manifest
	case *messages.LookupAnswer_List:
		reply = k.List
	case *messages.LookupAnswer_Query:
		reply = k.Query
	case *messages.LookupAnswer_Status:
		// A reply with a page of events has no status to complete.
		if k.Status.Events == nil {
			g.completeStatus(k.Status)
		}
		reply = k.Status
	case *messages.LookupAnswer_DescribeVolumes:
		k.DescribeVolumes.Silent = g.silentWorkers(k.DescribeVolumes.Away)
		reply = k.DescribeVolumes
	case *messages.LookupAnswer_Link:
		reply = k.Link
	case *messages.LookupAnswer_FindAffected:
		reply = k.FindAffected
	default:
		return
	}
	if h := reply.GetHeader(); h != nil && r.confirmedIn != nil {
		r.confirmedIn.confirm(h)
	}
	ctx.Send(r.from, reply)
}

// sweepReads retries unanswered reads and fails the expired ones.
func (g *Gateway) sweepReads(ctx *runtime.Context, now time.Time) {
	// The request keeps its number, so that a late read index still counts. A batch with an expired read is not
	// repeated. It is requeued below, because only waiting reads are failed.
	late := func(b *readBatch) bool { return now.Sub(b.since) >= stepTimeout.Get(ctx) }
	expired := func(r *read) bool { return now.After(r.deadline) }
	for _, b := range g.reads.polls {
		if g.serving() && late(b) && !slices.ContainsFunc(b.items, expired) {
			b.since = now
			g.requestReadIndex(ctx, b)
		}
	}
	// No catalog has answered at the known index. After a takeover, a delayed reply of the former master can have
	// raised it beyond the end of the log, so it is dropped.
	if slices.ContainsFunc(slices.Collect(maps.Values(g.reads.lookups)),
		func(b *readBatch) bool { return b.reuses && late(b) }) {
		g.requeueReads()
	}
	g.requeueIf(late)
	kept := g.reads.waiting[:0:0]
	for _, r := range g.reads.waiting {
		if expired(r) {
			g.answerRead(ctx, r, messages.RefusedAnswer(r.item, messages.FromError(g.lateRead())))
			continue
		}
		kept = append(kept, r)
	}
	g.reads.waiting = kept
	g.flushReads(ctx)
}

func (g *Gateway) lateRead() error {
	if !g.serving() {
		return g.noMaster("read")
	}
	return model.Errorf(model.CodeDeadlineExceeded, "read", "the time ran out before the read could be checked")
}
