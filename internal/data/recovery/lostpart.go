package recovery

import (
	"encoding/binary"
	"errors"
	"hash/crc32"
	"io"
	"io/fs"
	"math"
	"path"

	"github.com/cespare/xxhash/v2"
	"google.golang.org/protobuf/proto"

	"tiercel/cluster/model"
	"tiercel/messages"
	"tiercel/store/vfs"
)

// The files that only a given-up log knows are kept in one tar for each tenant.
const (
	keptPrefix    = "quarantine/replaced-" // then Raft id and log index: replaced-<id>-<index>/
	keptSuffix    = ".tar"
	unsureSuffix  = "+unsure" // follows the tenant if the files may not have been committed; tenants have no plus
	storedSuffix  = ".stored" // marks a tar or list that is done; it stays for people who want to compare
	pendingSuffix = ".part"
	// paxRow is the tar record with the row of a kept file, without extents, as protobuf in base64.
	paxRow = "TIERCEL.row"
)

// rename durably renames a file within its directory.
func rename(fs vfs.FS, from, to string) error {
	if err := fs.Rename(from, to); err != nil {
		return err
	}
	return fs.SyncDir(path.Dir(to))
}

// lostPartFile is the list next to the tars of kept files: a messages.LostPart, followed by its crc32c.
const lostPartFile = "lost-part"

var castagnoli = crc32.MakeTable(crc32.Castagnoli)

// pathHash returns the hash that stands for a path in LostPart.paths. If two paths had the same hash, a deleted file
// would stay; no file would be deleted wrongly.
func pathHash(tenant, file string) uint64 { return xxhash.Sum64String(tenant + "\x00" + file) }

// writeLostPart writes the list to a directory, completely or not at all.
func writeLostPart(fs vfs.FS, dir string, part *messages.LostPart) error {
	data, err := proto.Marshal(part)
	if err != nil {
		return err
	}
	return writeFile(fs, path.Join(dir, lostPartFile), func(w io.Writer) error {
		_, err := w.Write(binary.LittleEndian.AppendUint32(data, crc32.Checksum(data, castagnoli)))
		return err
	})
}

// writeFile creates a file with the output of write. The file is either complete and durable, or not there.
func writeFile(fs vfs.FS, name string, write func(io.Writer) error) error {
	if err := fs.MkdirAll(path.Dir(name)); err != nil {
		return err
	}
	pending := name + pendingSuffix
	_ = fs.Remove(pending) // left by an interrupted start
	f, err := fs.Create(pending)
	if err != nil {
		return err
	}
	if err := errors.Join(write(io.NewOffsetWriter(f, 0)), f.Sync(), f.Close()); err != nil {
		return errors.Join(err, fs.Remove(pending))
	}
	return rename(fs, pending, name)
}

// readLostPart returns the list in a directory. Errors: not_found if there is none, corrupt if it is damaged.
func readLostPart(fsys vfs.FS, dir string) (*messages.LostPart, error) {
	const op = "read the lost part of the log"
	name := path.Join(dir, lostPartFile)
	data, err := vfs.ReadFile(fsys, name, math.MaxInt64)
	if errors.Is(err, fs.ErrNotExist) {
		return nil, model.Errorf(model.CodeNotFound, op, "there is no %s", name)
	}
	if err != nil {
		return nil, err
	}
	part := &messages.LostPart{}
	end := len(data) - crc32.Size
	if end < 0 || binary.LittleEndian.Uint32(data[end:]) != crc32.Checksum(data[:end], castagnoli) ||
		messages.DecodeStored(data[:end], part) != nil {
		return nil, model.Errorf(model.CodeCorrupt, op,
			"%s is damaged; nothing that was deleted in that part is deleted again", name)
	}
	return part, nil
}
