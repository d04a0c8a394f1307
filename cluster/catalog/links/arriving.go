package links

import (
	"strings"

	"tiercel/cluster/catalog/core"
	"tiercel/cluster/catalog/namespace"
	"tiercel/cluster/catalog/refusal"
	"tiercel/cluster/catalog/table"
	"tiercel/cluster/link"
	"tiercel/cluster/release"
	"tiercel/messages"
)

// A large file arrives in a multipart upload, whose key is the file's path. The upload ends when the link stops waiting
// for the file: its change is applied, superseded or withdrawn, the roles change, or the link is removed.

// arriving names the upload in which a large file arrives.
func arriving(path string) *messages.MultipartRef {
	return &messages.MultipartRef{Name: link.UploadID(path)}
}

// ChangeMultipart rejects the upload of a link that begins after the link or its release has ended.
func (c *State) ChangeMultipart(e core.Entry, m *messages.ChangeMultipart) *messages.CommandResult {
	if m.GetAction() == messages.ChangeMultipart_BEGIN && m.Upload.GetName() == link.UploadID(m.Key) {
		// A plain file needs only its link. A file of a release also needs that release to be missing still.
		awaited := c.LinkOver(m.Tenant, m.Key) != nil
		if place, ok := release.Parse(m.Key); ok {
			awaited = c.ArrivesOverLink(m.Tenant, place.Directory, place.Key)
		}
		if !awaited {
			return refusal.New("not_awaited")
		}
	}
	return c.State.ChangeMultipart(e, m)
}

// endArriving ends the uploads of a link whose paths have a prefix. Uploads beyond the budget expire when idle.
func (c *State) endArriving(l *End, prefix string) {
	tenant := l.Row.Scope.Tenant
	var paths []string
	all := namespace.MultipartName(tenant, &messages.MultipartRef{Name: link.UploadPrefix})
	table.Multiparts.Scan(c, all, "", func(_ string, row *messages.MultipartRow) bool {
		if strings.HasPrefix(row.Key, prefix) && link.Covers(l.Row.Scope, tenant, row.Key) {
			paths = append(paths, row.Key)
		}
		return !c.Exhausted()
	})
	for i, path := range paths {
		if i >= leastEndedUploads && c.Exhausted() {
			return
		}
		c.EndMultipart(tenant, arriving(path))
	}
}

// leastEndedUploads exceeds the uploads that a driver has in flight. They end even if the parts of the first one
// exhaust the budget, because each further one then costs only a few rows.
const leastEndedUploads = 64
