package datadir

import (
	"io"
	"path"

	"tiercel/store/internal/files"
	"tiercel/store/vfs"
)

// waitingFile is in tmp/, so Open removes it.
var waitingFile = path.Join(files.TmpDir, "waiting-for")

const maxWaitingBytes = 16 << 10

// MarkWaiting locks the directory of a node that runs but cannot open it yet, and stores what the node waits for.
// Without the lock, the node would count as stopped, and a takeover or a recovery could begin just before it continues.
// Close the result before Open.
//
// It returns nil if the directory has no node yet, or cannot be locked. Open reports such problems.
func MarkWaiting(fsys vfs.FS, reason string) io.Closer {
	if isNew, err := IsNew(fsys); err != nil || isNew {
		return nil
	}
	lock, err := fsys.Lock(lockFile)
	if err != nil {
		return nil
	}
	_ = files.WriteTmp(fsys, waitingFile, []byte(reason)) // the lock also works on a full disk
	return lock
}

// WaitingFor returns the reason of MarkWaiting, or "" if there is none. It is current only while the directory is
// locked.
func WaitingFor(fsys vfs.FS) string {
	text, err := vfs.ReadFile(fsys, waitingFile, maxWaitingBytes)
	if err != nil {
		return ""
	}
	return string(text)
}
