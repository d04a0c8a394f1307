package repository

import (
	"context"
	"maps"
	"math"
	"math/rand/v2"
	"slices"
	"time"

	"tiercel/cluster/catalog/table"
	"tiercel/cluster/model"
	"tiercel/messages"
)

// Verified is the outcome of Verify.
type Verified struct {
	Backups   int   `json:"backups"`
	ReadBytes int64 `json:"read_bytes"`
	// DamagedPacks have blobs of which the target has no intact copy.
	DamagedPacks     []string `json:"damaged_packs"`
	DamagedManifests []string `json:"damaged_manifests"`
	LostFiles        int64    `json:"lost_files"` // counted once for each backup; a lost list of files counts as one
}

// verifying is the state of Verify.
type verifying struct {
	Verified
	reader   *Backup         // all backups of a target have the same salt
	reported map[string]bool // packs that an earlier run has found damaged
	damaged  map[string]bool // packs; true: some of its content has no replacement

	contentPacks map[string]bool
}

func placeOf(ref *messages.BlobRef) string { return ref.Pack + "\x00" + table.Hex(ref.Offset, 16) }

// Verify checks one backup, or without an id all of them. It reads their lists of files, checks that their packs exist,
// and reads a share of those, from 0 to 1. It names the files that are lost, and reports the damaged packs in the
// target, so that the next backup stores their content again.
func (r *Repository) Verify(ctx context.Context, id string, share float64) (Verified, error) {
	v := &verifying{damaged: map[string]bool{}, contentPacks: map[string]bool{}}
	all, err := v.open(ctx, r, id)
	if err != nil || len(all) == 0 {
		return v.Verified, err
	}
	if v.reported, err = r.noticed(ctx, damagedDir); err != nil {
		return v.Verified, err
	}
	leafPacks, malformed, err := v.collect(ctx, all)
	if err == nil {
		err = v.check(ctx, leafPacks, share)
	}
	// Only after damage are the backups walked again to name their lost files. malformed means that a leaf is
	// unreadable.
	if err == nil && (malformed || len(v.damaged) > 0) {
		all, err = v.forgetPruned(ctx, all)
	}
	for i := 0; i < len(all) && err == nil && (malformed || len(v.damaged) > 0); i++ {
		err = v.nameLost(ctx, all[i])
	}
	if err != nil {
		return v.Verified, err
	}
	if err = r.scratch.err(); err != nil {
		return v.Verified, err
	}
	news := &messages.PackList{}
	for _, pack := range slices.Sorted(maps.Keys(v.damaged)) {
		if !v.reported[pack] {
			news.Packs = append(news.Packs, pack)
		}
		// A pack with leaves counts as damaged only in the run that finds the damage. Each leaf has a second copy, and
		// later backups may never store that leaf again, so it would otherwise fail every run.
		if v.damaged[pack] && !(v.reported[pack] && leafPacks[pack]) {
			v.DamagedPacks = append(v.DamagedPacks, packsDir+"/"+pack)
		}
	}
	if len(news.Packs) > 0 {
		if err := r.put(ctx, damagedDir, newID(time.Now(), ""), news); err != nil {
			r.Note("the next backup will not replace the damaged packs unless you delete them: %v", err)
		}
	}
	return v.Verified, nil
}

func (v *verifying) open(ctx context.Context, r *Repository, id string) (all []*Backup, _ error) {
	manifests, damaged, err := r.Manifests(ctx)
	v.DamagedPacks = []string{}
	v.DamagedManifests = []string{}
	// In an empty target, Open returns the error that there is no backup.
	if err == nil && (id != "" || len(manifests)+len(damaged) == 0) {
		v.Backups = 1
		v.reader, err = r.Open(ctx, id, Scope{})
		return []*Backup{v.reader}, err
	}
	for i := 0; i < len(manifests) && err == nil; i++ {
		v.reader, err = r.open(manifests[i])
		all = append(all, v.reader)
	}
	v.Backups = len(all)
	v.DamagedManifests = append(v.DamagedManifests, damaged...)
	return all, err
}

// collect notes the place of each blob. It returns the packs with leaves, and whether a leaf is unreadable.
func (v *verifying) collect(ctx context.Context, all []*Backup) (leafPacks map[string]bool, malformed bool, _ error) {
	leafPacks = map[string]bool{}
	s := v.reader.scratch
	for _, b := range all {
		for _, leaf := range b.contents.Leaves {
			seen := false
			for _, ref := range leaf.Copies {
				seen = seen || s.get(placeKeys+placeOf(ref), nil)
				leafPacks[ref.Pack] = true
				s.set(placeKeys+placeOf(ref), ref)
			}
			// Backups share leaves, and this one was already read for another backup.
			if seen {
				continue
			}
			entries, err := b.readLeaf(ctx, leaf)
			if err != nil && !isDamage(err) {
				return nil, false, err
			}
			malformed = malformed || err != nil
			for _, e := range entries {
				for _, record := range e.GetFile().GetRecords() {
					s.set(placeKeys+placeOf(record.Blob), record.Blob)
					v.contentPacks[record.Blob.Pack] = true
				}
			}
		}
	}
	return leafPacks, malformed, nil
}

// check reads the blobs of the chosen packs, and all that may be missing.
func (v *verifying) check(ctx context.Context, leafPacks map[string]bool, share float64) error {
	b := v.reader
	packs, err := b.list(ctx, packsDir, packPattern)
	if err != nil {
		return err
	}
	// Packs with leaves and those with known damage are always read. The share applies to the packs with content.
	chosen := maps.Clone(leafPacks)
	maps.Copy(chosen, v.reported)
	names := slices.Collect(maps.Keys(v.contentPacks))
	for _, i := range rand.Perm(len(names))[:int(math.Ceil(share*float64(len(names))))] {
		chosen[names[i]] = true
	}
	for name := range chosen {
		b.Progress.Found(0, packs[name].Bytes)
	}
	produce := func(add func(*piece) error) error {
		return each(b.scratch, placeKeys, func(ref *messages.BlobRef) error {
			// In the other packs, the listing is enough to show that a blob is there. A missing pack has the size 0.
			if !chosen[ref.Pack] && ref.Offset+uint64(ref.Bytes) <= uint64(packs[ref.Pack].Bytes) {
				return nil
			}
			record := &messages.BackupFile_Record{Blob: ref}
			return add(&piece{record: record, saved: record})
		})
	}
	return pipeline(ctx, produce, b.readPieces, func(p *piece) error {
		ref := p.saved.Blob
		if p.err != nil {
			b.scratch.set(badKeys+placeOf(ref), ref)
		}
		// A changed record means that readPieces has used another copy. The pack is damaged, but nothing is lost.
		if p.err != nil || p.record != p.saved {
			v.damaged[ref.Pack] = v.damaged[ref.Pack] || p.err != nil
		}
		v.ReadBytes += int64(len(p.body))
		b.Progress.Moved(int64(ref.Bytes))
		return nil
	})
}

// forgetPruned returns the backups that still exist, and forgets the packs that only the others needed. Otherwise the
// deletions of a concurrent prune would count as damage.
func (v *verifying) forgetPruned(ctx context.Context, all []*Backup) ([]*Backup, error) {
	manifests, err := v.reader.list(ctx, backupsDir, idPattern)
	if err != nil {
		return nil, err
	}
	remaining := slices.DeleteFunc(all, func(b *Backup) bool { return manifests[b.Manifest.Id].Name == "" })
	if len(remaining) == v.Backups {
		return remaining, nil
	}
	if len(remaining) == 0 {
		return nil, model.Errorf(model.CodeNotFound, "", "a prune has removed the backup during its verification")
	}
	v.Backups = len(remaining)
	maps.DeleteFunc(v.damaged, func(pack string, _ bool) bool {
		return !slices.ContainsFunc(remaining, func(b *Backup) bool { return b.Manifest.Packs[pack] > 0 })
	})
	return remaining, nil
}

func (v *verifying) nameLost(ctx context.Context, b *Backup) error {
	lost, err := b.walk(ctx, Scope{}, func(e *messages.BackupEntry) error {
		for _, record := range e.GetFile().GetRecords() {
			if ref := record.Blob; v.damaged[ref.Pack] && b.scratch.get(badKeys+placeOf(ref), nil) {
				v.LostFiles++
				b.Note("backup %s: %s is lost: %v", b.Manifest.Id, describe(e), damage(packsDir+"/"+ref.Pack))
				break
			}
		}
		return nil
	})
	v.LostFiles += lost
	return err
}
