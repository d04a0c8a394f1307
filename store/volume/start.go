package volume

import (
	"bytes"
	"cmp"
	"errors"
	"fmt"
	"maps"
	"math"
	"slices"
	"strconv"
	"strings"
	"syscall"

	"tiercel/cluster/model"
	"tiercel/store/internal/files"
	"tiercel/store/vfs"
)

// openAttempts is how often Open reads a copy before a disk error counts as damage. A transient error must not count,
// because repair does not rescue a damaged copy from a failed disk.
const openAttempts = 4

// Open reads the meta of every volume under volumes/ and finds the end of
// its intact records, from its watermark on. A volume that is damaged says so in
// its state and does not stop the others; an error means that the directories
// themselves cannot be read. On a read-only file system, the store opens and serves reads.
func Open(fsys vfs.FS, opt Options) (*Store, []State, error) {
	if opt.MaxOpenFiles <= 0 {
		opt.MaxOpenFiles = 512
	}
	if opt.WatermarkEveryBytes == 0 {
		opt.WatermarkEveryBytes = 32 << 20
	}
	v := &Store{fs: fsys, opt: opt, byID: map[model.VolumeID]*volume{}, handles: newHandleCache(fsys, opt.MaxOpenFiles)}
	// A killed process may have moved a copy to quarantine/. Its new name must be durable before openTier syncs the
	// removal of the old one.
	if err := files.SyncAside(fsys); unlessReadOnly(err) != nil {
		return nil, nil, files.Unavailable(err, "open volumes", "%s/ cannot be synced", files.QuarantineDir)
	}
	for _, tier := range model.Tiers {
		if err := v.openTier(tier); err != nil {
			return nil, nil, files.Unavailable(err, "open volumes", "%s/ cannot be read", files.TierDir(tier))
		}
	}
	return v, v.States(), nil
}

func unlessReadOnly(err error) error {
	if errors.Is(err, syscall.EROFS) {
		return nil
	}
	return err
}

func (v *Store) openTier(tier model.Tier) error {
	if err := v.fs.MkdirAll(files.TierDir(tier)); unlessReadOnly(err) != nil {
		return err
	}
	// Directory entries left by a killed process may not be durable yet.
	if err := v.fs.SyncDir(files.TierDir(tier)); unlessReadOnly(err) != nil {
		return err
	}
	names, err := files.ListIfExists(v.fs, files.TierDir(tier))
	if err != nil {
		return err
	}
	type files struct{ vol, meta, in bool }
	found := map[model.VolumeID]files{}
	leaving := map[model.VolumeID]bool{}
	for _, name := range names {
		base, ext, _ := strings.Cut(name, ".")
		n, err := strconv.ParseUint(base, 10, 64)
		if err == nil && (ext == extDrop || ext == extAside) {
			leaving[model.VolumeID(n)] = true
		}
		if err != nil || (ext != extVol && ext != extMeta && ext != extIn) {
			continue // not ours
		}
		p := found[model.VolumeID(n)]
		p.vol = p.vol || ext == extVol
		p.meta = p.meta || ext == extMeta
		p.in = p.in || ext == extIn
		found[model.VolumeID(n)] = p
	}
	// A .drop or .aside file marks a removal that was interrupted. If there is also a .meta, it belongs to a later
	// copy, which stays.
	for _, id := range slices.Sorted(maps.Keys(leaving)) {
		// If the cleanup fails, the copy still counts as removed. The next Create or Receive of the volume retries it.
		if !found[id].meta {
			_ = v.finish(tier, id)
			found[id] = files{in: found[id].in}
		}
	}
	for _, id := range slices.Sorted(maps.Keys(found)) {
		p := found[id]
		// A crash has interrupted a Replacement.
		if p.in {
			p.vol = v.finishReplace(tier, id, p.vol, p.meta)
		}
		if !p.vol && !p.meta {
			continue
		}
		vol, err := v.openVolume(tier, id, p.vol, p.meta)
		// unread means that a disk error, not the content, made the copy look damaged.
		for attempt := 1; attempt < openAttempts && vol != nil && vol.unread; attempt++ {
			vol, err = v.openVolume(tier, id, p.vol, p.meta)
		}
		if err != nil {
			return err
		}
		if vol == nil {
			continue
		}
		if first := v.byID[id]; first != nil {
			first.state.Damage = fmt.Sprintf("the volume exists in two tiers, %d and %d; move the wrong one away",
				first.tier, tier)
			continue
		}
		v.add(vol)
	}
	return nil
}

// openVolume reads one copy. It returns nil for the leftover of an unfinished Create.
func (v *Store) openVolume(tier model.Tier, id model.VolumeID, hasVol, hasMeta bool) (*volume, error) {
	vol := &volume{tier: tier, id: id, meta: volumeMeta{
		format: model.ContentFormat.Oldest, id: id, tier: tier, start: DataStart, watermark: DataStart,
	}}
	if !hasMeta {
		info, err := v.fs.Stat(volName(tier, id))
		if err != nil {
			return nil, err
		}
		// Create writes the .meta last, before any append. A file with more than its header has lost its .meta.
		if info.Size <= DataStart {
			return nil, nil
		}
	}
	var damage string
	end := uint64(0)
	switch {
	case !hasMeta:
		damage = volName(tier, id) + " has no .meta file"
	case !hasVol:
		damage = metaName(tier, id) + " has no .vol file"
	default:
		damage = vol.readMeta(v.fs)
	}
	vol.broken = damage != ""
	if damage == "" && vol.meta.damaged {
		damage = "an earlier check found that its bytes are not what was sealed; if the volume has another copy, " +
			"a running cluster restores it from that"
	}
	// The records of a broken copy are scanned too, so that they can still be read.
	if hasVol {
		var problem string
		end, problem = vol.findEnd(v.fs)
		damage = cmp.Or(damage, problem)
	}
	vol.publish(end, min(vol.meta.watermark, end), damage)
	return vol, nil
}

// readMeta loads .meta, or says what is wrong with it.
func (v *volume) readMeta(fsys vfs.FS) (damage string) {
	name := metaName(v.tier, v.id)
	data, err := vfs.ReadFile(fsys, name, maxMetaFile)
	if err != nil {
		v.unread = vfs.IsDiskFailure(err)
		return fmt.Sprintf("%s cannot be read: %v", name, err)
	}
	m, err := decodeVolumeMeta(data)
	if err == nil && (m.id != v.id || m.tier != v.tier) {
		err = fmt.Errorf("it is of volume %d of tier %d", m.id, m.tier)
	}
	if err != nil {
		return fmt.Sprintf("%s is damaged: %v", name, err)
	}
	v.meta = m
	return ""
}

// findEnd scans the .vol file from the watermark, or from the start if the file is shorter than the watermark.
func (v *volume) findEnd(fsys vfs.FS) (end uint64, damage string) {
	name := volName(v.tier, v.id)
	f, err := fsys.OpenReadOnly(name)
	if err != nil {
		v.broken = true
		v.unread = v.unread || vfs.IsDiskFailure(err)
		return 0, fmt.Sprintf("%s cannot be opened: %v", name, err)
	}
	end, damage, err = v.scanFile(f, name)
	if err = errors.Join(err, f.Close()); err != nil {
		v.unread = v.unread || vfs.IsDiskFailure(err)
		damage = fmt.Sprintf("%s cannot be read: %v", name, err)
	}
	return end, damage
}

func (v *volume) scanFile(f vfs.File, name string) (end uint64, damage string, err error) {
	size, err := f.Size()
	if err != nil {
		return 0, "", err
	}
	header := make([]byte, min(size, DataStart))
	if err := vfs.ReadFull(f, header, 0); err != nil {
		return 0, "", err
	}
	expected := v.meta
	// The meta is unusable, so take the fragment and the format from the header. The comparison below still verifies
	// its checksum, id and tier.
	if v.broken && size >= DataStart {
		expected.fragment = decodeFragment(header[13:])
		if format := le.Uint32(header[8:]); model.ContentFormat.Check("open volume", name, format) == nil {
			expected.format = format
		}
	}
	if !bytes.Equal(header, expected.fileHeader()) {
		v.broken = true
		return 0, fmt.Sprintf("%s is damaged: the first %d bytes are not the header of volume %d of tier %d",
			name, DataStart, v.id, v.tier), nil
	}
	v.meta.fragment = expected.fragment
	v.meta.format = expected.format
	meta := v.meta
	from := v.meta.watermark
	if v.broken {
		// Without the meta, accept records of any generation.
		meta.start = math.MaxUint64
		meta.generation = math.MaxUint64
	}
	if from > uint64(size) {
		from = DataStart
		damage = fmt.Sprintf("%s has %d bytes but %d were durable", name, size, v.meta.watermark)
	}
	end, err = meta.intactEnd(f, size, from)
	return end, damage, err
}
