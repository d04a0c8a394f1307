package releases

import (
	"github.com/cespare/xxhash/v2"

	"tiercel/cluster/catalog/core"
	"tiercel/cluster/model"
	"tiercel/cluster/release"
	"tiercel/messages"
)

// A restore publishes a release like a client, from a private staging area, so the catalog computes its id again.

// RestoreArea returns the staging area in which the files of a restored release gather.
func RestoreArea(restore, dir, name string) string {
	return model.PrivateStaging(dir, xxhash.Sum64String(restore+"\x00"+name))
}

// PublishRestored begins or continues the publish of a valid record. It changes no plain file and sets no ref.
func (c *State) PublishRestored(e core.Entry, tenant, dir, area string, r *messages.Release) *messages.CommandResult {
	// The expected number and digest reject a release whose files were not all restored. Only an admin can restore, and
	// ByAdmin allows the name of an upstream commit that has no binding here (checkImport).
	return c.activate(e, &messages.ChangeRelease{
		Tenant: tenant, Directory: dir, Action: messages.ChangeRelease_PUBLISH, Name: r.Name, From: area,
		Inactive: true, Keep: r.Keep, Message: r.Message, Author: r.Author, UpstreamFiles: r.UpstreamFiles,
		ExpectFiles: &r.Files, ExpectDigest: r.Digest, Restored: release.Record(r), ByAdmin: true,
	})
}

// hadName reports whether a directory can get a name back that it has had. The checks of a new name depend on the order
// in which nested directories have published, which a restore does not repeat.
func (c *State) hadName(m *messages.ChangeRelease) bool {
	// The restore brings the bindings back, too. The name must not be a tag or a branch now.
	return c.Binding(m.Tenant, m.Directory, m.Name).GetName() && len(c.Tagged(m.Tenant, m.Directory, m.Name)) == 0 &&
		c.CountReleases(m.Tenant, m.Directory) < model.MaxReleases
}

// RestoreRefs gives a stored release the tags and branches of its saved record. Only with move does it take them from
// other releases. It reports whether the release has changed, and whether it has all of them now.
func (c *State) RestoreRefs(e core.Entry, tenant string, r, saved *messages.Release, move bool) (changed, all bool) {
	all = true
	for i, ref := range release.Refs(saved) {
		m := &messages.ChangeRelease{Tenant: tenant, Directory: r.Directory, Tag: ref}
		full := len(r.Tags) >= model.MaxReleaseTags
		// Refs lists the tags first, and then the branches.
		if i >= len(saved.Tags) {
			m.Tag = ""
			m.Branch = ref
			full = len(r.Branches) >= model.MaxReleaseBranches
		}
		others := setMember(c.Tagged(tenant, r.Directory, ref), r.Name, false)
		switch {
		case hasRef(r, m):
		// The ref is left out if the release has no room for it, other releases keep it, it is the name of another
		// release, or its address would hide files. Even move takes it from at most two releases.
		case full, len(others) > 2, len(others) > 0 && !move,
			ref != r.Name && c.NamedRelease(tenant, r.Directory, ref) != nil,
			c.checkAddress(tenant, release.Address{Directory: r.Directory, Ref: ref}) != nil:
			all = false
		default:
			for _, name := range others {
				c.setRef(e, m, c.NamedRelease(tenant, r.Directory, name), ref, false)
			}
			c.setRef(e, m, r, ref, true)
			changed = true
		}
	}
	return changed, all
}

// RestoreKeep gives a stored release the keep mark of its saved record.
func (c *State) RestoreKeep(e core.Entry, tenant string, r *messages.Release) {
	r.Keep = true
	// The empty directory records an editor who may delete all releases.
	release.SetEditor(r, "")
	c.StoreRecord(e, tenant, r)
	c.Linker.NoteEditedRecord(e, tenant, r)
	c.NoteRemoval(e, tenant)
}
