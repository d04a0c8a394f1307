package datadir

import (
	"fmt"
	"io/fs"

	"tiercel/store/internal/files"
	"tiercel/store/vfs"
)

// The state of authentication has its own files, because an older program drops the fields of node.yaml that it does
// not know.
const (
	// AuthRequiredFile marks the directory of a node that has had credentials. No program removes it.
	AuthRequiredFile = "AUTH_REQUIRED"
	// openFile has the number of the last start at which the node was known to have no credentials.
	openFile = "AUTH_NONE"
)

// RequiresAuth reports whether a directory has AuthRequiredFile.
func RequiresAuth(dir fs.FS) bool {
	_, err := fs.Lstat(dir, AuthRequiredFile)
	return err == nil
}

// MarkAuthRequired creates AuthRequiredFile, unless it exists.
func (d *Dir) MarkAuthRequired() error {
	if _, err := d.FS.Stat(AuthRequiredFile); err == nil {
		return nil
	}
	return files.Unavailable(files.Replace(d.FS, AuthRequiredFile, nil), "require authentication",
		"%s cannot be written", AuthRequiredFile)
}

// MarkOpen records that neither the node nor its cluster has credentials at this start.
func (d *Dir) MarkOpen() error {
	return files.Unavailable(files.Replace(d.FS, openFile, fmt.Appendln(nil, d.Identity().Incarnation)),
		"record the start", "%s cannot be written", openFile)
}

// WasOpen reports whether the previous start has called MarkOpen. It is false after an older program, a recovery or a
// restore has used the directory, because each of them counts as a start and may have added credentials.
func (d *Dir) WasOpen() bool {
	text, err := vfs.ReadFile(d.FS, openFile, 64)
	return err == nil && string(text) == fmt.Sprintln(d.Identity().Incarnation-1)
}
