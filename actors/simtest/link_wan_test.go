package simtest

import (
	"context"
	"slices"
	"time"

	"github.com/stretchr/testify/require"
	"google.golang.org/protobuf/proto"

	"tiercel/cluster/model"
	"tiercel/messages"
)

const (
	wanTimeout = 4 * time.Second // of a caller
	wanLatest  = 6 * time.Second // delay of a call that arrives late
)

// wan is the line between two sites.
type wan struct {
	delay    time.Duration // of one way: between this and twice as much
	cuts     int           // in progress
	rough    int           // if positive, calls arrive late or twice, and answers are lost
	lateTill time.Duration // all late calls have arrived by then

	detain   func(*messages.LinkCall) bool // which calls stay on the line; may be nil
	detained []func()                      // each delivers one of them

	work    int // calls other than queries and reports
	content int // bytes of files
	excess  float64
	countAt time.Duration // when content was ahead of the bandwidth limit by excess
}

// overWire returns a message as its receiver decodes it.
func overWire[M proto.Message](w *twoSites, m M) M {
	wire, err := proto.Marshal(m)
	require.NoError(w.t, err)
	out := m.ProtoReflect().New().Interface()
	require.NoError(w.t, proto.Unmarshal(wire, out))
	return out.(M)
}

// callPeer carries a call to any node of the other site, and its answer back.
func (n *siteNode) callPeer(ctx context.Context, call *messages.LinkCall) (*messages.LinkAnswer, error) {
	w := n.site.both
	call = overWire(w, call)
	if call.GetQuery() == nil && call.GetChange().GetReport() == nil {
		w.wan.work++
	}
	w.checkBandwidth(call.GetStore().GetPieces())
	var answer *messages.LinkAnswer
	var failure *messages.Error
	deliver := func() {
		if w.wan.cuts > 0 {
			return
		}
		n.site.other.start(func(there *siteNode) {
			a, err := there.links.Serve(there.ctx, proto.CloneOf(call))
			if w.wan.cuts == 0 && !w.mishap("answer lost") {
				n.after(w.oneWay(), func() { answer, failure = overWire(w, a), messages.FromError(err) })
			}
		})
	}
	switch {
	case w.wan.detain != nil && w.wan.detain(call):
		w.wan.detained = append(w.wan.detained, deliver)
	case w.mishap("call arrives twice"):
		w.world.At(w.oneWay(), deliver)
		fallthrough
	case w.mishap("call arrives late"):
		w.world.At(w.a.duration(0, wanLatest), deliver)
		w.wan.lateTill = w.world.Elapsed() + wanLatest
	default:
		w.world.At(w.oneWay(), deliver)
	}
	if !n.awaitFor(ctx, wanTimeout, func() bool { return answer != nil }) {
		return nil, model.Errorf(model.CodeUnavailable, "link", "it does not answer")
	}
	if failure != nil {
		return nil, failure.Err("link")
	}
	w.checkBandwidth(answer.Pieces)
	return answer, nil
}

func (w *twoSites) oneWay() time.Duration { return w.a.duration(w.wan.delay, 2*w.wan.delay) }

// mishap draws whether something goes wrong with a call.
func (w *twoSites) mishap(what string) bool {
	if w.wan.rough == 0 || w.world.Rand().IntN(25) != 0 {
		return false
	}
	w.a.count(what)
	return true
}

// deliverDetained lets the detained calls arrive, the newest first.
func (w *twoSites) deliverDetained() {
	for _, deliver := range slices.Backward(w.wan.detained) {
		deliver()
	}
	w.wan.detain, w.wan.detained = nil, nil
}

// checkBandwidth counts content on the line. It may be ahead of the limit by the second that a bucket saves up, by a
// second of delayed calls, and by one file that has grown since it was paid for.
func (w *twoSites) checkBandwidth(pieces []*messages.LinkPiece) {
	line, limit := &w.wan, float64(w.params.limit)
	line.excess = max(0, line.excess-limit*(w.world.Elapsed()-line.countAt).Seconds())
	line.countAt = w.world.Elapsed()
	for _, p := range pieces {
		line.content += len(p.Body)
		line.excess += float64(len(p.Body))
	}
	if limit > 0 && line.excess > 2*limit+hugeBytes {
		w.a.violate("the link exceeds its bandwidth of %v bytes a second", limit)
	}
}
