package catalog

import (
	"cmp"
	"sync"
	"sync/atomic"

	"tiercel/cluster/catalog/expiry"
	"tiercel/cluster/catalog/namespace"
	"tiercel/cluster/catalog/table"
	"tiercel/cluster/model"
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

// viewReaders saves a third of the bytes that a small GET would allocate.
var viewReaders = sync.Pool{New: func() any { return new(ViewReader) }}

// Read calls fn with a reader for one goroutine, which fn must not keep. If it returns an error, what fn has read is
// not valid.
func (v *View) Read(fn func(*ViewReader)) error {
	r := viewReaders.Get().(*ViewReader)
	defer func() {
		*r = ViewReader{}
		viewReaders.Put(r)
	}()
	r.view = v
	r.FileLookups, r.state.Rows = &r.state, v.rows
	if err := kv.Try(func() { fn(r) }); err != nil {
		return err
	}
	return r.state.Halted
}

// ViewReader has the lookups of single files and the listings. They are those of Catalog.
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

// ViewCanList reports whether a view can answer a List. The others depend on the state of volumes, of workers or of all
// tenants. A read of the access table must not wait behind the listings of clients.
func ViewCanList(m *messages.List) bool {
	return m.Tenant != model.SystemTenant && m.Of != messages.List_DUE_MOVES && m.Encoding == nil &&
		m.Of != messages.List_RECORDS && m.Of != messages.List_ACCESS
}

// Page is Catalog.Page for a List that ViewCanList accepts.
func (r *ViewReader) Page(m *messages.List) *messages.ListReply {
	c := &Catalog{state: expiry.New(nil)}
	c.state.Rows, c.state.ClusterRow, c.state.AppliedIndex = r.view.rows, r.view.cluster, r.view.applied
	if m.Of != messages.List_FILES {
		c.loadTenant(m)
	}
	reply := c.Page(m)
	r.state.Halted = cmp.Or(r.state.Halted, c.state.Halted)
	return reply
}

// loadTenant loads the cached rows on which a listing depends.
func (c *Catalog) loadTenant(m *messages.List) {
	for _, key := range []string{table.KeyExpiry, table.PrefixTenant + m.Tenant} {
		if value, found := c.state.Value(key); found {
			c.load(key, value)
		}
	}
	c.state.Linker = &c.state
	if m.Release != "" { // links tell the ids of other clusters from names
		end, _ := table.Successor(table.PrefixLink)
		c.state.AscendRange(table.PrefixLink, end, c.load)
	}
	if m.Of >= messages.List_MOMENT && m.Of <= messages.List_EFFECT {
		for _, prefix := range []string{table.PrefixRule, table.PrefixLifecycle} {
			c.state.AscendRange(prefix+m.Tenant+"\x00", prefix+m.Tenant+"\x01", c.load)
		}
	}
}
