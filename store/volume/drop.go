package volume

import (
	"errors"
	"fmt"
	"io/fs"
	"path"
	"strconv"
	"strings"

	"tiercel/cluster/model"
	"tiercel/store/internal/files"
)

// Drop deletes exactly the copy of this replica generation. Reads in progress finish, and later ones fail. Dropping a
// missing copy succeeds.
//
// The .meta is first renamed to .drop, so that a restart can finish the deletion. A crash therefore never leaves a copy
// that looks damaged, and never causes a later copy of the volume to be deleted.
//
// conflict: the local copy has another replica generation, or still accepts appends.
func (v *Store) Drop(id model.VolumeID, replicaGen uint64) error {
	const op = "drop copy"
	v.opening.Lock()
	defer v.opening.Unlock()
	return v.leave(op, id, replicaGen, func(vol *volume) error {
		if err := v.mark(vol.tier, id, extDrop); err != nil {
			return files.Unavailable(err, op, "the copy of volume %d cannot be deleted; it is as it was", id)
		}
		v.remove(vol)
		return files.Unavailable(v.finishDrop(vol.tier, id), op,
			"the files of volume %d cannot be deleted yet; drop it again", id)
	})
}

// SetAside moves exactly the copy of this replica generation to
// quarantine/volume-<id>.<n>/, together with the reason. Otherwise it behaves like Drop.
func (v *Store) SetAside(id model.VolumeID, replicaGen uint64, reason string) error {
	v.opening.Lock()
	defer v.opening.Unlock()
	return v.setAside(id, replicaGen, reason)
}

func (v *Store) setAside(id model.VolumeID, replicaGen uint64, reason string) error {
	const op = "set a copy aside"
	return v.leave(op, id, replicaGen, func(vol *volume) error {
		what := fmt.Sprintf("the copy of volume %d cannot be moved to quarantine/", id)
		for _, tier := range model.Tiers {
			// Open reports a volume with files in two tiers as one damaged copy. Move the files of every tier.
			if tier != vol.tier && !v.hasFileIn(tier, id) {
				continue
			}
			if err := v.prepareAside(tier, id, reason); err != nil {
				return files.Unavailable(err, op, "%s", what)
			}
			if err := v.mark(tier, id, extAside); err != nil {
				return files.Unavailable(err, op, "%s", what)
			}
			if tier == vol.tier {
				v.remove(vol)
			}
			if err := v.finishAside(tier, id); err != nil {
				return files.Unavailable(err, op, "%s yet", what)
			}
		}
		return nil
	})
}

// leave checks that the local copy is the named one and accepts no appends, and calls away to remove it. The caller
// holds the opening lock, so no other copy can replace it meanwhile.
func (v *Store) leave(op string, id model.VolumeID, replicaGen uint64, away func(*volume) error) error {
	// An earlier attempt may have removed the copy from the index, and then failed to remove its files.
	if !v.Has(id) {
		return files.Unavailable(v.finishLeaving(id), op, "the remaining files of volume %d cannot be removed", id)
	}
	vol, err := v.locked(op, id)
	if err != nil {
		return err
	}
	defer vol.work.Unlock()
	switch {
	case vol.meta.replicaGen != replicaGen:
		return model.Errorf(model.CodeConflict, op,
			"the copy of volume %d here is of replica generation %d, not %d; it stays", id,
			vol.meta.replicaGen, replicaGen)
	// Without a writer, as after a restart, even an unfenced copy takes no appends.
	case vol.writer != nil && !vol.meta.fenced:
		return model.Errorf(model.CodeConflict, op, "the copy of volume %d takes appends; fence it first", id)
	}
	if err := vol.endWriter(); err != nil {
		return files.Unavailable(err, op, "the writer of volume %d cannot be closed", id)
	}
	return away(vol)
}

// mark durably renames the .meta to ext. From then on the copy counts as removed.
func (v *Store) mark(tier model.Tier, id model.VolumeID, ext string) error {
	// The .meta is missing if the copy is broken, or if an earlier attempt has renamed it and then failed to sync.
	if err := v.fs.Rename(metaName(tier, id), copyName(tier, id, ext)); files.IgnoreMissing(err) != nil {
		return err
	}
	return v.fs.SyncDir(files.TierDir(tier))
}

// remove takes a copy out of the store's index. The caller holds its work lock.
func (v *Store) remove(vol *volume) {
	vol.gone.Store(true)
	v.mu.Lock()
	delete(v.byID, vol.id)
	v.mu.Unlock()
	v.changed.Store(true)
	v.handles.forget(vol)
}

// hasFileIn reports whether a tier's directory has a file of the volume.
func (v *Store) hasFileIn(tier model.Tier, id model.VolumeID) bool {
	for _, ext := range []string{extVol, extMeta, extAside} {
		if _, err := v.fs.Stat(copyName(tier, id, ext)); err == nil {
			return true
		}
	}
	return false
}

// finishLeaving removes what is left of copies that were dropped or quarantined.
func (v *Store) finishLeaving(id model.VolumeID) error {
	for _, tier := range model.Tiers {
		if err := v.finish(tier, id); err != nil {
			return err
		}
	}
	return nil
}

func (v *Store) finish(tier model.Tier, id model.VolumeID) error {
	if _, err := v.fs.Stat(metaName(tier, id)); !errors.Is(err, fs.ErrNotExist) {
		return err // a copy with a .meta is live, even if an old mark exists
	}
	for _, left := range []struct {
		ext  string
		away func(model.Tier, model.VolumeID) error
	}{{extDrop, v.finishDrop}, {extAside, v.finishAside}} {
		_, err := v.fs.Stat(copyName(tier, id, left.ext))
		if err == nil {
			err = left.away(tier, id)
		}
		if files.IgnoreMissing(err) != nil {
			return err
		}
	}
	return nil
}

func (v *Store) finishDrop(tier model.Tier, id model.VolumeID) error {
	for _, ext := range []string{extVol, extDrop} {
		if err := files.IgnoreMissing(v.fs.Remove(copyName(tier, id, ext))); err != nil {
			return err
		}
		// The .vol must be durably gone before the mark is removed.
		if err := v.fs.SyncDir(files.TierDir(tier)); err != nil {
			return err
		}
	}
	return nil
}

// prepareAside creates the quarantine directory for a copy. It writes the reason first, so that no data is there
// without one.
func (v *Store) prepareAside(tier model.Tier, id model.VolumeID, reason string) error {
	dir, n, err := v.newestAside(id)
	if err != nil {
		return err
	}
	names, err := v.fs.List(dir)
	if n == 0 || (err == nil && len(names) > 1) { // a directory with only a reason is reused
		dir = asideDir(id, n+1)
	} else if err != nil {
		return err
	}
	if err := v.fs.MkdirAll(dir); err != nil {
		return err
	}
	text := fmt.Sprintf("the copy of volume %d of tier %d was quarantined: %s\nNothing here is used or deleted.\n",
		id, tier, reason)
	return files.Replace(v.fs, path.Join(dir, "reason.txt"), []byte(text))
}

func asideDir(id model.VolumeID, n int) string {
	return path.Join(files.QuarantineDir, fmt.Sprintf("volume-%d.%d", id, n))
}

// newestAside returns a volume's newest quarantine directory and its number, which is 0 if there is none.
func (v *Store) newestAside(id model.VolumeID) (dir string, n int, err error) {
	names, err := files.ListIfExists(v.fs, files.QuarantineDir)
	for _, name := range names {
		number, ok := strings.CutPrefix(strings.TrimSuffix(name, "/"), fmt.Sprintf("volume-%d.", id))
		if k, err := strconv.Atoi(number); ok && err == nil {
			n = max(n, k)
		}
	}
	return asideDir(id, n), n, err
}

// finishAside moves the .vol and then the mark to the newest quarantine directory. It syncs the new name before the
// removal of the old one, so a power loss in between leaves the file under both names.
func (v *Store) finishAside(tier model.Tier, id model.VolumeID) error {
	dir, n, err := v.newestAside(id)
	if err != nil {
		return err
	}
	if n == 0 {
		return fmt.Errorf("%s is there without its place in %s/", copyName(tier, id, extAside), files.QuarantineDir)
	}
	for _, m := range [][2]string{{extVol, extVol}, {extAside, extMeta}} {
		from := copyName(tier, id, m[0])
		to := path.Join(dir, id.String()+"."+m[1])
		// If the file has both names already, a rename would change nothing. Remove the old name instead.
		move := func() error { return v.fs.Rename(from, to) }
		if _, err := v.fs.Stat(to); err == nil {
			move = func() error { return v.fs.Remove(from) }
		}
		if err := files.IgnoreMissing(move()); err != nil {
			return err
		}
		if err := errors.Join(v.fs.SyncDir(dir), v.fs.SyncDir(files.TierDir(tier))); err != nil {
			return err
		}
	}
	return nil
}
