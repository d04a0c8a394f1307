package runtime

import (
	"math/bits"
	"sync"

	"tiercel/messages"
)

// A pooled buffer has a power of two bytes for content, and payloadSlack for the fields around it.
const (
	leastPooledBytes = 1 << 20
	payloadSlack     = 64 << 10
)

// payloadPools has the free buffers by the exponent of their size.
var payloadPools [bits.UintSize]sync.Pool

// Payload is the memory of a message from another node. The content in the decoded message refers to it.
type Payload []byte

func payloadClass(bytes int) int { return bits.Len(uint(bytes - payloadSlack - 1)) }

// NewPayload returns an empty buffer for the payload of a message, which has that many bytes. Replicated batches use a
// pool, because new memory costs more than receiving into it.
func NewPayload(e *messages.Envelope, bytes int) Payload {
	if !e.Ordered {
		return make(Payload, 0, bytes)
	}
	return PooledPayload(bytes)
}

// PooledPayload returns an empty buffer for that many bytes, which the caller should release. Its memory is not zeroed.
func PooledPayload(bytes int) Payload {
	if bytes < leastPooledBytes {
		return make(Payload, 0, bytes)
	}
	class := payloadClass(bytes)
	if p, ok := payloadPools[class].Get().(*Payload); ok {
		return (*p)[:0]
	}
	return make(Payload, 0, 1<<class+payloadSlack)
}

// Payload returns the memory of the current message, or nil if that is from this node.
func (c *Context) Payload() Payload { return c.payload }

// Release allows the memory to be reused. Nothing may read the message afterwards. Calling it is optional.
func (p Payload) Release() {
	if cap(p) < leastPooledBytes {
		return
	}
	if class := payloadClass(cap(p)); cap(p) == 1<<class+payloadSlack {
		payloadPools[class].Put(new(p))
	}
}
