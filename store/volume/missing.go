package volume

import (
	"cmp"
	"errors"
	"fmt"
	"io/fs"

	"tiercel/cluster/model"
	"tiercel/store/internal/files"
	"tiercel/store/vfs"
)

// MissingFiles returns the copies whose files were deleted or truncated while this process was running. It checks up to
// most copies, and the next call continues after them. It takes no work locks, so RestoreFiles checks each result
// again. It recreates deleted directories that new copies need. With most 0, it only checks that the directory of the
// volumes exists.
//
// unavailable: the directory of the volumes itself is gone, with every copy.
func (v *Store) MissingFiles(most int) (missing []model.VolumeID, err error) {
	_, err = v.fs.Stat(files.VolumesDir)
	if err = cmp.Or(v.fs.Attached(), err); errors.Is(err, fs.ErrNotExist) || errors.Is(err, vfs.ErrDetached) {
		return nil, files.Errorf(err, model.CodeUnavailable, "check volumes",
			"the directory %s/ is gone: it was deleted, moved or unmounted", files.VolumesDir)
	}
	if most == 0 {
		return nil, nil
	}
	v.restoreDir(files.TmpDir)
	for _, tier := range model.Tiers {
		v.restoreDir(files.TierDir(tier))
	}
	all := v.Summary()
	states := all.States
	// first is the position of the copy after the last one checked. The loop wraps around.
	first := len(states) - len(all.From(model.VolumeID(v.lastChecked.Load()+1)))
	for i := range min(most, len(states)) {
		s := &states[(first+i)%len(states)]
		v.lastChecked.Store(uint64(s.ID))
		// A broken copy is already reported as damaged, and restore does not accept it.
		if !s.Broken && v.filesMissing(s) {
			missing = append(missing, s.ID)
		}
	}
	return missing, nil
}

func (v *Store) restoreDir(name string) {
	if _, err := v.fs.Stat(name); errors.Is(err, fs.ErrNotExist) {
		_ = v.fs.MkdirAll(name) // the next call tries again
	}
}

// filesMissing reports whether a copy lacks a file, or bytes that are durable. Other errors of Stat do not count.
func (v *Store) filesMissing(s *State) bool {
	meta, metaErr := v.fs.Stat(metaName(s.Tier, s.ID))
	info, err := v.fs.Stat(volName(s.Tier, s.ID))
	return errors.Is(metaErr, fs.ErrNotExist) || errors.Is(err, fs.ErrNotExist) ||
		(metaErr == nil && meta.Size < metaBodyBytes) || (err == nil && uint64(info.Size) < s.Watermark)
}

// RestoreFiles rewrites the missing files of a copy from a descriptor that is still open. If there is none, it marks
// the copy as damaged, so that repair replaces it. It reports whether it restored a file, which is false if the copy
// was dropped meanwhile.
//
// corrupt: the content is gone from this disk.
func (v *Store) RestoreFiles(id model.VolumeID) (restored bool, err error) {
	vol, err := v.locked("restore volume", id)
	if err != nil {
		return false, nil // it was dropped meanwhile, with its files
	}
	defer vol.work.Unlock()
	state := vol.snapshot()
	missing := v.filesMissing(&state)
	err = v.restore(vol)
	return missing && err == nil, err
}

// restore puts back the files of a copy whose work lock is held. It returns nil if none is missing any more.
func (v *Store) restore(vol *volume) error {
	const op = "restore volume"
	state := vol.snapshot()
	switch {
	case vol.broken:
		return vol.brokenError(op)
	case !v.filesMissing(&state):
		return nil
	}
	err := v.restoreVol(vol)
	if err == nil {
		// The .meta needs no open descriptor: its content is in memory. It is written whichever file was missing.
		err = vol.saveMeta(v.fs, vol.meta)
	}
	if err == nil {
		return nil
	}
	v.markLost(vol, err)
	return vol.brokenError(op)
}

// markLost marks a copy whose files cannot be restored as damaged, and stops its appends: they would reuse the offsets
// of the lost records.
func (v *Store) markLost(vol *volume, cause error) {
	size := uint64(0) // the rest of a truncated file can still be read
	if info, err := v.fs.Stat(volName(vol.tier, vol.id)); err == nil {
		size = uint64(info.Size)
	}
	if vol.writer != nil {
		vol.writer.poison(cause)
	}
	vol.broken = size < DataStart
	if vol.broken {
		// A broken copy cannot be fenced, and an unfenced writer would prevent its replacement.
		_ = vol.endWriter() // the copy is damaged either way
	}
	state := vol.snapshot()
	vol.publish(min(size, state.End), min(size, state.Watermark),
		fmt.Sprintf("its file was deleted or truncated while in use, and could not be restored: %v", cause))
}

// restoreVol writes the .vol file again from the descriptor that is still open.
func (v *Store) restoreVol(vol *volume) error {
	name := volName(vol.tier, vol.id)
	end := vol.snapshot().End
	if w := vol.writer; w != nil && w.poisoned == nil {
		// The writer's file still has its name, so only the .meta may be missing. Truncated bytes cannot be restored.
		if w.file.Linked() == nil {
			return files.SizeAtLeast(w.file, end)
		}
		return w.moveTo(end)
	}
	if info, err := v.fs.Stat(name); err == nil && uint64(info.Size) >= end {
		return nil
	}
	// Without a healthy writer, only a cached read handle can still reach the deleted file. It is evicted afterwards,
	// so that later reads open the new file.
	h := v.handles.opened(vol)
	if h == nil {
		return fs.ErrNotExist
	}
	defer v.handles.forget(vol)
	defer v.handles.release(h)
	return files.Rewrite(v.fs, h.file, name, end)
}

// moveTo copies the first end bytes of the writer's unlinked file to a new file with the volume's name, and continues
// there.
func (w *Writer) moveTo(end uint64) error {
	name := volName(w.volume.tier, w.volume.id)
	if err := files.Rewrite(w.volumes.fs, w.file, name, end); err != nil {
		return err
	}
	f, err := w.volumes.fs.Open(name)
	if err != nil {
		return err
	}
	_ = w.file.Close() // nothing in it is needed any more
	w.file = f
	w.volumes.handles.forget(w.volume)
	return nil
}

// keep makes sure that a restart finds what was written up to end. It rewrites the file if that was deleted or
// replaced.
func (w *Writer) keep(end uint64) error {
	err := w.file.Linked()
	if errors.Is(err, vfs.ErrUnlinked) {
		err = files.NotPutBack(w.moveTo(end))
	}
	if err == nil {
		return nil
	}
	w.poison(err)
	return files.Unavailable(err, "append",
		"the file of volume %d is missing and cannot be restored; the volume takes no more appends", w.volume.id)
}
