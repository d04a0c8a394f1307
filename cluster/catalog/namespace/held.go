package namespace

import (
	"slices"
	"strings"

	"github.com/cespare/xxhash/v2"

	"tiercel/cluster/catalog/storage"
	"tiercel/cluster/catalog/table"
	"tiercel/cluster/model"
	"tiercel/cluster/release"
	"tiercel/messages"
)

// Limits of a page of held files.
// A held file is one that has content in given volumes. It is unrelated to holders, and to the held files of links.
const (
	heldPageRows  = 2048
	heldPageNames = 256 << 10 // bytes of keys
)

// HeldFilesPage answers a HeldFilesQuery from the reference rows, so its work does not depend on other files. A cursor
// is the key of a reference. If that refers to a manifest, the key of its next owner may follow.
func (c *State) HeldFilesPage(m *messages.HeldFilesQuery) *messages.HeldFilesPage {
	page := &messages.HeldFilesPage{}
	volumes := m.Volumes
	from := ""
	if r, _, ok := storage.ParseReference(m.After); ok {
		// Continue at the cursor's volume. Earlier pages have covered those before it.
		volumes = volumes[max(0, slices.Index(volumes, r.Volume)):]
		from = m.After
	}
	rows := 0
	names := 0
	for _, id := range volumes {
		for from = max(from, storage.Record{Volume: id}.Key("")); c.Halted == nil; rows++ {
			// The work budget ends a page only after its first row, so that every page advances the cursor.
			if rows >= heldPageRows || names >= heldPageNames || (rows > 0 && c.Exhausted()) {
				page.Next = from
				return page
			}
			var owner string
			if owner, from = c.nextHeld(id, from); from == "" {
				break
			}
			if f := c.heldFile(owner); f != nil {
				page.Files = append(page.Files, f)
				names += len(owner)
			}
		}
	}
	return page
}

// nextHeld returns the key of the row at a cursor, which may be empty, and the cursor after it. That is empty at the
// end of the volume.
func (c *State) nextHeld(volume uint64, from string) (owner, next string) {
	fromOwner := ""
	if r, rest, _ := storage.ParseReference(from); strings.HasPrefix(rest, table.PrefixManifest) {
		rest, fromOwner, _ = strings.Cut(rest, "\n")
		from = r.Key(rest)
	}
	key, _ := c.Seek(from)
	r, owner, ok := storage.ParseReference(key)
	if !ok || r.Volume != volume {
		return "", ""
	}
	// A reference from a manifest names no file. The manifest's owner rows do, and each call returns one of them.
	name, isManifest := strings.CutPrefix(owner, table.PrefixManifest)
	if !isManifest {
		return owner, key + "\x00"
	}
	// The cursor's owner belongs to the reference at from. A later reference begins with its first owner.
	if key != from {
		fromOwner = ""
	}
	id, _, _ := strings.Cut(name, "/")
	found, _ := c.Seek(table.PrefixOwner + id + fromOwner)
	if owner, ok = strings.CutPrefix(found, table.PrefixOwner+id); !ok {
		// No further row has this manifest. That of an unfinished upload, or one that is garbage, has no owner at all.
		return "", key + "\x00"
	}
	return owner, key + "\n" + owner + "\x00"
}

// heldFile describes a file row or a part row. It returns nil for an empty key, and for the cluster's own files.
func (c *State) heldFile(key string) *messages.HeldFile {
	if key == "" {
		return nil
	}
	row := c.FileAt(key)
	if row == nil {
		return nil
	}
	f := c.describeRow(key, row)
	if f.Tenant == model.SystemTenant {
		return nil
	}
	return &messages.HeldFile{
		Tenant: f.Tenant, Path: release.UserPath(f.Path), SizeBytes: row.SizeBytes, Tier: row.Tier,
		Row: xxhash.Sum64String(key),
	}
}
