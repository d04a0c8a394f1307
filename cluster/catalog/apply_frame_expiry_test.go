package catalog_test

import (
	"cmp"
	"maps"
	"slices"
	"strings"

	"tiercel/cluster/catalog/namespace"
	"tiercel/cluster/lifecycle"
	"tiercel/cluster/model"
	"tiercel/cluster/release"
	"tiercel/messages"
)

// Expire and Evict name no files. They may change a row only if the stored rules of its tenant call for that.

// eachChangedFile calls fn for each file row that the command has changed or removed, with its tenant's rules.
func (f *frame) eachChangedFile(fn func(tree, lifecycle.Rules, lifecycle.File)) {
	f.may("x", "totals reported reported_ms")
	rules := map[string]lifecycle.Rules{}
	rows := rowsBefore[*messages.LifecycleRule](f, "o/")
	for _, key := range slices.Sorted(maps.Keys(rows)) {
		tenant, _, _ := strings.Cut(key, "\x00")
		rules[tenant] = append(rules[tenant], rows[key])
	}
	for name, change := range f.changes {
		if row, isFile := change.before.(*messages.FileRow); isFile {
			key, _, _ := strings.Cut(name[len("f/"):], "\x01")
			tenant, path := namespace.SplitFileKey(key)
			rule, _ := f.tree(tenant).rules(path)
			fn(f.tree(tenant), rules[tenant],
				lifecycle.File{Path: path, Row: row, BornMs: int64(row.AgesFromMs), Versioned: rule != nil})
		}
	}
}

// evict may delete the evictable files that have content on a named worker.
func (f *frame) evict(m *messages.Evict) {
	f.eachChangedFile(func(t tree, rules lifecycle.Rules, file lifecycle.File) {
		for _, x := range withContent(file.Row, f.valueBefore).Extents {
			f.may(volumeKey(x.Volume), "evicted_at")
			for _, need := range m.Needs {
				if rules.Plan(file, 0).EvictRank != 0 && !model.InStaging(file.Path) &&
					f.volume(x.Volume).MemberOn(need.Node) != nil {
					t.delete(file.Path)
				}
			}
		}
	})
}

// expire may remove the files, pins and tombstones that are due.
func (f *frame) expire() {
	f.may("x", "cursor unlinked scanned")
	for _, schedule := range []string{"d/", "k/", "z/"} {
		f.mayBelow(schedule, "*")
	}
	for _, pin := range f.cluster().Pins {
		f.mayIf(pin.ExpiresAtMs <= f.runningMs(), "c", "expired_snapshot", elementFields("pins", pin.Id, "-"))
	}
	f.expireLinkRows()
	f.eachChangedFile(tree.expireFile)
}

func (t tree) expireFile(rules lifecycle.Rules, file lifecycle.File) {
	path, row, uploadSeconds := file.Path, file.Row, t.cluster().Settings.GetUploadExpirySeconds()
	if place, ok := release.Parse(path); ok {
		t.expireRelease(place, rules.For(place.Directory).KeepReleases)
		return
	}
	at, record := rules.Plan(file, uploadSeconds).RemoveAt, ""
	if rest, isPart := strings.CutPrefix(path, model.PartsDir); isPart {
		id, _, _ := strings.Cut(rest, "/")
		record = model.UploadsDir + id
	} else if model.InStaging(path) {
		staged := strings.Replace(path, model.StagingRecordsDir, "/", 1) + "/"
		at, record = 0, release.StagingRecord(release.StagingDir(staged))
		if idle := cmp.Or(rules.For(staged).AbortSeconds, uploadSeconds); idle != 0 {
			at = row.AgesFromMs + 1000*idle
		}
	}
	if _, waits := t.ix.rows[t.key("f/", record)]; waits || at == 0 || at > t.runningMs() {
		return
	}
	if row.Old() {
		t.editVersion(path, row, "- lock.ends_ms")
	} else {
		t.delete(path)
	}
	t.addGaps()
}
