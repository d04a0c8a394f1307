package releases

import (
	"tiercel/cluster/catalog/table"
	"tiercel/cluster/release"
	"tiercel/messages"
)

// currentPerPage keeps a page with the longest directories within one message.
const currentPerPage = 500

// currentPage answers a List of CURRENT_RELEASES.
func (c *State) currentPage(m *messages.List) *messages.ListReply {
	reply, page := &messages.ListReply{}, &messages.List{Prefix: m.Prefix, After: m.After, Limit: currentPerPage}
	var names []string
	add := func(dir string, row *messages.ReleaseDirectoryRow) {
		reply.Releases, names = append(reply.Releases, &messages.Release{Directory: dir}), append(names, row.Current)
	}
	reply.Next = table.ReleaseDirs.Page(c, rowName(m.Tenant, ""), page, add)
	for i, listed := range reply.Releases {
		if r := c.RecordRow(m.Tenant, release.NamePath(listed.Directory, names[i])).GetRelease(); r != nil {
			listed.Name, listed.Id, listed.CreatedUnixMs, listed.SizeBytes = r.Name, r.Id, r.CreatedUnixMs, r.SizeBytes
		}
	}
	return reply
}
