package disk

import (
	"maps"
	"math"
	"slices"
	"sync/atomic"
	"time"

	"github.com/asynkron/protoactor-go/actor"
	"google.golang.org/protobuf/proto"

	"tiercel/actors/runtime"
	"tiercel/cluster/model"
	"tiercel/cluster/pace"
	"tiercel/messages"
)

// pipeline is the actor that sends the batches of all primaries of this disk to one peer, and forwards the peer's
// acknowledgements to them. It decides nothing about durability, so it may lose its state at any time.
type pipeline struct {
	peer       string
	diskPath   string
	ackTimeout time.Duration
	lags       *atomic.Pointer[map[stream]lag] // read by the disk

	queue      []*transfer          // waiting for the window, oldest first
	flight     []*transfer          // sent and not acknowledged, oldest first
	progressAt map[uint64]time.Time // by volume: of the newest Progress or acknowledged batch
	watched    []stream             // whose actors on the peer are watched
	checking   bool                 // a checkDue timer is set
}

// stream identifies the batches of one open volume.
type stream struct{ volume, generation uint64 }

// transfer is one message for the peer.
type transfer struct {
	stream
	offset, end uint64
	records     *messages.Envelope
	since       time.Time // when it was queued
	lostAt      time.Time // when the peer first reported it missing
	resent      bool      // and perhaps still in transit
}

// lag is the part of a stream that the peer has not acknowledged.
type lag struct {
	bytes uint64
	age   time.Duration // of the oldest batch
	sent  uint64        // end of the newest batch in flight
}

// Receive handles one message; each case is one line.
func (p *pipeline) Receive(ctx *runtime.Context, msg any) {
	switch m := msg.(type) {
	case *messages.ShipBatch:
		p.onBatch(ctx, m)
	case *messages.ReplicateRecordsReply:
		p.onReply(ctx, m)
	case *messages.Progress:
		p.onProgress(ctx, m)
	case *actor.Stopping:
		p.onStopping(ctx)
	case *actor.Terminated:
		p.onCopyClosed(ctx, m)
	case checkDue:
		p.onCheck(ctx)
	}
}

func (p *pipeline) onBatch(ctx *runtime.Context, m *messages.ShipBatch) {
	s := stream{m.Volume, m.Generation}
	if !slices.Contains(p.watched, s) {
		p.watched = append(p.watched, s)
		ctx.Watch(p.follower(ctx, s))
	}
	p.queue = append(p.queue, &transfer{
		stream: s, offset: m.Offset, end: m.End, records: m.Records, since: ctx.Now(),
	})
	p.flush(ctx)
	if !p.checking {
		p.checking = true
		ctx.After(checkEvery.Get(ctx), checkDue{})
	}
}

// flush sends queued batches until the window of each volume is full.
func (p *pipeline) flush(ctx *runtime.Context) {
	if len(p.queue) == 0 {
		return
	}
	inFlight := make(map[stream]int)
	for _, t := range p.flight {
		inFlight[t.stream]++
	}
	for {
		i := slices.IndexFunc(p.queue, func(t *transfer) bool { return inFlight[t.stream] < windowMessages.Get(ctx) })
		if i < 0 {
			return
		}
		t := p.dequeue(p.queue[i], maxMergedBytes.Get(ctx))
		p.flight = append(p.flight, t)
		inFlight[t.stream]++
		p.send(ctx, t.stream, t.records)
	}
}

// dequeue removes t from the queue, and merges it with the small batches that follow it in its stream.
func (p *pipeline) dequeue(t *transfer, mostBytes uint64) *transfer {
	parts := slices.Clip(t.records.Parts)
	p.queue = slices.DeleteFunc(p.queue, func(next *transfer) bool {
		merges := next.stream == t.stream && next.offset == t.end && next.end-t.offset <= mostBytes
		if merges {
			parts = append(parts, next.records.Parts...)
			t.end = next.end
		}
		return merges || next == t
	})
	if len(parts) > len(t.records.Parts) {
		// Concatenated protobuf messages decode as one, with all their items and the last value of each other field.
		// That is right for End, but Offset must be that of the first batch, so it is appended once more.
		offset, _ := proto.Marshal(&messages.ReplicateRecords{Offset: t.offset}) // a number always encodes
		t.records = t.records.Share()
		t.records.Parts = append(parts, offset)
	}
	return t
}

func (p *pipeline) send(ctx *runtime.Context, s stream, msg proto.Message) {
	ctx.RequestBulk(p.follower(ctx, s), msg)
}

func (p *pipeline) follower(ctx *runtime.Context, s stream) *actor.PID {
	return runtime.VolumeActor(ctx.Runtime(), p.peer, s.volume, s.generation)
}

// onCopyClosed discards the batches for a copy that the peer has closed. The primary watches the copy itself.
func (p *pipeline) onCopyClosed(ctx *runtime.Context, m *actor.Terminated) {
	i := slices.IndexFunc(p.watched, func(s stream) bool { return p.follower(ctx, s).GetId() == m.Who.GetId() })
	if i < 0 {
		return
	}
	if m.Why != actor.TerminatedReason_AddressTerminated { // after a reconnect, the copy may still take them
		p.discard(ctx, p.watched[i])
	}
	p.watched = slices.Delete(p.watched, i, i+1)
}

func (p *pipeline) onStopping(ctx *runtime.Context) {
	for len(p.flight) > 0 {
		p.discard(ctx, p.flight[0].stream)
	}
}

// discard drops the batches of a stream, also from the transport's queue.
func (p *pipeline) discard(ctx *runtime.Context, s stream) {
	p.queue = slices.DeleteFunc(p.queue, func(t *transfer) bool { return t.stream == s })
	if p.release(s, math.MaxUint64) {
		ctx.Cancel(p.follower(ctx, s), s.volume)
	}
}

// release removes the batches of a stream from the window, up to an offset. It reports whether there were any.
func (p *pipeline) release(s stream, end uint64) bool {
	before := len(p.flight)
	p.flight = slices.DeleteFunc(p.flight, func(t *transfer) bool { return t.stream == s && t.end <= end })
	return len(p.flight) < before
}

// onProgress handles a notice of the transport or of a follower. The request number of a batch is its volume.
func (p *pipeline) onProgress(ctx *runtime.Context, m *messages.Progress) {
	for _, volume := range m.Requests {
		p.progressAt[volume] = ctx.Now()
	}
}

// onReply frees the window and forwards the reply. It also forwards replies to batches from before a restart.
func (p *pipeline) onReply(ctx *runtime.Context, m *messages.ReplicateRecordsReply) {
	s := stream{m.Volume, m.Generation}
	// The primary does not hear of a gap that the pipeline can fill. Any other gap stops the volume.
	if m.Disk != p.peer || (isGap(m) && p.resend(ctx, s, m.End)) {
		return
	}
	// After an error the primary stops the volume, so its batches are not needed. Otherwise the batches up to the
	// watermark, which the peer has synced, leave the window.
	if m.Error != nil {
		p.discard(ctx, s)
	} else if p.release(s, m.Watermark) {
		p.progressAt[s.volume] = ctx.Now()
	}
	ctx.Send(ctx.Runtime().Local(p.diskPath+"/"+s.name()), m)
	p.flush(ctx)
}

// resend sends a stream again from the offset that the peer expects. It returns false if the pipeline lacks that batch.
// The peer reports a gap once for each later batch, so reports are ignored until the stream has been idle. A report
// counts as progress, but only for resendTimeout: a path may drop all large packets.
func (p *pipeline) resend(ctx *runtime.Context, s stream, offset uint64) bool {
	i := slices.IndexFunc(p.flight, func(t *transfer) bool { return t.stream == s && t.offset == offset })
	if i < 0 {
		return false
	}
	lost := p.flight[i]
	if lost.lostAt.IsZero() {
		lost.lostAt = ctx.Now()
	}
	if !lost.resent && ctx.Now().Sub(lost.lostAt) < resendTimeout.Get(ctx) {
		lost.resent = true
		p.progressAt[s.volume] = ctx.Now()
		for _, t := range p.flight[i:] {
			if t.stream == s {
				p.send(ctx, s, t.records)
			}
		}
	}
	return true
}

// onCheck publishes the lag, and fails the streams that make no progress. Before that, a stream gets an empty
// batch, to which the peer replies with a new acknowledgement or with a gap.
func (p *pipeline) onCheck(ctx *runtime.Context) {
	lags := make(map[stream]lag)
	streams := []stream(nil)
	for i, t := range slices.Concat(p.flight, p.queue) {
		l, known := lags[t.stream]
		if !known {
			l.age = ctx.Now().Sub(t.since)
			streams = append(streams, t.stream)
		}
		// sent is the offset of the empty batch below. It excludes queued batches, which the peer would report as a
		// gap.
		if i < len(p.flight) {
			l.sent = t.end
		}
		l.bytes += t.end - t.offset
		lags[t.stream] = l
	}
	p.lags.Store(&lags)
	ctx.Meters().Waits.Add(pace.PeerWindow, len(p.queue), checkEvery.Get(ctx))
	timeout := p.ackTimeout + ctx.Slack()
	maps.DeleteFunc(p.progressAt, func(_ uint64, at time.Time) bool { return ctx.Now().Sub(at) > timeout })
	for _, s := range streams {
		l := lags[s]
		switch idle := min(l.age, ctx.Now().Sub(p.progressAt[s.volume])); {
		case idle > timeout:
			// Act as if the peer had replied with an error: the batches are discarded, and the primary stops the
			// volume.
			p.onReply(ctx, &messages.ReplicateRecordsReply{
				Volume: s.volume, Generation: s.generation, Disk: p.peer, Error: messages.FromError(
					model.Errorf(model.CodeDeadlineExceeded, "replicate", "no progress in %v",
						timeout.Round(time.Millisecond))),
			})
		case idle > p.ackTimeout/3:
			// The stream is idle, so nothing that was resent is still in transit. The next gap may cause another
			// resend.
			for _, t := range p.flight {
				t.resent = t.resent && t.stream != s
			}
			p.send(ctx, s, &messages.ReplicateRecords{
				Header: &messages.Header{}, Volume: s.volume, Generation: s.generation, Offset: l.sent, End: l.sent,
			})
			fallthrough
		default:
			// This tells the primary that its pipeline is alive and still has its batches; see pipelineSilent.
			ctx.Request(ctx.Runtime().Local(p.diskPath+"/"+s.name()), &messages.Progress{})
		}
	}
	if p.checking = len(streams) > 0; p.checking { // also after the last failure, to publish that no lag is left
		ctx.After(checkEvery.Get(ctx), checkDue{})
	}
}
