package releases

import (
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
	prefix := rowName(tenant, release.NamePath(dir, ""))
	current := c.CurrentName(tenant, dir)
	table.Releases.Scan(c, prefix, "", func(_ string, row *messages.ReleaseRow) bool {
		row.Release.Directory = dir
		row.Release.Current = row.Release.Name == current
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

// QueryRelease answers a ReleaseQuery.
func (c *State) QueryRelease(tenant string, m *messages.ReleaseQuery) (r *messages.Release, _ error) {
	var refused *messages.CommandResult
	switch {
	case m.Directory == "":
		r, refused = releaseOf(c.resolvePath(tenant, m.Prefix, m.Ref), m.Prefix, m.Ref)
	case m.Key != "":
		r = c.ReleaseWithKey(tenant, m.Directory, m.Key)
		refused = noRelease(m.Directory, "with these files")
	default:
		meaning := c.resolveAddress(tenant, release.Address{Directory: m.Directory, Ref: m.Ref})
		r, refused = releaseOf(meaning, m.Directory, m.Ref)
	}
	if r == nil {
		return nil, refused.Err("find release")
	}
	c.hideLostRefs(tenant, r.Directory, r)
	r.RefDate = c.refDate(tenant, m, r)
	// ForwardSince is the log index at which a current release was last withdrawn, for example by a rollback.
	if m.Ref == model.LatestRelease {
		r.ForwardSince = c.DirRow(tenant, r.Directory).GetForwardSince()
	}
	return r, nil
}

// recordPageBytes fit into one message.
const recordPageBytes = 768 << 10

// ReleasesPage answers a ReleasesQuery.
func (c *State) ReleasesPage(tenant string, m *messages.ReleasesQuery) *messages.ReleasesPage {
	reply := &messages.ReleasesPage{}
	size := 0
	prefix := rowName(tenant, release.NamePath(m.Directory, ""))
	current := c.CurrentName(tenant, m.Directory)
	table.Releases.Scan(c, prefix, prefix+m.After+"\x00", func(_ string, row *messages.ReleaseRow) bool {
		reply.Releases = append(reply.Releases, row.Release)
		size += proto.Size(row.Release)
		if size > recordPageBytes {
			reply.Next = row.Release.Name
		}
		return reply.Next == ""
	})
	for _, r := range reply.Releases {
		r.Current = r.Name == current
		c.hideLostRefs(tenant, m.Directory, r)
	}
	a := c.Activation(tenant, m.Directory)
	// A publish has begun its visible changes and will finish, but its record is not in this list yet.
	reply.Publishing = Committed(a) && a.Request.Action == messages.ChangeRelease_PUBLISH
	return reply
}

// rowsPerPage keeps a page of the largest release rows within one message.
const rowsPerPage = 100

// ReleaseRowsPage answers a ReleaseRowsQuery.
func (c *State) ReleaseRowsPage(tenant string, m *messages.ReleaseRowsQuery) *messages.ReleaseRowsPage {
	page := &messages.ReleaseRowsPage{}
	root := rowName(tenant, "")
	page.Next = table.Releases.Page(c, root, "", m.After, rowsPerPage, func(address string, row *messages.ReleaseRow) {
		place, _ := release.Parse(address)
		page.Rows = append(page.Rows, &messages.ListedRelease{Directory: place.Directory, Row: row})
	})
	for _, x := range page.Rows {
		x.Tenant = tenant
		x.Owner = c.DirRow(tenant, x.Directory)
	}
	return page
}

// DirectoriesWithReleases returns the first directories with a prefix that have a release, even a deleted or an
// unfinished one.
func (c *State) DirectoriesWithReleases(tenant, prefix string, limit int) (dirs []string) {
	root := table.ReleaseKeys.Prefix + rowName(tenant, "")
	for key, _ := c.Seek(root + prefix); strings.HasPrefix(key, root+prefix) && len(dirs) < limit; {
		dir, _, _ := strings.Cut(key[len(root):], "\x00")
		dirs = append(dirs, dir)
		// This skips the directory's other key rows, but not its inner directories.
		key, _ = c.Seek(root + dir + "\x01")
	}
	for _, a := range c.activationsOf(tenant) {
		if dir := a.Request.Directory; strings.HasPrefix(dir, prefix) && !slices.Contains(dirs, dir) {
			dirs = append(dirs, dir)
		}
	}
	slices.Sort(dirs)
	return dirs[:min(len(dirs), limit)]
}

// ReleaseFilePage returns a page of a release's files, with the paths of users.
func (c *State) ReleaseFilePage(m *messages.List) *messages.ListReply {
	r, err := c.QueryRelease(m.Tenant,
		&messages.ReleaseQuery{Ref: m.Release, Directory: m.ReleaseDirectory, Prefix: m.Prefix})
	// Several releases can have one id. If the request names one of them by its key, that one is listed.
	if same := c.ReleaseWithKey(m.Tenant, m.ReleaseDirectory, m.ReleaseKey); same != nil && same.Id == r.GetId() {
		r = same
	}
	reply := &messages.ListReply{Error: messages.FromError(err)}
	if r == nil {
		return reply
	}
	prefix := m.Prefix
	after := ""
	// A prefix above the directory lists the whole release. A cursor before the directory is ignored.
	if strings.HasPrefix(r.Directory, prefix) {
		prefix = r.Directory
	}
	if strings.HasPrefix(m.After, r.Directory) {
		after = release.FilePath(r, m.After)
	}
	// The prefix lies outside of the release, or the cursor lies beyond all its paths.
	if !strings.HasPrefix(prefix, r.Directory) || (after == "" && m.After > r.Directory) {
		return reply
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
	return reply
}
