package fetch

import (
	"context"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"tiercel/cluster/model"
	"tiercel/cluster/reads"
	"tiercel/internal/data/download"
	"tiercel/messages"
)

// The tests of throughput, hedging and coded reads are in package edge. These check limits and bookkeeping.

const (
	replyTime  = time.Millisecond
	cacheBytes = 64 << 10
	aheadBytes = 16 * reads.BlockBytes
)

// rig is a Fetcher whose holders reply after replyTime, except for the holders "dead" and "slow".
type rig struct {
	*Fetcher
	t        *testing.T
	failing  atomic.Bool
	requests atomic.Int64

	slowLink sync.Mutex
	busyTill time.Time // of the link to the holder "slow"
}

// transmit queues a reply on a link of 10 Mbit/s, and returns the time until its arrival.
func (r *rig) transmit(bytes uint64) time.Duration {
	r.slowLink.Lock()
	defer r.slowLink.Unlock()
	queue := max(0, time.Until(r.busyTill)) + time.Duration(bytes)*800*time.Nanosecond
	r.busyTill = time.Now().Add(queue)
	return queue
}

// onRig runs a test in virtual time, and then checks that only the cache holds anything.
func onRig(t *testing.T, test func(*testing.T, *rig)) {
	synctest.Test(t, func(t *testing.T) {
		r := &rig{t: t}
		r.Fetcher = New(Config{CacheBytes: cacheBytes, ReadAheadBytes: aheadBytes}, r.reply)
		test(t, r)
		<-time.After(2 * reads.MinHedgeDelay)
		synctest.Wait()
		assert.Zero(t, r.ahead)
		assert.Empty(t, r.convoys)
		assert.Zero(t, r.sequential)
		assert.False(t, r.ticking)
		for _, l := range []*scheduler{&r.small, &r.large} {
			assert.Zero(t, len(l.queue)+l.inFlight.Len())
			for _, p := range l.peers {
				assert.Zero(t, p.inFlight)
				assert.Zero(t, p.link.batchInFlight)
			}
		}
		var cached int64
		for _, pieces := range r.blocks {
			assert.NotEmpty(t, pieces)
			for _, p := range pieces {
				cached += p.weight()
			}
		}
		assert.Equal(t, cached, r.Stats().Cached)
		assert.LessOrEqual(t, cached, int64(cacheBytes))
	})
}

func (r *rig) reply(ctx context.Context, node string, m *messages.ReadExtent) (Reply, error) {
	r.requests.Add(1)
	if node == "dead" {
		r.cfg.Env.Sleep(ctx, time.Duration(m.Header.BudgetMs)*time.Millisecond)
		return Reply{}, model.Errorf(model.CodeDeadlineExceeded, "read", "no reply")
	}
	delay := replyTime
	if node == "slow" {
		delay += r.transmit(m.To - m.From)
	}
	if !r.cfg.Env.Sleep(ctx, delay) || r.failing.Load() {
		return Reply{}, assert.AnError
	}
	return Reply{ReadExtentReply: &messages.ReadExtentReply{Body: make([]byte, m.To-m.From)}}, nil
}

func source(offset, bytes uint64, node string) *Source {
	return &Source{Extent: &messages.Extent{Offset: offset, BodyBytes: bytes}, Holders: []Holder{{Disk: node}}}
}

func (r *rig) read(src *Source) error {
	_, err := r.Reader().Read(r.t.Context(), src, 0, src.Extent.BodyBytes, nil)
	return err
}

func TestRead_CachesContentButNoFailure(t *testing.T) {
	onRig(t, func(t *testing.T, r *rig) {
		r.failing.Store(true)
		assert.Equal(t, Failures{"a": assert.AnError}, r.read(source(0, 100, "a")))
		r.failing.Store(false)
		for range 3 {
			assert.NoError(t, r.read(source(0, 100, "a")))
		}
		assert.EqualValues(t, 2, r.requests.Load())
	})
}

func TestRead_ReleasesAllPiecesAfterAFailureOrACancellation(t *testing.T) {
	for _, timeout := range []time.Duration{replyTime, time.Hour} {
		onRig(t, func(t *testing.T, r *rig) {
			ctx, cancel := context.WithTimeout(t.Context(), timeout)
			defer cancel()
			require.NoError(t, r.read(source(0, alignBytes, "a"))) // the first piece is cached
			out, err := r.Reader().Read(ctx, source(0, aheadBytes, "dead"), 0, aheadBytes, []byte("kept"))
			assert.Error(t, err)
			assert.Equal(t, "kept", string(out))
		})
	}
}

func TestRead_ARetryGivesASharedPieceItsNewHolders(t *testing.T) {
	onRig(t, func(t *testing.T, r *rig) {
		var first sync.WaitGroup
		first.Go(func() { assert.NoError(t, r.read(source(0, 100, "dead"))) })
		synctest.Wait()
		repaired := source(0, 100, "a")
		repaired.Retry = true
		assert.NoError(t, r.read(repaired))
		first.Wait()
	})
}

func TestRead_ARetryIsNotFailedByTheShorterTimeoutOfAnotherReader(t *testing.T) {
	onRig(t, func(t *testing.T, r *rig) {
		go func() { _ = r.read(source(0, 100, "dead")) }()
		synctest.Wait()
		patient, began := source(0, 100, "dead"), time.Now()
		patient.Retry = true
		assert.Error(t, r.read(patient))
		assert.Equal(t, progressTimeout+RetryTimeout, time.Since(began))
	})
}

func TestAsOneFlow_LetsAnotherReaderOvertakeItsQueuedReads(t *testing.T) {
	const files = 500
	for _, size := range []uint64{reads.SmallBytes, 2 * reads.SmallBytes} {
		onRig(t, func(t *testing.T, r *rig) {
			ctx := download.AsOneFlow(t.Context())
			var batch sync.WaitGroup
			for i := range uint64(files) {
				batch.Go(func() {
					_, err := r.Reader().Read(ctx, source(1+i, size, "a"), 0, size, nil)
					assert.NoError(t, err)
				})
			}
			synctest.Wait()
			require.NoError(t, r.read(source(0, size, "a")))
			assert.Less(t, r.requests.Load(), int64(files/2), "it has waited for the batch")
			batch.Wait()
		})
	}
}

func TestAsOneFlow_KeepsTheQueueOfASlowLinkShortAndTheLinkBusy(t *testing.T) {
	const files, size = 500, 60_000
	for _, batches := range []uint64{1, 8} {
		onRig(t, func(t *testing.T, r *rig) {
			began := time.Now()
			var all sync.WaitGroup
			for b := range batches {
				ctx := download.AsOneFlow(t.Context())
				for i := b; i < files; i += batches {
					all.Go(func() {
						_, err := r.Reader().Read(ctx, source(i, size, "slow"), 0, size, nil)
						assert.NoError(t, err)
					})
				}
			}
			for i := range uint64(20) {
				sent := <-time.After(500 * time.Millisecond)
				require.NoError(t, r.read(source(files+i, 4096, "slow")))
				assert.Less(t, time.Since(sent), 300*time.Millisecond)
			}
			all.Wait()
			assert.Less(t, time.Since(began), 25*time.Second, "the link needs 24 s")
		})
	}
}

func TestPrefetch_StaysWithinItsMemoryAndReturnsIt(t *testing.T) {
	onRig(t, func(t *testing.T, r *rig) {
		var records uint64
		fill := func(reader *Reader) (blocks uint64) {
			for ; blocks < 100; blocks++ {
				records++
				src := source(records, reads.BlockBytes, "a")
				if !reader.Prefetch(t.Context(), src, 0, reads.BlockBytes, blocks+1) {
					break
				}
			}
			return blocks
		}
		first := r.Sequential(&messages.Extent{}, 0, aheadBytes)
		defer first.Close()
		assert.EqualValues(t, 3, fill(first), "it leaves most of the memory to others")
		first.Advance(t.Context(), 2)
		assert.EqualValues(t, 2, fill(first))
		for range 20 {
			other := r.Sequential(&messages.Extent{}, 0, aheadBytes)
			defer other.Close()
			fill(other)
		}
		assert.LessOrEqual(t, r.ahead, int64(aheadBytes))
	})
}

func TestCache_LimitsItsEntriesAndGhostsHoweverSmallTheyAre(t *testing.T) {
	onRig(t, func(t *testing.T, r *rig) {
		const most = cacheBytes / entryBytes
		for i := range uint64(8 * most) {
			require.NoError(t, r.read(source(i/2, 1, "a"))) // each becomes hot
		}
		assert.LessOrEqual(t, len(r.blocks), most)
		assert.LessOrEqual(t, len(r.cache.ghosts), most)
	})
}
