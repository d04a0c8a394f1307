package datadir

import (
	"errors"
	"io"
	"path"
	"syscall"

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
// It returns unavailable if another process uses the directory. It returns neither a lock nor an error if the directory
// has no node yet, or has another problem, which Open will report.
func MarkWaiting(fsys vfs.FS, reason string) (lock io.Closer, inUseErr error) {
	if isNew, err := IsNew(fsys); err == nil && !isNew {
		lock, err = fsys.Lock(lockFile)
		if errors.Is(err, syscall.EWOULDBLOCK) {
			return nil, inUse(fsys, "open data directory")
		}
		if err == nil {
			_ = files.WriteTmp(fsys, waitingFile, []byte(reason)) // the lock also works on a full disk
			return lock, nil
		}
	}
	return nil, nil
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
