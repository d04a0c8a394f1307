package releases

import (
	"strings"

	"tiercel/cluster/catalog/namespace"
	"tiercel/cluster/catalog/refusal"
	"tiercel/cluster/model"
	"tiercel/cluster/release"
	"tiercel/messages"
)

// Releases returns the releases of a directory, newest first.
func (c *State) Releases(tenant, dir string) (all []*messages.Release) {
	prefix, current := namespace.FileKey(tenant, release.NamePath(dir, "")), c.CurrentName(tenant, dir)
	c.Ascend(prefix, func(name, value string) bool {
		row := &messages.FileRow{}
		intact := c.Decode(prefix+name, value, row)
		r := release.FromRecord(dir, row)
		r.Current = name == current
		all = append(all, r)
		return intact
	})
	release.Sort(all)
	return all
}

// CurrentName returns the name of a directory's current release, or "".
func (c *State) CurrentName(tenant, dir string) string {
	return c.FileAt(namespace.FileKey(tenant, release.CurrentPath(dir))).GetMeta()[release.MetaName]
}

// FindRelease returns the release of a directory with a name or an id, or the current one, or nil. Only its id finds a
// deleted release.
func (c *State) FindRelease(tenant, dir, ref string) *messages.Release {
	var byID *messages.Release
	name, current := ref, c.CurrentName(tenant, dir)
	if ref == model.LatestRelease {
		name = current
	} else if model.IsReleaseID(ref) {
		byID = release.FromRecord(dir, c.FileAt(namespace.FileKey(tenant, release.IDPath(dir, ref))))
		name = byID.GetName()
	}
	r := release.FromRecord(dir, c.FileAt(namespace.FileKey(tenant, release.NamePath(dir, name))))
	if byID != nil && r.GetId() != ref {
		byID.Deleted = true
		return byID
	}
	if r != nil {
		r.Current = name == current
	}
	return r
}

// resolveRelease returns the release of the deepest directory of a path that has it. A directory that has releases but
// no current one ends the search for the latest.
func (c *State) resolveRelease(tenant, path, ref string) (*messages.Release, *messages.CommandResult) {
	for end := strings.LastIndexByte(path, '/'); end > 0; end = strings.LastIndexByte(path[:end], '/') {
		dir := path[:end+1]
		if model.CheckReleaseDirectory(dir) != nil {
			continue
		}
		if r := c.FindRelease(tenant, dir, ref); r != nil {
			return r, nil
		}
		if ref == model.LatestRelease && c.Exists(namespace.FileKey(tenant, release.CurrentPath(dir))) {
			break
		}
	}
	return nil, noRelease(path, ref)
}

func noRelease(path, ref string) *messages.CommandResult {
	return refusal.New(model.ReasonNoRelease, "path", path, "release", ref)
}

// ReleasePage answers a List of releases, of one release, or of its files.
func (c *State) ReleasePage(m *messages.List) *messages.ListReply {
	reply := &messages.ListReply{}
	if m.Of == messages.List_RELEASES {
		reply.Releases = c.Releases(m.Tenant, m.Prefix)
		for _, r := range reply.Releases {
			r.Directory = "" // or the reply could exceed the size of a message
		}
		return reply
	}
	var r *messages.Release
	refused := noRelease(m.ReleaseDirectory, m.Release)
	if m.ReleaseDirectory == "" {
		r, refused = c.resolveRelease(m.Tenant, m.Prefix, m.Release)
	} else {
		r = c.FindRelease(m.Tenant, m.ReleaseDirectory, m.Release)
	}
	if r == nil {
		reply.Error = messages.FromError(refused.Err("find release"))
		return reply
	}
	if reply.Releases = []*messages.Release{r}; m.Of == messages.List_RELEASE_FILES {
		c.listRelease(m, r, reply)
	}
	return reply
}

// listRelease adds a page of a release's files to a reply, with the paths of users.
func (c *State) listRelease(m *messages.List, r *messages.Release, reply *messages.ListReply) {
	prefix, after := m.Prefix, ""
	if strings.HasPrefix(r.Directory, prefix) {
		prefix = r.Directory
	}
	if strings.HasPrefix(m.After, r.Directory) {
		after = release.FilePath(r, m.After)
	}
	if !strings.HasPrefix(prefix, r.Directory) || after == "" && m.After > r.Directory {
		return
	}
	prefix = release.FilePath(r, prefix)
	reply.Files, reply.Prefixes, reply.Next = c.List(m.Tenant, prefix, m.Delimiter, after, int(m.Limit))
	for _, f := range reply.Files {
		f.Path = release.UserPath(f.Path)
	}
	for i, group := range reply.Prefixes {
		reply.Prefixes[i] = release.UserPath(group)
	}
	reply.Next = release.UserPath(reply.Next)
}
