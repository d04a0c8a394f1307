package volume

import (
	"errors"
	"fmt"
	"path"
	"strings"

	"tiercel/cluster/model"
	"tiercel/store/internal/files"
)

// ReadAside is like ReadBody, but tries every local copy with the volume's id, including those in quarantine. A
// recovery uses it to find the content of lost changes, whose copies may have been quarantined since. The checksum
// identifies the right record, and a mismatch marks no copy as suspect, because these copies can have other records at
// the offset. It returns not_found if no copy has the record.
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
		// After any error try the next copy, which may have the record at this offset.
		if err == nil {
			return nil
		}
	}
	return model.Errorf(model.CodeNotFound, op, "no copy of volume %d on this node has the record", id)
}

// CopyAside writes a duplicate of a copy to quarantine/volume-<id>.<n>/, together with the reason, and makes it
// durable. It saves records that the catalog does not know before Trim cuts them off. The copy itself stays in use, and
// must take no appends meanwhile.
func (v *Store) CopyAside(id model.VolumeID, reason string) error {
	const op = "quarantine a duplicate"
	v.opening.Lock()
	defer v.opening.Unlock()
	vol, err := v.locked(op, id)
	if err != nil {
		return err
	}
	defer vol.work.Unlock()
	return files.Unavailable(v.copyAside(vol.tier, id, reason), op, "volume %d cannot be copied to %s/", id,
		files.QuarantineDir)
}

func (v *Store) copyAside(tier model.Tier, id model.VolumeID, reason string) error {
	if err := v.prepareAside(tier, id, reason); err != nil {
		return err
	}
	// This is the directory that prepareAside has just created or reused.
	dir, _, err := v.newestAside(id)
	if err != nil {
		return err
	}
	for _, ext := range []string{extVol, extMeta} {
		if err := v.copyFile(copyName(tier, id, ext), path.Join(dir, id.String()+"."+ext)); err != nil {
			return err
		}
	}
	return v.fs.SyncDir(dir)
}

// copyFile creates a durable duplicate of a file. After an error it removes the duplicate, which may fill the disk.
func (v *Store) copyFile(from, to string) (err error) {
	src, err := v.fs.OpenReadOnly(from)
	if err != nil {
		return err
	}
	defer src.Close()
	size, err := src.Size()
	if err != nil {
		return err
	}
	dst, err := v.fs.Create(to)
	if err != nil {
		return err
	}
	if err = files.CopyRange(dst, src, 0, size); err == nil {
		err = dst.Sync()
	}
	if err = errors.Join(err, dst.Close()); err != nil {
		return errors.Join(err, v.fs.Remove(to))
	}
	return nil
}
