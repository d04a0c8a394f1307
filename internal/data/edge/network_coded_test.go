package edge

import (
	"bytes"
	"sync"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"tiercel/cluster/model"
	"tiercel/internal/data/download"
	"tiercel/messages"
	"tiercel/store/erasure"
)

// codedNoise has the fragments of all coded extents.
var codedNoise = sync.OnceValues(func() (fragments [][]byte, sums erasure.Checksums) {
	for range 6 {
		fragments = append(fragments, make([]byte, model.MaxExtentBytes/4))
	}
	sums, _ = erasure.Encode(model.SchemeOf(4, 2), noise()[:model.MaxExtentBytes], fragments)
	return fragments, sums
})

// onCodedNetwork makes the volume 4+2, with three more holders.
func onCodedNetwork(t *testing.T, cacheBytes int64, test func(*testing.T, *network)) {
	onNetwork(t, cacheBytes, func(t *testing.T, n *network) {
		row := on(1, "a", "b", "c", "d", "e", "f")
		row.Erasure = uint32(model.SchemeOf(4, 2))
		for i, m := range row.Members {
			m.Fragment = uint32(i)
		}
		for range 3 {
			n.links = append(n.links,
				&holderLink{rate: gigabit, roundTrip: n.a.roundTrip, busy: make(chan struct{}, 1)})
		}
		n.catalog.Volumes[0] = row
		n.holders.learn(n.catalog)
		test(t, n)
	})
}

func (n *network) codedFile(extents uint64) []*messages.Extent {
	file := n.file(extents * model.MaxExtentBytes)
	for _, e := range file {
		e.Generation, e.Offset = e.Offset, 0
	}
	return file
}

func TestCodedNetwork_ADownloadFetchesItsSizeFromTheFastestHolders(t *testing.T) {
	for name, fault := range map[string]func(*holderLink){
		"none":        func(*holderLink) {},
		"a hundredth": func(l *holderLink) { l.rate /= 100 },
		"dead":        func(l *holderLink) { l.downUntil = time.Now().Add(time.Hour) },
	} {
		onCodedNetwork(t, 0, func(t *testing.T, n *network) {
			n.get(n.codedFile(2))
			n.traffic()
			fault(&n.a)
			fault(&n.c)
			for range 2 {
				assert.Greater(t, n.get(n.codedFile(16)), 0.7*4*gigabit, name)
				elapse(t.Context(), 10*time.Second)
			}
			assert.Less(t, n.traffic(), 256*mib*103/100, name)
		})
	}
}

func TestCodedNetwork_ASmallRangeNeedsOneBlockOrOneStripe(t *testing.T) {
	onCodedNetwork(t, 0, func(t *testing.T, n *network) {
		require.NoError(t, n.download(t.Context(), n.codedFile(1), mib+5, mib+999, 0))
		assert.Equal(t, erasure.BlockBytes, n.traffic())
		began := time.Now()
		n.a.downUntil = began.Add(time.Hour)
		require.NoError(t, n.download(t.Context(), n.codedFile(1), mib+5, mib+999, 0))
		assert.Equal(t, 4*erasure.BlockBytes, n.traffic())
		assert.Less(t, time.Since(began), time.Second/4)
	})
}

func TestCodedNetwork_ThreeLostHoldersAreNamedAndMayReturn(t *testing.T) {
	onCodedNetwork(t, 16*mib, func(t *testing.T, n *network) {
		file := n.codedFile(1)
		for _, l := range n.links[1:4] {
			l.downUntil = time.Now().Add(time.Minute)
		}
		err := n.download(t.Context(), file, 0, 8*mib, 0)
		assert.Equal(t, model.CodeUnavailable, model.CodeOf(err))
		assert.ErrorContains(t, err, "needs 4 of its 6 fragments, and b, c, d cannot be read now")
		n.catalog.Silent = []string{"b", "c", "d"}
		assert.Equal(t, model.ReasonStranded, model.ReasonOf(n.ProbeExtent(t.Context(), file[0])))
		elapse(t.Context(), time.Minute)
		n.get(file)
		n.traffic()
		n.get(file, file)
		assert.Zero(t, n.traffic(), "it is cached")
	})
}

func TestNetwork_MemoryIsReusedOnlyAfterItsLastReader(t *testing.T) {
	read := func(t *testing.T, n *network) {
		n.pooled = true
		file := n.codedFile(2)
		var all sync.WaitGroup
		for i := range uint64(4) { // at different places and rates, through a cache that is too small
			all.Go(func() {
				assert.NoError(t, n.download(t.Context(), file, i*(mib+999), (16-i)*mib, gigabit/float64(1+i)))
			})
		}
		elapse(t.Context(), 20*time.Millisecond)
		n.locked(func() { n.a.downUntil = time.Now().Add(time.Hour) })
		all.Wait()
		n.get(file, n.codedFile(1))
	}
	onNetwork(t, 6*mib, read)
	onCodedNetwork(t, 6*mib, read)
}

func TestCodedNetwork_FastHoldersNeedNoDecoding(t *testing.T) {
	onCodedNetwork(t, 0, func(t *testing.T, n *network) {
		n.get(n.codedFile(4))
		assert.Zero(t, n.links[4].sent+n.links[5].sent)
	})
}

// Several clients take the same file at different rates, without a cache. Released memory is reused, so a client gets
// wrong bytes if its pieces are released while it still sends them.
func TestBudget_ADownloadCopiesNoFetchedContent(t *testing.T) {
	check := func(t *testing.T, n *network, file []*messages.Extent) {
		n.pooled = true
		size := uint64(len(file)) * model.MaxExtentBytes
		var clients sync.WaitGroup
		for _, rate := range []float64{10 * gigabit, gigabit, gigabit / 10} {
			clients.Go(func() {
				r := n.OpenExtents(t.Context(), file, 0, size)
				defer r.Close()
				buf := make([]byte, mib)
				for at := uint64(0); at < size; {
					pieces, err := download.Lend(r, buf)
					if !assert.NoError(t, err) {
						return
					}
					for _, piece := range pieces {
						elapse(t.Context(), transferTime(len(piece), rate))
						want := noise()[file[at/model.MaxExtentBytes].Offset+at%model.MaxExtentBytes:]
						assert.True(t, bytes.HasPrefix(want, piece), "wrong bytes at %d", at)
						at += uint64(len(piece))
					}
				}
				assert.Equal(t, mib, bytes.Count(buf, []byte{0}), "content was copied into the buffer")
			})
		}
		clients.Wait()
	}
	onNetwork(t, 0, func(t *testing.T, n *network) { check(t, n, n.file(3*model.MaxExtentBytes)) })
	onCodedNetwork(t, 0, func(t *testing.T, n *network) { check(t, n, n.codedFile(3)) })
}
