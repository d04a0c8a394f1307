package releases

import (
	"slices"

	"tiercel/cluster/model"
	"tiercel/cluster/release"
	"tiercel/messages"
)

// Rebinds reports whether a record from a link has a name, tag or branch that its author could not have used here.
func (c *State) Rebinds(tenant string, r *messages.Release) bool {
	known := c.ReleaseWithKey(tenant, r.Directory, r.Key)
	return slices.ContainsFunc(release.Names(r), func(ref string) bool {
		m := &messages.ChangeRelease{Tenant: tenant, Directory: r.Directory, Undeletable: release.Undeletable(r, ref)}
		if m.Undeletable == "" || model.IsReleaseID(ref) { // CheckBindings protects an upstream commit
			return false
		}
		meant := c.NamedRelease(tenant, r.Directory, ref)
		if meant == nil {
			meant = c.NamedRelease(tenant, r.Directory, c.tagOwner(tenant, r.Directory, ref))
		}
		unchanged := meant.GetId() == r.Id || slices.Contains(known.GetTags(), ref)
		if slices.Contains(r.Branches, ref) { // anybody can move it, so it must not take the place of a tag
			unchanged = slices.Contains(meant.GetBranches(), ref) || slices.Contains(known.GetBranches(), ref)
		}
		return !unchanged && c.checkReuse(m, ref) != nil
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

// restrictEdit must precede a change that queues a record for its link. The other cluster may have moved its name
// or a tag since, and the sender must not undo that with the rights of their authors.
func (c *State) restrictEdit(m *messages.ChangeRelease, r *messages.Release) {
	if m.Undeletable != "" && c.Linker.Delivered(m.Tenant, r) {
		release.Restrict(r, m.Undeletable, append([]string{r.Name}, r.Tags...)...)
	}
}
