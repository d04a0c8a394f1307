package simtest

import (
	"math"
	"time"

	"github.com/cespare/xxhash/v2"

	"tiercel/actors"
	"tiercel/actors/runtime"
)

// vary lets the seed lower a value, down to least, as it does for a runtime.Knob.
func vary[T ~int | ~int64 | ~uint64](s *story, name string, value *T, least T) {
	*value = T(s.world.Knob(name, int64(*value), int64(least)))
}

// varyOptions varies the limits and durations that are options of a node.
func (s *story) varyOptions(opt *actors.Options) {
	vary(s, "options.SnapshotEveryBytes", &opt.SnapshotEveryBytes, opt.SnapshotEveryBytes/4)
	vary(s, "options.LogMemoryBytes", &opt.LogMemoryBytes, 256)
	vary(s, "options.MaxVolumeBytes", &opt.MaxVolumeBytes, opt.MaxVolumeBytes/4)
	vary(s, "options.VolumesOpen", &opt.VolumesOpen, 1)
	leastAppend := 150 * time.Millisecond
	// On a limited link, a batch can be in transit for longer than that. Only the transport's reports of progress then
	// keep its volume open, and the first one takes up to two of its ticks.
	if s.linkRate() < unlimitedLink {
		leastAppend = runtime.LeastProgressTimeout
	}
	vary(s, "options.AppendTimeout", &opt.AppendTimeout, leastAppend)
	if s.params.Clients > 0 { // the clients of other suites send larger bodies, and expect no overload
		vary(s, "options.QueueBytes", &opt.QueueBytes, 4*maxBlobBytes)
	}
	// booted is set by tests that also run the blocking code of a node, such as internal/data/edge.
	if s.booted == nil {
		vary(s, "options.UploadIdle", &opt.UploadIdle, time.Second)
	} else { // an edge renews its uploads once in each step timeout
		opt.UploadIdle = 45 * time.Second
	}
}

// unlimitedLink is the linkRate of a seed that does not limit its links.
const unlimitedLink = 16 << 20

// linkRate returns the bandwidth of each host in this seed, in bytes per second.
func (s *story) linkRate() int64 { return s.world.Knob("link.bytesPerSecond", unlimitedLink, 1<<20) }

// varyBandwidth lets the seed limit the link of a host, so that faults hit messages that are queued or partly sent.
func (s *story) varyBandwidth(h *host) {
	if rate := s.linkRate(); rate < unlimitedLink {
		h.node.SetBandwidth(rate)
	}
}

// delayOneKind holds back one kind of message from a host by up to longest, for a while. The kind is the one with the
// lowest salted hash that the host has sent so far, so rare kinds are chosen as often as frequent ones.
func (s *story) delayOneKind(h *host, longest, span time.Duration) {
	random := s.world.Rand()
	salt := random.Uint64() | 1
	lowest := uint64(math.MaxUint64)
	delay := longest >> random.IntN(6)
	h.node.DelayMessages(func(message string) time.Duration {
		rank := xxhash.Sum64String(message) * salt
		// The choice changes whenever the host first sends a kind with a lower rank.
		if lowest = min(lowest, rank); rank != lowest {
			return 0
		}
		s.count("message delayed")
		return delay
	})
	s.world.At(span, func() { h.node.DelayMessages(nil) })
}

// thinkTime returns a client's pause before its next step. With knobs, clients work in waves that begin shortly before
// each fault. Otherwise they would finish early, and most faults would hit an idle cluster.
func (c *client) thinkTime() time.Duration {
	s := c.story
	longest := 80 * time.Millisecond
	vary(s, "client.thinkTime", &longest, time.Millisecond)
	pause := time.Duration(c.random.Int64N(int64(longest)))
	if waves := len(s.faultTimes); s.params.Knobs != nil && waves > 0 && c.left > 0 {
		// The client's operations are divided evenly among the faults. Each waits until shortly before its fault.
		fault := s.faultTimes[(s.params.Operations-c.left)*waves/s.params.Operations]
		pause += max(0, fault-longest-15*time.Millisecond-s.world.Elapsed())
	}
	return pause
}

// blobBytes draws the size of a record's content. Some seeds use few sizes of records, as an embedding service does.
// Offsets in different volumes then coincide, which exposes code that confuses two volumes.
func (c *client) blobBytes(in input) int {
	// The knob is used as a switch: it is 2, unless the seed lowers it to 1.
	if c.story.world.Knob("client.recordSizes", 2, 1) == 1 {
		// A record also holds the path, so this gives records of equal size for all paths.
		return maxBlobBytes/2 - len(pathOf(in.group, in.path))
	}
	return 1 + c.random.IntN(maxBlobBytes)
}
