package datadir

import (
	"errors"
	"fmt"
	"io/fs"
	"path"

	"tiercel/store/internal/files"
)

// SetLogAside moves log/ and snapshots/ to quarantine/<name>/, with a copy of node.yaml and the reason, and returns
// that directory. If the name is taken, it adds a number. The volumes stay. It returns "" and does nothing if there is
// neither log nor snapshot.
func (d *Dir) SetLogAside(name, reason string) (target string, err error) {
	const op = "set the log aside"
	d.mu.Lock()
	defer d.mu.Unlock()
	held := false
	for _, dir := range []string{files.LogDir, files.SnapshotsDir} {
		names, err := d.FS.List(dir)
		if err != nil {
			return "", files.Unavailable(err, op, "%s/ cannot be listed", dir)
		}
		held = held || len(names) > 0
	}
	if !held {
		return "", nil
	}
	if target, err = d.freeAside(name); err != nil {
		return "", files.Unavailable(err, op, "%s/ cannot be searched", files.QuarantineDir)
	}
	if err := d.moveAside(op, target, reason+"\n", d.Identity(), files.LogDir, files.SnapshotsDir); err != nil {
		return "", err
	}
	return target, nil
}

// freeAside returns a directory below quarantine/ that is not in use yet. moveAside writes node.yaml before it moves
// any data, so a directory without that file has none and is reused.
func (d *Dir) freeAside(name string) (string, error) {
	for n := 1; ; n++ {
		target := path.Join(files.QuarantineDir, name)
		if n > 1 {
			target += fmt.Sprintf(".%d", n)
		}
		_, err := d.FS.Stat(path.Join(target, nodeFile))
		if errors.Is(err, fs.ErrNotExist) {
			return target, nil
		}
		if err != nil {
			return "", err
		}
	}
}
