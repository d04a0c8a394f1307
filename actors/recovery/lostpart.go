package recovery

import (
	"encoding/binary"
	"errors"
	"hash/crc32"
	"io/fs"
	"math"
	"path"

	"github.com/cespare/xxhash/v2"
	"google.golang.org/protobuf/proto"

	"tiercel/cluster/model"
	"tiercel/messages"
	"tiercel/store/vfs"
)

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
	data = binary.LittleEndian.AppendUint32(data, crc32.Checksum(data, castagnoli))
	return writeFile(fs, path.Join(dir, lostPartFile), data)
}

// writeFile writes a file that is either complete and durable, or not there.
func writeFile(fs vfs.FS, name string, data []byte) error {
	f, err := createPending(fs, name)
	if err != nil {
		return err
	}
	_, err = f.WriteAt(data, 0)
	return f.finish(err)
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
		proto.Unmarshal(data[:end], part) != nil {
		return nil, model.Errorf(model.CodeCorrupt, op,
			"%s is damaged; nothing that was deleted in that part is deleted again", name)
	}
	return part, nil
}
