package namespace

import (
	"strings"

	"tiercel/cluster/model"
	"tiercel/messages"
)

// RecordOf returns the path of the record of the multipart upload that a file belongs to, or "".
func RecordOf(path string) string {
	if rest, isPart := strings.CutPrefix(path, model.PartsDir); isPart {
		id, _, _ := strings.Cut(rest, "/")
		return model.UploadsDir + id
	}
	if strings.HasPrefix(path, model.UploadsDir) {
		return path
	}
	return ""
}

// noteUpload lets a new record or part of a multipart upload begin to age. A part also renews its record.
func (c *State) noteUpload(file *messages.FileAttributes, row *messages.FileRow) {
	path := RecordOf(file.Path)
	if path == "" {
		return
	}
	row.AgesFromMs = c.Clock.RunningMs
	if record := c.FileAt(FileKey(file.Tenant, path)); record != nil {
		record.AgesFromMs = row.AgesFromMs
		c.SetRow(FileKey(file.Tenant, path), record)
	}
}
