package releases

import (
	"slices"
	"strings"

	"tiercel/cluster/catalog/namespace"
	"tiercel/cluster/catalog/refusal"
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

// ReleaseWithKey returns the release of a directory with a key, which may be deleted, or nil.
func (c *State) ReleaseWithKey(tenant, dir, key string) *messages.Release {
	row := c.KeyRow(tenant, dir, key)
	if r := row.GetDeleted(); r != nil {
		r.Directory, r.Deleted = dir, true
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
	ids := c.completions(tenant, dir, ref)
	meanings := len(ids)
	if found != nil || ids != nil && c.boundNear(tenant, dir, ref) {
		meanings++
	}
	for _, id := range ids {
		add(c.FindRelease(tenant, dir, id))
	}
	if len(found) == 1 && meanings > 1 { // the other release is gone, or in an inner or outer directory
		found = append(found, found[0])
	}
	return found
}

// lookUp returns the release of a directory that a client's ref means, or a refusal.
func (c *State) lookUp(tenant, dir, ref string) (*messages.Release, *messages.CommandResult) {
	found := c.matches(tenant, dir, ref)
	r, refused := onlyMatch(found, dir, ref)
	if found == nil && c.Binding(tenant, dir, ref) != nil {
		refused.Details[model.DetailGone] = "true"
	}
	return r, refused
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
// rejects a name or a tag that two of them have, and "latest" if an outer current release has the path, unless
// the path is exactly the inner directory.
func (c *State) resolveRelease(tenant, path, ref string) (*messages.Release, *messages.CommandResult) {
	r, refused := onlyMatch(c.deepestMatches(tenant, path, ref), path, ref)
	if r == nil || ref == r.Id || path == r.Directory {
		return r, refused
	}
	var outer string
	if ref == model.LatestRelease {
		outer = c.currentAbove(tenant, r.Directory, path)
	} else {
		outer = c.directoryAbove(tenant, r.Directory, ref)
	}
	if outer != "" {
		return nil, refusal.New("ambiguous_release", "release", ref, "inner", r.Directory, "outer", outer)
	}
	return r, nil
}

// currentAbove returns a directory that contains dir, and whose current release has a file or a subdirectory, or "".
func (c *State) currentAbove(tenant, dir, path string) string {
	for end := 2; end < len(dir); end++ {
		if dir[end-1] != '/' || !c.Exists(DirKey(tenant, dir[:end])) {
			continue
		}
		if r := c.FindRelease(tenant, dir[:end], model.LatestRelease); r != nil {
			key := namespace.FileKey(tenant, release.FilesDir(r.Directory, r.Key)+path[end:])
			if c.Exists(key) || strings.HasSuffix(path, "/") && c.Has(key) {
				return r.Directory
			}
		}
	}
	return ""
}

// directoryAbove returns a directory that contains dir, and in which ref means a release, or "".
func (c *State) directoryAbove(tenant, dir, ref string) string {
	if found := c.deepestMatches(tenant, strings.TrimSuffix(dir, "/"), ref); found != nil {
		return found[0].Directory
	}
	return ""
}

// deepestMatches returns the matches in the deepest directory of a path that has any. A directory that has releases but
// no current one ends the search for the latest. The budget ends that for a short id, which scans bindings.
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
		if !model.IsReleaseID(ref) && c.Origin(tenant, dir) == messages.Origin_ORIGIN_MIRROR {
			break // it may be an upstream tag that is not resolved yet
		}
	}
	return nil
}

// checkUnused rejects a new name, tag or branch that already means a release, unless yields accepts that release.
func (c *State) checkUnused(tenant, dir, ref string, yields func(*messages.Release) bool) *messages.CommandResult {
	if row := c.Binding(tenant, dir, ref); row != nil && !row.Name && model.IsReleaseID(ref) {
		return refusal.New("name_is_id", "release", ref)
	}
	if len(slices.DeleteFunc(c.matches(tenant, dir, ref), yields)) > 0 {
		return refusal.New(model.ReasonTagExists, "release", ref)
	}
	outer := c.directoryAbove(tenant, dir, ref)
	if outer != "" && c.Origin(tenant, dir) != messages.Origin_ORIGIN_MIRROR { // the upstream chooses those names
		return refusal.New("name_taken_above", "release", ref, "outer", outer)
	}
	return c.checkAddress(tenant, release.Address{Directory: dir, Ref: ref})
}
