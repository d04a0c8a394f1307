package catalog

import (
	"sync/atomic"

	"tiercel/cluster/catalog/namespace"
	"tiercel/cluster/catalog/table"
	"tiercel/messages"
	"tiercel/store/kv"
)

// View is the state of a catalog at one log index. It is safe for concurrent use, also while entries are applied.
type View struct {
	rows    kv.View
	applied uint64
	cluster *messages.ClusterRow
	workers map[string]*messages.WorkerRow
	volumes [128]atomic.Pointer[messages.VolumeRow] // a cache of decoded rows
}

// View returns the current state, which the caller must close. It must be called between batches.
func (c *Catalog) View() *View {
	c.state.WorkersShared = true
	return &View{rows: c.state.Index.Snapshot(), applied: c.state.AppliedIndex, cluster: c.state.ClusterRow,
		workers: c.state.WorkerByNode}
}

// Applied returns the log index of the view.
func (v *View) Applied() uint64 { return v.applied }

// Close frees the view. Later reads fail.
func (v *View) Close() { v.rows.Close() }

// Read calls fn with a reader for one goroutine. If it returns an error, what fn has read is not valid.
func (v *View) Read(fn func(*ViewReader)) error {
	r := &ViewReader{view: v}
	r.FileLookups, r.state.Rows = &r.state, v.rows
	if err := kv.Try(func() { fn(r) }); err != nil {
		return err
	}
	return r.state.Halted
}

// ViewReader has the lookups of single files. They are those of Catalog.
type ViewReader struct {
	FileLookups
	state namespace.State
	view  *View
}

// Applied is Catalog.Applied.
func (r *ViewReader) Applied() uint64 { return r.view.applied }

// Cluster is Catalog.Cluster.
func (r *ViewReader) Cluster() *messages.ClusterRow { return r.view.cluster }

// Volume is Catalog.Volume.
func (r *ViewReader) Volume(id uint64) (*messages.VolumeRow, bool) {
	cached := &r.view.volumes[id%uint64(len(r.view.volumes))]
	if row := cached.Load(); row != nil && row.Id == id {
		return row, true
	}
	row := &messages.VolumeRow{}
	if !r.state.Get(table.IDKey(table.PrefixVolume, id), row) {
		return nil, false
	}
	cached.Store(row)
	return row, true
}

// Worker is Catalog.Worker.
func (r *ViewReader) Worker(node string) (*messages.WorkerRow, bool) {
	row, ok := r.view.workers[node]
	return row, ok
}
