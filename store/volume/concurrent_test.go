package volume

import (
	"sync"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"tiercel/cluster/model"
	"tiercel/store/internal/storetest"
	"tiercel/store/vfs"
)

func TestVolume_ReadsGoOnBesideAppends(t *testing.T) {
	storetest.OnEachBackend(t, func(t *testing.T, fsys vfs.FS) {
		v := openVolumes(t, fsys)
		w, err := v.Create(1, 1, 1, 1, model.Fragment{})
		require.NoError(t, err)
		recs := records(100, 5000, 200_000)
		placed := make(chan []Placed, 50)
		var readers sync.WaitGroup
		for range 3 {
			readers.Go(func() {
				for batch := range placed {
					for i, p := range batch {
						got, err := readBack(v, 1, p, 0, p.BodyBytes)
						assert.NoError(t, err)
						storetest.EqualBytes(t, recs[i].Body, got, recs[i].Path)
					}
					assert.Len(t, v.States(), 1)
				}
			})
		}
		for i := range 50 {
			batch, err := w.AppendBatch(recs, i%2 == 0)
			require.NoError(t, err)
			placed <- batch
		}
		watermark, err := v.Fence(1)
		require.NoError(t, err)
		assert.Equal(t, w.End(), watermark)
		close(placed)
		readers.Wait()
		require.NoError(t, v.Close())
	})
}

func TestVolume_ReadsGoOnWhileItsCopyIsReplacedAndDropped(t *testing.T) {
	s := newSource(t)
	storetest.OnEachBackend(t, func(t *testing.T, fsys vfs.FS) {
		v := openVolumes(t, fsys)
		done := make(chan struct{})
		var readers sync.WaitGroup
		for range 3 {
			readers.Go(func() {
				for i := 0; ; i++ {
					select {
					case <-done:
						return
					default:
					}
					p := s.placed[i%len(s.placed)]
					if got, err := readBack(v, 5, p, 0, p.BodyBytes); err != nil {
						assert.Equal(t, model.CodeUnavailable, model.CodeOf(err), "%v", err)
					} else {
						storetest.EqualBytes(t, s.recs[i%len(s.recs)].Body, got, "a record")
					}
				}
			})
		}
		for gen := uint64(10); gen < 24; gen += 2 {
			require.NoError(t, v.Receive(1, 5, 2, gen, model.Fragment{}))
			require.NoError(t, s.fill(v))
			_, err := v.Settle(5, s.end(), s.digest)
			require.NoError(t, err)
			r, err := v.Replace(1, 5, 2, gen+1, model.Fragment{})
			require.NoError(t, err)
			require.NoError(t, r.Fill(DataStart, s.bytes[DataStart:]))
			_, err = r.Finish(s.digest, "a test")
			require.NoError(t, err)
			require.NoError(t, v.Drop(5, gen+1))
		}
		close(done)
		readers.Wait()
		assert.Empty(t, v.TakeSuspects())
		require.NoError(t, v.Close())
	})
}
