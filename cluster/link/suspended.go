package link

import (
	"slices"
	"strings"

	"tiercel/cluster/release"
	"tiercel/messages"
)

// Suspended has the directories that a link may not list. Each includes the records and files of its releases.
type Suspended []string

// PrefixOf returns the suspended prefix with which a stored path begins, or "".
func (s Suspended) PrefixOf(path string) string {
	for _, dir := range s {
		for _, prefix := range [...]string{dir, release.Below(dir)} {
			if strings.HasPrefix(path, prefix) {
				return prefix
			}
		}
	}
	return ""
}

// Has reports whether a stored path is suspended.
func (s Suspended) Has(path string) bool { return s.PrefixOf(path) != "" }

// Around returns the directories that contain any of the entries.
func (s Suspended) Around(entries []*messages.LinkEntry) Suspended {
	return slices.DeleteFunc(slices.Clone(s), func(dir string) bool {
		inside := func(e *messages.LinkEntry) bool { return Suspended{dir}.Has(e.GetPath()) }
		return !slices.ContainsFunc(entries, inside)
	})
}

// Between returns the directories that can have stored paths in a range. An empty through means no end.
func (s Suspended) Between(after, through string) Suspended {
	overlaps := func(prefix string) bool {
		return (after < prefix || strings.HasPrefix(after, prefix)) && (through == "" || prefix <= through)
	}
	return slices.DeleteFunc(slices.Clone(s), func(dir string) bool {
		return !overlaps(dir) && !overlaps(release.Below(dir))
	})
}

// IsSkipped reports whether a pending path stands for a suspended directory that a walk has skipped.
func IsSkipped(path string) bool { return strings.HasSuffix(path, "/") }
