package releases

import (
	"slices"
	"strings"

	"tiercel/cluster/catalog/refusal"
	"tiercel/cluster/catalog/table"
	"tiercel/cluster/model"
	"tiercel/cluster/release"
	"tiercel/messages"
)

// NamedRelease returns the release of a directory with exactly this name, or nil.
func (c *State) NamedRelease(tenant, dir, name string) *messages.Release {
	r := c.RecordRow(tenant, release.NamePath(dir, name)).GetRelease()
	if r != nil {
		r.Directory, r.Current = dir, name == c.CurrentName(tenant, dir)
	}
	return r
}

// ReleaseWithID returns the release of a directory with exactly this id, which may be deleted, or nil.
func (c *State) ReleaseWithID(tenant, dir, id string) *messages.Release {
	row := c.IDRow(tenant, dir, id)
	if r := row.GetDeleted(); r != nil {
		r.Directory, r.Deleted = dir, true
		return r
	}
	return c.NamedRelease(tenant, dir, row.GetName())
}

// FindRelease returns the release of a directory with a name or an id, or the current one, or nil. Only its id finds a
// deleted release. An id never finds a release that a link has delivered with that id as its name.
func (c *State) FindRelease(tenant, dir, ref string) *messages.Release {
	switch {
	case ref == model.LatestRelease:
		ref = c.CurrentName(tenant, dir)
	case c.isID(tenant, dir, ref):
		return c.ReleaseWithID(tenant, dir, ref)
	}
	return c.NamedRelease(tenant, dir, ref)
}

// isID reports whether ref is the id of a stored release, or any id of this cluster or of a linked one.
func (c *State) isID(tenant, dir, ref string) bool {
	return model.IsReleaseID(ref) && (release.IssuedBy(ref, c.ClusterRow.ClusterId, tenant) ||
		c.Linker.IssuedByPeer(tenant, ref) || c.Exists(IDKey(tenant, dir, ref)))
}

// matches returns releases of a directory that a client's ref can mean. There are several only if it is ambiguous.
func (c *State) matches(tenant, dir, ref string) (found []*messages.Release) {
	add := func(r *messages.Release) {
		if r != nil && !slices.ContainsFunc(found, func(x *messages.Release) bool { return x.Id == r.Id }) {
			found = append(found, r)
		}
	}
	add(c.FindRelease(tenant, dir, ref))
	if found == nil {
		add(c.NamedRelease(tenant, dir, c.tagOwner(tenant, dir, ref)))
	}
	if !model.IsShortID(ref) {
		return found
	}
	for _, id := range c.completions(IDKey(tenant, dir, ""), ref) {
		add(c.ReleaseWithID(tenant, dir, id))
	}
	for _, commit := range c.completions(RecordKey(tenant, release.NamePath(dir, "")), ref) {
		add(c.FindRelease(tenant, dir, commit))
	}
	return found
}

// completions returns up to two texts of 40 hex digits that begin with a short id, and that follow root in a key.
func (c *State) completions(root, short string) (full []string) {
	end, _ := table.Successor(root + short)
	c.AscendRange(root+short, end, func(key, _ string) bool {
		if model.IsReleaseID(key[len(root):]) {
			full = append(full, key[len(root):])
		}
		return len(full) < 2
	})
	return full
}

// lookUp returns the release of a directory that a client's ref means, or a refusal.
func (c *State) lookUp(tenant, dir, ref string) (*messages.Release, *messages.CommandResult) {
	return onlyMatch(c.matches(tenant, dir, ref), dir, ref)
}

func onlyMatch(found []*messages.Release, path, ref string) (*messages.Release, *messages.CommandResult) {
	switch len(found) {
	case 0:
		return nil, noRelease(path, ref)
	case 1:
		return found[0], nil
	}
	return nil, refusal.New(model.ReasonAmbiguousRef, "release", ref)
}

// resolveRelease returns the release that ref means for a path. Nested directories can have different publishers, so it
// rejects a name or a tag that two of them have, unless the path is exactly the inner directory.
func (c *State) resolveRelease(tenant, path, ref string) (*messages.Release, *messages.CommandResult) {
	r, refused := onlyMatch(c.deepestMatches(tenant, path, ref), path, ref)
	if r != nil && ref != r.Id && ref != model.LatestRelease && path != r.Directory {
		if outer := c.directoryAbove(tenant, r.Directory, ref); outer != "" {
			return nil, refusal.New("ambiguous_release", "release", ref, "inner", r.Directory, "outer", outer)
		}
	}
	return r, refused
}

// directoryAbove returns a directory that contains dir, and in which ref means a release, or "".
func (c *State) directoryAbove(tenant, dir, ref string) string {
	if found := c.deepestMatches(tenant, strings.TrimSuffix(dir, "/"), ref); found != nil {
		return found[0].Directory
	}
	return ""
}

// deepestMatches returns the matches in the deepest directory of a path that has any. A directory that has releases but
// no current one ends the search for the latest. The budget ends that for a short id, which scans names.
func (c *State) deepestMatches(tenant, path, ref string) []*messages.Release {
	for end := strings.LastIndexByte(path, '/'); end > 0; end = strings.LastIndexByte(path[:end], '/') {
		dir := path[:end+1]
		if model.CheckReleaseDirectory(dir) != nil {
			continue
		}
		if found := c.matches(tenant, dir, ref); found != nil {
			return found
		}
		if ref == model.LatestRelease && c.Exists(DirKey(tenant, dir)) || model.IsShortID(ref) && c.Exhausted() {
			break
		}
	}
	return nil
}

// checkUnused rejects a new name or tag that already means a release, unless yields accepts that release.
func (c *State) checkUnused(tenant, dir, ref string, yields func(*messages.Release) bool) *messages.CommandResult {
	if c.isID(tenant, dir, ref) {
		return refusal.New("name_is_id", "release", ref)
	}
	if len(slices.DeleteFunc(c.matches(tenant, dir, ref), yields)) > 0 {
		return refusal.New(model.ReasonTagExists, "release", ref)
	}
	if outer := c.directoryAbove(tenant, dir, ref); outer != "" {
		return refusal.New("name_taken_above", "release", ref, "outer", outer)
	}
	return c.checkAddress(tenant, release.Address{Directory: dir, Ref: ref})
}
