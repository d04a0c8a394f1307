package releases

import (
	"cmp"
	"slices"
	"strings"

	"google.golang.org/protobuf/proto"

	"tiercel/cluster/catalog/refusal"
	"tiercel/cluster/catalog/table"
	"tiercel/cluster/model"
	"tiercel/cluster/release"
	"tiercel/messages"
)

// Releases returns the releases of a directory, newest first.
func (c *State) Releases(tenant, dir string) (all []*messages.Release) {
	prefix, current := rowName(tenant, release.NamePath(dir, "")), c.CurrentName(tenant, dir)
	table.Releases.Scan(c, prefix, "", func(_ string, row *messages.ReleaseRow) bool {
		row.Release.Directory, row.Release.Current = dir, row.Release.Name == current
		all = append(all, row.Release)
		return true
	})
	release.Sort(all)
	return all
}

// CurrentName returns the name of a directory's current release, or "".
func (c *State) CurrentName(tenant, dir string) string { return c.DirRow(tenant, dir).GetCurrent() }

func noRelease(path, ref string) *messages.CommandResult {
	return refusal.New(model.ReasonNoRelease, "path", path, "release", ref)
}

// ReleasePage answers a List of any kind that concerns releases.
func (c *State) ReleasePage(m *messages.List) *messages.ListReply {
	reply := &messages.ListReply{}
	switch m.Of {
	case messages.List_RELEASE_DIRECTORIES:
		return &messages.ListReply{Prefixes: c.directories(m)}
	case messages.List_CURRENT_RELEASES:
		return c.currentPage(m)
	case messages.List_RELEASE_ROWS:
		return c.rowPage(m)
	case messages.List_RELEASES:
		return c.recordPage(m)
	}
	var r *messages.Release
	var refused *messages.CommandResult
	if m.ReleaseDirectory == "" {
		r, refused = c.resolveRelease(m.Tenant, m.Prefix, m.Release)
	} else {
		r, refused = c.lookUp(m.Tenant, m.ReleaseDirectory, m.Release)
	}
	if r == nil {
		reply.Error = messages.FromError(refused.Err("find release"))
		return reply
	}
	c.hideLostTags(m.Tenant, r.Directory, r)
	if reply.Releases = []*messages.Release{r}; m.Of == messages.List_RELEASE_FILES {
		c.listRelease(m, r, reply)
	}
	return reply
}

// recordPageBytes fit into one message. They hold all releases of a directory, unless most have long messages or tags.
const recordPageBytes = 768 << 10

// recordPage returns the releases of a directory in the order of their names. They lack the directory, to save space.
func (c *State) recordPage(m *messages.List) *messages.ListReply {
	reply, size := &messages.ListReply{}, 0
	prefix, current := rowName(m.Tenant, release.NamePath(m.Prefix, "")), c.CurrentName(m.Tenant, m.Prefix)
	table.Releases.Scan(c, prefix, prefix+m.After+"\x00", func(_ string, row *messages.ReleaseRow) bool {
		reply.Releases = append(reply.Releases, row.Release)
		if size += proto.Size(row.Release); size > recordPageBytes {
			reply.Next = row.Release.Name
		}
		return reply.Next == ""
	})
	for _, r := range reply.Releases {
		r.Current = r.Name == current
		c.hideLostTags(m.Tenant, m.Prefix, r)
	}
	return reply
}

// rowsPerPage keeps a page of the largest release rows within one message.
const rowsPerPage = 200

func (c *State) rowPage(m *messages.List) *messages.ListReply {
	reply, page := &messages.ListReply{}, &messages.List{After: m.After, Limit: rowsPerPage}
	reply.Next = table.Releases.Page(c, rowName(m.Tenant, ""), page, func(address string, row *messages.ReleaseRow) {
		place, _ := release.Parse(address)
		reply.ReleaseRows = append(reply.ReleaseRows, &messages.ListedRelease{Directory: place.Directory, Row: row})
	})
	for _, x := range reply.ReleaseRows {
		x.Tenant, x.Owner = m.Tenant, c.DirRow(m.Tenant, x.Directory)
	}
	return reply
}

// directories returns the first directories with a prefix that have a release, even a deleted or an unfinished one.
func (c *State) directories(m *messages.List) (dirs []string) {
	root := table.ReleaseIDs.Prefix + rowName(m.Tenant, "")
	limit := int(min(cmp.Or(m.Limit, model.MaxListLimit), model.MaxListLimit))
	for key, _ := c.Seek(root + m.Prefix); strings.HasPrefix(key, root+m.Prefix) && len(dirs) < limit; {
		dir, _, _ := strings.Cut(key[len(root):], "\x00")
		dirs = append(dirs, dir)
		key, _ = c.Seek(root + dir + "\x01")
	}
	for _, a := range c.activationsOf(m.Tenant) {
		if dir := a.Request.Directory; strings.HasPrefix(dir, m.Prefix) && !slices.Contains(dirs, dir) {
			dirs = append(dirs, dir)
		}
	}
	slices.Sort(dirs)
	return dirs[:min(len(dirs), limit)]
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
