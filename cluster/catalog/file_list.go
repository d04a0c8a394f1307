package catalog

import (
	"strings"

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
func (c *Catalog) List(
	tenant, prefix, delimiter, after string, limit int,
) (files []*messages.ListedFile, prefixes []string, next string) {
	if limit <= 0 || limit > model.MaxListLimit {
		limit = model.MaxListLimit
	}
	l := lister{
		c:         c,
		root:      fileKey(tenant, ""),
		prefix:    prefix,
		delimiter: delimiter,
		room:      limit,
		own:       tenant == model.SystemTenant,
	}
	from, more := prefix, true
	if after >= prefix && after != "" {
		from, more = l.afterEntry(after)
	}
	for more {
		from, more = l.walk(from)
	}
	return l.files, l.prefixes, l.next
}

// lister builds one page.
type lister struct {
	c         *Catalog
	root      string // of the tenant's file keys
	prefix    string
	delimiter string
	room      int
	own       bool // it lists the archive, which replaces its unreadable files

	files    []*messages.ListedFile
	prefixes []string
	last     string // last path or group on the page
	next     string
}

// afterEntry returns where the walk continues after an entry: after its whole group if it has one. ok is false if
// nothing can follow.
func (l *lister) afterEntry(entry string) (from string, ok bool) {
	if group := l.group(entry); group != "" {
		return successor(group)
	}
	return entry + "\x00", true
}

// group returns the group that a path belongs to, or "".
func (l *lister) group(path string) string {
	rest, ok := strings.CutPrefix(path, l.prefix)
	if !ok || l.delimiter == "" {
		return ""
	}
	i := strings.Index(rest, l.delimiter)
	if i < 0 {
		return ""
	}
	return path[:len(l.prefix)+i+len(l.delimiter)]
}

// walk adds files from a path on until the page is full, no file is left, or a group begins. In the last case more is
// true, and the walk must continue at next, after the group.
func (l *lister) walk(from string) (again string, more bool) {
	l.c.ix.Ascend(l.root+from, func(key, value string) bool {
		path, ok := strings.CutPrefix(key, l.root)
		if !ok || !strings.HasPrefix(path, l.prefix) || strings.HasPrefix(path, oldBegin) {
			return false
		}
		if l.room == 0 {
			l.next = l.last
			return false
		}
		l.room--
		group := l.group(path)
		if group != "" {
			l.last = group
			l.prefixes = append(l.prefixes, group)
			again, more = successor(group)
			return false
		}
		l.last = path
		row := &messages.FileRow{}
		if !l.c.decode(key, value, row) {
			return false
		}
		l.files = append(l.files, &messages.ListedFile{Path: path, Row: row, Unreadable: l.own && l.c.unreadable(row)})
		return true
	})
	return again, more
}

// successor returns the smallest string above all strings that begin with s. ok is false if there is none.
func successor(s string) (next string, ok bool) {
	for i := len(s) - 1; i >= 0; i-- {
		if s[i] < 0xff {
			return s[:i] + string([]byte{s[i] + 1}), true
		}
	}
	return "", false
}
