package volume

import (
	"tiercel/cluster/model"
	"tiercel/store/internal/files"
)

// Seal fences a copy, ends its writer, and stores end and the digest of the records up to it; the bytes beyond stay. It
// returns the digest. Sealing again at the same end returns what is stored.
//
// If one writer has appended all records and no damage is known, Seal reads nothing. The digest then describes what was
// appended, so a later check finds any damage. Otherwise Seal verifies every record.
//
// conflict: the copy is not durable up to end, or it was never whole; corrupt: a record
// is damaged. The copy stays fenced.
func (v *Store) Seal(id model.VolumeID, end uint64) (digest []byte, err error) {
	const op = "seal volume"
	vol, err := v.locked(op, id)
	if err != nil {
		return nil, err
	}
	defer vol.work.Unlock()
	watermark, err := v.fence(vol)
	if err != nil {
		return nil, err
	}
	// The bytes of such a copy came from other copies. Settle compares them with the volume's digest; Seal has none to
	// compare with.
	if vol.snapshot().Partial {
		return nil, model.Errorf(model.CodeConflict, op,
			"volume %d is being received; only Settle seals it, when it is whole", id)
	}
	if vol.meta.sealed && vol.meta.sealedEnd == end {
		return append([]byte(nil), vol.meta.digest[:]...), nil
	}
	if end < DataStart || end > watermark {
		return nil, model.Errorf(model.CodeConflict, op,
			"volume %d is durable up to byte %d; it cannot be sealed at %d", id, watermark, end)
	}
	// Take the writer's digest before the writer is closed. sum is nil if the records must be read.
	sum := vol.writer.digestAt(end)
	if err := vol.endWriter(); err != nil {
		return nil, files.Unavailable(err, op, "the writer of volume %d cannot be closed", id)
	}
	// Read the device, because intact pages in the cache could hide the known damage.
	if vol.snapshot().Damage != "" {
		sum, err = v.readDigest(op, vol, end, v.fs.OpenDirect)
	} else if sum == nil { // a failover waits for the seal, so the cache and read-ahead may help
		sum, err = v.readDigest(op, vol, end, v.fs.OpenReadOnly)
	}
	if err != nil {
		if model.CodeOf(err) == model.CodeCorrupt {
			state := vol.snapshot()
			vol.publish(state.End, state.Watermark, err.Error())
		}
		return nil, err
	}
	meta := vol.meta
	meta.sealed = true
	meta.sealedEnd = end
	meta.watermark = max(meta.watermark, end)
	copy(meta.digest[:], sum)
	if err := vol.saveMeta(v.fs, meta); err != nil {
		return nil, files.Unavailable(err, op, "the seal of volume %d cannot be written", id)
	}
	state := vol.snapshot()
	// Unlike Settle, Seal keeps known damage: it has compared its digest with no other.
	vol.publish(state.End, state.Watermark, state.Damage)
	return sum, nil
}
