package runtime

import (
	"math/bits"
	"sync"

	"tiercel/messages"
)

// A pooled buffer has room for content, and slack for the fields around it. The sizes of the content are multiples of
// payloadStep below largePayload, because caches keep such buffers, and powers of two from there.
const (
	payloadStep, largePayload = 64 << 10, 1 << 20
	smallSlack, largeSlack    = 8 << 10, 64 << 10
	leastPooledBytes          = 2 * payloadStep
)

// payloadPools has the free buffers by class.
var payloadPools [bits.UintSize]sync.Pool

// Payload is the memory of a message from another node. The content in the decoded message refers to it.
type Payload []byte

// payloadClass returns the smallest class with room for so many bytes, and its capacity. A small class is a number of
// payloadSteps, below 16, and a large one an exponent of two, from 20, so they share one array.
func payloadClass(bytes int) (class, capacity int) {
	if class = (bytes - smallSlack + payloadStep - 1) / payloadStep; class*payloadStep < largePayload {
		return class, class*payloadStep + smallSlack
	}
	class = bits.Len(uint(bytes - largeSlack - 1))
	return class, 1<<class + largeSlack
}

// NewPayload returns an empty buffer for the payload of a message, which has that many bytes. Replicated batches and
// the replies to reads use a pool, because new memory costs more than receiving into it.
func NewPayload(e *messages.Envelope, bytes int) Payload {
	// Only replicated batches are Ordered (Envelope.Classify).
	if !e.Ordered && e.Type != "tiercel.v1.ReadExtentReply" {
		return make(Payload, 0, bytes)
	}
	return PooledPayload(bytes)
}

// PooledPayload returns an empty buffer for that many bytes, which the caller should release. Its memory is not zeroed.
func PooledPayload(bytes int) Payload {
	if bytes < leastPooledBytes {
		return make(Payload, 0, bytes)
	}
	class, capacity := payloadClass(bytes)
	if p, ok := payloadPools[class].Get().(*Payload); ok {
		return (*p)[:0]
	}
	return make(Payload, 0, capacity)
}

// Payload returns the memory of the current message, or nil if that is from this node.
func (c *Context) Payload() Payload { return c.payload }

// Release allows the memory to be reused. Nothing may read the message afterwards. Calling it is optional.
func (p Payload) Release() {
	// MayReuse is false only in tests, where it overwrites the memory to expose later reads.
	if !MayReuse(p) || cap(p) < leastPooledBytes {
		return
	}
	// A buffer that was not allocated for a class may be smaller than the class promises.
	if class, capacity := payloadClass(cap(p)); cap(p) == capacity {
		payloadPools[class].Put(new(p))
	}
}
