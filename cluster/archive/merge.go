package archive

import "slices"

// Limits of a merge, which replaces the newest journal segments with one. A trickle of changes writes many tiny
// segments, and without merges their number would soon cause a checkpoint.
const (
	mergeSegments = 16      // at least
	mergeBytes    = 1 << 20 // of all its segments, at most
	// mergeGrowth is how many times larger a merge is than its largest segment, at least. So an entry is rewritten
	// only about log(mergeBytes / its first segment) / log(mergeGrowth) times.
	mergeGrowth = 4
)

// merge returns the longest run at the end of a journal that is worth merging, or nil. The run starts after floor.
func merge(journal []Item, floor uint64) (run []Item) {
	var bytes, largest uint64
	for i := len(journal) - 1; i >= 0 && journal[i].From > floor; i-- {
		bytes += journal[i].Bytes
		largest = max(largest, journal[i].Bytes)
		if bytes > mergeBytes {
			break
		}
		if len(journal)-i >= mergeSegments && bytes >= mergeGrowth*largest {
			run = journal[i:]
		}
	}
	return run
}

// merged returns the segments of which another, readable segment has all entries.
func merged(items, unreadable []Item) map[Item]bool {
	out := make(map[Item]bool)
	var outer Item
	for _, s := range sortedSegments(items) {
		if s.Generation == outer.Generation && s.To <= outer.To {
			out[s] = true
		} else if !slices.Contains(unreadable, s) {
			outer = s
		}
	}
	return out
}
