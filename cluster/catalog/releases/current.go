package releases

import (
	"tiercel/cluster/catalog/table"
	"tiercel/cluster/release"
	"tiercel/messages"
)

// currentPerPage keeps a page with the longest directories within one message.
const currentPerPage = 500

// CurrentReleasesPage answers a CurrentReleasesQuery.
func (c *State) CurrentReleasesPage(tenant string, m *messages.CurrentReleasesQuery) *messages.ReleasesPage {
	reply := &messages.ReleasesPage{}
	var names []string
	add := func(dir string, row *messages.ReleaseDirectoryRow) {
		reply.Releases, names = append(reply.Releases, &messages.Release{Directory: dir}), append(names, row.Current)
	}
	reply.Next = table.ReleaseDirs.Page(c, rowName(tenant, ""), m.Prefix, m.After, currentPerPage, add)
	for i, listed := range reply.Releases {
		if r := c.RecordRow(tenant, release.NamePath(listed.Directory, names[i])).GetRelease(); r != nil {
			listed.Name, listed.Id, listed.CreatedUnixMs, listed.SizeBytes = r.Name, r.Id, r.CreatedUnixMs, r.SizeBytes
		}
	}
	return reply
}
