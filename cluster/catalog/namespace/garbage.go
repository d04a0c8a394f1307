package namespace

import (
	"tiercel/cluster/catalog/core"
	"tiercel/cluster/catalog/table"
	"tiercel/cluster/model"
)

// Sharers returns how many file rows have a manifest in addition to the first.
func (c *State) Sharers(manifest uint64) uint64 {
	value, _ := c.Value(table.IDKey(table.PrefixShare, manifest))
	n, _ := table.ParseHex(value, 16)
	return n
}

// addOwner counts one more file row for a manifest, whose last owner may have discarded it in this entry. In that case
// the new row becomes its only owner, and the manifest stops being garbage before Sweep has released any of it.
func (c *State) addOwner(manifest uint64) {
	if c.Remove(table.IDKey(table.PrefixGarbage, manifest)) {
		c.Garbage--
		return
	}
	c.Set(table.IDKey(table.PrefixShare, manifest), table.Hex(c.Sharers(manifest)+1, 16))
}

// DropSharer counts one file row less for a manifest that has several, and reports whether it had.
func (c *State) DropSharer(manifest uint64) bool {
	n := c.Sharers(manifest)
	if n > 1 {
		c.Set(table.IDKey(table.PrefixShare, manifest), table.Hex(n-1, 16))
		return true
	}
	return c.Remove(table.IDKey(table.PrefixShare, manifest))
}

// DiscardManifest takes an owner from a manifest, and makes it garbage if that was the last. Sweep releases its records
// a few at a time, so that no single entry does work in proportion to the size of a file.
func (c *State) DiscardManifest(manifest uint64) {
	if c.DropSharer(manifest) {
		return
	}
	// The value is the number of the next manifest row to release.
	c.Set(table.IDKey(table.PrefixGarbage, manifest), table.Hex(0, 8))
	c.Garbage++
}

// Sweep releases up to GarbageChunksPerEntry manifest rows of garbage, lowest manifest first. Every log entry calls it.
func (c *State) Sweep() {
	budget := core.GarbageChunksPerEntry
	for budget > 0 && c.Garbage > 0 && c.Halted == nil {
		id, next, ok := c.firstGarbage()
		if !ok {
			return
		}
		budget = c.sweepManifest(id, next, budget)
	}
}

// firstGarbage returns the first garbage row: a manifest, and the next of its rows to release.
func (c *State) firstGarbage() (id uint64, next uint32, ok bool) {
	var okID, okNext bool
	c.Ascend(table.PrefixGarbage, func(rest, value string) bool {
		var n uint64
		id, okID = table.ParseHex(rest, 16)
		n, okNext = table.ParseHex(value, 8)
		next = uint32(n)
		return false
	})
	if !okID || !okNext {
		c.Halt(model.CodeCorrupt, "the garbage rows are damaged: %d are counted", c.Garbage)
		return 0, 0, false
	}
	return id, next, true
}

// sweepManifest releases rows of one manifest and returns the remaining budget.
func (c *State) sweepManifest(id uint64, next uint32, budget int) int {
	for ; budget > 0; budget-- {
		// Removing a manifest row releases its records (Account). The first missing row is the manifest's end.
		if !c.Remove(ManifestKey(id, next)) {
			c.Remove(table.IDKey(table.PrefixGarbage, id))
			c.Garbage--
			return budget
		}
		next++
	}
	c.Set(table.IDKey(table.PrefixGarbage, id), table.Hex(uint64(next), 8))
	return 0
}
