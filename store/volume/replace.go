package volume

import (
	"errors"
	"fmt"
	"path"

	"tiercel/cluster/model"
	"tiercel/store/internal/files"
	"tiercel/store/vfs"
)

// Replacement is a new copy that is fetched alongside the existing one. The existing copy serves reads until the new
// one is fully verified. A restart discards a Replacement. It is not safe for concurrent use.
type Replacement struct {
	volumes *Store
	vol     *volume // the future copy
	name    string
	file    vfs.File
	end     uint64
}

// Replace begins a replacement of a sealed volume's copy.
func (v *Store) Replace(
	tier model.Tier, id model.VolumeID, generation, replicaGen uint64, fragment model.Fragment,
) (*Replacement, error) {
	const op = "replace copy"
	vol, err := newVolume(op, tier, id, generation, replicaGen, fragment)
	if err != nil {
		return nil, err
	}
	vol.meta.fenced = true
	vol.meta.received = true
	// This meta is written only by Finish, after the verification.
	vol.meta.sealed = true
	v.opening.Lock()
	// The number keeps two replacements of the same volume from sharing a temporary file.
	v.replacements++
	name := path.Join(files.TmpDir, fmt.Sprintf("%s.%d.%s", id, v.replacements, extIn))
	v.opening.Unlock()
	r := &Replacement{volumes: v, name: name, end: DataStart, vol: vol}
	if r.file, err = files.CreateTmp(v.fs, name); err == nil {
		_, err = r.file.WriteAt(vol.meta.fileHeader(), 0)
	}
	if err != nil {
		return nil, files.Unavailable(errors.Join(err, r.Discard()), op,
			"a new copy of volume %d cannot be written", id)
	}
	return r, nil
}

// Fill adds bytes of another copy at the end.
func (r *Replacement) Fill(offset uint64, data []byte) error {
	const op = "replace copy"
	if offset != r.end {
		return model.Errorf(model.CodeConflict, op,
			"the new copy of volume %d ends at byte %d, not %d", r.vol.id, r.end, offset)
	}
	if err := vfs.WriteDirect(r.file, vfs.Pieces{data}, int64(offset)); err != nil {
		return files.Unavailable(err, op, "the new copy of volume %d cannot be written at byte %d", r.vol.id, offset)
	}
	r.end += uint64(len(data))
	return nil
}

// Finish verifies the new copy against the digest want, or against its record checksums if want is empty. It then moves
// the existing copy to quarantine with the reason, and installs the new one as sealed. The Replacement cannot be used
// afterwards, even after an error.
//
// corrupt: verification failed, and nothing was changed; conflict: the copy here is a newer one by now.
func (r *Replacement) Finish(want []byte, reason string) (digest []byte, err error) {
	const op = "replace copy"
	v := r.volumes
	vol := r.vol
	what := fmt.Sprintf("the new copy of volume %d cannot be finished", r.vol.id)
	defer func() {
		if r.file != nil {
			_ = r.Discard() // report the first error; a restart empties tmp/
		}
	}()
	if err := r.reopenDirect(); err != nil {
		return nil, files.Unavailable(err, op, "%s", what)
	}
	if digest, err = vol.meta.digestOf(r.file, r.end); isMismatch(err) {
		return nil, unreadable(op, vol, err)
	} else if err != nil {
		return nil, files.Unavailable(err, op, "%s", what)
	}
	if len(want) > 0 {
		err = vol.sameDigest(op, want, digest)
	}
	if err != nil {
		return nil, err
	}
	err = closed(r.file, nil)
	if r.file = nil; err != nil {
		return nil, err
	}
	v.opening.Lock()
	defer v.opening.Unlock()
	// An old copy that has lost its .vol goes first. After a crash, finishReplace would take its .meta for the new one.
	if _, err := v.fs.Stat(volName(vol.tier, vol.id)); err != nil {
		if err := v.quarantineReplaced(vol, reason); err != nil {
			return nil, err
		}
	}
	// The file is named .in until its meta is written, which commits the replacement.
	in := copyName(vol.tier, vol.id, extIn)
	if err := errors.Join(v.fs.Rename(r.name, in), v.fs.SyncDir(files.TierDir(vol.tier))); err != nil {
		return nil, files.Unavailable(err, op, "%s", what)
	}
	// The old copy must be gone before the new meta is written, because finishReplace installs an .in file only if
	// there is a .meta without a .vol.
	if err := v.quarantineReplaced(vol, reason); err != nil {
		return nil, err
	}
	vol.meta.sealedEnd = r.end
	vol.meta.watermark = r.end
	copy(vol.meta.digest[:], digest)
	if err := vol.saveMeta(v.fs, vol.meta); err != nil {
		return nil, files.Unavailable(err, op, "%s", what)
	}
	if err := v.fs.Rename(in, volName(vol.tier, vol.id)); err != nil {
		return nil, files.Unavailable(err, op, "%s", what)
	}
	vol.publish(r.end, r.end, "")
	v.add(vol)
	return digest, files.Unavailable(v.fs.SyncDir(files.TierDir(vol.tier)), op, "%s", what)
}

// reopenDirect makes the new copy durable, and opens it again so that its verification reads the device.
func (r *Replacement) reopenDirect() error {
	written := r.file
	if err := written.Sync(); err != nil {
		return err
	}
	direct, err := r.volumes.fs.OpenDirect(r.name)
	if err != nil {
		return err
	}
	r.file = direct
	return written.Close()
}

// quarantineReplaced moves the copy that vol replaces to quarantine.
func (v *Store) quarantineReplaced(vol *volume, reason string) error {
	const op = "replace copy"
	state, here := v.State(vol.id)
	if !here {
		return files.Unavailable(v.finishLeaving(vol.id), op,
			"the remaining files of volume %d cannot be removed", vol.id)
	}
	// A later copy has arrived while this one was fetched. An equal replica generation is replaced, as when a damaged
	// copy is repaired in place.
	if state.ReplicaGen > vol.meta.replicaGen {
		return model.Errorf(model.CodeConflict, op,
			"the copy of volume %d here is of replica generation %d by now; it stays", vol.id, state.ReplicaGen)
	}
	return v.setAside(vol.id, state.ReplicaGen, reason)
}

// Discard closes and deletes the unfinished replacement.
func (r *Replacement) Discard() error {
	var err error
	if r.file != nil {
		err = r.file.Close()
		r.file = nil
	}
	return errors.Join(err, files.IgnoreMissing(r.volumes.fs.Remove(r.name)))
}

// finishReplace handles an .in file after a crash: it installs the file if its meta was written, and deletes it
// otherwise. It reports whether the copy has a .vol afterwards. After a disk error, the next start tries again.
func (v *Store) finishReplace(tier model.Tier, id model.VolumeID, hasVol, hasMeta bool) bool {
	in := copyName(tier, id, extIn)
	if hasMeta && !hasVol {
		return v.fs.Rename(in, volName(tier, id)) == nil && v.fs.SyncDir(files.TierDir(tier)) == nil
	}
	_ = v.fs.Remove(in)
	return hasVol
}
