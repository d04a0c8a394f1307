package access

import (
	"fmt"
	"strings"
	"time"
)

// maxListedChanges limits the names that Changes.String lists for each kind of change.
const maxListedChanges = 20

// Changes lists the differences between two token tables by name. It holds no hashes.
type Changes struct{ Added, Revoked, Changed []string }

// ChangesBetween compares two tables. Names keep their table's order. If older is nil, all tokens count as added.
func ChangesBetween(older, newer *Table) (c Changes) {
	before := map[string]*Entry{}
	now := map[string]bool{}
	var was []Entry
	if older != nil {
		was = older.all()
	}
	for i := range was {
		before[was[i].Name] = &was[i]
	}
	for _, e := range newer.all() {
		now[e.Name] = true
		if old := before[e.Name]; old == nil {
			c.Added = append(c.Added, fmt.Sprintf("%s (%s)", e.Name, e.may()))
		} else if what := old.changed(&e); what != "" {
			c.Changed = append(c.Changed, fmt.Sprintf("%s (%s)", e.Name, what))
		}
	}
	for _, old := range was {
		if !now[old.Name] {
			c.Revoked = append(c.Revoked, old.Name)
		}
	}
	return c
}

// None reports whether nothing changed.
func (c Changes) None() bool { return len(c.Added)+len(c.Revoked)+len(c.Changed) == 0 }

// String describes the changes in one bounded line, for logs.
func (c Changes) String() string {
	if c.None() {
		return "the tokens are the same as before"
	}
	var parts []string
	for _, sort := range []struct {
		what  string
		names []string
	}{{"added", c.Added}, {"revoked", c.Revoked}, {"changed", c.Changed}} {
		names := sort.names
		more := ""
		if len(names) > maxListedChanges {
			more = fmt.Sprintf(" and %d more", len(names)-maxListedChanges)
			names = names[:maxListedChanges]
		}
		if len(names) > 0 {
			parts = append(parts, sort.what+" "+strings.Join(names, ", ")+more)
		}
	}
	return strings.Join(parts, "; ")
}

// may describes the rights and scope of a token.
func (e *Entry) may() string {
	rights := strings.Fields(string(e.Role))
	for _, g := range e.Grants {
		rights = append(rights, fmt.Sprintf("%s on %q", g.Actions, g.Prefix))
	}
	text := strings.Join(rights, " and ") + " of " + e.reach()
	if e.PrincipalName != "" {
		text += " as " + e.PrincipalName
	}
	return text
}

func (e *Entry) reach() string {
	if e.Cluster {
		return "the cluster"
	}
	return "tenant " + e.Tenant
}

func (e *Entry) ends() string {
	if e.Expires.IsZero() {
		return "never"
	}
	return e.Expires.UTC().Format(time.RFC3339)
}

// changed describes how now, the newer entry of the same name, differs from e. It returns "" if it does not.
func (e *Entry) changed(now *Entry) string {
	var out []string
	if e.Hash != now.Hash {
		out = append(out, "another token")
	}
	if e.may() != now.may() {
		out = append(out, fmt.Sprintf("%s, was %s", now.may(), e.may()))
	}
	if !e.Expires.Equal(now.Expires) {
		out = append(out, fmt.Sprintf("expires %s, was %s", now.ends(), e.ends()))
	}
	return strings.Join(out, "; ")
}
