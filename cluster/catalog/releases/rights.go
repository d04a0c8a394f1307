package releases

import (
	"slices"

	"tiercel/cluster/model"
	"tiercel/cluster/release"
	"tiercel/messages"
)

// Rebinds reports whether a record from a link has a name, tag or branch that its author could not have used here.
func (c *State) Rebinds(tenant string, r *messages.Release) bool {
	return c.rebinds(tenant, r, func(ref string) string { return release.Undeletable(r, ref) })
}

// NeedsDelete reports whether storing a record from a link needs the right to delete the releases of a directory, which
// may be empty. It does if it rebinds a ref, removes a tag or a branch, or clears keep.
func (c *State) NeedsDelete(tenant string, r *messages.Release, dir string) bool {
	if dir == "" {
		return false
	}
	old := c.NamedRelease(tenant, r.Directory, r.Name)
	removed := func(tag string) bool { return !slices.Contains(r.Tags, tag) }
	ended := func(branch string) bool { return c.endsBranch(tenant, r, branch) }
	// These edits concern only the record's own directory. A dir above it leaves the right to delete there.
	if dir == r.Directory && ((old.GetKeep() && !r.Keep) || slices.ContainsFunc(old.GetTags(), removed) ||
		slices.ContainsFunc(old.GetBranches(), ended)) {
		return true
	}
	return c.rebinds(tenant, r, func(string) string { return dir })
}

// endsBranch reports whether a record from a link would leave a branch of its release without a head. A move does not,
// once the record of the new head has arrived.
func (c *State) endsBranch(tenant string, r *messages.Release, branch string) bool {
	if slices.Contains(r.Branches, branch) || c.tagOwner(tenant, r.Directory, branch) != r.Name {
		return false
	}
	others := setMember(c.Tagged(tenant, r.Directory, branch), r.Name, false)
	// The branch ends unless the release that tagOwner would choose next, the one with the greatest name, has it as a
	// branch. It also ends if the record turns it into a tag.
	return len(others) == 0 || slices.Contains(r.Tags, branch) ||
		!slices.Contains(c.NamedRelease(tenant, r.Directory, others[len(others)-1]).GetBranches(), branch)
}

// rebinds reports whether a record gives one of its refs a new meaning that checkReuse rejects. undeletable returns the
// rights by which a ref is judged. A ref that already has this meaning here needs no rights.
func (c *State) rebinds(tenant string, r *messages.Release, undeletable func(ref string) string) bool {
	// known is this cluster's record of the same release, or nil. meant is the release that a ref means here now.
	known := c.ReleaseWithKey(tenant, r.Directory, r.Key)
	return slices.ContainsFunc(release.Names(r), func(ref string) bool {
		m := &messages.ChangeRelease{Tenant: tenant, Directory: r.Directory, Undeletable: undeletable(ref)}
		if m.Undeletable == "" || model.IsReleaseID(ref) { // CheckBindings protects an upstream commit
			return false
		}
		meant := c.NamedRelease(tenant, r.Directory, ref)
		if meant == nil {
			meant = c.NamedRelease(tenant, r.Directory, c.tagOwner(tenant, r.Directory, ref))
		}
		// A name or a new tag, unlike a branch, cannot be moved without the right to delete.
		fixed := ref == r.Name || (slices.Contains(r.Tags, ref) && !slices.Contains(known.GetTags(), ref))
		if fixed && m.Undeletable == r.Directory && slices.Contains(meant.GetBranches(), ref) && meant.Name != r.Name {
			return true // it would hide a branch, which may have no binding
		}
		unchanged := meant.GetId() == r.Id || slices.Contains(known.GetTags(), ref)
		if slices.Contains(r.Branches, ref) { // anybody can move it, so it must not take the place of a tag
			unchanged = slices.Contains(meant.GetBranches(), ref) || slices.Contains(known.GetBranches(), ref)
		}
		return !unchanged && c.checkReuse(m, ref, slices.Contains(r.Branches, ref)) != nil
	})
}

// rightsFor returns ChangeRelease.undeletable of the author of a ref that a command gives to a release. The author of a
// branch is its creator, because moving it needs no right to delete.
func (c *State) rightsFor(m *messages.ChangeRelease, ref string) string {
	if m.Undeletable == "" || ref != m.Branch {
		return m.Undeletable
	}
	if head := c.head(m); hasRef(head, m) {
		return min(m.Undeletable, release.Undeletable(head, ref)) // one is a prefix of the other
	}
	return m.Undeletable
}
