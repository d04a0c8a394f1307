package namespace

import (
	"strings"

	"tiercel/cluster/catalog/table"
	"tiercel/cluster/model"
	"tiercel/messages"
)

// List returns one page of a tenant's files whose paths begin with prefix. With a delimiter, it groups the files that
// have the delimiter after the prefix, and returns of each group only the path up to and including the delimiter, in
// prefixes.
//
// Files and prefixes together are one sequence in byte order. The page has those after `after`, at most limit of them
// (1 to model.MaxListLimit; other values mean the maximum). next is the last one, to pass as `after`, or "" at the end.
//
// The cost depends on what the page returns: one seek skips a whole group, however many files it has.
func (c *State) List(
	tenant, prefix, delimiter, after string, limit int,
) (files []*messages.ListedFile, prefixes []string, next string) {
	if limit <= 0 || limit > model.MaxListLimit {
		limit = model.MaxListLimit
	}
	l := Lister{
		c:         c,
		root:      FileKey(tenant, SpaceOf(prefix)),
		Prefix:    prefix,
		Delimiter: delimiter,
		room:      limit,
		own:       tenant == model.SystemTenant,
	}
	from := prefix
	more := true
	// A cursor before the prefix skips nothing.
	if after >= prefix && after != "" {
		from, more = l.afterEntry(after)
	}
	for more {
		from, more = l.walk(from)
	}
	return l.files, l.prefixes, l.next
}

// Lister builds one page.
type Lister struct {
	c         *State
	root      string // of the tenant's file keys
	Prefix    string
	Delimiter string
	room      int
	own       bool // it lists the archive, which replaces its unreadable files

	files    []*messages.ListedFile
	prefixes []string
	last     string // last path or group on the page
	next     string
}

// afterEntry returns where the walk continues after an entry: after its whole group if it has one. ok is false if
// nothing can follow.
func (l *Lister) afterEntry(entry string) (from string, ok bool) {
	if group := l.Group(entry); group != "" {
		return table.Successor(group)
	}
	return entry + "\x00", true
}

// Group returns the group that a path belongs to, or "".
func (l *Lister) Group(path string) string {
	rest, ok := strings.CutPrefix(path, l.Prefix)
	if !ok || l.Delimiter == "" {
		return ""
	}
	i := strings.Index(rest, l.Delimiter)
	if i < 0 {
		return ""
	}
	return path[:len(l.Prefix)+i+len(l.Delimiter)]
}

// walk adds files from a path on until the page is full, no file is left, or a group begins. In the last case more is
// true, and the walk must continue at again, after the group.
func (l *Lister) walk(from string) (again string, more bool) {
	l.c.AscendFrom(l.root+from, func(key, value string) bool {
		path, ok := strings.CutPrefix(key, l.root)
		// With an empty prefix, only the slash stops the walk before staged files, releases and old versions.
		if !ok || !strings.HasPrefix(path, l.Prefix) || !strings.HasPrefix(path, "/") {
			return false
		}
		if l.room == 0 {
			// The cursor is set only now that a further entry is known to exist, so a full last page has none.
			l.next = l.last
			return false
		}
		l.room--
		group := l.Group(path)
		if group != "" {
			l.last = group
			l.prefixes = append(l.prefixes, group)
			again, more = table.Successor(group)
			return false
		}
		l.last = path
		row := &messages.FileRow{}
		if !l.c.Decode(key, value, row) {
			return false
		}
		// Only the system tenant's listing checks the content. Its files are the archive of the catalog, which must
		// learn which of them to write again.
		l.files = append(l.files, &messages.ListedFile{Path: path, Row: row, Unreadable: l.own && l.c.Unreadable(row)})
		return true
	})
	return again, more
}
