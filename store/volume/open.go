package volume

import (
	"errors"
	"fmt"
	"io/fs"

	"tiercel/cluster/model"
	"tiercel/store/internal/files"
	"tiercel/store/vfs"
)

// Create makes a volume that does not exist, durably, and opens it for
// appending from DataStart. conflict: there is one already.
func (v *Store) Create(
	tier model.Tier, id model.VolumeID, generation, replicaGen uint64, fragment model.Fragment,
) (*Writer, error) {
	const op = "create volume"
	vol, err := newVolume(op, tier, id, generation, replicaGen, fragment)
	if err != nil {
		return nil, err
	}
	v.opening.Lock()
	defer v.opening.Unlock()
	f, err := v.make(op, vol)
	if err != nil {
		return nil, err
	}
	vol.writer = &Writer{volumes: v, volume: vol, file: f, generation: generation, hintAt: DataStart}
	vol.writer.digest = newDigester()
	v.add(vol)
	return vol.writer, nil
}

// make puts the files of a new copy on the disk, durably.
func (v *Store) make(op string, vol *volume) (vfs.File, error) {
	if v.Has(vol.id) {
		return nil, model.Errorf(model.CodeConflict, op, "volume %d is on this node already", vol.id)
	}
	what := fmt.Sprintf("volume %d cannot be made", vol.id)
	if err := v.finishLeaving(vol.id); err != nil {
		return nil, files.Unavailable(err, op, "%s before the copy that was dropped here is gone", what)
	}
	f, err := v.createFile(vol)
	if err != nil {
		return nil, files.Unavailable(err, op, "%s", what)
	}
	// Write the meta last: a copy exists once its meta does.
	if err := files.Replace(v.fs, metaName(vol.tier, vol.id), vol.meta.encode()); err != nil {
		return nil, files.Unavailable(errors.Join(err, f.Close()), op, "%s", what)
	}
	vol.publish(DataStart, DataStart, "")
	return f, nil
}

// createFile makes the .vol file with its header, all durable.
func (v *Store) createFile(vol *volume) (vfs.File, error) {
	name := volName(vol.tier, vol.id)
	f, err := v.fs.Create(name)
	if errors.Is(err, fs.ErrExist) {
		// Replace the file only if an interrupted Create has left it. Any other may hold records.
		unfinished, statErr := v.leftover(vol.tier, vol.id)
		if statErr != nil || !unfinished {
			return nil, errors.Join(err, statErr)
		}
		if err := v.fs.Remove(name); err != nil {
			return nil, err
		}
		f, err = v.fs.Create(name)
	}
	if err != nil {
		return nil, err
	}
	if _, err = f.WriteAt(vol.meta.fileHeader(), 0); err == nil {
		err = f.Sync()
	}
	if err == nil {
		err = v.fs.SyncDir(files.TierDir(vol.tier))
	}
	if err != nil {
		return nil, errors.Join(err, f.Close())
	}
	return f, nil
}

// newVolume returns the description of an empty copy. It writes nothing.
func newVolume(
	op string, tier model.Tier, id model.VolumeID, generation, replicaGen uint64, fragment model.Fragment,
) (*volume, error) {
	if !tier.Valid() || id == 0 || generation == 0 || !fragment.Valid() {
		return nil, model.Errorf(model.CodeInvalidArgument, op,
			"volume %d of tier %d and generation %d is invalid", id, tier, generation)
	}
	return &volume{tier: tier, id: id, meta: volumeMeta{
		id: id, tier: tier, generation: generation, start: DataStart, replicaGen: replicaGen, watermark: DataStart,
		// The oldest format, so that the previous release can read the copy during an upgrade.
		fragment: fragment, format: model.ContentFormat.Oldest,
	}}, nil
}

// Reopen opens a copy for appending at start, for a new generation that the log has given it; bytes beyond start are
// cut off. The new generation is durable before anything is cut or written. It ends an earlier writer, fence or seal.
//
// conflict: the generation is not higher than the one on disk, or start is
// beyond the intact end; corrupt: the copy's meta or header cannot be read.
func (v *Store) Reopen(id model.VolumeID, generation, replicaGen, start uint64) (*Writer, error) {
	const op = "reopen volume"
	vol, err := v.locked(op, id)
	if err != nil {
		return nil, err
	}
	defer vol.work.Unlock()
	if vol.broken {
		return nil, vol.brokenError(op)
	}
	if generation <= vol.meta.generation {
		return nil, model.Errorf(model.CodeConflict, op,
			"volume %d has generation %d on disk; a reopening needs a higher one than that, not %d", id,
			vol.meta.generation, generation)
	}
	f, err := v.fs.Open(volName(vol.tier, id))
	if err != nil {
		return nil, files.Unavailable(err, op, "volume %d cannot be opened", id)
	}
	if err := v.reopen(vol, f, generation, replicaGen, start); err != nil {
		return nil, errors.Join(err, f.Close())
	}
	// Unlike that of Create, this writer has no digest: it has not seen the earlier records, so Seal must read them.
	vol.writer = &Writer{volumes: v, volume: vol, file: f, generation: generation, hintAt: start}
	return vol.writer, nil
}

func (v *Store) reopen(vol *volume, f vfs.File, generation, replicaGen, start uint64) error {
	const op = "reopen volume"
	end, err := vol.rescan(f)
	if err != nil {
		return files.Unavailable(err, op, "volume %d cannot be scanned", vol.id)
	}
	if start < DataStart || start > end {
		return model.Errorf(model.CodeConflict, op,
			"volume %d is intact up to byte %d; it cannot resume at %d", vol.id, end, start)
	}
	if err := vol.endWriter(); err != nil {
		return files.Unavailable(err, op, "the earlier writer of volume %d cannot be closed", vol.id)
	}
	// Bytes between the stored watermark and start may be only in the page cache. They count as durable once they have
	// been rewritten below.
	durable := min(vol.meta.watermark, start)
	meta := vol.meta
	meta.generation = generation
	meta.replicaGen = replicaGen
	meta.start = start
	meta.watermark = durable
	meta.fenced = false
	meta.sealed = false
	meta.sealedEnd = 0
	meta.digest = volumeMeta{}.digest
	meta.received = false
	meta.damaged = false
	if err := vol.saveMeta(v.fs, meta); err != nil {
		return files.Unavailable(err, op, "the meta of volume %d cannot be written", vol.id)
	}
	vol.publish(start, durable, "")
	if err := f.Truncate(int64(start)); err != nil {
		return files.Unavailable(err, op, "volume %d cannot be cut to %d bytes", vol.id, start)
	}
	if err := rewriteAndSync(f, durable, start); err != nil {
		return files.Unavailable(err, op, "volume %d cannot be made durable", vol.id)
	}
	vol.publish(start, start, "")
	return nil
}

// rescan returns the end of the intact records. A healthy writer knows it; after a failed sync or a restart, the file
// must be scanned.
func (v *volume) rescan(f vfs.File) (uint64, error) {
	if v.writer != nil && v.writer.poisoned == nil {
		return v.snapshot().End, nil
	}
	size, err := f.Size()
	if err != nil {
		return 0, err
	}
	from := v.meta.watermark
	// The file has lost durable bytes, so no record boundary is known but the first.
	if from > uint64(size) {
		from = DataStart
	}
	return v.meta.intactEnd(f, size, from)
}

// rewriteAndSync rewrites [from,to) unchanged and syncs. Readable bytes may exist only in the page cache, because a
// failed sync marks its pages clean. Only a new write makes them dirty again.
func rewriteAndSync(f vfs.File, from, to uint64) error {
	if err := files.CopyRange(f, f, int64(from), int64(to)); err != nil {
		return err
	}
	return f.Sync()
}

// Fence durably blocks further appends of this generation. It syncs all intact records, if the disk allows, and returns
// the watermark. It is idempotent.
func (v *Store) Fence(id model.VolumeID) (watermark uint64, err error) {
	vol, err := v.locked("fence volume", id)
	if err != nil {
		return 0, err
	}
	defer vol.work.Unlock()
	return v.fence(vol)
}

func (v *Store) fence(vol *volume) (uint64, error) {
	const op = "fence volume"
	if vol.broken {
		return 0, vol.brokenError(op)
	}
	if vol.meta.fenced {
		return vol.snapshot().Watermark, nil
	}
	end, watermark, err := v.makeDurable(vol)
	if err != nil {
		return 0, files.Unavailable(err, op, "volume %d cannot be read", vol.id)
	}
	// The stored watermark never falls here. If the file is shorter, the next start must still report the loss.
	meta := vol.meta
	meta.fenced = true
	meta.watermark = max(meta.watermark, watermark)
	if err := vol.saveMeta(v.fs, meta); err != nil {
		return 0, files.Unavailable(err, op, "the fence of volume %d cannot be written", vol.id)
	}
	vol.publish(end, watermark, vol.snapshot().Damage)
	return watermark, nil
}

// makeDurable raises the watermark to the intact end. If the sync fails, it returns the previous watermark and no
// error.
func (v *Store) makeDurable(vol *volume) (end, watermark uint64, err error) {
	state := vol.snapshot()
	// A poisoned writer is not synced again: that could succeed although the kernel has dropped the data.
	if w := vol.writer; w != nil {
		if w.poisoned == nil && state.Watermark < state.End {
			if err := w.sync(); err == nil {
				state.Watermark = state.End
			}
		}
		return state.End, state.Watermark, nil
	}
	f, err := v.fs.Open(volName(vol.tier, vol.id))
	if err != nil {
		return 0, 0, err
	}
	if end, err = vol.rescan(f); err != nil {
		return 0, 0, errors.Join(err, f.Close())
	}
	// There is no writer, as after a restart. The records beyond the stored watermark may be only in the page cache.
	watermark = min(vol.meta.watermark, end)
	if rewriteAndSync(f, watermark, end) == nil {
		watermark = end
	}
	return end, watermark, f.Close()
}

func (v *volume) saveMeta(fsys vfs.FS, meta volumeMeta) error {
	if err := files.Replace(fsys, metaName(v.tier, v.id), meta.encode()); err != nil {
		return err
	}
	v.meta = meta
	return nil
}

// endWriter closes the writer that is replaced; its appends fail from now on.
func (v *volume) endWriter() error {
	w := v.writer
	if w == nil {
		return nil
	}
	v.writer = nil
	w.closed = true
	return w.file.Close()
}

func (v *volume) brokenError(op string) error {
	return model.Errorf(model.CodeCorrupt, op,
		"the copy of volume %d is damaged: %s; if the volume has another copy, a running cluster restores it from that",
		v.id, v.snapshot().Damage)
}
