package recovery

import (
	"errors"
	"path"

	"tiercel/store/vfs"
)

// The files that only a given-up log knows are kept in one tar for each tenant.
const (
	keptPrefix    = "quarantine/replaced-" // then Raft id and log index: replaced-<id>-<index>/
	keptSuffix    = ".tar"
	unsureSuffix  = "+unsure" // follows the tenant if the files may not have been committed; tenants have no plus
	storedSuffix  = ".stored" // added to the name of a tar or list that is done
	pendingSuffix = ".part"
	// paxRow is the tar record with the row of a kept file, without extents, as protobuf in base64.
	paxRow = "TIERCEL.row"
)

// finish marks a tar or a list as done. It stays for people who want to compare, and may be deleted.
func finish(fs vfs.FS, name string) error {
	if err := fs.Rename(name, name+storedSuffix); err != nil {
		return err
	}
	return fs.SyncDir(path.Dir(name))
}

// pendingFile is a file that is being written. It gets its name when it is complete and durable.
type pendingFile struct {
	vfs.File
	fs   vfs.FS
	name string
}

func createPending(fs vfs.FS, name string) (*pendingFile, error) {
	if err := fs.MkdirAll(path.Dir(name)); err != nil {
		return nil, err
	}
	_ = fs.Remove(name + pendingSuffix) // left by an interrupted start
	f, err := fs.Create(name + pendingSuffix)
	return &pendingFile{File: f, fs: fs, name: name}, err
}

// finish gives the file its name, or removes it if failed is not nil.
func (f *pendingFile) finish(failed error) error {
	if err := errors.Join(failed, f.Sync(), f.Close()); err != nil {
		return errors.Join(err, f.fs.Remove(f.name+pendingSuffix))
	}
	if err := f.fs.Rename(f.name+pendingSuffix, f.name); err != nil {
		return err
	}
	return f.fs.SyncDir(path.Dir(f.name))
}
