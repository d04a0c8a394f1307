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

func bindingName(tenant, dir, ref string) string { return tenant + "\x00" + ref + "\x00" + dir }

// Binding returns the binding of a ref in exactly this directory, or nil.
func (c *State) Binding(tenant, dir, ref string) *messages.BindingRow {
	return table.Bindings.Get(c, bindingName(tenant, dir, ref))
}

// bind records the id, the name and the tags of a stored release. Branches are meant to move, so they have no bindings.
func (c *State) bind(tenant string, r *messages.Release) {
	c.bindOrigin(tenant, r)
	for _, ref := range append([]string{r.Id, r.Name}, r.Tags...) {
		old := c.Binding(tenant, r.Directory, ref)
		row := &messages.BindingRow{Name: !model.IsReleaseID(ref), Keys: old.GetKeys()}
		if !row.Name {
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
	_, names := c.similarRefs(tenant, r.Directory, r.Id[:model.MinShortIDDigits])
	i := slices.IndexFunc(names, func(name string) bool { return strings.HasPrefix(r.Id, name) })
	if i >= 0 && c.Binding(tenant, r.Directory, r.Id) == nil {
		return refusal.New(model.ReasonIDBound, "release", names[i])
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

// checkReuse rejects a new name, tag or branch that has meant a release which the sender may not delete. An upstream
// commit means a release elsewhere, so binding it needs the same right.
func (c *State) checkReuse(m *messages.ChangeRelease, ref string) *messages.CommandResult {
	dir, own := m.Undeletable, m.Undeletable == m.Directory
	switch {
	case dir == "":
		return nil
	case own && model.IsReleaseID(ref):
		return refusal.New("not_an_import", "release", ref)
	case c.Binding(m.Tenant, dir, ref) != nil, c.boundAbove(m.Tenant, dir, ref),
		own && c.boundBelow(m.Tenant, dir, ref):
		return refusal.New(model.ReasonNameUsed, "release", ref)
	case model.IsShortID(ref):
		if ids, _ := c.similarRefs(m.Tenant, m.Directory, ref); len(ids) > 0 {
			return refusal.New(model.ReasonNameUsed, "release", ref)
		}
	}
	return nil
}

// similarRefs returns the ids and the short names of hex digits that begin with some digits, and that dir or an inner
// or outer directory has had. If the budget ends the search, it adds an id that no release has.
func (c *State) similarRefs(tenant, dir, digits string) (ids, names []string) {
	c.Ascend(table.Bindings.Prefix+tenant+"\x00"+digits, func(rest, _ string) bool {
		switch ref, other, _ := strings.Cut(digits+rest, "\x00"); {
		case c.Work().Rows > 2*table.BudgetRows:
			ids = append(ids, "")
			return false
		case !release.Overlap(dir, other):
		case model.IsReleaseID(ref):
			ids = append(ids, ref)
		case model.IsShortID(ref):
			names = append(names, ref)
		}
		return true
	})
	return ids, names
}
