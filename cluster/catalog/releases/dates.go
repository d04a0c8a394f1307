package releases

import (
	"strings"

	"tiercel/cluster/catalog/table"
	"tiercel/cluster/dates"
	"tiercel/cluster/model"
	"tiercel/cluster/release"
	"tiercel/messages"
)

// The date of a ref is kept in its binding, which outlives the ref. So it also rises if the ref ends and returns.

// datedBindings returns the refs of the bindings that hold the date of a client's ref. A word can be a name, a tag and
// a branch in turn, and keeps one date.
func datedBindings(ref string) []string {
	if ref == model.LatestRelease {
		return []string{originRef}
	}
	return []string{ref, branchRef(ref)}
}

// storedDate returns the date of a ref in exactly one directory, or the zero Date.
func (c *State) storedDate(tenant, dir, ref string) (d dates.Date) {
	for _, bound := range datedBindings(ref) {
		d = dates.Later(d, dates.From(c.Binding(tenant, dir, bound).GetDate()))
	}
	return d
}

// estimatedDate returns the date of a ref that has meant r since before cluster version 31. No row says when a tag or
// a branch was moved then. A rollback usually activates a release as well, so the time of that is the best guess.
func (c *State) estimatedDate(tenant, dir, ref string, r *messages.Release) dates.Date {
	if ref == r.Name {
		return dates.At(r.CreatedUnixMs)
	}
	return dates.At(max(r.CreatedUnixMs, c.DirRow(tenant, dir).GetSinceUnixMs()))
}

// dateRefs raises the date of each observed ref that has come to mean other content, or none.
func (c *State) dateRefs(o observed) {
	if !c.Since(model.Version02) {
		return
	}
	tenant := o.row.Tenant
	dir := o.row.Directory
	done := map[string]bool{} // a word is observed as a name, a tag and a branch
	for _, n := range o.names {
		ref := n.name
		if n.kind == messages.AuditEffect_MAIN {
			ref = model.LatestRelease
		}
		before := o.before[n]
		if n.kind == messages.AuditEffect_KEEP || done[ref] || model.IsReleaseID(ref) ||
			sameContent(before, c.meaning(tenant, dir, n)) {
			continue
		}
		done[ref] = true
		previous := c.storedDate(tenant, dir, ref)
		if previous == (dates.Date{}) && before != nil {
			previous = c.estimatedDate(tenant, dir, ref, before)
		}
		for _, bound := range datedBindings(ref) {
			if row := c.Binding(tenant, dir, bound); row != nil {
				row.Date = dates.Next(previous, c.ProposedUnixMs).Message()
				table.Bindings.Put(c, bindingName(tenant, dir, bound), row)
			}
		}
	}
}

// sameContent reports whether two releases, which may be nil, show clients the same files. A mirrored release is
// replaced whenever it gains a file, and remains the same commit of its upstream.
func sameContent(a, b *messages.Release) bool {
	return a.GetId() == b.GetId() || (a.Mirrored() && b.Mirrored() && a.Name == b.Name)
}

// refDate returns the date of the ref that a query has resolved to r, or nil if it can never mean other content.
func (c *State) refDate(tenant string, m *messages.ReleaseQuery, r *messages.Release) *messages.NameDate {
	if kind := release.KindOf(r, m.Ref); m.Key != "" || kind == release.ByID || kind == release.ByShortID {
		return nil
	}
	d := c.storedDate(tenant, r.Directory, m.Ref)
	if d == (dates.Date{}) {
		d = c.estimatedDate(tenant, r.Directory, m.Ref, r)
	}
	// For a path, the ref may have meant a release of an inner directory until it ended there.
	if m.Directory == "" && strings.HasPrefix(m.Prefix, r.Directory) {
		for end := len(r.Directory); end < len(m.Prefix); end++ {
			if m.Prefix[end] == '/' {
				d = dates.Later(d, c.storedDate(tenant, m.Prefix[:end+1], m.Ref))
			}
		}
	}
	return d.Message()
}
