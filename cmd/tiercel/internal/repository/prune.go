package repository

import (
	"cmp"
	"context"
	"fmt"
	"maps"
	"path"
	"regexp"
	"slices"
	"strings"
	"time"

	"tiercel/cluster/model"
	"tiercel/cmd/tiercel/internal/target"
	"tiercel/messages"
)

// Policy says which backups a prune keeps. It applies to each series separately.
type Policy struct {
	Last   int           // the newest ones that are complete; at least one stays
	Within time.Duration // all that are younger
	// Exclusive promises that no backup runs. The prune then writes nothing, and so works on a full target.
	Exclusive bool
}

// Pruned is the outcome of Prune.
type Pruned struct {
	Kept       []string `json:"kept"`
	Removed    []string `json:"removed"`
	Packs      int      `json:"removed_packs"`
	FreedBytes int64    `json:"freed_bytes"`
	DryRun     bool     `json:"dry_run"`
}

// runningFor is how long after its last pack a backup without a manifest counts as running.
const runningFor = time.Hour

// leftPattern also matches what an interrupted write has left.
var leftPattern = regexp.MustCompile(strings.TrimSuffix(packPattern.String(), "$") + `(\.tmp)?$`)

// seriesOf is equal for backups that can replace each other.
func seriesOf(m *messages.BackupManifest) string { return fmt.Sprint(m.Scope, m.Tier3) }

// finishedAmong returns the ids in the names of packs whose backups have a manifest, or had one before a prune.
func finishedAmong[T any](packs map[string]T, all []*messages.BackupManifest) (ids []string) {
	unknown := map[string]bool{}
	for name := range packs {
		unknown[path.Dir(name)] = true
	}
	for _, m := range all {
		for _, id := range append([]string{m.Id}, m.Finished...) {
			if unknown[id] {
				ids, unknown[id] = append(ids, id), false
			}
		}
	}
	return ids
}

// expired returns the ids of the backups that a policy removes. One that is empty, or lacks files or packs, never
// counts, so it cannot displace a good one.
func (p Policy) expired(all []*messages.BackupManifest, usable map[string]target.Object, now time.Time) []string {
	ids, good := []string{}, map[string]int{}
	for _, m := range slices.Backward(all) {
		young := p.Within > 0 && now.Sub(time.UnixMilli(m.AtUnixMs)) <= p.Within
		if good[seriesOf(m)] >= max(p.Last, 1) && !young {
			ids = append(ids, m.Id)
		} else if m.Files > 0 && m.UnreadableFiles == 0 && hasPacks(m, usable) {
			good[seriesOf(m)]++
		}
	}
	return ids
}

// Prune removes old backups, and then the packs that no backup needs. It needs no key. It can be interrupted, and can
// run next to a backup; see commit.
func (r *Repository) Prune(ctx context.Context, policy Policy, dryRun bool) (Pruned, error) {
	out := Pruned{DryRun: dryRun}
	all, err := r.allManifests(ctx)
	if err != nil {
		return out, err
	}
	usable, err := r.usablePacks(ctx, damagedDir, condemnedDir)
	if err != nil {
		return out, err
	}
	intact, err := r.Intact(ctx)
	if err != nil {
		return out, err
	}
	out.Removed = policy.expired(all, usable, time.Now())
	garbage, err := r.finishedPacks(ctx, all, policy.Exclusive)
	if err != nil {
		return out, err
	}
	all = slices.DeleteFunc(all, func(m *messages.BackupManifest) bool { return slices.Contains(out.Removed, m.Id) })
	for _, m := range all {
		out.Kept = append(out.Kept, m.Id)
		if m.UnreadableFiles > 0 && m == all[len(all)-1] {
			r.Note("warning: the backup %s lacks unreadable files, so it replaces no older one; "+
				"restore or delete those files in the cluster", m.Id)
		}
		if !intact(m) {
			r.Note("warning: the backup %s has damaged packs, so all newer packs stay: they may replace those. "+
				"To give it up, delete %s/%[1]s", m.Id, backupsDir)
			maps.DeleteFunc(garbage, func(name string, _ []target.Object) bool { return name > m.Id })
		}
	}
	spare(garbage, all)
	if !dryRun {
		err = r.remove(ctx, out.Removed, garbage, policy.Exclusive)
	}
	for _, objects := range garbage {
		out.Packs++
		for _, o := range objects {
			out.FreedBytes += o.Bytes
		}
	}
	return out, err
}

// allManifests fails unless it knows what each backup needs.
func (r *Repository) allManifests(ctx context.Context) ([]*messages.BackupManifest, error) {
	all, damaged, err := r.Manifests(ctx)
	switch {
	case err != nil:
	case len(damaged) > 0:
		err = model.Errorf(model.CodeCorrupt, "", "%s/%s in %s is %s, so it is unknown which packs it needs; "+
			"repair or delete that object, and prune again", backupsDir, damaged[0], r.Name, r.Rejection())
	case len(all) == 0:
		err = model.Errorf(model.CodeNotFound, "", "%s has no backup", r.Name)
	}
	return all, err
}

// finishedPacks returns the objects of each pack, except for backups that are running or can still be continued.
func (r *Repository) finishedPacks(
	ctx context.Context, all []*messages.BackupManifest, exclusive bool,
) (map[string][]target.Object, error) {
	packs, active := map[string][]target.Object{}, map[string]bool{}
	for _, dir := range []string{indexDir, packsDir} {
		objects, err := r.list(ctx, dir, leftPattern)
		if err != nil {
			return nil, err
		}
		for name, o := range objects {
			name, id := strings.TrimSuffix(name, target.Unfinished), path.Dir(name)
			packs[name] = append(packs[name], o)
			active[id] = active[id] || id > all[len(all)-1].Id || !exclusive && time.Since(o.Modified) < runningFor
		}
	}
	for _, id := range finishedAmong(packs, all) {
		delete(active, id)
	}
	condemned, err := r.noticed(ctx, condemnedDir) // by a prune that was interrupted
	maps.DeleteFunc(packs, func(name string, _ []target.Object) bool {
		return active[path.Dir(name)] && !condemned[name]
	})
	return packs, err
}

func spare(garbage map[string][]target.Object, needing []*messages.BackupManifest) {
	for _, m := range needing {
		for name := range m.Packs {
			delete(garbage, name)
		}
	}
}

// remove deletes manifests, and then those of some packs that no manifest needs by then.
func (r *Repository) remove(
	ctx context.Context, ids []string, garbage map[string][]target.Object, exclusive bool,
) error {
	for _, id := range slices.Backward(ids) { // an older backup may need the replacements that a newer one has stored
		if err := r.delete(ctx, backupsDir+"/"+id); err != nil {
			return err
		}
	}
	if len(garbage) == 0 {
		return r.removeLists(ctx)
	}
	list := newID(time.Now(), "")
	if !exclusive {
		err := r.put(ctx, condemnedDir, list, &messages.PackList{Packs: slices.Sorted(maps.Keys(garbage))})
		if err != nil {
			return fmt.Errorf("%w. If the target is full, stop all backups to it and add --exclusive", err)
		}
	}
	all, err := r.allManifests(ctx)
	if err != nil {
		return err
	}
	spare(garbage, all)
	r.Progress.Found(int64(len(garbage)), 0)
	for _, objects := range garbage {
		for _, o := range objects {
			if err := r.delete(ctx, o.Name); err != nil {
				return err
			}
		}
		r.Progress.Done()
	}
	return cmp.Or(r.delete(ctx, condemnedDir+"/"+list), r.removeLists(ctx))
}

// removeLists deletes the lists of packs that are all gone.
func (r *Repository) removeLists(ctx context.Context) error {
	for _, dir := range []string{damagedDir, condemnedDir} {
		lists, err := r.list(ctx, dir, idPattern)
		var packs map[string]target.Object
		if len(lists) > 0 {
			packs, err = r.list(ctx, packsDir, packPattern)
		}
		for _, o := range lists {
			list, exists := &messages.PackList{}, func(name string) bool { return packs[name].Name != "" }
			if err == nil && r.get(ctx, o, list) == nil && !slices.ContainsFunc(list.Packs, exists) {
				err = r.delete(ctx, o.Name)
			}
		}
		if err != nil {
			return err
		}
	}
	return nil
}

func (r *Repository) delete(ctx context.Context, name string) error {
	if err := r.Target.Delete(ctx, name); err != nil {
		return fmt.Errorf("cannot delete %s from %s: %w", name, r.Name, err)
	}
	return nil
}
