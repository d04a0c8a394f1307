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
	// Exclusive promises that no other command runs. The prune then writes nothing, and so works on a full target.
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

// trustClockFor is how long after the newest backup a prune counts ages by its own clock.
const trustClockFor = 48 * time.Hour

// maxDamagedBlobs limits the ids that a prune keeps in memory.
const maxDamagedBlobs = 1 << 20

// leftPattern also matches what an interrupted write has left.
var leftPattern = regexp.MustCompile(strings.TrimSuffix(packPattern.String(), "$") + `(\.tmp)?$`)

// seriesOf is equal for backups that can replace each other.
func seriesOf(m *messages.BackupManifest) string { return fmt.Sprint(m.ClusterId, m.Scope, m.Tier3) }

// finishedAmong returns the ids in the names of packs whose backups have a manifest, or had one before a prune.
func finishedAmong[T any](packs map[string]T, all []*messages.BackupManifest) (ids []string) {
	unknown := map[string]bool{}
	for name := range packs {
		unknown[path.Dir(name)] = true
	}
	for _, m := range all {
		for _, id := range append([]string{m.Id}, m.Finished...) {
			if unknown[id] {
				ids = append(ids, id)
				unknown[id] = false
			}
		}
	}
	return ids
}

// referenceTime returns the time from which a policy counts ages. A clock that is far ahead must not make all backups
// look old. That cannot be told from a pause of the backups, so in both cases the newest backup sets the time.
func referenceTime(all []*messages.BackupManifest, now time.Time) time.Time {
	var newest int64
	for _, m := range all {
		newest = max(newest, m.AtUnixMs)
	}
	if at := time.UnixMilli(newest); now.Sub(at) > trustClockFor {
		return at
	}
	return now
}

// expired returns the ids of the backups that a policy removes. One that is empty, or lacks files or packs, never
// counts, so it cannot displace a good one.
func (p Policy) expired(all []*messages.BackupManifest, usable map[string]target.Object, now time.Time) []string {
	now = referenceTime(all, now)
	ids := []string{}
	good := map[string]int{}
	for _, m := range slices.Backward(all) {
		young := p.Within > 0 && now.Sub(time.UnixMilli(m.AtUnixMs)) <= p.Within
		// good counts the newer backups of the series that are complete.
		if good[seriesOf(m)] >= max(p.Last, 1) && !young {
			ids = append(ids, m.Id)
		} else if m.Files > 0 && m.UnreadableFiles == 0 && hasPacks(m, usable) {
			good[seriesOf(m)]++
		}
	}
	return ids
}

// Prune removes old backups, and then the packs that no backup needs. It needs no key. It can be interrupted, and can
// run next to a backup (see commit) and next to a reader (see lease.go).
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
	out.Removed = policy.expired(all, usable, time.Now())
	if !policy.Exclusive {
		if out.Removed, err = r.withoutLeased(ctx, out.Removed); err != nil {
			return out, err
		}
	}
	// garbage begins as all packs of backups that have ended. spare and spareCopies take out those that must stay.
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
	}
	spare(garbage, all)
	if err := r.spareCopies(ctx, garbage, all); err != nil {
		return out, err
	}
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

// withoutLeased returns the ids of those backups that no command is reading.
func (r *Repository) withoutLeased(ctx context.Context, ids []string) ([]string, error) {
	leased, _, err := r.leases(ctx)
	return slices.DeleteFunc(ids, func(id string) bool {
		if leased[id] != "" {
			r.Note("the backup %s stays, because a restore or an extraction is reading it; if that has ended, "+
				"delete %s", id, leased[id])
		}
		return leased[id] != ""
	}), err
}

// spareCopies removes the packs from garbage that have a copy of a blob whose own pack is damaged or missing, and that
// a kept backup needs. Readers use such copies; see readPieces.
func (r *Repository) spareCopies(
	ctx context.Context, garbage map[string][]target.Object, kept []*messages.BackupManifest,
) error {
	// condemnedDir is left out here: a condemned pack that still exists is readable.
	intact, err := r.usablePacks(ctx, damagedDir)
	if err != nil {
		return err
	}
	damaged := map[string]bool{}
	for _, m := range kept {
		for name, bytes := range m.Packs {
			if _, found := intact[name]; !found && bytes > 0 {
				damaged[name] = true
			}
		}
		if !hasPacks(m, intact) {
			r.Note("warning: the backup %s has damaged packs, so the packs that may replace those stay. "+
				"To give it up, delete %s/%[1]s", m.Id, backupsDir)
		}
	}
	if len(damaged) == 0 || len(garbage) == 0 {
		return nil
	}
	wanted := map[string]bool{}
	indexed := 0
	if err := r.readIndexes(ctx, slices.Collect(maps.Keys(damaged)), func(_ string, index *messages.PackIndex) {
		if len(wanted) > maxDamagedBlobs {
			return
		}
		indexed++
		for _, item := range index.Items {
			wanted[string(item.Blob.GetId())] = true
		}
	}); err != nil {
		return err
	}
	// The blobs of a damaged pack are unknown if its index is lost, too, or if there are too many of them.
	if indexed < len(damaged) { // any pack may have a copy
		clear(garbage)
		return nil
	}
	isCopy := func(item *messages.PackIndex_Item) bool {
		return item.Blob.GetBytes() > 0 && wanted[string(item.Blob.Id)]
	}
	return r.readIndexes(ctx, slices.Collect(maps.Keys(garbage)), func(name string, index *messages.PackIndex) {
		if slices.ContainsFunc(index.Items, isCopy) {
			delete(garbage, name)
		}
	})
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
	packs := map[string][]target.Object{}
	active := map[string]bool{}
	for _, dir := range []string{indexDir, packsDir} {
		objects, err := r.list(ctx, dir, leftPattern)
		if err != nil {
			return nil, err
		}
		for name, o := range objects {
			id := path.Dir(name)
			name := strings.TrimSuffix(name, target.Unfinished)
			packs[name] = append(packs[name], o)
			// A backup that is newer than all manifests may be running, or be continued by the next one. An older one
			// may still be running if it has written recently.
			active[id] = active[id] || id > all[len(all)-1].Id || (!exclusive && time.Since(o.Modified) < runningFor)
		}
	}
	// A backup that has had a manifest has ended, however recent its packs are.
	for _, id := range finishedAmong(packs, all) {
		delete(active, id)
	}
	condemned, err := r.noticed(ctx, condemnedDir) // by a prune that was interrupted
	maps.DeleteFunc(packs, func(name string, _ []target.Object) bool {
		return active[path.Dir(name)] && !condemned[name]
	})
	return packs, err
}

// spare removes the packs that some backups need from garbage.
func spare(garbage map[string][]target.Object, needing []*messages.BackupManifest) {
	for _, m := range needing {
		for name := range m.Packs {
			delete(garbage, name)
		}
	}
}

// remove deletes the manifests with the ids, and then the packs in garbage. Packs that turn out to be needed stay, and
// are removed from garbage.
func (r *Repository) remove(
	ctx context.Context, ids []string, garbage map[string][]target.Object, exclusive bool,
) error {
	for _, id := range slices.Backward(ids) { // an older backup may need the replacements that a newer one has stored
		if err := r.delete(ctx, backupsDir+"/"+id); err != nil {
			return err
		}
	}
	// The leases are listed after the manifests are deleted. A reader that starts later finds no manifest, and fails
	// (see lease.go).
	if err := r.spareForLateReaders(ctx, garbage, exclusive); err != nil {
		return err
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
	// The manifests are read again after the list is written. A backup that has finished meanwhile shows up here, and
	// one that finishes later sees the list and fails (see commit).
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
	deleteErr := r.delete(ctx, condemnedDir+"/"+list)
	listsErr := r.removeLists(ctx)
	return cmp.Or(deleteErr, listsErr)
}

// spareForLateReaders clears garbage if a command is reading a backup whose manifest is gone, because it is no longer
// known which packs that needs. It also deletes the leases that have expired.
func (r *Repository) spareForLateReaders(
	ctx context.Context, garbage map[string][]target.Object, exclusive bool,
) error {
	leased, expired, err := r.leases(ctx)
	if err != nil {
		return err
	}
	for _, o := range expired {
		if err := r.delete(ctx, o.Name); err != nil {
			return err
		}
	}
	if len(leased) == 0 || exclusive {
		return nil
	}
	manifests, err := r.list(ctx, backupsDir, idPattern)
	if err != nil {
		return err
	}
	for id, lease := range leased {
		if _, exists := manifests[id]; !exists && len(garbage) > 0 {
			r.Note("no space is freed, because a command is still reading the removed backup %s; prune again "+
				"later, or delete %s if that command has ended", id, lease)
			clear(garbage)
		}
	}
	return nil
}

// removeLists deletes each list of damaged or condemned packs whose packs are all gone.
func (r *Repository) removeLists(ctx context.Context) error {
	for _, dir := range []string{damagedDir, condemnedDir} {
		lists, err := r.list(ctx, dir, idPattern)
		var packs map[string]target.Object
		if len(lists) > 0 {
			packs, err = r.list(ctx, packsDir, packPattern)
		}
		for _, o := range lists {
			list := &messages.PackList{}
			exists := func(name string) bool { return packs[name].Name != "" }
			// A list that cannot be read stays, because its packs are unknown.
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
