package catalog

import (
	"sync"
	"sync/atomic"

	"google.golang.org/protobuf/proto"

	"tiercel/messages"
	"tiercel/store/kv"
)

// View is the state of a catalog at one log index. It is safe for concurrent use, also while entries are applied.
type View struct {
	rows    kv.View
	applied uint64
	cluster *messages.ClusterRow

	decoded sync.Map // rows of volumes and workers, by key
	count   atomic.Int32
}

// maxDecoded limits View.decoded.
const maxDecoded = 4096

// View returns the current state, which the caller must close. It must be called between batches.
func (c *Catalog) View() *View {
	return &View{rows: c.ix.Snapshot(), applied: c.applied, cluster: c.cluster}
}

// Applied returns the log index of the view.
func (v *View) Applied() uint64 { return v.applied }

// Close frees the view. Later reads fail.
func (v *View) Close() { v.rows.Close() }

// Read calls fn with a reader for one goroutine. If it returns an error, what fn has read is not valid.
func (v *View) Read(fn func(*ViewReader)) error {
	r := &ViewReader{reader: reader{rows: v.rows}, view: v}
	if err := kv.Try(func() { fn(r) }); err != nil {
		return err
	}
	return r.halted
}

// ViewReader has the lookups of single files. They are those of Catalog.
type ViewReader struct {
	reader
	view *View
}

// Applied is Catalog.Applied.
func (r *ViewReader) Applied() uint64 { return r.view.applied }

// Cluster is Catalog.Cluster.
func (r *ViewReader) Cluster() *messages.ClusterRow { return r.view.cluster }

// Volume is Catalog.Volume.
func (r *ViewReader) Volume(id uint64) (*messages.VolumeRow, bool) {
	return sharedRow[*messages.VolumeRow](r, idKey(prefixVolume, id))
}

// Worker is Catalog.Worker.
func (r *ViewReader) Worker(node string) (*messages.WorkerRow, bool) {
	return sharedRow[*messages.WorkerRow](r, workerKey(node))
}

// sharedRow returns a row that all readers of the view share.
func sharedRow[R proto.Message](r *ViewReader, key string) (row R, found bool) {
	if known, found := r.view.decoded.Load(key); found {
		return known.(R), true
	}
	decoded := row.ProtoReflect().New().Interface()
	if !r.get(key, decoded) {
		return row, false
	}
	if r.view.count.Load() < maxDecoded {
		r.view.count.Add(1)
		r.view.decoded.Store(key, decoded)
	}
	return decoded.(R), true
}
