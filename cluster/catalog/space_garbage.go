package catalog

import (
	"tiercel/cluster/model"
)

// sharers returns how many file rows have a manifest in addition to the first.
func (c *Catalog) sharers(manifest uint64) uint64 {
	value, _ := c.ix.Get(idKey(prefixShare, manifest))
	n, _ := parseHex(value, 16)
	return n
}

// addOwner counts one more file row for a manifest, whose last owner may have discarded it in this entry.
func (c *Catalog) addOwner(manifest uint64) {
	if c.remove(idKey(prefixGarbage, manifest)) {
		c.garbage--
		return
	}
	c.set(idKey(prefixShare, manifest), hex(c.sharers(manifest)+1, 16))
}

// dropSharer counts one file row less for a manifest that has several, and reports whether it had.
func (c *Catalog) dropSharer(manifest uint64) bool {
	n := c.sharers(manifest)
	if n > 1 {
		c.set(idKey(prefixShare, manifest), hex(n-1, 16))
		return true
	}
	return c.remove(idKey(prefixShare, manifest))
}

// discard takes an owner from a manifest, and makes it garbage if that was the last. sweep releases its records a few
// at a time, so that no single entry does work in proportion to the size of a file.
func (c *Catalog) discard(manifest uint64) {
	if c.dropSharer(manifest) {
		return
	}
	c.set(idKey(prefixGarbage, manifest), hex(0, 8))
	c.garbage++
}

// sweep releases up to garbageChunksPerEntry manifest rows of garbage, lowest manifest first. Every log entry calls it.
func (c *Catalog) sweep() {
	budget := garbageChunksPerEntry
	for budget > 0 && c.garbage > 0 && c.halted == nil {
		id, next, ok := c.firstGarbage()
		if !ok {
			return
		}
		budget = c.sweepManifest(id, next, budget)
	}
}

// firstGarbage returns the first garbage row: a manifest, and the next of its rows to release.
func (c *Catalog) firstGarbage() (id uint64, next uint32, ok bool) {
	var okID, okNext bool
	c.ascend(prefixGarbage, func(rest, value string) bool {
		var n uint64
		id, okID = parseHex(rest, 16)
		n, okNext = parseHex(value, 8)
		next = uint32(n)
		return false
	})
	if !okID || !okNext {
		c.halt(model.CodeCorrupt, "the garbage rows are damaged: %d are counted", c.garbage)
		return 0, 0, false
	}
	return id, next, true
}

// sweepManifest releases rows of one manifest and returns the remaining budget.
func (c *Catalog) sweepManifest(id uint64, next uint32, budget int) int {
	for ; budget > 0; budget-- {
		if !c.remove(manifestKey(id, next)) {
			c.remove(idKey(prefixGarbage, id))
			c.garbage--
			return budget
		}
		next++
	}
	c.set(idKey(prefixGarbage, id), hex(uint64(next), 8))
	return 0
}
