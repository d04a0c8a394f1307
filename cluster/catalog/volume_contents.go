package catalog

import (
	"cmp"
	"strings"

	"tiercel/cluster/catalog/namespace"
	"tiercel/cluster/catalog/table"
	"tiercel/messages"
)

// ExtentsInVolumes walks over all files, then uploads and parts, and returns their extents in any of the volumes. One
// call reads about `rows` rows of files, manifests and uploads. next is where the following call continues, to pass as
// after, or "" at the end.
//
// If a file is moved to a path that the walk has passed, only the next walk finds it. So a walk without results does
// not prove that a volume is unused; only live_bytes does.
func (c *Catalog) ExtentsInVolumes(
	volumes map[uint64]bool, after string, rows int,
) (found []*messages.NamedExtent, next string) {
	// A page must hold a file row and one row of its manifest, or the walk would never pass a large file.
	w := &namedWalk{c: c, volumes: volumes, room: max(rows, 2)}
	key, chunk := parseNamed(after)
	for w.room > 0 {
		var more bool
		if key, chunk, more = w.step(key, chunk); !more {
			return w.found, ""
		}
	}
	return w.found, key + "\x00" + table.Hex(uint64(chunk), 8)
}

// parseNamed splits a position of the walk into a key and the next row of its manifest. A position is the key, a zero
// byte and 8 hex digits. Any other text means the beginning.
func parseNamed(after string) (key string, chunk uint32) {
	if at := len(after) - 9; at >= 0 && after[at] == 0 {
		if n, ok := table.ParseHex(after[at+1:], 8); ok {
			return after[:at], uint32(n)
		}
	}
	return table.PrefixFile, 0
}

// FilesOf returns the position of ExtentsInVolumes before the files of a tenant.
func FilesOf(tenant string) string { return namespace.FileKey(tenant, "") + "\x00" + table.Hex(0, 8) }

// CursorAfter returns the position of ExtentsInVolumes after a version of a file.
func CursorAfter(f *messages.AffectedFile) string {
	key := namespace.FileKey(f.Tenant, f.Path)
	if f.Old {
		key = namespace.OldKey(f.Tenant, f.Path, f.Version)
	}
	// The first zero byte makes the smallest key after the file's. The second is the separator of a position.
	return key + "\x00\x00" + table.Hex(0, 8)
}

// TenantAt returns the tenant whose files a position of ExtentsInVolumes is among. ok is false at the end and among the
// uploads. within reports whether the position is inside of a file's manifest.
func TenantAt(position string) (tenant string, within, ok bool) {
	key, chunk := parseNamed(position)
	rest, ok := strings.CutPrefix(key, table.PrefixFile)
	tenant, _, _ = strings.Cut(rest, "\x00")
	return tenant, chunk > 0, ok && position != ""
}

// namedWalk builds one page of ExtentsInVolumes.
type namedWalk struct {
	c       *Catalog
	volumes map[uint64]bool
	room    int // rows that may still be read
	found   []*messages.NamedExtent
}

// step reads rows from a key on up to one with a manifest, and then that manifest.
func (w *namedWalk) step(key string, chunk uint32) (again string, at uint32, more bool) {
	if w.c.state.Halted != nil {
		return "", 0, false
	}
	owner, manifest, last := w.rows(key)
	if manifest == 0 {
		return last, 0, last != ""
	}
	// The chunk number belongs to the row at key. A later row's manifest is read from its beginning.
	if owner.key != key {
		chunk = 0
	}
	for ; w.room > 0; chunk++ {
		extents := w.c.state.Chunk(manifest, chunk)
		w.room--
		// The manifest has ended. last is the key after its owner.
		if extents == nil {
			return last, 0, true
		}
		w.take(owner.named, extents)
	}
	return owner.key, chunk, true
}

// namedOwner is a file or upload with extents.
type namedOwner struct {
	key   string
	named *messages.NamedExtent // without the extent
}

// rows reads rows from a key on until one has a manifest, which the caller reads, or until the page is full. next is
// where to continue, or "" at the end.
func (w *namedWalk) rows(from string) (owner namedOwner, manifest uint64, next string) {
	// At the end of one table, the walk continues with the next: files, uploads, parts.
	if strings.HasPrefix(from, table.PrefixUpload) {
		owner, manifest, next = w.under(table.PrefixUpload, from)
		return owner, manifest, cmp.Or(next, table.PrefixPart)
	}
	if strings.HasPrefix(from, table.PrefixPart) {
		return w.under(table.PrefixPart, from)
	}
	if owner, manifest, next = w.under(table.PrefixFile, from); next == "" {
		return owner, manifest, table.PrefixUpload
	}
	return owner, manifest, next
}

// under is rows for one prefix of keys.
func (w *namedWalk) under(prefix, from string) (owner namedOwner, manifest uint64, next string) {
	w.c.state.AscendFrom(from, func(key, value string) bool {
		rest, ok := strings.CutPrefix(key, prefix)
		if !ok {
			return false
		}
		if w.room == 0 {
			next = key
			return false
		}
		w.room--
		owner, manifest = w.row(prefix, rest, value)
		if manifest != 0 {
			owner.key = key
			next = key + "\x00"
		}
		return manifest == 0 && w.c.state.Halted == nil
	})
	return owner, manifest, next
}

// row adds the extents of one row, or returns its manifest.
func (w *namedWalk) row(prefix, rest, value string) (owner namedOwner, manifest uint64) {
	if prefix == table.PrefixUpload {
		id, _ := table.ParseHex(rest, 16)
		row := &messages.UploadRow{}
		if u := w.c.state.Uploads[id]; u != nil {
			row = u.Row // the index gets the newest row only at the end of a batch
		}
		if row.Extents == 0 {
			return owner, 0
		}
		owner.named = &messages.NamedExtent{Tenant: row.Tenant, Upload: id}
		// The manifest of an upload has the upload's id.
		return owner, id
	}
	row := &messages.FileRow{}
	if !w.c.state.Decode(prefix+rest, value, row) {
		return owner, 0
	}
	tenant, path := namespace.SplitFileKey(rest)
	owner.named = &messages.NamedExtent{Tenant: tenant, Path: path, Version: row.VersionID()}
	if prefix == table.PrefixPart {
		_, ref := namespace.ParseMultipart(rest)
		owner.named = &messages.NamedExtent{Tenant: tenant, Upload: ref.Id}
	}
	w.take(owner.named, row.Extents)
	return owner, row.Manifest
}

// take adds the extents that are in one of the volumes.
func (w *namedWalk) take(owner *messages.NamedExtent, extents []*messages.Extent) {
	for _, e := range extents {
		if w.volumes[e.Volume] {
			w.found = append(w.found, &messages.NamedExtent{
				Tenant: owner.Tenant, Path: owner.Path, Version: owner.Version, Upload: owner.Upload, Extent: e,
			})
		}
	}
}
