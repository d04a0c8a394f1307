package links

import (
	"tiercel/cluster/catalog/core"
	"tiercel/cluster/catalog/refusal"
	"tiercel/cluster/catalog/releases"
	"tiercel/cluster/link"
	"tiercel/messages"
)

// Eviction is no change of a linked path. It leaves a tombstone with the stamp of the evicted file, which is never
// sent, and which keeps a walk from fetching that file again. Only such a tombstone has a modification time: when the
// other cluster was last known to have the file.

// EvictFile removes an unversioned file from this cluster only. A linked file must have been sent.
func (c *State) EvictFile(e core.Entry, tenant, path string, row *messages.FileRow) {
	c.RemoveFile(e, tenant, path, row)
	if l := c.LinkOver(tenant, path); l != nil {
		c.noteEvicted(e, l, path, row.LinkStamp)
	}
}

func (c *State) noteEvicted(e core.Entry, l *End, path string, stamp *messages.LinkStamp) {
	// The time must not be 0, because it marks the tombstone as that of an eviction.
	c.SetRow(l.tombstoneKey(path), &messages.FileRow{
		LinkStamp: stamp, AgesFromMs: c.Clock.RunningMs, ModifiedUnixMs: max(e.Cmd.ProposedUnixMs, 1),
	})
}

// deletedEntry returns the state of a path that has no file. An evicted file counts as lost once no rule allows its
// eviction, so the next walk fetches it.
func (c *State) deletedEntry(l *End, path string) *messages.LinkEntry {
	tombstone := c.FileAt(l.tombstoneKey(path))
	state := &messages.LinkEntry{Path: path, Stamp: tombstone.GetLinkStamp()}
	if tombstone.GetModifiedUnixMs() != 0 {
		state.Evicted = c.Lifecycle[l.Row.Scope.Tenant].For(path).Evict
		state.Lost = !state.Evicted
	}
	return state
}

// preventsRefetch reports whether a tombstone stands for an evicted file that the other cluster may still have. A walk
// renews the tombstone if it finds the file there, so one that a whole walk has not renewed is no longer needed.
func (l *End) preventsRefetch(tombstone *messages.FileRow) bool {
	return tombstone.ModifiedUnixMs != 0 && !link.WalkedSince(l.Row.Report.GetWalk(), tombstone.ModifiedUnixMs)
}

// rejectEvicted returns the pass that rejects a publish in place if a file of the directory is evicted. The release
// would lack that file, and so delete it in the other cluster.
func (c *State) rejectEvicted(l *End, dir string) releases.Pass {
	visit := func(f *messages.ListedFile) *messages.CommandResult {
		if state := c.linkEntry(l, dir+f.Path); !state.Present() && (state.Evicted || state.Lost) {
			return refusal.New("file_evicted", "path", state.Path)
		}
		return nil
	}
	return releases.Pass{Dir: dir, Keys: l.tombstoneKey(dir), Visit: visit}
}
