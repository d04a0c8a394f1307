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
) (body []byte, _ error) {
	at := Placed{Offset: offset, RecordBytes: recordBytes, HeaderCRC: headerCRC}
	err := v.readAside(id, at, from, to, func(r bodyReader) (err error) {
		body, err = r.read(nil)
		return err
	})
	return body, err
}

func (v *Store) readAside(id model.VolumeID, at Placed, from, to uint64, use func(bodyReader) error) error {
	const op = "read quarantined copy"
	r, err := newBodyReader(id, at, from, to)
	if err != nil {
		return err
	}
	names, err := files.ListIfExists(v.fs, files.QuarantineDir)
	if err != nil {
		return files.Unavailable(err, op, "%s/ cannot be listed", files.QuarantineDir)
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
		r.file = f
		err = use(r)
		_ = f.Close() // it was only read
		if err == nil {
			return nil
		}
	}
	return model.Errorf(model.CodeNotFound, op, "no copy of volume %d on this node has the record", id)
}
