package edge

import (
	"bytes"
	"context"
	"io"
	"math/rand/v2"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/asynkron/protoactor-go/actor"
	"github.com/stretchr/testify/assert"
	"google.golang.org/protobuf/proto"

	"tiercel/actors/runtime"
	"tiercel/cluster/model"
	"tiercel/cluster/reads"
	"tiercel/internal/data/edge/fetch"
	"tiercel/messages"
)

const (
	mib     = 1 << 20
	gigabit = 125e6 // bytes per second
)

// noise is the content of all extents: each begins at its offset.
var noise = sync.OnceValue(func() []byte {
	b := make([]byte, model.MaxExtentBytes+4096)
	_, _ = rand.NewChaCha8([32]byte{}).Read(b)
	return b
})

// holderLink is the link of a holder. It sends large replies one after the other, in frames.
type holderLink struct {
	rate      float64
	roundTrip time.Duration
	downUntil time.Time // requests before then are lost
	busy      chan struct{}

	sent, inFlight, peak int
}

// network is an edge and three holders of one volume, in the virtual time of synctest.
type network struct {
	*Client
	t       *testing.T
	mu      sync.Mutex
	a, b, c holderLink
	links   []*holderLink // these, and those of a coded volume
	catalog *messages.DescribeVolumesReply
	records uint64
	pooled  bool // see AskOwned
	peak    int  // of the bytes in flight from all holders
}

func onNetwork(t *testing.T, cacheBytes int64, test func(*testing.T, *network)) {
	synctest.Test(t, func(t *testing.T) {
		n := &network{t: t}
		n.links = []*holderLink{&n.a, &n.b, &n.c}
		n.catalog = &messages.DescribeVolumesReply{Volumes: []*messages.VolumeRow{on(1, "a", "b", "c")}}
		n.set(func(l *holderLink) { l.rate, l.roundTrip, l.busy = gigabit, time.Millisecond/5, make(chan struct{}, 1) })
		n.Client = New(Config{
			Asker: n, Node: "edge", Reads: fetch.Config{CacheBytes: cacheBytes, ReadAheadBytes: 256 * mib},
			Disk: func(node string) *actor.PID { return actor.NewPID("", node) },
		})
		n.holders.learn(n.catalog)
		test(t, n)
		assert.LessOrEqual(t, n.ReadStats().Cached, cacheBytes)
		synctest.Wait()
		n.set(func(l *holderLink) { assert.Zero(t, l.inFlight, "requests outlive their readers") })
	})
}

// set calls f with each link.
func (n *network) set(f func(*holderLink)) {
	n.locked(func() {
		for _, l := range n.links {
			f(l)
		}
	})
}

func (n *network) locked(f func()) {
	n.mu.Lock()
	defer n.mu.Unlock()
	f()
}

// traffic returns the bytes that were sent since the last call.
func (n *network) traffic() (sum int) {
	n.set(func(l *holderLink) { sum, l.sent = sum+l.sent, 0 })
	return sum
}

func elapse(ctx context.Context, d time.Duration) bool {
	select {
	case <-time.After(d):
	case <-ctx.Done():
	}
	return ctx.Err() == nil
}

func transferTime(bytes int, rate float64) time.Duration {
	return time.Duration(float64(bytes) / rate * float64(time.Second))
}

func (n *network) Ask(ctx context.Context, to *actor.PID, msg messages.Headed) (proto.Message, error) {
	m, ok := msg.(*messages.ReadExtent)
	if !ok {
		return n.catalog, nil
	}
	l, size := n.links[to.Id[0]-'a'], int(m.To-m.From)
	var link holderLink
	n.locked(func() { l.inFlight += size; l.peak = max(l.peak, l.inFlight); link = *l })
	n.locked(func() { n.peak = max(n.peak, n.a.inFlight+n.b.inFlight+n.c.inFlight) })
	defer n.locked(func() { l.inFlight -= size })
	if time.Now().Before(link.downUntil) {
		elapse(ctx, time.Duration(m.Header.BudgetMs)*time.Millisecond)
		return nil, model.Errorf(model.CodeDeadlineExceeded, "ask", "no answer: %w", context.DeadlineExceeded)
	}
	// Requests of the same instant arrive in the order of the file. Otherwise Go's scheduler would decide the results.
	record := m.Extent.Offset + m.Extent.Generation
	elapse(ctx, link.roundTrip+time.Duration((record*model.MaxExtentBytes+m.From)/reads.BlockBytes))
	if size > reads.SmallBytes {
		select {
		case link.busy <- struct{}{}:
			defer func() { <-link.busy }()
		case <-ctx.Done():
		}
	}
	for left := size; left > 0 && ctx.Err() == nil; left -= reads.SmallBytes {
		n.locked(func() { l.sent += min(left, reads.SmallBytes) })
		elapse(ctx, transferTime(min(left, reads.SmallBytes), link.rate))
	}
	if m.Fragment != nil {
		fragments, sums := codedNoise()
		body := fragments[*m.Fragment][m.From:m.To]
		return &messages.ReadExtentReply{Body: body, BlockChecksums: sums.Blocks}, ctx.Err()
	}
	return &messages.ReadExtentReply{Body: noise()[m.Extent.Offset:][m.From:m.To:m.To]}, ctx.Err()
}

// AskOwned replies in pooled memory, so that a download gets wrong bytes if any is released too early.
func (n *network) AskOwned(
	ctx context.Context, to *actor.PID, msg messages.Headed,
) (proto.Message, runtime.Payload, error) {
	reply, err := n.Ask(ctx, to, msg)
	r, ok := reply.(*messages.ReadExtentReply)
	if !ok || !n.pooled {
		return reply, nil, err
	}
	r.Body = append(runtime.PooledPayload(len(r.Body)), r.Body...)
	return r, r.Body, err
}

// file returns the extents of a new file.
func (n *network) file(size uint64) (extents []*messages.Extent) {
	for ; size > 0; size -= min(size, model.MaxExtentBytes) {
		n.records++
		extents = append(extents,
			&messages.Extent{Volume: 1, Offset: n.records, BodyBytes: min(size, model.MaxExtentBytes)})
	}
	return extents
}

// download reads and checks a range for a client that takes rate bytes per second; 0: any number.
func (n *network) download(ctx context.Context, file []*messages.Extent, from, to uint64, rate float64) error {
	r := n.OpenExtents(ctx, file, from, to)
	defer r.Close()
	for buf := make([]byte, min(mib, to-from)); ; {
		size, err := r.Read(buf)
		if err == io.EOF && from == to {
			return nil
		} else if err != nil {
			return err
		}
		want := noise()[file[from/model.MaxExtentBytes].Offset+from%model.MaxExtentBytes:]
		assert.True(n.t, bytes.HasPrefix(want, buf[:size]), "wrong bytes at %d", from)
		from += uint64(size)
		if rate > 0 {
			elapse(ctx, transferTime(size, rate))
		}
	}
}

// get downloads whole files concurrently, and returns the bytes per second.
func (n *network) get(files ...[]*messages.Extent) float64 {
	var all sync.WaitGroup
	began, total := time.Now(), uint64(0)
	for _, file := range files {
		size := uint64(len(file)-1)*model.MaxExtentBytes + file[len(file)-1].BodyBytes
		total += size
		all.Go(func() { assert.NoError(n.t, n.download(n.t.Context(), file, 0, size, 0)) })
	}
	all.Wait()
	synctest.Wait()
	return float64(total) / time.Since(began).Seconds()
}

func (n *network) files(count int, size uint64) (files [][]*messages.Extent) {
	for range count {
		files = append(files, n.file(size))
	}
	return files
}
