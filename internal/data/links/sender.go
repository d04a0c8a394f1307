package links

import (
	"context"
	"slices"
	"sync/atomic"
	"time"

	"tiercel/cluster/link"
	"tiercel/messages"
)

const (
	// window is how many pieces a sender has in flight.
	window = 8
	// pagePieces is how many pieces of content a page of a queue has, unless its last file is larger.
	pagePieces = 16
	// The pause between two tries of the held files is ten times what the last try took, within these bounds.
	minHeldPause = 3 * time.Second
	maxHeldPause = 5 * time.Minute
	// gatherPause lets changes gather after a short page, so that a steady load costs few log entries.
	gatherPause = 20 * time.Millisecond
	// acksPerCommand keeps acks with long reasons within the size of a log entry.
	acksPerCommand = 500
)

const noQuota = "the tenant's quota in the receiving cluster has no room for it; " +
	"while a large file is replaced, both versions count against the quota"

// sender sends the entries of one queue from one cluster to the other.
type sender struct {
	*session
	from, to *end
	queue    messages.LinkQueue
	sent     atomic.Bool // a file has arrived since the last heldPause
}

// heldPause returns the pause after a try of the held files. If some of them have arrived, their obstacle is gone, and
// the time that they took must not delay the others.
func (l *sender) heldPause(took time.Duration) time.Duration {
	if l.sent.Swap(false) {
		return minHeldPause
	}
	return min(max(10*took, minHeldPause), maxHeldPause)
}

func (l *sender) run(ctx context.Context) error {
	for pause := pollEvery; l.cfg.Env.Sleep(ctx, pause); {
		pause = pollEvery
		last := l.from.last.Load()
		// last can be a heartbeat old. The fresh queue of a cluster that takes writes is polled even if it was empty
		// then, so that a new write does not wait for the next heartbeat.
		if link.Queued(last.Site, l.queue).Files == 0 &&
			(l.queue != messages.LinkQueue_LINK_FRESH || !link.Writable(last.Link)) {
			continue
		}
		began := l.cfg.Env.Now()
		switch found, err := l.pass(ctx); {
		case err != nil:
			return err
		case l.queue == messages.LinkQueue_LINK_HELD:
			pause = l.heldPause(l.cfg.Env.Now().Sub(began))
		case found && l.queue == messages.LinkQueue_LINK_FRESH:
			pause = gatherPause
		}
	}
	return nil
}

// pass sends the queue, oldest first, and reports whether it had anything.
func (l *sender) pass(ctx context.Context) (found bool, err error) {
	for after := ""; ; {
		page, err := l.from.query(ctx, &messages.LinkQuery{
			Of: messages.LinkQuery_QUEUE, Queue: l.queue, After: after, MostBytes: pagePieces * l.pieceBytes(),
		})
		if err == nil && len(page.Entries) > 0 { // a page of suspended paths is empty, but need not be the last
			found = true
			err = l.sendPage(ctx, page)
		}
		if err != nil || page.Next == "" {
			return found, err
		}
		if l.queue == messages.LinkQueue_LINK_HELD { // other queues drop their entries once they are acknowledged
			after = page.Next
		}
	}
}

// transfer is a file whose content the other cluster needs.
type transfer struct {
	entry *messages.LinkEntry
	reuse bool
	ack   *messages.LinkAck

	misses atomic.Int64 // fetches of its parts that have failed in a row, because the node had not pinned it
}

// done records the outcome. A file with a problem is held, and does not stop the others.
func (t *transfer) done(problem string) {
	if t.ack.Sent = problem == ""; problem != "" {
		t.ack.Queue = messages.LinkQueue_LINK_HELD
		t.ack.Reason = clip(problem)
	}
}

// decided records a verdict that needs no transfer, and reports whether it is one.
func (t *transfer) decided(verdict messages.LinkVerdict) bool {
	switch verdict {
	case messages.LinkVerdict_LINK_DONE:
		t.done("")
	case messages.LinkVerdict_LINK_NO_QUOTA:
		t.done(noQuota)
	case messages.LinkVerdict_LINK_NO_LOCK:
		t.done(noLock)
	case messages.LinkVerdict_LINK_DENIED:
		t.done(changeDenied)
	case messages.LinkVerdict_LINK_CURRENT:
		t.done(isCurrent)
	case messages.LinkVerdict_LINK_BOUND:
		t.done(isBound)
	case messages.LinkVerdict_LINK_NAME_USED:
		t.done(nameUsed)
	case messages.LinkVerdict_LINK_WITHHELD:
		t.done(readDenied)
	default:
		return false
	}
	return true
}

// sendPage offers the entries of a page, sends the content that the other cluster lacks, and logs the outcomes.
func (l *sender) sendPage(ctx context.Context, page *messages.LinkPage) error {
	verdicts, err := l.offer(ctx, page.Entries)
	if err != nil {
		return err
	}
	var acks []*messages.LinkAck
	var whole, inParts, releases []*transfer
	for i, entry := range page.Entries {
		verdict := messages.LinkVerdict(verdicts[i])
		size := entry.Row.GetSizeBytes()
		t := &transfer{
			entry: entry, reuse: verdict == messages.LinkVerdict_LINK_REUSE,
			ack: &messages.LinkAck{Path: entry.Path, Change: entry.Pending.Change},
		}
		// The receiver gives these verdicts for the record of a release that it cannot apply yet.
		isRelease := verdict == messages.LinkVerdict_LINK_INCOMPLETE || verdict == messages.LinkVerdict_LINK_BUSY
		switch t.ack.Queue = l.queueFor(max(size, entry.Pending.Bytes)); {
		case t.decided(verdict):
		// The file was held because the receiver refused it, and is accepted now. It starts again in the first queue,
		// where it is sorted by size. Sent from the held queue, a large file would delay all other held files.
		case slices.Contains([]string{noQuota, noLock, changeDenied}, entry.Pending.Reason) && size > 0: // accepted now
			t.ack.Queue = messages.LinkQueue_LINK_FRESH
		// The file is too large for this queue. Its ack moves it to the queue whose sender will send it.
		case t.ack.Queue != l.queue:
		case isRelease:
			releases = append(releases, t)
			continue
		case size <= l.stride.Load():
			whole = append(whole, t)
		default:
			inParts = append(inParts, t)
			continue
		}
		acks = append(acks, t.ack)
	}
	// Small files are sent and acknowledged first, so that they do not wait for releases and large files. Those were
	// left out of acks above, and are acknowledged one by one.
	if err := l.sendWhole(ctx, whole); err != nil {
		return err
	}
	if err := l.acknowledge(ctx, page, acks); err != nil {
		return err
	}
	for _, t := range releases {
		if err := l.sendRelease(ctx, t); err != nil {
			return err
		}
		if err := l.acknowledge(ctx, page, []*messages.LinkAck{t.ack}); err != nil {
			return err
		}
	}
	return l.each(ctx, len(inParts), window/2, func(ctx context.Context, i int) error {
		if err := l.sendInParts(ctx, inParts[i]); err != nil {
			return err
		}
		return l.acknowledge(ctx, page, []*messages.LinkAck{inParts[i].ack})
	})
}

// queueFor returns the queue whose sender sends content of this size. Only the fresh queue, in which every write
// begins, passes files on, so that small writes do not wait behind large ones.
func (l *sender) queueFor(size uint64) messages.LinkQueue {
	switch {
	case l.queue != messages.LinkQueue_LINK_FRESH || size <= l.pieceBytes()/4:
		return l.queue
	case size <= pagePieces*l.pieceBytes():
		return messages.LinkQueue_LINK_LARGE
	}
	return messages.LinkQueue_LINK_HUGE
}

func (l *sender) acknowledge(ctx context.Context, page *messages.LinkPage, acks []*messages.LinkAck) error {
	if slices.ContainsFunc(acks, (*messages.LinkAck).GetSent) {
		l.sent.Store(true)
	}
	most := link.MaxEntries
	if slices.ContainsFunc(acks, func(a *messages.LinkAck) bool { return a.Reason != "" }) {
		most = acksPerCommand
	}
	for some := range slices.Chunk(acks, most) {
		ack := &messages.LinkAcks{ReadUnixMs: page.Site.NowUnixMs, Acks: some}
		if _, err := l.complete(ctx, l.from,
			&messages.ChangeLink{Kind: &messages.ChangeLink_Ack{Ack: ack}}); err != nil {
			return err
		}
	}
	return nil
}

// each calls do for the numbers below n in order, atOnce at a time. Under a low bandwidth limit it makes few calls at a
// time, so that other senders do not wait long for their turn.
func (l *sender) each(ctx context.Context, n, atOnce int, do func(ctx context.Context, i int) error) error {
	if limit := l.row.Terms.Settings.BytesPerSecond; limit != 0 {
		atOnce = int(min(uint64(atOnce), max(1, limit/l.pieceBytes()/2)))
	}
	var next atomic.Int64
	return l.together(ctx, min(n, atOnce), func(ctx context.Context, _ int) error {
		for i := int(next.Add(1)) - 1; i < n; i = int(next.Add(1)) - 1 {
			if err := do(ctx, i); err != nil {
				return err
			}
		}
		return nil
	})
}

// sendWhole sends files of at most one piece, many in each call.
func (l *sender) sendWhole(ctx context.Context, files []*transfer) error {
	var groups [][]*transfer
	for from, to, size := 0, 0, uint64(0); to < len(files); {
		size += files[to].entry.Row.GetSizeBytes()
		to++
		if to == len(files) || to-from == maxPieces || size+files[to].entry.Row.GetSizeBytes() > l.stride.Load() {
			groups = append(groups, files[from:to])
			from = to
			size = 0
		}
	}
	return l.each(ctx, len(groups), window, func(ctx context.Context, g int) error {
		pieces := make([]*messages.LinkPiece, len(groups[g]))
		for i, t := range groups[g] {
			pieces[i] = &messages.LinkPiece{Entry: t.entry, Length: t.entry.Row.GetSizeBytes(), Reuse: t.reuse}
		}
		outcomes, err := l.carry(ctx, pieces, nil)
		for i, outcome := range outcomes {
			groups[g][i].done(outcome.Error)
		}
		return err
	})
}

// carry moves pieces from one cluster to the other within the bandwidth limit, and returns the outcome of each. It
// repeats the fetch for as long as again, which may be nil, says so of the first piece.
func (l *sender) carry(
	ctx context.Context, wanted []*messages.LinkPiece, again func(*messages.LinkPiece) bool,
) ([]*messages.LinkPiece, error) {
	paid := contentBytes(wanted)
	l.pay(ctx, paid)
	began := l.cfg.Env.Now()
	pieces, err := l.from.fetch(ctx, wanted)
	for err == nil && again != nil && again(pieces[0]) {
		began = l.cfg.Env.Now()
		pieces, err = l.from.fetch(ctx, wanted)
	}
	if err != nil {
		return nil, err
	}
	if bytes := contentBytes(pieces); bytes > paid { // files have grown
		l.pay(ctx, bytes-paid)
	}
	if pieces, err = l.to.store(ctx, pieces); err != nil {
		return nil, err
	}
	l.carriedAt.Store(new(l.cfg.Env.Now()))
	l.adapt(paid, l.cfg.Env.Now().Sub(began))
	return pieces, nil
}

func contentBytes(pieces []*messages.LinkPiece) (bytes uint64) {
	for _, p := range pieces {
		// The receiver reads a reused piece from its own file, so that costs no bandwidth.
		if !p.Reuse {
			bytes += p.Length
		}
	}
	return bytes
}
