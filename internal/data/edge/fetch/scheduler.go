package fetch

import (
	"container/list"
	"context"
	"maps"
	"slices"
	"sort"
	"time"

	"tiercel/cluster/model"
	"tiercel/cluster/reads"
	"tiercel/messages"
)

// maxPeers limits how many holders a scheduler remembers.
const maxPeers = 16384

// scheduler queues and sends either the small or the large requests. A piece gets its holder only when it is sent, so
// the choice uses the newest measurements.
type scheduler struct {
	fetcher  *Fetcher
	largest  int64            // bytes of a request
	peers    map[string]*peer // by disk
	links    map[string]*link // by node
	budget   reads.Budget
	queue    []*piece  // by turn; bounded by the readers' buffers and Config.ReadAheadBytes
	turn     int64     // the highest that was sent
	inFlight list.List // of *attempt, oldest first
	changed  bool      // since the last dispatch

	views   []reads.Holder // scratch space of view
	blocked map[class]bool // scratch space of dispatch: those for which no holder has room
}

// class is the pieces that have the same holders and the same windows.
type class struct {
	volume  uint64
	batched bool
}

func (p *piece) class() class { return class{p.block.volume, p.batched} }

// link is what the disks of one node have in common.
type link struct {
	estimate reads.Estimate
	inFlight int64
	replied  time.Time
	silent   bool // a request timed out, and no disk has delivered since it was sent

	// The same for the requests of batched pieces alone.
	batchEstimate reads.Estimate
	batchInFlight int64
}

// peer is what a scheduler has measured of a holder.
type peer struct {
	link     *link
	estimate reads.Estimate
	inFlight int64
	skipped  int
	active   time.Time // when it last replied, became busy or became idle
	failed   bool      // its last request failed
	stuck    bool      // see reads.Request
}

// attempt is one request for a piece.
type attempt struct {
	piece    *piece
	src      *Source
	holder   Holder
	index    int // of holder in src
	hedged   bool
	peer     *peer
	ctx      context.Context
	cancel   context.CancelFunc
	sent     time.Time
	load     int64 // in flight to its holder when it was sent
	linkLoad int64 // the same for the holder's node
	expected time.Duration
	entry    *list.Element // nil: it has ended

	batchLoad int64 // the part of linkLoad that was for batched pieces
}

func (a *attempt) request() *messages.ReadExtent {
	m := &messages.ReadExtent{
		Header: &messages.Header{BudgetMs: a.src.timeout(a.holder).Milliseconds()}, Extent: a.src.Extent,
	}
	if m.From, m.To = a.piece.requested(); a.src.Scheme.Coded() {
		m.Fragment = &a.holder.Fragment
	}
	return m
}

// lose penalizes the holder of an attempt that was overtaken by its hedge. It does nothing if the attempt was not
// hedged, and returns a.
func (a *attempt) lose(now time.Time) *attempt {
	if a.hedged {
		a.peer.stuck = !a.peer.active.After(a.sent)
		a.peer.estimate = reads.AfterLoss(now.Sub(a.sent), a.load, a.peer.stuck)
	}
	return a
}

func newScheduler(f *Fetcher, largest int64) scheduler {
	return scheduler{
		fetcher: f, largest: largest, budget: reads.NewBudget(largest), peers: map[string]*peer{},
		links: map[string]*link{}, blocked: map[class]bool{},
	}
}

func (l *scheduler) now() time.Time { return l.fetcher.cfg.Env.Now() }

func (l *scheduler) peer(disk string) *peer {
	p := l.peers[disk]
	if p == nil {
		if len(l.peers) >= maxPeers {
			maps.DeleteFunc(l.peers, func(_ string, p *peer) bool { return p.link.inFlight == 0 })
			maps.DeleteFunc(l.links, func(_ string, k *link) bool { return k.inFlight == 0 })
		}
		node := messages.NodeOf(disk)
		if l.links[node] == nil {
			l.links[node] = &link{}
		}
		p = &peer{link: l.links[node]}
		l.peers[disk] = p
	}
	return p
}

func (l *scheduler) enqueue(p *piece) {
	if l.changed = true; p.queued {
		return
	}
	i := sort.Search(len(l.queue), func(i int) bool { return l.queue[i].turn > p.turn })
	l.queue = slices.Insert(l.queue, i, p)
	p.queued = true
}

// view describes the holders of a piece for the rules. The result is valid until the next call.
func (l *scheduler) view(p *piece, now time.Time) []reads.Holder {
	// A probe goes to a holder that may be slow. It may have to be hedged, so it needs the budget. The hedge of a
	// replicated piece is never a probe.
	mayProbe := (len(p.attempts) == 0 || p.read != nil) && l.budget.Covers(p.requestCost())
	l.views = l.views[:0]
	for i, h := range p.src.Holders {
		peer := l.peer(h.Disk)
		v := reads.Holder{
			Estimate: peer.estimate, Distance: h.Distance, Standing: h.Standing, InFlight: peer.inFlight,
			// A spare holds parity, which costs decoding. Siblings is the load on the other disks of the same node.
			Skipped: peer.skipped, Spare: int(h.Fragment) >= p.src.Scheme.Data(),
			Siblings: peer.link.inFlight - peer.inFlight, Link: peer.link.estimate,
			Full: p.batched && peer.link.batchInFlight+p.requestCost() > peer.link.batchEstimate.BatchWindow(),
		}
		if peer.inFlight > 0 {
			v.Quiet = now.Sub(peer.active)
		}
		switch {
		// A holder is not asked twice for one piece: it has failed, or has a request for it already.
		case p.failed[h.Disk] != nil || (len(p.attempts) > 0 && p.attempts[0].peer == peer), p.read != nil &&
			p.read.Asked(i):
			v.Standing = reads.Excluded
		// Without its estimate the holder looks unmeasured, and so gets a request that measures it again.
		case mayProbe && v.DueForProbe(now.Sub(peer.active)):
			v.Estimate = reads.Estimate{}
		// A higher standing is worse, so an offline holder keeps reads.Away.
		case peer.failed, peer.link.silent:
			v.Standing = max(v.Standing, reads.Doubtful)
		}
		l.views = append(l.views, v)
	}
	return l.views
}

// dispatch sends the queued pieces whose holders have room, and fails those that have no holder left.
func (l *scheduler) dispatch() {
	for l.changed && len(l.queue) > 0 {
		now := l.now()
		clear(l.blocked)
		l.changed = false
		l.queue = slices.DeleteFunc(l.queue, func(p *piece) bool {
			p.queued = !l.dispatchPiece(p, now)
			return !p.queued
		})
	}
}

// dispatchPiece returns false if the piece must stay in the queue.
func (l *scheduler) dispatchPiece(p *piece, now time.Time) bool {
	switch {
	case p.err != nil: // cancelled
		return true
	case p.read != nil:
		return !p.chained() && l.dispatchCoded(p, now)
	case len(p.failed) == len(p.src.Holders):
		l.fetcher.finish(p, nil, p.failed)
		return true
	// An earlier piece of this class has found no room, so this one would not either. That does not follow for a piece
	// with failures, because it chooses among fewer holders.
	case p.failed == nil && l.blocked[p.class()], p.chained():
		return false
	}
	views := l.view(p, now)
	i := reads.Choose(views, p.requestCost())
	if i >= 0 {
		l.start(p, i, views[i], now)
	} else if p.failed == nil {
		l.blocked[p.class()] = true
	}
	return i >= 0
}

// hedge sends late requests to a second holder.
func (l *scheduler) hedge() {
	now := l.now()
	l.changed = true
	for e := l.inFlight.Front(); e != nil; e = e.Next() {
		a := e.Value.(*attempt)
		p := a.piece
		// A replicated piece has one hedge at a time. A coded piece has many requests, and each is hedged once.
		if (p.read == nil && len(p.attempts) > 1) || (p.read != nil && a.hedged) {
			continue
		}
		request := reads.Request{
			Cost: p.requestCost(), Age: now.Sub(a.sent), Expected: a.expected, Distance: a.holder.Distance,
			Stuck: a.peer.stuck,
		}
		views := l.view(p, now)
		if i := reads.Hedge(request, views, l.budget); i >= 0 {
			l.budget = l.budget.Spend(p.requestCost())
			l.fetcher.stats.Hedged += p.requestBytes()
			l.start(p, i, views[i], now)
			if a.hedged = true; p.read != nil {
				p.read.Late(a.index)
				l.enqueue(p) // a single block needs further fragments
			}
		}
	}
}

func (l *scheduler) start(p *piece, index int, view reads.Holder, now time.Time) {
	h := p.src.Holders[index]
	if p.read != nil {
		p.read.Ask(index)
	}
	for _, other := range p.src.Holders {
		l.peer(other.Disk).skipped++
	}
	peer := l.peer(h.Disk)
	if peer.inFlight == 0 {
		peer.active = now
		peer.stuck = false
	}
	peer.inFlight += p.requestCost()
	peer.link.inFlight += p.requestCost()
	if p.batched {
		peer.link.batchInFlight += p.requestCost()
	}
	peer.skipped = 0
	peer.estimate = view.Estimate // a probe discards the old estimate
	a := &attempt{
		piece: p, src: p.src, holder: h, peer: peer, sent: now, load: peer.inFlight, index: index,
		linkLoad: peer.link.inFlight, batchLoad: peer.link.batchInFlight, expected: view.Expected(p.requestCost()),
	}
	a.ctx, a.cancel = context.WithCancel(p.ctx)
	a.entry = l.inFlight.PushBack(a)
	p.attempts = append(p.attempts, a)
	l.turn = max(l.turn, p.turn)
	l.fetcher.starting = append(l.fetcher.starting, a)
}

// end cancels an attempt and frees its part of the window.
func (l *scheduler) end(a *attempt) {
	a.cancel()
	l.inFlight.Remove(a.entry)
	a.entry = nil
	l.changed = true
	a.piece.attempts = slices.DeleteFunc(a.piece.attempts, func(other *attempt) bool { return other == a })
	a.peer.inFlight -= a.piece.requestCost()
	a.peer.link.inFlight -= a.piece.requestCost()
	if a.piece.batched {
		a.peer.link.batchInFlight -= a.piece.requestCost()
	}
	if a.peer.inFlight == 0 {
		a.peer.active = l.now()
	}
}

func (l *scheduler) onReply(a *attempt, r Reply, err error) {
	switch {
	case a.entry == nil: // it was cancelled
	case err != nil:
		l.onFailure(a, err)
	default:
		l.onContent(a, r)
	}
}

func (l *scheduler) onContent(a *attempt, r Reply) {
	p := a.piece
	peer := a.peer
	now := l.now()
	peer.estimate = peer.estimate.Observe(now.Sub(a.sent), a.load)
	peer.active = now
	peer.failed = false
	peer.stuck = false
	peer.link.estimate = peer.link.estimate.Observe(now.Sub(a.sent), a.linkLoad)
	if p.batched {
		peer.link.batchEstimate = peer.link.batchEstimate.ObserveBatch(now.Sub(a.sent), a.batchLoad)
	}
	p.roundTrip = max(p.roundTrip, peer.link.estimate.Base)
	peer.link.replied = now
	peer.link.silent = false
	l.budget = l.budget.Earn(p.requestCost(), l.largest)
	l.fetcher.stats.Fetched[a.holder.Distance] += p.requestBytes()
	if p.read != nil {
		l.onFragment(a, r, nil)
		return
	}
	// The hedge has won against the first attempt.
	if p.attempts[0] != a {
		p.attempts[0].lose(now)
	}
	p.memory = append(p.memory, r.Memory)
	l.fetcher.finish(p, r.Body, nil)
}

// onFailure queues the piece for its other holders. A timeout is charged to the budget, because the content may have
// been in transit. The budget never prevents a failover, but there are no hedges until it has recovered.
func (l *scheduler) onFailure(a *attempt, err error) {
	p := a.piece
	a.peer.failed = true
	if model.CodeOf(err) == model.CodeDeadlineExceeded {
		if a.holder.Standing != reads.Away { // a missing disk says nothing about its node
			// If no disk of the node has replied since the request was sent, the whole node is suspect, and its other
			// disks become doubtful, too.
			a.peer.link.silent = !a.peer.link.replied.After(a.sent)
		}
		a.peer.estimate = reads.Estimate{}.Observe(l.now().Sub(a.sent), p.requestCost())
		l.budget = l.budget.Spend(p.requestCost())
		l.fetcher.stats.Retried += p.requestBytes()
		if !a.peer.active.After(a.sent) { // the queue must not wait for a dead holder one window at a time
			for _, queued := range l.queue {
				queued.exclude(a, err)
			}
		}
	}
	if p.read != nil {
		l.onFragment(a, Reply{}, err)
		return
	}
	l.end(a)
	p.exclude(a, err)
	if len(p.attempts) == 0 {
		l.enqueue(p)
	}
}

// exclude records that the holder of an attempt cannot deliver the piece, unless the piece allows it more time. That is
// so for a retry: a timeout after one second does not show that the holder would miss RetryTimeout.
func (p *piece) exclude(a *attempt, err error) {
	for _, h := range p.src.Holders {
		if h.Disk == a.holder.Disk && p.src.timeout(h) <= a.src.timeout(a.holder) {
			if p.failed == nil {
				p.failed = Failures{}
			}
			p.failed[h.Disk] = err
		}
	}
}
