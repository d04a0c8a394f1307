package volume

import (
	"bytes"
	"errors"
	"fmt"
	"io"
	"syscall"

	"tiercel/cluster/model"
	"tiercel/store/internal/files"
)

// Receive makes an empty copy, durably, that is filled from other copies. It can never take appends, and it is complete
// only when Settle has sealed it. After a crash, filling resumes from its last intact record. conflict: there is a copy
// already.
func (v *Store) Receive(
	tier model.Tier, id model.VolumeID, generation, replicaGen uint64, fragment model.Fragment,
) error {
	const op = "receive volume"
	vol, err := newVolume(op, tier, id, generation, replicaGen, fragment)
	if err != nil {
		return err
	}
	vol.meta.fenced = true
	vol.meta.received = true
	v.opening.Lock()
	defer v.opening.Unlock()
	f, err := v.make(op, vol)
	if err != nil {
		return err
	}
	v.add(vol)
	return closed(f, nil)
}

// Adopt durably gives a copy a higher replica generation and fences it. The disk can then reuse a copy from an earlier
// membership instead of fetching the volume again. A delete that names the old replica generation is refused from then
// on. Alternatively, Adopt moves a fenced copy to the higher generation of a reopening that it missed. Both clear the
// seal, so Settle must verify the copy again.
//
// conflict: the call does not raise exactly one of the two generations and keep the other, or it raises the generation
// of a copy that is not fenced.
func (v *Store) Adopt(id model.VolumeID, generation, replicaGen uint64) error {
	const op = "adopt volume"
	vol, err := v.locked(op, id)
	if err != nil {
		return err
	}
	defer vol.work.Unlock()
	switch {
	case vol.broken:
		return vol.brokenError(op)
	case vol.meta.generation == generation && vol.meta.replicaGen < replicaGen:
	case vol.meta.generation < generation && vol.meta.replicaGen == replicaGen && vol.meta.fenced:
	default:
		return model.Errorf(model.CodeConflict, op,
			"the copy of volume %d is of generation %d and replica generation %d; it is not taken over as %d and %d",
			id, vol.meta.generation, vol.meta.replicaGen, generation, replicaGen)
	}
	meta := vol.meta
	// The existing records are of older generations, which a scan accepts only before start (see follows).
	if meta.generation < generation {
		meta.start = vol.snapshot().End
	}
	meta.generation = generation
	meta.replicaGen = replicaGen
	// The copy does not count as sealed until Settle has seen its bytes.
	meta.sealed = false
	meta.sealedEnd = 0
	meta.digest = volumeMeta{}.digest
	if err := vol.saveMeta(v.fs, meta); err != nil {
		return files.Unavailable(err, op, "the meta of volume %d cannot be written", id)
	}
	state := vol.snapshot()
	vol.publish(state.End, state.Watermark, state.Damage)
	_, err = v.fence(vol)
	return err
}

// Settle verifies and seals a fenced copy that has its full length, and clears any recorded damage. It compares the
// digest with want, or with the copy's earlier seal if want is empty. With neither, it relies on the checksums of the
// records. It reads even a copy that is already sealed, because the master takes a success as a reason to drop another
// copy. It reads the device, because an intact cached page must not clear the damage that a scrub found.
//
// corrupt: verification failed, and nothing was changed; conflict: the copy is shorter.
func (v *Store) Settle(id model.VolumeID, end uint64, want []byte) (digest []byte, err error) {
	const op = "settle volume"
	vol, err := v.fenced(op, id)
	if err != nil {
		return nil, err
	}
	defer vol.work.Unlock()
	state := vol.snapshot()
	if end < DataStart || end > state.Watermark {
		return nil, model.Errorf(model.CodeConflict, op,
			"volume %d is durable up to byte %d; it cannot be sealed at %d", id, state.Watermark, end)
	}
	if digest, err = v.readDigest(op, vol, end, v.fs.OpenDirect); err != nil {
		return nil, err
	}
	// own: the copy already has a seal at this length, with which the digest can be compared.
	own := vol.meta.sealed && vol.meta.sealedEnd == end
	switch {
	case len(want) > 0:
		err = vol.sameDigest(op, want, digest)
	case own:
		err = vol.sameDigest(op, vol.meta.digest[:], digest)
	}
	if err != nil {
		return nil, err
	}
	// The stored seal is confirmed and there is no damage to clear, so the meta stays as it is.
	if own && state.Damage == "" {
		return digest, nil
	}
	meta := vol.meta
	meta.sealed = true
	meta.sealedEnd = end
	meta.watermark = max(meta.watermark, end)
	meta.damaged = false
	copy(meta.digest[:], digest)
	if err := errors.Join(vol.endWriter(), vol.saveMeta(v.fs, meta)); err != nil {
		return nil, files.Unavailable(err, op, "the seal of volume %d cannot be written", id)
	}
	vol.publish(state.End, state.Watermark, "")
	return digest, nil
}

func (v *volume) sameDigest(op string, want, got []byte) error {
	if bytes.Equal(want, got) {
		return nil
	}
	return model.Errorf(model.CodeCorrupt, op,
		"the copy of volume %d has its full length but other bytes than were sealed", v.id)
}

// unreadable maps a read error to corrupt if the file is damaged or too short, or the disk returns EIO, and
// otherwise to unavailable.
func unreadable(op string, vol *volume, err error) error {
	code := model.CodeUnavailable
	if errors.Is(err, syscall.EIO) || errors.Is(err, io.ErrUnexpectedEOF) || isMismatch(err) {
		code = model.CodeCorrupt
	}
	return files.Error(code, op, fmt.Sprintf("volume %d cannot be read", vol.id), err)
}

// RowVersion says which master has read the row of a volume in the catalog, and at which index of the log.
type RowVersion struct {
	Epoch model.Epoch
	Index uint64
}

// NoteRow records that a copy is being made to match a version of its row. An order is the master's SettleVolume
// message. Orders can overtake each other, and a sealed volume can grow, so an older order could trim a verified copy.
// The record is only in memory, because delayed orders do not outlive the process.
//
// conflict: a later version from the same master was noted; unavailable: the copy is not here.
func (v *Store) NoteRow(id model.VolumeID, row RowVersion) error {
	const op = "settle volume"
	vol, err := v.locked(op, id)
	if err != nil {
		return err
	}
	defer vol.work.Unlock()
	// Only orders of the same master are compared. An order of another epoch always replaces the noted one.
	if row.Epoch == vol.row.Epoch && row.Index < vol.row.Index {
		return model.Errorf(model.CodeConflict, op,
			"the order for volume %d is from log index %d, but its copy follows index %d", id, row.Index, vol.row.Index)
	}
	vol.row = row
	return nil
}
