package volume

import (
	"fmt"
	"path"
	"strings"

	"tiercel/cluster/model"
	"tiercel/store/internal/files"
)

// ReadAside is like ReadBody, but tries every local copy with the volume's id, including those in quarantine. The
// checksum identifies the right record, and a mismatch marks no copy as suspect. It returns not_found if no copy has
// the record.
func (v *Store) ReadAside(
	id model.VolumeID, offset, recordBytes uint64, headerCRC uint32, from, to uint64,
) ([]byte, error) {
	const op = "read quarantined copy"
	if recordBytes < recordFixedBytes || recordBytes > MaxRecordBytes || offset > 1<<62 || from > to ||
		to > model.MaxExtentBytes {
		return nil, model.Errorf(model.CodeInvalidArgument, op, "there is no such record of volume %d", id)
	}
	names, err := v.fs.List(files.QuarantineDir)
	if files.IgnoreMissing(err) != nil {
		return nil, files.Unavailable(err, op, "%s/ cannot be listed", files.QuarantineDir)
	}
	var copies []string
	for _, tier := range model.Tiers {
		copies = append(copies, copyName(tier, id, extVol))
	}
	for _, name := range names {
		if strings.HasPrefix(name, fmt.Sprintf("volume-%d.", id)) {
			copies = append(copies, path.Join(files.QuarantineDir, name, id.String()+"."+extVol))
		}
	}
	for _, name := range copies {
		f, err := v.fs.OpenReadOnly(name)
		if err != nil {
			continue // it is not there, or cannot be read
		}
		r := bodyReader{
			file: f, volume: id, offset: int64(offset), recordBytes: int(recordBytes), crc: headerCRC,
			from: int(from), to: int(to),
		}
		body, err := r.read(nil)
		_ = f.Close() // it was only read
		if err == nil {
			return body, nil
		}
	}
	return nil, model.Errorf(model.CodeNotFound, op, "no copy of volume %d on this node has the record", id)
}
