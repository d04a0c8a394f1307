package catalog_test

import (
	"cmp"
	"maps"
	"slices"
	"strings"

	"tiercel/cluster/catalog/namespace"
	"tiercel/cluster/lifecycle"
	"tiercel/cluster/model"
	"tiercel/messages"
)

// Expire and Evict name no files. They may change a row only if the stored rules of its tenant call for that.

func (f *frame) rulesByTenant() map[string]lifecycle.Rules {
	rules := map[string]lifecycle.Rules{}
	rows := rowsBefore[*messages.LifecycleRule](f, "o/")
	for _, key := range slices.Sorted(maps.Keys(rows)) {
		tenant, _, _ := strings.Cut(key, "\x00")
		rules[tenant] = append(rules[tenant], rows[key])
	}
	return rules
}

// eachChangedFile calls fn for each file row that the command has changed or removed, with its tenant's rules.
func (f *frame) eachChangedFile(fn func(tree, lifecycle.Rules, lifecycle.File)) {
	f.may("x", "totals reported reported_ms")
	rules := f.rulesByTenant()
	for name, change := range f.changes {
		if row, isFile := change.before.(*messages.FileRow); isFile && name[0] == 'f' {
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
				if rules.Plan(file).EvictRank != 0 && model.StagingOf(file.Path) == "" &&
					f.volume(x.Volume).MemberOn(need.Disk) != nil {
					t.edit(file.Path, "-")
					if l, linked := t.linkOver(file.Path); linked {
						l.may(l.root+"d"+file.Path, "+")
					}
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
	f.expireStagings()
	f.expireUploads()
	f.expireTerms()
	f.expireAccess()
	f.expireReleases()
	f.eachChangedFile(tree.expireFile)
}

func (t tree) expireFile(rules lifecycle.Rules, file lifecycle.File) {
	path, row := file.Path, file.Row
	if namespace.SpaceOf(path) != "" {
		return
	}
	if at := rules.Plan(file).RemoveAt; at == 0 || at > t.runningMs() {
		return
	}
	if row.Old() {
		t.editVersion(path, row, "- lock.ends_ms")
	} else {
		t.delete(path)
	}
	t.addGaps()
}

// expireStagings may end the staging areas that are idle, and empty those that have ended.
func (f *frame) expireStagings() {
	for name, row := range rowsBefore[*messages.StagingRow](f, "S/") {
		tenant, area, _ := strings.Cut(name, "\x00")
		idle, dir := f.cluster().Settings.GetUploadExpirySeconds(), model.Destination(area)
		for i := range len(dir) + 1 {
			rule := rowBefore[*messages.LifecycleRule](f, "o/"+tenant+"\x00"+dir[:i])
			idle = cmp.Or(rule.GetAbortUploadsAfterSeconds(), idle)
		}
		if row.State == messages.StagingRow_ENDED ||
			(row.State == messages.StagingRow_OPEN && idle != 0 && row.ActiveMs+1000*idle <= f.runningMs()) {
			f.tree(tenant).endStaging(area)
		}
	}
}

// endStaging may remove a staging area and its files. It allows nothing for another directory.
func (t tree) endStaging(area string) {
	if area != "" && model.StagingOf(area) == area {
		t.may(t.key("S/", area), "- state active_ms")
		for name, row := range rowsBefore[*messages.MultipartRow](t.frame, t.key("U/", "")) {
			if model.StagingOf(row.Path) == area {
				t.endUploads(name)
			}
		}
		t.removeBelow(area)
	}
}
