package simtest

import (
	"fmt"
	"time"

	"tiercel/actors/runtime"
	"tiercel/messages"
)

const maxBatchItems = 8

// prepareBatch makes a step of many puts that travel together. Paths repeat: items of
// one path must take effect in their order.
func (c *client) prepareBatch(s *step) {
	for n := 2 + c.random.IntN(maxBatchItems-1); n > 0; n-- {
		group := c.random.IntN(len(groups))
		in := input{
			kind: opPut, group: group, path: c.random.IntN(len(groups[group].paths)),
			value: fmt.Sprintf("c%d.%d.%d", c.number, c.left, n),
		}
		content := blob(in.value, c.blobBytes(in))
		s.items = append(s.items, operation{client: c.number, in: in})
		s.puts = append(s.puts, &messages.Put{Body: content, File: c.newFile(in, content)})
	}
}

// onBatch records the outcome of each item like that of a separate put.
func (c *client) onBatch(ctx *runtime.Context, m *messages.PutBatchReply) {
	if !c.mine(m.Header) {
		return
	}
	c.story.count("batch")
	s := c.now
	if m.Error != nil {
		c.finish(ctx, refusal(m.Error))
		return
	}
	if len(m.Items) != len(s.items) {
		c.story.violate("a batch of %d items has %d outcomes", len(s.items), len(m.Items))
		c.finish(ctx, output{unknown: true})
		return
	}
	newest := make(map[string]uint64)
	for i, reply := range m.Items {
		in := s.items[i].in
		path := pathOf(in.group, in.path)
		out := output{}
		if reply.Error != nil {
			c.story.count("refused item of a batch")
			out = refusal(reply.Error)
		} else {
			c.story.checkAcknowledged(reply, time.Duration(s.op.call))
			out = output{version: reply.Result.Version, created: reply.Result.Created}
			if out.version <= newest[path] {
				c.story.violate("item %d of a batch made version %d of %s, one before it made %d", i, out.version,
					path, newest[path])
			}
			newest[path] = out.version
		}
		s.items[i].out = out
	}
	// Each item has its outcome by now, so the batch needs none.
	c.finish(ctx, output{})
}

// finishBatch records the items in the history. If the whole batch was refused or has timed out, the items have no
// outcomes yet, and all get out.
func (c *client) finishBatch(s *step, out output) {
	for _, o := range s.items {
		if o.out == (output{}) {
			o.out = out
		}
		o.call = s.op.call
		o.ret = int64(c.story.world.Elapsed())
		if o.out.version != 0 {
			c.seen[pathOf(o.in.group, o.in.path)] = o.out.version
		}
		c.story.record(o)
	}
}
