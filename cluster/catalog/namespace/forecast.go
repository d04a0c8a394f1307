package namespace

import (
	"slices"

	"google.golang.org/protobuf/proto"

	"tiercel/cluster/catalog/storage"
	"tiercel/cluster/catalog/table"
	"tiercel/cluster/model"
	"tiercel/cluster/release"
	"tiercel/messages"
)

// Upper bounds for the parts of keys and rows whose size a forecast does not compute.
const (
	keyOverhead   = 48 // what the key of a reference, a deadline or a queue adds to tenant and path
	rowGrowth     = 32 // by a new version and its times
	linkGrowth    = 64 // by the stamp of a link
	deadlineKinds = 3
	bisectionRows = 128 // to find the oldest version of a path
)

// Forecast computes upper bounds for the work of changes in one directory, before they are made. Applying cannot be
// undone, so a large atomic change has to know its work in advance. TestRename_StaysWithinItsForecast
// compares them with the real work.
type Forecast struct {
	c           *State
	tenant, dir string
	linked      bool
	derivedRows int // deadlines and the staging area, for each change of a file row
}

// ForecastFor returns the forecast for a directory. linked says whether it may overlap a link.
func (c *State) ForecastFor(tenant, dir string, linked bool) Forecast {
	f := Forecast{c: c, tenant: tenant, dir: dir, linked: linked}
	applies := func(rule *messages.LifecycleRule) bool { return release.Overlap(dir, rule.Prefix) }
	switch rules := c.Lifecycle[tenant]; {
	case slices.ContainsFunc(rules, applies) || c.Has(table.PrefixSchedule+FileKey(tenant, dir)):
		// The schedule row is read and written, and there is a row for each kind of deadline.
		f.derivedRows = 2 + deadlineKinds
	// No deadline applies, but a change still touches one row, such as the schedule row or that of the staging area.
	case rules != nil || c.Scans > 0 || SpaceOf(dir) != "":
		f.derivedRows = 1
	}
	if linked && f.derivedRows > 0 {
		f.derivedRows++ // whether the file was sent
	}
	return f
}

// Move returns the work of Relocate at one of its two paths, where row replaces current. Either may be nil. The path is
// relative.
func (f Forecast) Move(path string, current, row *messages.FileRow) table.Work {
	path = f.dir + path
	w := f.write(path, current).Plus(f.write(path, row))
	if len(row.GetOrigin()) == 0 && row.OriginAt(path) != nil { // its first rename adds the field and the origin row
		w = w.Plus(f.keys(path, 1)).Plus(table.Work{Bytes: 2 * messages.OriginBytes})
	}
	// gone is the row that leaves this path. Versioning keeps current there as an old version, and Displaced decides.
	gone := current
	if f.c.RuleFor(f.tenant, path) != nil {
		before := f.c.Work()
		// Make the reads that the move will make, only to measure their work.
		gone = f.c.Displaced(f.tenant, path, current)
		if current != nil {
			f.c.VersionBefore(f.tenant, path, current.VersionID())
		}
		reads := f.c.Work().Plus(before.Times(-1))
		w = w.Plus(reads).Plus(f.write(path, current)).Plus(f.keys(path, 1))
		if row == nil { // the delete marker, which reads the version before it, and again for its deadline
			w = w.Plus(f.keys(path, 2+f.derivedRows)).
				Plus(f.keys(path, 2).Plus(f.row(path, current)).Times(1 + min(f.derivedRows, 1)))
		}
		if gone != nil && gone != current {
			// The move displaces an old null version. With deadlines, the path's oldest version is then searched.
			w = w.Plus(f.write(path, gone)).Plus(f.row(path, gone).Times(1 + bisectionRows*min(f.derivedRows, 1)))
		}
	}
	w = w.Plus(f.outnumbering(path, current))
	// Each reference to a record of another file than the moved one causes a search for other owners.
	search := table.Work{Rows: 2, Bytes: 2*keyOverhead + len(f.tenant) + model.MaxStoredPathBytes}
	if f.c.ClusterRow.GetErasureUsed() { // if there are none, the mark is removed
		search = search.Plus(f.keys("", 1))
	}
	if row != nil && current.GetManifest() != 0 { // the count of its owners
		w = w.Plus(f.keys("", 2))
	}
	if row != nil || gone != current {
		w = w.Plus(search.Times(len(gone.GetExtents())))
	}
	if row != nil && gone != current {
		w = w.Plus(search.Times(2 * len(current.GetExtents())))
	}
	if f.linked { // the stamp, the tombstone, and the rows of the queue
		stamped := f.row(path, row).Plus(table.Work{Bytes: linkGrowth})
		w = w.Plus(stamped.Times(3)).Plus(f.keys(path, 8+2*f.derivedRows)).Plus(table.Work{Bytes: 2 * len(path)})
	}
	return w
}

// outnumbering returns the work that keep_newest_versions adds to a new version of a path.
func (f Forecast) outnumbering(path string, current *messages.FileRow) table.Work {
	// The newest old versions are counted for the version that is pushed out, and for the oldest one if a null version
	// is dropped. Both are then read again, and so are the neighbors of the new rows.
	const walks, neighbors = 6, 8
	n := f.c.Lifecycle[f.tenant].For(path).KeepNewest
	if n == 0 || f.c.RuleFor(f.tenant, path) == nil {
		return table.Work{}
	}
	before := f.c.Work()
	// The result is not needed. The call measures the work of one walk.
	f.c.BeyondNewest(f.tenant, path, n+1, "")
	walk := f.c.Work().Plus(before.Times(-1))
	return walk.Times(walks).Plus(f.row(path, current).Plus(f.keys(path, 2)).Times(neighbors))
}

// write returns the work of storing or removing a row, which may be nil.
func (f Forecast) write(path string, row *messages.FileRow) table.Work {
	if row == nil {
		return table.Work{}
	}
	w := f.row(path, row).Plus(f.keys(path, len(row.Extents)+f.derivedRows))
	if len(row.Origin) > 0 {
		w = w.Plus(f.keys(path, 1))
	}
	if row.Manifest != 0 { // the owner row
		w = w.Plus(f.keys(path, 1))
		if f.c.ClusterRow.GetErasureUsed() { // the review
			w = w.Plus(f.keys("", 1))
		}
		if len(f.c.Versioning[f.tenant]) > 0 { // the count of its owners
			w = w.Plus(f.keys("", 2))
		}
	}
	for _, e := range row.Extents {
		if f.c.codable(table.PrefixFile, storage.RecordAt(e), len(row.Extents)) { // the review
			w = w.Plus(f.keys("", 1))
		}
	}
	return w
}

func (f Forecast) keys(path string, n int) table.Work {
	return table.Work{Rows: 1, Bytes: keyOverhead + len(f.tenant) + len(path)}.Times(n)
}

func (f Forecast) row(path string, row *messages.FileRow) table.Work {
	return f.keys(path, 1).Plus(table.Work{Bytes: proto.Size(row) + rowGrowth})
}
