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

// A binding remembers that a directory has had an id, a name, a tag or a branch, also after its release is gone
// (invariant 26). A path can be read through the releases of any directory above it, so the rules cover inner and outer
// directories.

// shortNamePrefix keeps names that look like short ids apart, so that the search for an id does not pass them.
const shortNamePrefix = "#"

// bindingName puts the ref before the directory. So one seek finds a ref in all directories below another, and one scan
// finds the ids with a prefix.
func bindingName(tenant, dir, ref string) string {
	if len(ref) >= model.MinShortIDDigits && model.IsShortID(ref[:model.MinShortIDDigits]) && !model.IsReleaseID(ref) {
		ref = shortNamePrefix + ref
	}
	return tenant + "\x00" + ref + "\x00" + dir
}

// Binding returns the binding of a ref in exactly this directory, or nil.
func (c *State) Binding(tenant, dir, ref string) *messages.BindingRow {
	return table.Bindings.Get(c, bindingName(tenant, dir, ref))
}

// branchRef returns the ref of a branch's binding. It differs from that of a tag, because any publisher may create a
// branch again, just as it may move one.
func branchRef(branch string) string { return "/branch/" + branch }

// bindBranch records that a directory has had a branch. It is called when a release gains or loses one, so it also
// covers the end of a branch that was created at cluster version 30, which has no such bindings.
func (c *State) bindBranch(tenant, dir, branch string) {
	if c.lacksBranchBinding(tenant, dir, branch) {
		table.Bindings.Put(c, bindingName(tenant, dir, branchRef(branch)), &messages.BindingRow{Name: true})
	}
}

func (c *State) lacksBranchBinding(tenant, dir, branch string) bool {
	return c.Since(model.Version02) && c.Binding(tenant, dir, branchRef(branch)) == nil
}

// bind records the id, the name and the tags of a stored release.
func (c *State) bind(tenant string, r *messages.Release) {
	c.bindOrigin(tenant, r)
	for _, ref := range append([]string{r.Id, r.Name}, r.Tags...) {
		old := c.Binding(tenant, r.Directory, ref)
		// Name tells a name or a tag from the id of a local release; both can be 40 hex digits. The first binding
		// decides.
		row := &messages.BindingRow{Name: (ref != r.Id && old == nil) || old.GetName(), Keys: old.GetKeys()}
		if model.IsReleaseID(ref) {
			row.Digest = boundDigest(r, ref)
			row.UpstreamFiles = r.UpstreamFiles
		}
		// An existing binding changes only to gain the key of another release with this id, or its first digest.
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
	// A mirrored release that still lacks files has another digest than its upstream commit will have.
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
	branches := c.Since(model.Version02) && c.mayHaveBranch(tenant, r.Directory, r.Id[:model.MinShortIDDigits])
	for digits := model.MinShortIDDigits; digits < len(r.Id); digits++ {
		short := r.Id[:digits]
		taken := c.boundNear(tenant, r.Directory, short)
		if branches && !taken { // a branch from cluster version 30 has no binding until it moves or ends
			taken = c.boundNear(tenant, r.Directory, branchRef(short)) || c.Tagged(tenant, r.Directory, short) != nil
		}
		// An id that the directory has had before adds no ambiguity.
		if taken && c.Binding(tenant, r.Directory, r.Id) == nil {
			return refusal.New(model.ReasonIDBound, "release", short)
		}
	}
	for _, ref := range []string{r.Id, r.Name} {
		if !model.IsReleaseID(ref) {
			continue
		}
		// An empty digest is that of a mirrored commit that is not complete, and contradicts nothing.
		switch row, digest := c.Binding(tenant, r.Directory, ref), boundDigest(r, ref); {
		// The ref has meant another number of upstream files (0 for a local release) or other content. Or an inner or
		// outer directory has had it, through which the same paths can be read.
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

// mayHaveBranch reports false if no branch with a prefix can concern a directory. That saves a lookup for each digit.
func (c *State) mayHaveBranch(tenant, dir, prefix string) bool {
	return c.Has(table.Bindings.Prefix+tenant+"\x00"+branchRef(prefix)) ||
		c.Has(table.ReleaseTags.Prefix+memberName(tenant, dir, prefix))
}

// checkReuse rejects a new name, tag or branch that has meant a release which the sender may not delete. The exception
// is a branch that the same directory has had.
func (c *State) checkReuse(m *messages.ChangeRelease, ref string, isBranch bool) *messages.CommandResult {
	if m.ByMirror {
		return c.checkUpstreamTag(m, ref)
	}
	// The sender may delete the releases of all directories below Undeletable, down to its own. So only the bindings of
	// Undeletable and above count, and inner ones only if it may not delete in its own directory.
	dir := m.Undeletable
	if dir == "" {
		return nil
	}
	bound := func(ref string) bool {
		return c.Binding(m.Tenant, dir, ref) != nil || c.boundAbove(m.Tenant, dir, ref) ||
			(dir == m.Directory && c.boundBelow(m.Tenant, dir, ref))
	}
	// Besides its own binding, a ref is used if it has been a branch, or if it is a prefix of an id that a directory
	// with the same paths has had.
	used := bound(ref)
	switch {
	case used:
	case !c.Since(model.Version02):
		used = model.IsShortID(ref) && c.completions30(m.Tenant, m.Directory, ref) != nil
	case bound(branchRef(ref)) && (!isBranch || c.lacksBranchBinding(m.Tenant, m.Directory, ref)):
		used = true
	case model.IsShortID(ref):
		near := func(other string) bool { return release.Overlap(m.Directory, other) }
		used = c.completions(m.Tenant, ref, near) != nil
	}
	if used {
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
	// The sender may not delete the releases of this directory, which an import requires.
	case m.Undeletable == m.Directory:
		return refusal.New("not_an_import", "release", m.Name)
	case m.ByAdmin || c.boundNear(m.Tenant, m.Directory, m.Name): // CheckBindings decides
		return nil
	// A takeover or a recovery raises the generation, and a restore sets the version offset.
	case c.ClusterRow.Generation > 1 || c.ClusterRow.VersionOffset > 0 || c.Binding(m.Tenant, "/", linkedRef) != nil:
		return refusal.New("import_needs_admin", "release", m.Name)
	}
	return nil
}

// completions returns up to two ids with a prefix that the accepted directories have had. It omits those of mirrored
// releases, which any reader can cause. If the budget ends the search, it adds an id that no release has.
func (c *State) completions(tenant, short string, accept func(dir string) bool) (ids []string) {
	prefix := table.Bindings.Prefix + tenant + "\x00" + short
	c.Ascend(prefix, func(rest, value string) bool {
		id, dir, _ := strings.Cut(short+rest, "\x00")
		if row := new(messages.BindingRow); c.Work().Rows > 2*table.BudgetRows {
			ids = append(ids, "")
		} else if accept(dir) && c.Decode(prefix+rest, value, row) && row.UpstreamFiles == 0 {
			ids = append(ids, id)
		}
		// Two suffice to show that the prefix is ambiguous.
		return len(ids) < 2
	})
	return ids
}

// boundNear reports whether dir, or an inner or outer directory, has had a ref.
func (c *State) boundNear(tenant, dir, ref string) bool {
	// The first seek rules out a ref that no directory has had. The second is for a prefix, and so covers inner ones.
	return c.Has(table.Bindings.Prefix+bindingName(tenant, "", ref)) &&
		(c.Has(table.Bindings.Prefix+bindingName(tenant, dir, ref)) || c.boundAbove(tenant, dir, ref))
}
