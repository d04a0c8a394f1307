package changes

import (
	"strings"
	"time"

	"tiercel/cluster/feed"
	"tiercel/httpapi/api"
	"tiercel/messages"
)

// Describe returns a change as the REST API and webhooks show it.
func Describe(c *messages.Change) api.Change {
	row := c.Row
	out := api.Change{
		Cursor: feed.FormatCursor(c.Cursor), Type: strings.ToLower(row.Type.String()), Path: row.Path,
		Cause: strings.ToLower(row.Cause.String()), At: time.UnixMilli(row.AtUnixMs).UTC(),
		Version: row.File.GetVersion(),
	}
	if row.Cause == messages.ChangeRow_REMOVE { // protobuf does not allow a type and a cause with the same name
		out.Cause = "delete"
	}
	if file := row.File; file != nil && !file.DeleteMarker {
		out.SizeBytes = new(file.SizeBytes)
		out.ETag = string(file.AppendETag(nil))
		out.Tier = int(file.Tier)
	}
	if ref := row.Ref; ref != nil {
		out.Ref = ref.Name
		out.RefType = strings.ToLower(ref.Kind.String())
		out.Release = ref.Release
		out.ReleaseID = ref.ReleaseId
	}
	return out
}
