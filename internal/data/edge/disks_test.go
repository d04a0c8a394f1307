package edge

import (
	"fmt"
	"io"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"tiercel/cluster/model"
	"tiercel/cluster/reads"
	"tiercel/messages"
	"tiercel/store/vfs"
	"tiercel/store/volume"
)

// delayedFS calls wait before each read of content.
type delayedFS struct {
	vfs.FS
	wait func(offset, bytes int64)
}

type delayedFile struct {
	vfs.File
	wait func(offset, bytes int64)
}

func (d delayedFS) OpenReadOnly(name string) (vfs.File, error) {
	f, err := d.FS.OpenReadOnly(name)
	return delayedFile{f, d.wait}, err
}

func (f delayedFile) ReadAt(p []byte, offset int64) (int, error) {
	f.wait(offset, int64(len(p)))
	return f.File.ReadAt(p, offset)
}

// attach gives the node a disk with one volume and one record.
func attach(t *testing.T, c *Client, id uint64, body []byte, wait func(offset, bytes int64)) *messages.Extent {
	fs := vfs.NewMemFS(1)
	require.NoError(t, fs.MkdirAll("tmp"))
	store, _, err := volume.Open(delayedFS{fs, wait}, volume.Options{})
	require.NoError(t, err)
	w, err := store.Create(model.TierCritical, model.VolumeID(id), 1, 1, model.Fragment{})
	require.NoError(t, err)
	at, err := w.AppendBatch([]volume.Record{{Tenant: "t", Path: "/a", Body: body}}, true)
	require.NoError(t, err)
	disk := fmt.Sprint("n-edge.", id)
	c.cfg.Disks.Attach(disk, &volume.Disk{Store: store, Progress: func() vfs.Progress { return vfs.Progress{} }})
	c.learn([]*messages.VolumeRow{on(id, disk)}, nil)
	return &messages.Extent{
		Volume: id, Offset: at[0].Offset, RecordBytes: at[0].RecordBytes, BodyBytes: at[0].BodyBytes,
		HeaderCrc32C: at[0].HeaderCRC,
	}
}

func TestDisks_OneThatHangsOrVanishesAffectsNoOther(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		f := &fakeCluster{down: true, held: map[string]map[uint64][]byte{"b.1": {1: []byte("away")}}}
		c := f.client()
		hung := attach(t, c, 1, []byte("hung"), func(int64, int64) { <-t.Context().Done() })
		sound := attach(t, c, 2, []byte("here"), func(int64, int64) {})
		read := func(e *messages.Extent) string {
			body, err := c.ReadExtent(t.Context(), e, 0, 4, nil)
			if err != nil {
				return string(model.CodeOf(err)) + " " + model.ReasonOf(err)
			}
			return string(body)
		}
		assert.Equal(t, "unavailable ", read(hung), "the only copy")
		c.learn([]*messages.VolumeRow{on(1, "n-edge.1", "b.1"), on(2, "n-edge.2", "b.1")}, nil)
		for range 2 * maxAbandoned {
			require.Equal(t, "away", read(hung))
			require.Equal(t, "here", read(sound))
			elapse(t.Context(), localPause)
		}
		assert.EqualValues(t, maxAbandoned, c.localDisk("n-edge.1").pending.Load())

		c.cfg.Disks.Detach("n-edge.1")
		assert.Equal(t, "away", read(hung))
		c.learn([]*messages.VolumeRow{on(1, "n-edge.1")}, []string{"n-edge.1"})
		assert.Equal(t, "unavailable "+model.ReasonStranded, read(hung))
		assert.Equal(t, "back", read(attach(t, c, 1, []byte("back"), func(int64, int64) {})))
	})
}

func TestDisks_ADownloadReadsAheadOnIdleOnes(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const disks, rate, page = 8, 10 * mib, 64 << 10
		c := (&fakeCluster{}).client()
		var file []*messages.Extent
		for id := range uint64(disks) {
			var cached sync.Map
			file = append(file, attach(t, c, 1+id, noise()[:8*mib], func(offset, bytes int64) {
				for p := offset / page; p*page < offset+bytes; p++ {
					at, _ := cached.LoadOrStore(p, time.Now().Add(transferTime(page, rate)))
					elapse(t.Context(), time.Until(at.(time.Time)))
				}
			}))
		}
		r, began := c.OpenExtents(t.Context(), file, 0, disks*8*mib), time.Now()
		defer r.Close()
		n, err := io.CopyBuffer(struct{ io.Writer }{io.Discard}, r, make([]byte, reads.BlockBytes))
		require.NoError(t, err)
		assert.Greater(t, float64(n)/time.Since(began).Seconds(), 6.5*rate)
	})
}

func TestDisks_OfOneNodeShareTheWindowOfItsLink(t *testing.T) {
	onNetwork(t, 0, func(t *testing.T, n *network) {
		files := n.files(16, 4*mib)
		for i, file := range files {
			file[0].Volume = uint64(10 + i)
			n.learn([]*messages.VolumeRow{on(file[0].Volume, fmt.Sprint("a.", i))}, nil)
		}
		assert.Greater(t, n.get(files...), 0.9*gigabit)
		assert.LessOrEqual(t, n.a.peak, reads.NearWindow+8*reads.BlockBytes)
	})
}
