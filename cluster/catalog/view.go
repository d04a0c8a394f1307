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
	// The view keeps the map of workers, so the next change of a worker must copy it.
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

// keptScratchBytes is the largest buffer for decoding that a pooled reader keeps. It holds most file rows.
const keptScratchBytes = 1 << 10

// Read calls fn with a reader for one goroutine, which fn must not keep. If it returns an error, what fn has read is
// not valid.
func (v *View) Read(fn func(*ViewReader)) error {
	r := viewReaders.Get().(*ViewReader)
	defer func() {
		scratch := r.state.Scratch
		*r = ViewReader{}
		if cap(scratch) <= keptScratchBytes {
			r.state.Scratch = scratch
		}
		viewReaders.Put(r)
	}()
	r.view = v
	r.FileLookups = &r.state
	r.state.Rows = v.rows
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

// ViewCanList reports whether a view can answer a List. That of the system's files depends on the state of volumes.
func ViewCanList(m *messages.List) bool { return m.Tenant != model.SystemTenant }

// ViewCanAnswer reports whether a view can answer a Query. A view loads the cached rows of only one tenant, and not
// those of workers. An urgent query must not wait behind the listings of clients.
func ViewCanAnswer(q *messages.Query) bool {
	t := q.Traits()
	return !t.GetAllTenants() && !t.GetNeedsWorkers() && !t.GetUrgent()
}

// Page is Catalog.Page for a List that ViewCanList accepts.
func (r *ViewReader) Page(m *messages.List) *messages.ListReply {
	c := r.emptyCaches()
	// A listing of the current files reads only file rows. The others also need cached rows, and load only those.
	if m.Of != messages.List_FILES {
		c.loadTenant(m.Tenant)
	}
	switch m.Of {
	case messages.List_MOMENT:
		c.loadRules(m.Tenant)
	case messages.List_RELEASE_FILES:
		c.loadLinks()
	}
	reply := c.Page(m)
	r.state.Halted = cmp.Or(r.state.Halted, c.state.Halted)
	return reply
}

// Query is Catalog.Query for a query that ViewCanAnswer accepts.
func (r *ViewReader) Query(q *messages.Query) *messages.QueryReply {
	c := r.emptyCaches()
	c.loadTenant(q.Tenant)
	switch q.Kind.(type) {
	case *messages.Query_Versioning, *messages.Query_Lifecycle, *messages.Query_Effect:
		c.loadRules(q.Tenant)
	case *messages.Query_Release:
		c.loadLinks()
	}
	reply := c.Query(q)
	r.state.Halted = cmp.Or(r.state.Halted, c.state.Halted)
	return reply
}

// emptyCaches returns a catalog with the rows of the view. The caller loads the cached rows on which its read depends.
func (r *ViewReader) emptyCaches() *Catalog {
	c := &Catalog{state: expiry.New(nil)}
	c.state.Rows = r.view.rows
	c.state.ClusterRow = r.view.cluster
	c.state.AppliedIndex = r.view.applied
	return c
}

func (c *Catalog) loadTenant(tenant string) {
	for _, key := range []string{table.KeyExpiry, table.PrefixTenant + tenant} {
		if value, found := c.state.Value(key); found {
			c.load(key, value)
		}
	}
	c.state.Linker = &c.state
}

// loadLinks loads the links, which tell the release ids of other clusters from names.
func (c *Catalog) loadLinks() {
	end, _ := table.Successor(table.PrefixLink)
	c.state.AscendRange(table.PrefixLink, end, c.load)
}

func (c *Catalog) loadRules(tenant string) {
	for _, prefix := range []string{table.PrefixRule, table.PrefixLifecycle} {
		c.state.AscendRange(prefix+tenant+"\x00", prefix+tenant+"\x01", c.load)
	}
}
