package sim

import (
	"cmp"
	"log/slog"
	"regexp"
	"time"

	"tiercel/cluster/model"
)

// Span is a range from which a delay is drawn, uniformly: [Min, Max].
type Span struct{ Min, Max time.Duration }

// Options configure a world. The zero value is a fast, healthy cluster on one switch.
type Options struct {
	// Network is the latency of one message over a link. Default 50 µs to 2 ms.
	Network Span
	// Step is how long a message waits for a processor. Default 1 µs to 20 µs.
	Step Span
	// Disk is the delay before an Offload runs, drawn again for the delay before its result arrives. Default 20 µs to 2
	// ms.
	Disk Span
	// Detect is how long a lost node or link goes unnoticed by death-watch.
	// Default 100 ms to 2 s.
	Detect Span
	// FrameBytes is the payload of a frame on a limited link. Default 4 KiB, a sixteenth of a live node's, because
	// simulated files and bandwidths are small.
	FrameBytes int
	// ShareLocal lets actors of one node share the messages they send each other,
	// as live ones do. By default each gets its own copy, so that a message changed
	// after sending shows.
	ShareLocal bool
	// Around, if not nil, wraps each turn of an actor, for example to measure it. It must call turn exactly once before
	// it returns. message is the name of the message's type.
	Around func(node model.NodeID, actor, message string, turn func())
	// Knobs matches the names of the knobs (runtime.Knob) that the seed may vary. nil: all have their defaults.
	Knobs *regexp.Regexp
	// Log receives what the nodes log; nil discards it.
	Log *slog.Logger
}

func (o *Options) fill() {
	o.Network = o.Network.or(50*time.Microsecond, 2*time.Millisecond)
	o.Step = o.Step.or(time.Microsecond, 20*time.Microsecond)
	o.Disk = o.Disk.or(20*time.Microsecond, 2*time.Millisecond)
	o.Detect = o.Detect.or(100*time.Millisecond, 2*time.Second)
	o.FrameBytes = cmp.Or(o.FrameBytes, 4<<10)
	if o.Log == nil {
		o.Log = slog.New(slog.DiscardHandler)
	}
}

func (s Span) or(lowest, highest time.Duration) Span {
	if s == (Span{}) {
		return Span{lowest, highest}
	}
	return Span{max(0, s.Min), max(0, s.Min, s.Max)}
}

// Chaos makes links worse than TCP. Each is a probability per message.
type Chaos struct {
	Drop      float64
	Duplicate float64
	Reorder   float64 // delays the message without holding back those behind it
}
