package edge

import (
	"context"
	"sync"
	"sync/atomic"
	"time"

	"tiercel/actors/runtime"
	"tiercel/cluster/model"
	"tiercel/cluster/pace"
	"tiercel/internal/data/credit"
	"tiercel/internal/env"
	"tiercel/store/codec"
)

// classes are the sizes of body buffers. A buffer begins small and grows as the body arrives, so a slow client holds
// memory for what it has sent, not for what it has declared.
var classes = [...]int{credit.WholeBytes, credit.SmallBytes, 512 << 10, 1 << 20, 2 << 20, 4 << 20, model.MaxExtentBytes}

const (
	headClass      = 1 // holds the beginning of a body until it is admitted
	leastPartClass = 3 // of the parts of an upload while memory is short
)

// bodyCredit bounds the memory of all bodies in flight, and shares it between tenants.
type bodyCredit struct {
	*credit.Credit
	env          env.Env
	shrink       int // see Config.Shrink
	pools        [len(classes)]sync.Pool
	crowdedAfter time.Duration // how long a body waits before Crowded reports it
	starved      atomic.Int64  // bodies that have waited for longer
	bytes        int64         // the limit
	queued       atomic.Int64  // bytes held by bodies that wait for a larger buffer
}

// weigh returns the size with which bytes of content count against thresholds, credit and backlog. It differs from
// bytes only with Config.Shrink. An unknown size stays negative.
func (c *Client) weigh(bytes int64) int64 { return bytes << c.cfg.Shrink }

// capacity returns how much content fits into a buffer of a class.
func (c *bodyCredit) capacity(class int) int { return classes[class] >> c.shrink }

// Crowded reports whether a body has been waiting for memory for more than a few seconds.
func (c *Client) Crowded() bool { return c.credit.starved.Load() > 0 }

// BodyMemory returns the bytes that bodies hold, and their limit.
func (c *Client) BodyMemory() (held, limit int64) { return c.credit.Use() }

func newCredit(e env.Env, bytes int64) *bodyCredit {
	const least = 4 * model.MaxExtentBytes
	bytes = max(bytes, least)
	return &bodyCredit{Credit: credit.New(e, bytes, least), env: e, bytes: bytes, crowdedAfter: 5 * time.Second}
}

// buffer holds a piece of a body. It counts against the credit with the size of its class.
type buffer struct {
	data   []byte // len is what has arrived, cap has room to encode a full buffer in place
	class  int
	tenant string      // whose share it counts against
	from   credit.Part // the part that its credit was taken from
}

func classFor(n int64) int {
	for i, size := range classes {
		if n <= int64(size) {
			return i
		}
	}
	return len(classes) - 1
}

// try returns a buffer of a class if there is credit for it right now, else nil.
func (c *bodyCredit) try(tenant string, p credit.Part, class int) *buffer {
	from, ok := c.Try(tenant, p, int64(classes[class]))
	if !ok {
		return nil
	}
	return c.take(tenant, from, class)
}

// acquire waits for credit for a buffer of a class.
func (c *bodyCredit) acquire(ctx context.Context, tenant string, from credit.Part, class int) (*buffer, error) {
	if b := c.try(tenant, from, class); b != nil {
		return b, nil
	}
	stop := c.env.After(c.crowdedAfter, func() { c.starved.Add(1) })
	err := c.Wait(ctx, tenant, from, int64(classes[class]))
	// The timer has fired, so this body was counted as starved.
	if !stop() {
		c.starved.Add(-1)
	}
	if err != nil {
		return nil, model.Errorf(model.CodeOverloaded, "read body",
			"the memory for bodies is in use by other requests; try again")
	}
	return c.take(tenant, from, class), nil
}

// buffer returns a buffer, and waits for credit if there is a master. Without a master no credit is freed, so it
// returns no_master immediately.
func (c *Client) buffer(ctx context.Context, tenant string, from credit.Part, class int) (*buffer, error) {
	if b := c.credit.try(tenant, from, class); b != nil {
		return b, nil
	}
	if ready, reason := c.cfg.Ready(); !ready {
		return nil, model.Errorf(model.CodeNoMaster, "read body",
			"the queue for writes is full while this node waits: %s; nothing was read or stored", reason)
	}
	defer c.waitFor(pace.BodyMemory)()
	return c.credit.acquire(ctx, tenant, from, class)
}

// take returns a buffer for credit that was already taken.
func (c *bodyCredit) take(tenant string, from credit.Part, class int) *buffer {
	b, ok := c.pools[class].Get().(*buffer)
	if !ok {
		b = &buffer{data: make([]byte, 0, codec.Bound(c.capacity(class))), class: class}
	}
	b.tenant = tenant
	b.from = from
	return b
}

// grow moves the content of a full buffer into a larger one. It returns false if there is no larger class, or
// no shared credit at the moment.
func (c *bodyCredit) grow(b *buffer) (*buffer, bool) {
	class := b.class + 1
	if class == len(classes) {
		return b, false
	}
	// Beyond the usual size of a batch's group, skip the classes in between.
	if class > pieceClass {
		class = len(classes) - 1
	}
	larger := c.try(b.tenant, credit.Shared, class)
	if larger == nil {
		return b, false
	}
	return c.move(b, larger), true
}

// move copies the content of b into larger, releases b, and returns larger.
func (c *bodyCredit) move(b, larger *buffer) *buffer {
	larger.data = append(larger.data[:0], b.data...)
	c.release(b)
	return larger
}

// enlarge moves the content of b into a buffer of a class, and waits for its credit. A waiting body keeps its old
// buffer, so waiting bodies could hold all the credit and deadlock. It therefore returns overloaded if they would hold
// more than a quarter of it.
func (c *Client) enlarge(ctx context.Context, b *buffer, class int) (*buffer, error) {
	held := int64(classes[b.class])
	defer c.credit.queued.Add(-held)
	if c.credit.queued.Add(held) > c.credit.bytes/4 {
		return nil, model.Errorf(model.CodeOverloaded, "read body", "too many uploads wait on this node; try again")
	}
	larger, err := c.buffer(ctx, b.tenant, credit.Shared, class)
	if err != nil {
		return nil, err
	}
	return c.credit.move(b, larger), nil
}

// spare returns a buffer for a caller that can also work without it. It never waits, and returns nil unless an eighth
// of the credit would be left for others.
func (c *bodyCredit) spare(tenant string, class int) *buffer {
	if !c.Has(tenant, int64(classes[class])+c.bytes/8) {
		return nil
	}
	return c.try(tenant, credit.Shared, class)
}

// reuse empties a buffer that was sent to an actor, and keeps its credit. If other uploads could not be admitted, it
// keeps only enough for the smallest part. unused is as in finish.
func (c *bodyCredit) reuse(b *buffer, unused bool) {
	class := b.class
	if class > leastPartClass && !c.Has(b.tenant, int64(classes[leastPartClass])) {
		class = leastPartClass
		c.Release(b.tenant, b.from, int64(classes[b.class]-classes[class]))
	}
	// Keep the credit but replace the memory if it has the wrong size, or if an actor may still read it. MayReuse is
	// false only in tests, which overwrite released buffers to expose late readers.
	if class != b.class || !unused || !runtime.MayReuse(b.data) {
		*b = *c.take(b.tenant, b.from, class)
	}
	b.data = b.data[:0]
}

// release returns a buffer and its credit. No actor may still read the buffer.
func (c *bodyCredit) release(b *buffer) {
	b.data = b.data[:0]
	c.abandon(b)
	if runtime.MayReuse(b.data) {
		c.pools[b.class].Put(b)
	}
}

// abandon returns only the credit of a buffer that an actor may still read, because the outcome of its request is not
// known. The garbage collector frees the memory.
func (c *bodyCredit) abandon(b *buffer) { c.Release(b.tenant, b.from, int64(classes[b.class])) }

// finish ends the use of a buffer that was sent to an actor. unused is false if that actor may still read it.
func (c *bodyCredit) finish(b *buffer, unused bool) {
	if unused {
		c.release(b)
	} else {
		c.abandon(b)
	}
}
