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
		reply.Releases = append(reply.Releases, &messages.Release{Directory: dir})
		names = append(names, row.Current)
	}
	reply.Next = table.ReleaseDirs.Page(c, rowName(tenant, ""), m.Prefix, m.After, currentPerPage, add)
	for i, listed := range reply.Releases {
		if r := c.RecordRow(tenant, release.NamePath(listed.Directory, names[i])).GetRelease(); r != nil {
			listed.Name = r.Name
			listed.Id = r.Id
			listed.CreatedUnixMs = r.CreatedUnixMs
			listed.SizeBytes = r.SizeBytes
		}
	}
	return reply
}
