package releases

import (
	"slices"
	"strconv"
	"strings"

	"tiercel/cluster/catalog/refusal"
	"tiercel/cluster/catalog/table"
	"tiercel/cluster/model"
	"tiercel/cluster/release"
	"tiercel/messages"
)

// A binding remembers that a directory has had an id, a name or a tag, also after its release is gone (invariant 26).
// A path can be read through the releases of any directory above it, so the rules cover inner and outer directories.

// bindingName keeps names that look like short ids apart, so that the search for an id does not pass them.
func bindingName(tenant, dir, ref string) string {
	if len(ref) >= model.MinShortIDDigits && model.IsShortID(ref[:model.MinShortIDDigits]) && !model.IsReleaseID(ref) {
		ref = "#" + ref
	}
	return tenant + "\x00" + ref + "\x00" + dir
}

// Binding returns the binding of a ref in exactly this directory, or nil.
func (c *State) Binding(tenant, dir, ref string) *messages.BindingRow {
	return table.Bindings.Get(c, bindingName(tenant, dir, ref))
}

// bind records the id, the name and the tags of a stored release. Branches are meant to move, so they have no bindings.
func (c *State) bind(tenant string, r *messages.Release) {
	c.bindOrigin(tenant, r)
	for _, ref := range append([]string{r.Id, r.Name}, r.Tags...) {
		old := c.Binding(tenant, r.Directory, ref)
		row := &messages.BindingRow{Name: ref != r.Id && old == nil || old.GetName(), Keys: old.GetKeys()}
		if model.IsReleaseID(ref) {
			row.Digest, row.UpstreamFiles = boundDigest(r, ref), r.UpstreamFiles
		}
		if ref == r.Id && !slices.Contains(row.Keys, r.Key) {
			row.Keys = append(row.Keys, r.Key)
		} else if old != nil && (old.Digest != "" || row.Digest == "") {
			continue
		}
		table.Bindings.Put(c, bindingName(tenant, r.Directory, ref), row)
	}
}

// boundDigest returns the digest that the id or the upstream commit of a release means, or "" if that is not known.
func boundDigest(r *messages.Release, ref string) string {
	if ref != r.Id && r.Partial() {
		return ""
	}
	return r.Digest
}

// unbindKey records that the id of a release no longer leads to its rows.
func (c *State) unbindKey(tenant string, r *messages.Release) {
	row := c.Binding(tenant, r.Directory, r.Id)
	row.Keys = slices.DeleteFunc(row.Keys, func(key string) bool { return key == r.Key })
	table.Bindings.Put(c, bindingName(tenant, r.Directory, r.Id), row)
}

// boundAbove reports whether a directory that strictly contains dir has had a ref.
func (c *State) boundAbove(tenant, dir, ref string) bool {
	for end := 1; end < len(dir)-1; end++ {
		if dir[end] == '/' && c.Binding(tenant, dir[:end+1], ref) != nil {
			return true
		}
	}
	return false
}

// boundBelow reports whether a directory that dir strictly contains has had a ref.
func (c *State) boundBelow(tenant, dir, ref string) bool {
	own := table.Bindings.Prefix + bindingName(tenant, dir, ref)
	next, _ := c.Seek(own + "\x00")
	return strings.HasPrefix(next, own)
}

// CheckBindings rejects a release whose id is not its hash, or whose id or upstream commit has meant other content.
func (c *State) CheckBindings(tenant string, r *messages.Release) *messages.CommandResult {
	if r.Id != release.ID(r) {
		return refusal.New(model.ReasonIDBound, "release", r.Id)
	}
	// A publisher can choose the first digits of an id, and would make a name such as 20260101 ambiguous.
	for digits := model.MinShortIDDigits; digits < len(r.Id); digits++ {
		if c.boundNear(tenant, r.Directory, r.Id[:digits]) && c.Binding(tenant, r.Directory, r.Id) == nil {
			return refusal.New(model.ReasonIDBound, "release", r.Id[:digits])
		}
	}
	for _, ref := range []string{r.Id, r.Name} {
		if !model.IsReleaseID(ref) {
			continue
		}
		switch row, digest := c.Binding(tenant, r.Directory, ref), boundDigest(r, ref); {
		case row != nil && row.UpstreamFiles != r.UpstreamFiles,
			row.GetDigest() != "" && digest != "" && row.Digest != digest,
			c.boundAbove(tenant, r.Directory, ref), c.boundBelow(tenant, r.Directory, ref):
			return refusal.New(model.ReasonIDBound, "release", ref)
		case len(row.GetKeys()) >= model.MaxEqualReleases && !slices.Contains(row.Keys, r.Key):
			return refusal.New("equal_releases_full", "limit", strconv.Itoa(model.MaxEqualReleases))
		}
	}
	return c.CheckHolding(tenant, table.Bindings.Prefix, 2) // the id and the name
}

// checkReuse rejects a new name, tag or branch that has meant a release which the sender may not delete.
func (c *State) checkReuse(m *messages.ChangeRelease, ref string) *messages.CommandResult {
	dir, own := m.Undeletable, m.Undeletable == m.Directory
	switch {
	case m.ByMirror:
		return c.checkUpstreamTag(m, ref)
	case dir == "":
		return nil
	case c.Binding(m.Tenant, dir, ref) != nil, c.boundAbove(m.Tenant, dir, ref),
		own && c.boundBelow(m.Tenant, dir, ref),
		model.IsShortID(ref) && c.completions(m.Tenant, m.Directory, ref) != nil:
		return refusal.New(model.ReasonNameUsed, "release", ref)
	}
	return nil
}

// linkedRef is the ref of the binding in "/" that records that a tenant has had a link.
const linkedRef = "/linked"

// NoteLinked records that another cluster can publish for a tenant. The record outlives the link, because a site that
// is lost may have had ids that never arrived.
func (c *State) NoteLinked(tenant string) {
	table.Bindings.Put(c, bindingName(tenant, "/", linkedRef), &messages.BindingRow{Name: true})
}

// checkImport rejects a name of 40 hex digits unless the sender may decide what that commit means. Nothing proves the
// content of an import, and only a binding tells a new commit from a pinned id. So an unknown one needs an admin
// wherever bindings can be missing: after a restore, a recovery or a takeover, and with a link.
func (c *State) checkImport(m *messages.ChangeRelease) *messages.CommandResult {
	switch {
	case !model.IsReleaseID(m.Name) || m.ByMirror:
		return nil
	case m.Undeletable == m.Directory:
		return refusal.New("not_an_import", "release", m.Name)
	case m.ByAdmin || c.boundNear(m.Tenant, m.Directory, m.Name): // CheckBindings decides
		return nil
	case c.ClusterRow.Generation > 1 || c.ClusterRow.VersionOffset > 0 || c.Binding(m.Tenant, "/", linkedRef) != nil:
		return refusal.New("import_needs_admin", "release", m.Name)
	}
	return nil
}

// completions returns up to two ids with a prefix that dir, or an inner or outer directory, has had. If the budget ends
// the search, it adds an id that no release has.
func (c *State) completions(tenant, dir, short string) (ids []string) {
	c.Ascend(table.Bindings.Prefix+tenant+"\x00"+short, func(rest, _ string) bool {
		if id, other, _ := strings.Cut(short+rest, "\x00"); c.Work().Rows > 2*table.BudgetRows {
			ids = append(ids, "")
		} else if release.Overlap(dir, other) {
			ids = append(ids, id)
		}
		return len(ids) < 2
	})
	return ids
}

// boundNear reports whether dir, or an inner or outer directory, has had a ref.
func (c *State) boundNear(tenant, dir, ref string) bool {
	return c.Has(table.Bindings.Prefix+bindingName(tenant, "", ref)) &&
		(c.Has(table.Bindings.Prefix+bindingName(tenant, dir, ref)) || c.boundAbove(tenant, dir, ref))
}
