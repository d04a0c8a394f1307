package runtime

import (
	"math/bits"
	"sync"

	"tiercel/messages"
	"tiercel/store/vfs"
)

// A pooled buffer has room for content, and slack for the fields around it. The sizes of the content are multiples of
// payloadStep below largePayload, because caches keep such buffers, and powers of two from there.
const (
	payloadStep, largePayload = 64 << 10, 1 << 20
	smallSlack, largeSlack    = 8 << 10, 64 << 10
	leastPooledBytes          = 2 * payloadStep
)

// A replicated batch of at least AlignedPayloadBytes is received into whole huge pages, followed by hugeSlack, so that
// its follower can write it to the disk from there. hugeSlack differs from largeSlack, so the capacity of a buffer
// tells its pool.
const (
	AlignedPayloadBytes = 1 << 20
	hugeSlack           = 32 << 10
)

var (
	payloadPools [bits.UintSize]sync.Pool                      // the free buffers by class
	hugePools    [1 + MaxBulkBytes/vfs.HugePageBytes]sync.Pool // those in huge pages, by the number of pages
)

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
	switch {
	case isAligned(e, bytes):
		return hugePayload(bytes)
	case e.Ordered, e.Type == "tiercel.v1.ReadExtentReply":
		return PooledPayload(bytes)
	}
	return make(Payload, 0, bytes)
}

func isAligned(e *messages.Envelope, bytes int) bool {
	return e.Ordered && bytes >= AlignedPayloadBytes && bytes <= MaxBulkBytes
}

func hugePayload(bytes int) Payload {
	pages := (bytes - hugeSlack + vfs.HugePageBytes - 1) / vfs.HugePageBytes
	if p, ok := hugePools[pages].Get().(*Payload); ok {
		return (*p)[:0]
	}
	return vfs.NewHugeBuffer(pages*vfs.HugePageBytes + hugeSlack)
}

// alignLocal returns the envelope of a large batch for a follower on this node as the transport would deliver it. It
// returns any other envelope unchanged.
func alignLocal(e *messages.Envelope) *messages.Envelope {
	if len(e.Parts) == 0 || !isAligned(e, e.PayloadBytes()) {
		return e
	}
	received := e.Share() // its sender keeps e, and may send it again
	received.Payload = hugePayload(e.PayloadBytes())
	received.Parts = nil
	for _, part := range e.Parts {
		received.Payload = append(received.Payload, part...)
	}
	return received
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

// Payload returns the memory of the current message, or nil if that shares the memory of its sender.
func (c *Context) Payload() Payload { return c.payload }

// Release allows the memory to be reused. Nothing may read the message afterwards. Calling it is optional.
func (p Payload) Release() {
	// MayReuse is false only in tests, where it overwrites the memory to expose later reads.
	if !MayReuse(p) || cap(p) < leastPooledBytes {
		return
	}
	if pages := cap(p) / vfs.HugePageBytes; cap(p)%vfs.HugePageBytes == hugeSlack && pages < len(hugePools) {
		hugePools[pages].Put(new(p))
		return
	}
	// A buffer that was not allocated for a class may be smaller than the class promises.
	if class, capacity := payloadClass(cap(p)); cap(p) == capacity {
		payloadPools[class].Put(new(p))
	}
}
