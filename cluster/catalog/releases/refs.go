package releases

import (
	"slices"

	"tiercel/cluster/model"
	"tiercel/cluster/release"
	"tiercel/messages"
)

// NamedRelease returns the release of a directory with exactly this name, or nil.
func (c *State) NamedRelease(tenant, dir, name string) *messages.Release {
	r := c.RecordRow(tenant, release.NamePath(dir, name)).GetRelease()
	if r != nil {
		r.Directory = dir
		r.Current = name == c.CurrentName(tenant, dir)
	}
	return r
}

// ReleaseWithKey returns the release of a directory with a key, which may be deleted, or nil.
func (c *State) ReleaseWithKey(tenant, dir, key string) *messages.Release {
	row := c.KeyRow(tenant, dir, key)
	if r := row.GetDeleted(); r != nil {
		r.Directory = dir
		r.Deleted = true
		return r
	}
	return c.NamedRelease(tenant, dir, row.GetName())
}

// FindRelease returns the release of a directory with a name or an id, or the current one, or nil. Only its id finds a
// deleted release. Of several with the same id, it prefers the oldest one that has a name.
func (c *State) FindRelease(tenant, dir, ref string) *messages.Release {
	if ref == model.LatestRelease {
		ref = c.CurrentName(tenant, dir)
	}
	found := c.NamedRelease(tenant, dir, ref)
	if found != nil || !model.IsReleaseID(ref) {
		return found
	}
	for _, key := range c.Binding(tenant, dir, ref).GetKeys() {
		if found = c.ReleaseWithKey(tenant, dir, key); !found.GetDeleted() {
			break
		}
	}
	return found
}

// sharesID reports whether another named release has the id of r.
func (c *State) sharesID(tenant string, r *messages.Release) bool {
	return slices.ContainsFunc(c.Binding(tenant, r.Directory, r.Id).GetKeys(), func(key string) bool {
		return key != r.Key && c.KeyRow(tenant, r.Directory, key).GetDeleted() == nil
	})
}
