package bulk

import (
	"slices"
	"time"

	"tiercel/actors/runtime"
	"tiercel/messages"
)

// Lane is one of the connections to a peer.
type Lane int

// Small messages have their own connection, so that they do not wait for the content in a socket's buffers.
const (
	Express Lane = iota
	Content
	Lanes // their number
)

const (
	// FrameBytes is the payload of a full frame on a live node.
	FrameBytes = 64 << 10
	// TickEvery is the interval at which Tick must be called while a Sender is Busy.
	TickEvery = 100 * time.Millisecond
	// stallTicks is how long a lane may deliver nothing. Requesters detect a dead peer much earlier, because its pings
	// fail on both lanes. This limit is for a single connection that is stuck.
	stallTicks = 100
	// expressFrames is the size of the largest message on the Express lane.
	expressFrames = 2
	// maxQueuedBytes limits the queue of a lane. It is a safeguard: each requester limits what it has outstanding.
	maxQueuedBytes = 1 << 30
	// messageOverhead is the least that a message counts, in bytes.
	messageOverhead = 256
	// maxCancels limits the cancellations that wait for the connection.
	maxCancels = 4096
)

// lane is the state of one connection.
type lane struct {
	queue   queue
	queued  int        // bytes, with messageOverhead
	sent    []*message // complete and not acknowledged, oldest first
	frames  uint64     // handed out
	acked   uint64     // frames that the peer has acknowledged
	silence int        // ticks since the last acknowledgement
	ping    *messages.BulkPing
	spent   []runtime.Payload
}

func (l *lane) busy() bool { return l.queued > 0 || l.acked < l.frames || l.ping != nil }

func (l *lane) nextPing() *messages.BulkPing {
	if l.ping == nil {
		l.ping = &messages.BulkPing{}
	}
	return l.ping
}

// Sender has the undelivered messages for one peer. It is not safe for concurrent use.
type Sender struct {
	frameBytes int
	lanes      [Lanes]lane
	messages   uint64               // number of the newest
	waiting    []*messages.Requests // local requests to which the next acknowledgement means progress
	stats      runtime.Transfer
}

// NewSender returns a Sender whose frames have at most frameBytes of payload.
func NewSender(frameBytes int) *Sender { return &Sender{frameBytes: frameBytes} }

// Push queues a message, which is a frame with a complete Envelope from runtime.SealBulk, and takes ownership of the
// frame. It returns the message's lane, and false if that is full.
func (s *Sender) Push(f *messages.BulkFrame, now time.Time) (Lane, bool) {
	return s.PushOwned(f, nil, now)
}

// PushOwned is Push for a message that has the only reference to some memory. See TakeSpent.
func (s *Sender) PushOwned(f *messages.BulkFrame, owned runtime.Payload, now time.Time) (Lane, bool) {
	e := f.Envelope
	s.messages++
	m := &message{
		request: request{actor: f.SenderPath, id: e.Request}, number: s.messages, since: now, first: f,
		parts: slices.Clone(e.Parts), left: e.PayloadBytes(), owned: owned,
	}
	// A message without a sender counts as a reply, so its target is the requester.
	if f.SenderPath == "" {
		m.actor = f.Target
		m.reply = true
	}
	e.Parts = nil
	on := Content
	// An ordered message stays on the Content lane however small it is, because the lanes overtake each other. So does
	// background work, which would delay the small messages of clients on Express.
	if m.left <= expressFrames*s.frameBytes && !e.Ordered && e.Priority != messages.Priority_PRIORITY_BACKGROUND {
		on = Express
	}
	l := &s.lanes[on]
	if l.queued+m.left > maxQueuedBytes {
		return on, false
	}
	l.queued += m.left + messageOverhead
	l.queue.push(e.Priority, m)
	return on, true
}

// Next returns the next frame for a connection, or nil if there is none. Its payload is in Envelope.Parts.
func (s *Sender) Next(on Lane) *messages.BulkFrame {
	l := &s.lanes[on]
	f, m, bytes := l.queue.pop(s.frameBytes)
	if f == nil && l.ping == nil {
		return nil
	}
	if f == nil {
		f = &messages.BulkFrame{}
	}
	f.Ping = l.ping
	l.ping = nil
	l.frames++
	l.queued -= bytes
	s.stats.SentBytes += uint64(bytes)
	if m != nil && m.left == 0 {
		m.frames = l.frames
		l.sent = append(l.sent, m)
		l.queued -= messageOverhead
		if m.owned != nil {
			l.spent = append(l.spent, m.owned)
			m.owned = nil
		}
	}
	return f
}

// TakeSpent returns the owned memory that is free once all frames from Next are written.
func (s *Sender) TakeSpent(on Lane) (spent []runtime.Payload) {
	spent = s.lanes[on].spent
	s.lanes[on].spent = nil
	return spent
}

// Acknowledged handles an acknowledgement. It returns the local requests that have made progress.
func (s *Sender) Acknowledged(on Lane, ack *messages.BulkAck) (progressed []*messages.Requests) {
	l := &s.lanes[on]
	// Ignore an acknowledgement that confirms nothing new, or frames that were never sent.
	if ack.Frames <= l.acked || ack.Frames > l.frames {
		return nil
	}
	l.acked = ack.Frames
	l.silence = 0
	for len(l.sent) > 0 && l.sent[0].frames <= l.acked {
		l.sent[0] = nil
		l.sent = l.sent[1:]
	}
	// An acknowledgement on either lane shows that the peer is alive, and counts for all requests that Tick has listed.
	progressed = s.waiting
	s.waiting = nil
	return progressed
}

// Busy reports whether anything is undelivered.
func (s *Sender) Busy() bool { return s.lanes[Express].busy() || s.lanes[Content].busy() }

// Tick queues the pings. It returns the lanes that have stalled, which the caller must close and Reset.
func (s *Sender) Tick(now time.Time) (stalled []Lane) {
	var replies []*messages.Requests
	s.waiting = nil
	s.stats.Oldest = 0
	backlog := false
	note := func(m *message) bool {
		age := now.Sub(m.since)
		s.stats.Oldest = max(s.stats.Oldest, age)
		// A message that is sent and only awaits its acknowledgement is no backlog.
		backlog = backlog || (m.left > 0 && age >= TickEvery)
		switch {
		case m.id == 0 || age < TickEvery:
			// Nobody waits for progress, or the message is too young to need a report.
		case m.reply:
			// The requester is on the peer, which passes the ping's list on as Progress.
			replies = addRequest(replies, m.request)
		default:
			s.waiting = addRequest(s.waiting, m.request)
		}
		return true
	}
	for i := range s.lanes {
		s.lanes[i].queue.all(note)
		slices.Values(s.lanes[i].sent)(note)
	}
	if backlog {
		s.stats.Backlogged += TickEvery
	}
	for on := range Lanes {
		l := &s.lanes[on]
		if l.busy() {
			l.silence++
			if l.silence > stallTicks {
				stalled = append(stalled, on)
			}
		}
		// Ping on both lanes: on a congested link, either connection may pause for a retransmission.
		if l.queued > 0 || len(l.sent) > 0 || s.stats.Oldest >= TickEvery {
			l.nextPing().Replying = replies
		}
	}
	return stalled
}

func addRequest(list []*messages.Requests, r request) []*messages.Requests {
	i := slices.IndexFunc(list, func(of *messages.Requests) bool { return of.Actor == r.actor })
	if i < 0 {
		return append(list, &messages.Requests{Actor: r.actor, Ids: []uint64{r.id}})
	}
	// A request may have several messages. Only repeats in a row are left out; another one does no harm.
	if ids := list[i].Ids; ids[len(ids)-1] != r.id {
		list[i].Ids = append(ids, r.id)
	}
	return list
}

// Cancel drops the unsent part of a request of a local actor, and asks the peer to drop its reply.
func (s *Sender) Cancel(actor string, id uint64) {
	s.drop(map[request]bool{{actor: actor, id: id}: true})
	// Beyond the limit the peer is not told, and only sends a reply that is no longer needed.
	if ping := s.lanes[Express].nextPing(); len(ping.Cancelled) < maxCancels {
		ping.Cancelled = append(ping.Cancelled, &messages.Requests{Actor: actor, Ids: []uint64{id}})
	}
}

// DropReplies drops the unsent part of the replies to requests that the peer has cancelled.
func (s *Sender) DropReplies(cancelled []*messages.Requests) {
	requests := make(map[request]bool)
	for _, of := range cancelled {
		for _, id := range of.Ids {
			requests[request{actor: of.Actor, id: id, reply: true}] = true
		}
	}
	s.drop(requests)
}

func (s *Sender) drop(requests map[request]bool) {
	for i := range s.lanes {
		l := &s.lanes[i]
		for _, m := range l.queue.remove(requests) {
			l.queued -= m.left + messageOverhead
			// The peer has the beginning of this message, and would keep it until the connection ends.
			if m.first == nil {
				ping := l.nextPing()
				ping.Aborted = append(ping.Aborted, m.number)
			}
		}
	}
}

// Reset discards the messages of a lane whose connection has ended. It returns how many were not sent completely.
func (s *Sender) Reset(on Lane) (lost int) {
	for range s.lanes[on].queue.all {
		lost++
	}
	s.lanes[on] = lane{}
	s.waiting = nil
	return lost
}

// Stats returns the state of the transfers to the peer, without its address.
func (s *Sender) Stats() runtime.Transfer {
	stats := s.stats
	stats.QueuedBytes = uint64(s.lanes[Express].queued + s.lanes[Content].queued)
	return stats
}
