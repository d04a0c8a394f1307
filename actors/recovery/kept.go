package recovery

import (
	"archive/tar"
	"encoding/base64"
	"errors"
	"io"
	"path"
	"strings"

	"google.golang.org/protobuf/proto"

	"tiercel/cluster/model"
	"tiercel/messages"
	"tiercel/store/vfs"
)

// KeptFiles is a tar with files of one tenant that were committed in a log that was given up, and that the cluster's
// log does not have.
type KeptFiles struct {
	Name   string // below the data directory
	Tenant string
	// Unsure is true if the entries that stored these files may not have been committed.
	Unsure bool
}

const (
	keptPrefix    = "quarantine/replaced-" // then Raft id and log index: replaced-<id>-<index>/
	keptSuffix    = ".tar"
	unsureSuffix  = "+unsure.tar" // names of tenants have no plus
	storedSuffix  = ".stored"     // added to the name of a tar or list that is done
	pendingSuffix = ".part"
	// paxRow is the tar record with the row of a kept file, without extents, as protobuf in base64.
	paxRow = "TIERCEL.row"
)

// Kept returns the tars of files that must still be stored again.
func Kept(fs vfs.FS) (out []KeptFiles, err error) {
	dirs, err := lostParts(fs)
	if err != nil {
		return nil, err
	}
	for _, dir := range dirs {
		kept, err := keptIn(fs, dir)
		if err != nil {
			return nil, err
		}
		out = append(out, kept...)
	}
	return out, nil
}

// lostParts returns the directories, below the data directory, with what was kept of logs that were given up.
func lostParts(fs vfs.FS) (out []string, err error) {
	names, err := fs.List("quarantine")
	for _, name := range names {
		if dir := path.Join("quarantine", name); strings.HasPrefix(dir, keptPrefix) {
			out = append(out, dir)
		}
	}
	return out, err
}

func keptIn(fs vfs.FS, dir string) (out []KeptFiles, err error) {
	names, err := fs.List(dir)
	for _, name := range names {
		k := KeptFiles{Name: path.Join(dir, name)}
		var kept bool
		if k.Tenant, k.Unsure = strings.CutSuffix(name, unsureSuffix); !k.Unsure {
			k.Tenant, kept = strings.CutSuffix(name, keptSuffix)
		}
		if kept || k.Unsure {
			out = append(out, k)
		}
	}
	return out, err
}

// KeptFile is one file of a tar that was kept.
type KeptFile struct {
	Path string
	Row  *messages.FileRow // without its extents
	Body io.Reader
}

// EachKept calls each for the files of a tar, in order.
func EachKept(fs vfs.FS, name string, each func(KeptFile) error) error {
	f, err := fs.OpenReadOnly(name)
	if err != nil {
		return err
	}
	defer f.Close() // it was only read
	size, err := f.Size()
	if err != nil {
		return err
	}
	in := tar.NewReader(io.NewSectionReader(f, 0, size))
	for {
		head, err := in.Next()
		if err == io.EOF {
			return nil
		}
		if err != nil {
			return model.Errorf(model.CodeCorrupt, "read kept files", "%s cannot be read: %w", name, err)
		}
		k := KeptFile{Path: "/" + head.Name, Row: &messages.FileRow{}, Body: in}
		encoded, err := base64.StdEncoding.DecodeString(head.PAXRecords[paxRow])
		if err == nil {
			err = proto.Unmarshal(encoded, k.Row)
		}
		if err != nil {
			return model.Errorf(model.CodeCorrupt, "read kept files", "%s in %s has no row: %w", k.Path, name, err)
		}
		if err := each(k); err != nil {
			return err
		}
	}
}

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
