package edge

import (
	"context"
	"math/rand/v2"
	"sync"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"tiercel/cluster/model"
	"tiercel/cluster/reads"
	"tiercel/messages"
)

func TestNetwork_ReadersFillTheLinksOfAllHolders(t *testing.T) {
	for _, c := range []struct {
		readers   int
		rate      float64
		roundTrip time.Duration
	}{
		{1, gigabit, 0}, {8, gigabit, 0}, {64, gigabit / 10, 0}, {1, gigabit / 4, 20 * time.Millisecond},
		{128, gigabit / 500, 0}, // a block takes longer than the timeout
	} {
		onNetwork(t, 0, func(t *testing.T, n *network) {
			n.set(func(l *holderLink) { l.rate, l.roundTrip = c.rate, c.roundTrip })
			assert.Greater(t, n.get(n.files(c.readers, uint64(128*mib/c.readers))...), 0.9*3*c.rate, "%+v", c)
			n.set(func(l *holderLink) { assert.LessOrEqual(t, l.peak, reads.NearWindow, "%+v", c) })
			assert.LessOrEqual(t, n.traffic(), 129*mib, "%+v", c)
		})
	}
}

func TestNetwork_ASlowClientCausesNoBurst(t *testing.T) {
	onNetwork(t, 0, func(t *testing.T, n *network) {
		n.get(n.file(mib))
		assert.NoError(t, n.download(t.Context(), n.file(16*mib), 0, 16*mib, mib))
		assert.LessOrEqual(t, n.peak, mib, "more than the client's first read was in flight")
	})
}

func TestNetwork_EqualHoldersShareSmallReads(t *testing.T) {
	onNetwork(t, 0, func(t *testing.T, n *network) {
		for range 90 {
			n.get(n.file(1000))
		}
		n.set(func(l *holderLink) { assert.Equal(t, 30*1000, l.sent) })
	})
}

func TestNetwork_OneBadHolderHardlySlowsADownload(t *testing.T) {
	for name, fault := range map[string]func(*holderLink){
		"a third":     func(l *holderLink) { l.rate /= 3 },
		"a tenth":     func(l *holderLink) { l.rate /= 10 },
		"a hundredth": func(l *holderLink) { l.rate /= 100 },
		"dead":        func(l *holderLink) { l.downUntil = time.Now().Add(time.Hour) },
	} {
		for _, before := range []uint64{1, 24 * mib} {
			onNetwork(t, 0, func(t *testing.T, n *network) {
				n.get(n.file(before))
				n.traffic()
				fault(&n.a)
				for range 3 {
					assert.Greater(t, n.get(n.file(64*mib)), 0.8*2*gigabit, "%s after %d bytes", name, before)
					elapse(t.Context(), 10*time.Second)
				}
				assert.Less(t, n.traffic(), 3*64*mib*103/100, name)

				n.a.rate, n.a.downUntil = gigabit, time.Time{}
				n.get(n.file(64 * mib))
				assert.Greater(t, n.a.sent, 10*mib, "%s: it is used again after it has recovered", name)
			})
		}
	}
}

func TestNetwork_HedgesStayWithinTheirBudgetWhenAllHoldersAreErratic(t *testing.T) {
	onNetwork(t, 0, func(t *testing.T, n *network) {
		random := rand.New(rand.NewPCG(1, 2))
		for range 400 {
			n.set(func(l *holderLink) { l.roundTrip = time.Duration(random.IntN(4)/3) * 500 * time.Millisecond })
			n.get(n.file(reads.BlockBytes))
			elapse(t.Context(), 10*time.Second)
		}
		assert.Positive(t, n.ReadStats().Hedged)
		assert.Less(t, n.ReadStats().Hedged, int64(400*reads.BlockBytes*4/100))
	})
}

func TestNetwork_ReadsLeaveTheDatacenterOnlyIfItsCopyIsVerySlow(t *testing.T) {
	onNetwork(t, 0, func(t *testing.T, n *network) {
		n.catalog.Locations = []*messages.NodeLocation{{Node: "a", Dc: "west"}, {Node: "b", Dc: "west"}}
		n.holders.learn(n.catalog)
		n.c.rate = gigabit / 10
		n.get(n.files(8, 8*mib)...)
		assert.Zero(t, n.a.sent+n.b.sent)
		n.c.rate = gigabit / 200
		assert.Greater(t, n.get(n.file(64*mib)), gigabit/2)
	})
}

func TestNetwork_ReadsFailOverOrFailWithoutWaitingForEachOther(t *testing.T) {
	onNetwork(t, 0, func(t *testing.T, n *network) {
		n.set(func(l *holderLink) { l.downUntil = time.Now().Add(time.Second / 2) })
		n.get(n.files(8, 2*mib)...)

		n.a.downUntil, n.b.downUntil = time.Now().Add(time.Hour), time.Now().Add(time.Hour)
		began := time.Now()
		n.get(n.files(32, mib)...)
		assert.Less(t, time.Since(began), 3*time.Second)

		n.c.downUntil, began = n.a.downUntil, time.Now()
		var all sync.WaitGroup
		for _, file := range n.files(32, 8*mib) {
			all.Go(func() {
				assert.Equal(t, model.CodeUnavailable, model.CodeOf(n.download(t.Context(), file, 0, 8*mib, 0)))
			})
		}
		all.Wait()
		// At each holder and in each pass, a read waits for at most one timeout in the queue and one in flight.
		assert.Less(t, time.Since(began), 2*3*(1+5)*time.Second)
	})
}

func TestNetwork_ADownloadOfTheOnlyCopyEndsOnlyWithoutProgress(t *testing.T) {
	onNetwork(t, 0, func(t *testing.T, n *network) {
		n.catalog.Volumes[0], n.a.rate = on(1, "a"), mib
		n.holders.learn(n.catalog)
		download := func(outages ...time.Duration) error {
			done := make(chan error)
			go func() { done <- n.download(t.Context(), n.file(64*mib), 0, 64*mib, 0) }()
			for _, outage := range outages {
				elapse(t.Context(), 15*time.Second)
				n.locked(func() { n.a.downUntil = time.Now().Add(outage) })
				elapse(t.Context(), outage)
			}
			return <-done
		}
		assert.NoError(t, download(25*time.Second, 25*time.Second, 25*time.Second))
		assert.Equal(t, model.CodeUnavailable, model.CodeOf(download(2*resumeTimeout)))
	})
}

func TestNetwork_SmallReadsDoNotWaitForDownloads(t *testing.T) {
	onNetwork(t, 0, func(t *testing.T, n *network) {
		files := n.files(32, 8*mib)
		var all sync.WaitGroup
		all.Go(func() { n.get(files...) })
		for i := range uint64(20) {
			elapse(t.Context(), 20*time.Millisecond)
			began := time.Now()
			require.NoError(t, n.download(t.Context(), n.file(4096), 0, 4096, 0))
			require.NoError(t, n.download(t.Context(), files[0], i*mib/3, i*mib/3+100, 0))
			assert.Less(t, time.Since(began), time.Millisecond)
		}
		all.Wait()
	})
}

func TestNetwork_AFetchEndsWithItsLastReader(t *testing.T) {
	onNetwork(t, 0, func(t *testing.T, n *network) {
		file := n.file(16 * mib)
		abandon := func() {
			ctx, cancel := context.WithTimeout(t.Context(), 2*time.Millisecond)
			defer cancel()
			assert.Error(t, n.download(ctx, file, 0, 16*mib, 0))
		}
		abandon()
		elapse(t.Context(), time.Second)
		assert.Less(t, n.traffic(), mib)

		go abandon()
		elapse(t.Context(), time.Millisecond)
		n.get(file)
		assert.Equal(t, 16*mib, n.traffic())
	})
}

func TestCache_LoadsInUnalignedRangesFetchAModelOnce(t *testing.T) {
	onNetwork(t, 64*mib, func(t *testing.T, n *network) {
		const size = 17*mib + 77
		file := n.file(size)
		var all sync.WaitGroup
		for i := range uint64(20) {
			all.Go(func() {
				for at, step := uint64(0), 50_001+i*i*9_973; at < size; at += step {
					assert.NoError(t, n.download(t.Context(), file, at, min(size, at+step), 0))
				}
			})
		}
		all.Wait()
		assert.Less(t, n.traffic(), size*105/100)
	})
}

func TestCache_ReadersOfAModelThatExceedsItStayTogether(t *testing.T) {
	onNetwork(t, 32*mib, func(t *testing.T, n *network) {
		const size = 160 * mib
		file := n.file(size)
		var all sync.WaitGroup
		for _, rate := range []float64{10e6, 12e6, 15e6, 20e6} {
			all.Go(func() { assert.NoError(t, n.download(t.Context(), file, 0, size, rate)) })
		}
		all.Wait()
		assert.Less(t, n.traffic(), size*105/100)

		file = n.file(size)
		ctx, cancel := context.WithCancel(t.Context())
		defer cancel()
		go func() { _ = n.download(ctx, file, 0, size, 1e6) }()
		assert.Greater(t, n.get(file), 0.9*3*gigabit, "nobody waits for a much slower client")
	})
}

func TestCache_SmallRangesFetchLittleMore(t *testing.T) {
	onNetwork(t, 64*mib, func(t *testing.T, n *network) {
		file := n.file(8 * mib)
		for i := range uint64(50) {
			require.NoError(t, n.download(t.Context(), file, i*100_003, i*100_003+4096, 0))
		}
		assert.LessOrEqual(t, n.traffic(), 50*5120)
	})
}

func TestCache_KeepsAHotModelDuringAScanUntilAnotherIsHot(t *testing.T) {
	onNetwork(t, 32*mib, func(t *testing.T, n *network) {
		for _, hot := range n.files(2, 20*mib) {
			n.get(hot)
			n.get(hot)
			require.NoError(t, n.download(t.Context(), n.file(100*mib), 12345, 100*mib, 0))
			n.traffic()
			n.get(hot)
			assert.Zero(t, n.traffic())
		}
	})
}

func TestCache_HidesNeitherOtherContentNorMissingCopies(t *testing.T) {
	for name, change := range map[string]func(*network, *messages.Extent){
		"":                   func(*network, *messages.Extent) {},
		"offset used again":  func(_ *network, e *messages.Extent) { e.HeaderCrc32C++ },
		"volume generation":  func(_ *network, e *messages.Extent) { e.Generation++ },
		"volume id reused":   func(n *network, _ *messages.Extent) { n.catalog.Volumes[0].CreatedAt++ },
		"cluster generation": func(n *network, _ *messages.Extent) { n.holders.generation.Add(1) },
		"stranded":           func(n *network, _ *messages.Extent) { n.catalog.Away = []string{"a", "b", "c"} },
		"lost": func(n *network, _ *messages.Extent) {
			n.catalog.Volumes[0].Lost = []*messages.LostRange{{To: mib}}
		},
	} {
		onNetwork(t, mib, func(t *testing.T, n *network) {
			file := n.file(100)
			n.get(file)
			n.set(func(l *holderLink) { l.downUntil = time.Now().Add(time.Hour) })
			change(n, file[0])
			n.holders.learn(n.catalog)
			assert.Equal(t, name == "", n.download(t.Context(), file, 0, 100, 0) == nil, name)
			assert.Error(t, n.ProbeExtent(t.Context(), file[0]), name)
		})
	}
}
