package bulk

import (
	"slices"
	"time"

	"tiercel/actors/runtime"
	"tiercel/messages"
)

// frameCost is the price of a byte for each priority. Busy priorities share a lane in the ratio 16 : 4 : 1.
var frameCost = [...]int{
	messages.Priority_PRIORITY_CONTROL: 1, messages.Priority_PRIORITY_CLIENT: 4,
	messages.Priority_PRIORITY_BACKGROUND: 16,
}

// maxPartial limits the partly sent messages of one priority, and thereby the receiver's memory.
const maxPartial = 8

// request identifies the request that a message is, or answers.
type request struct {
	actor string // path of the requester
	id    uint64 // 0: nobody waits for progress
	reply bool   // the requester is on the peer
}

// message is an undelivered message.
type message struct {
	request
	number uint64
	since  time.Time
	first  *messages.BulkFrame // nil once it was sent
	parts  [][]byte            // unsent payload
	owned  runtime.Payload     // see PushOwned
	left   int                 // bytes in parts
	frames uint64              // the lane's count of frames after the last one of this message
}

// stream has the queued messages from one actor to another, oldest first.
type stream struct {
	sender, target string
	messages       []*message
}

// class has the streams of one priority, which take turns.
type class struct {
	streams []*stream
	partial int
	spent   int // cost of its frames, relative to the class that was served last
}

// queue orders the frames of one lane by stride scheduling (Waldspurger and Weihl, 1995).
type queue [len(frameCost)]class

func (q *queue) push(priority messages.Priority, m *message) {
	c := &q[priority]
	f := m.first
	i := slices.IndexFunc(c.streams, func(s *stream) bool { return s.sender == f.SenderPath && s.target == f.Target })
	if i < 0 {
		i = len(c.streams)
		c.streams = append(c.streams, &stream{sender: f.SenderPath, target: f.Target})
	}
	c.streams[i].messages = append(c.streams[i].messages, m)
}

// pop returns the next frame, its message and its payload bytes. The frame is nil if the queue is empty.
func (q *queue) pop(frameBytes int) (f *messages.BulkFrame, m *message, bytes int) {
	next := -1
	for i := range q {
		if len(q[i].streams) > 0 && (next < 0 || q[i].spent < q[next].spent) {
			next = i
		}
	}
	if next < 0 {
		return nil, nil, 0
	}
	least := q[next].spent
	for i := range q {
		q[i].spent = max(0, q[i].spent-least) // an idle class saves nothing up
	}
	f, m, bytes = q[next].pop(frameBytes)
	// The overhead keeps a flood of tiny messages from being free.
	q[next].spent += (bytes + messageOverhead) * frameCost[next]
	return f, m, bytes
}

// pop cuts a frame from the first stream that may send, and moves that stream to the end. With maxPartial messages in
// progress, a stream may only continue its message, or send one that fits into a single frame. Such a stream always
// exists, because each message in progress is the head of one.
func (c *class) pop(frameBytes int) (f *messages.BulkFrame, m *message, bytes int) {
	i := slices.IndexFunc(c.streams, func(s *stream) bool {
		return s.messages[0].first == nil || s.messages[0].left <= frameBytes || c.partial < maxPartial
	})
	s := c.streams[i]
	c.streams = slices.Delete(c.streams, i, i+1)
	m = s.messages[0]
	// The message begins with this frame. If it also ends with it, the count is undone below.
	if m.first != nil {
		c.partial++
	}
	bytes = min(m.left, frameBytes)
	if f = m.cut(bytes); m.left == 0 {
		c.partial--
		s.messages[0] = nil
		s.messages = s.messages[1:]
	}
	if len(s.messages) > 0 {
		c.streams = append(c.streams, s)
	}
	return f, m, bytes
}

// cut moves the next bytes of the payload into a frame, without copying them.
func (m *message) cut(bytes int) *messages.BulkFrame {
	f := m.first
	// Only the first frame has the addresses and the type. The receiver matches the later ones by the message's number.
	if m.first = nil; f == nil {
		f = &messages.BulkFrame{Envelope: &messages.Envelope{}}
	}
	m.left -= bytes
	f.Message = m.number
	f.RemainingBytes = uint64(m.left)
	if m.left == 0 {
		f.Envelope.Parts = m.parts
		m.parts = nil
		return f
	}
	for bytes > 0 {
		n := min(bytes, len(m.parts[0]))
		f.Envelope.Parts = append(f.Envelope.Parts, m.parts[0][:n])
		bytes -= n
		if m.parts[0] = m.parts[0][n:]; len(m.parts[0]) == 0 {
			m.parts = m.parts[1:]
		}
	}
	return f
}

// all yields the queued messages.
func (q *queue) all(yield func(*message) bool) {
	for i := range q {
		for _, s := range q[i].streams {
			for _, m := range s.messages {
				if !yield(m) {
					return
				}
			}
		}
	}
}

// remove removes and returns the messages of the given requests.
func (q *queue) remove(requests map[request]bool) (removed []*message) {
	for i := range q {
		c := &q[i]
		c.streams = slices.DeleteFunc(c.streams, func(s *stream) bool {
			s.messages = slices.DeleteFunc(s.messages, func(m *message) bool {
				if !requests[m.request] {
					return false
				}
				// The message was partly sent, so it counted against maxPartial.
				if removed = append(removed, m); m.first == nil {
					c.partial--
				}
				return true
			})
			return len(s.messages) == 0
		})
	}
	return removed
}
