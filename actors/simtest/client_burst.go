package simtest

import (
	"fmt"
	"time"

	"tiercel/actors/runtime"
	"tiercel/messages"
)

const maxBurst = 6

// burst is a write's position in a burst: writes to one path that a client sends to one gateway without waiting for
// replies. They must take effect in this order (invariant 9).
type burst struct{ client, number, place int }

// pipelined are the writes of one burst. Each is a separate request.
type pipelined struct {
	first    uint64 // request of the first write; the others follow
	left     int
	sent     []operation
	requests []messages.Headed
}

// prepareBurst makes a step of several puts and deletes of one path.
func (c *client) prepareBurst(s *step) {
	c.bursts++
	s.burst = &pipelined{}
	path := pathOf(s.op.in.group, s.op.in.path)
	for place := range 2 + c.random.IntN(maxBurst-1) {
		in := s.op.in
		in.burst = burst{client: c.number, number: c.bursts, place: place}
		if c.random.IntN(3) == 0 {
			in.kind = opDelete
			s.burst.requests = append(s.burst.requests, &messages.Delete{
				Header: &messages.Header{}, Tenant: clientTenant, Path: path,
			})
		} else {
			in.kind = opPut
			in.value = fmt.Sprintf("c%d.%d/%d", c.number, c.left, place)
			content := blob(in.value, c.blobBytes(in))
			s.burst.requests = append(s.burst.requests, &messages.Put{
				Header: &messages.Header{}, Body: content, File: c.newFile(in, content),
			})
		}
		s.burst.sent = append(s.burst.sent, operation{client: c.number, in: in, out: output{unknown: true}})
	}
}

// sendBurst sends all writes of the burst without waiting for replies.
func (c *client) sendBurst(ctx *runtime.Context) {
	b := c.now.burst
	to := ctx.Runtime().Peer(c.entry().name, gatewayPath)
	b.first = c.request + 1
	b.left = len(b.sent)
	for _, req := range b.requests {
		c.request++
		req.GetHeader().Request = c.request
		req.GetHeader().BudgetMs = clientBudget.Milliseconds()
		ctx.Request(to, req)
	}
	// One timer covers the whole burst. It has the number of the last request, with which Receive compares it.
	ctx.After(clientTimeout, timeout{request: c.request})
}

// waitsFor reports whether a request belongs to the burst and has no reply yet, which is when its ret is still 0.
func (b *pipelined) waitsFor(request uint64) bool {
	return request >= b.first && request < b.first+uint64(len(b.sent)) && b.sent[request-b.first].ret == 0
}

// recordOutcome records the outcome of one write, and reports whether it was the last.
func (b *pipelined) recordOutcome(request uint64, out output, now time.Duration) bool {
	o := &b.sent[request-b.first]
	o.out = out
	o.ret = int64(now)
	b.left--
	return b.left == 0
}

// finishBurst records the operations; those without an answer are unknown.
func (c *client) finishBurst(s *step) {
	// If the network has reordered messages at any time since the burst was sent, the gateway may have seen the writes
	// in another order. They then lose their position in the burst, and are checked as concurrent writes.
	ordered := !c.story.chaotic && c.story.chaosEnded < time.Duration(s.op.call)
	for _, o := range s.burst.sent {
		o.call = s.op.call
		if o.ret == 0 {
			o.ret = int64(c.story.world.Elapsed())
		}
		if !ordered {
			o.in.burst = burst{}
		}
		if o.out.version != 0 {
			path := pathOf(o.in.group, o.in.path)
			c.seen[path] = max(c.seen[path], o.out.version)
		}
		c.story.record(o)
	}
	if ordered {
		c.story.count("burst")
	}
}
