package catalog_test

import (
	"bytes"
	"cmp"
	"maps"
	"slices"
	"strings"

	"google.golang.org/protobuf/proto"

	"tiercel/cluster/link"
	"tiercel/cluster/lock"
	"tiercel/cluster/model"
	"tiercel/messages"
)

// tree is the part of a frame that concerns the files and rules of one tenant. It reads the state before the command.
type tree struct {
	*frame
	tenant string
}

// tree allows changes of a tenant's usage, clock and derived rows. Verify compares those with the files.
func (f *frame) tree(tenant string) tree {
	t := tree{f, tenant}
	if f.ranges[t.key("z/f/", "")] != nil {
		return t
	}
	f.mayBelow(t.key("z/f/", ""), "+ value")
	f.mayBelow(t.key("z/S/", ""), "+ value")
	f.mayBelow(t.key("z/N/", ""), "+ value")
	f.mayBelow(t.key("z/U/", ""), "+ value")
	f.may("t/"+tenant, "used_bytes files version_clock.newest_stamp version_clock.edited_at", clockReading)
	f.may("h/"+tenant, "spans.+")
	f.mayBelow("M/", "*")
	for name := range f.changes {
		f.mayIf(name[0] == 'G' && name[len("G/")+16:] == tenant, name, "+ - rows")
		f.mayIf(strings.Contains("dkn", name[:1]) && strings.Contains(name, t.key("/", "")), name, "*")
	}
	return t
}

func (t tree) key(table, path string) string {
	if table == "f/" {
		return pathKey(t.tenant, path)
	}
	return table + t.tenant + "\x00" + path
}

func (t tree) current(path string) *messages.FileRow {
	return rowBefore[*messages.FileRow](t.frame, t.key("f/", path))
}

// history returns the versions and delete markers of a path, newest first.
func (t tree) history(path string) []*messages.FileRow {
	rows := slices.Collect(maps.Values(t.below("~" + path + "\x01")))
	if row := t.current(path); row != nil {
		rows = append(rows, row)
	}
	slices.SortFunc(rows, func(a, b *messages.FileRow) int { return cmp.Compare(b.VersionID(), a.VersionID()) })
	return rows
}

func (t tree) version(path string, id uint64) *messages.FileRow {
	for _, row := range t.history(path) {
		if id == row.VersionID() || id == row.Version || (id == 0 && !row.Old()) ||
			(id == model.NullVersion && !row.Versioned) {
			return row
		}
	}
	return nil
}

func (t tree) below(prefix string) map[string]*messages.FileRow {
	return rowsBefore[*messages.FileRow](t.frame, t.key("f/", prefix))
}

// rules returns the versioning rule and the lock rule of a path. Either may be nil.
func (t tree) rules(path string) (rule *messages.VersioningRow, locks *messages.LockRule) {
	for i := range path {
		if path[i] == '/' && !model.InRecordsDir(path) && model.StagingOf(path) == "" {
			rule = cmp.Or(rowBefore[*messages.VersioningRow](t.frame, t.key("p/", path[:i+1])), rule)
			locks = cmp.Or(rule.GetLock(), locks)
		}
	}
	return rule, locks
}

// requestedLock returns the lock of a write. That of a link is at least the default of the deepest rule of an admin.
func (t tree) requestedLock(file *messages.FileAttributes) *messages.ObjectLock {
	var guard *messages.LockRule
	for i := range file.Path {
		if dir := file.Path[:i+1]; file.LinkStamp != nil &&
			rowBefore[*messages.VersioningRow](t.frame, t.key("p/", dir)).GetByAdmin() {
			_, guard = t.rules(dir)
		}
	}
	return lock.AtLeast(guard, file.Lock, lock.Now{UnixMs: t.cmd.ProposedUnixMs, RunningMs: t.runningMs()})
}

// editVersion allows changes of one version, which may be nil.
func (t tree) editVersion(path string, row *messages.FileRow, fields ...string) {
	if row != nil {
		t.may(rowName(t.key("f/", path), row), fields...)
	}
}

func (t tree) edit(path string, fields ...string) { t.editVersion(path, t.current(path), fields...) }

func (t tree) removeBelow(dir string) {
	for name := range t.below(dir) {
		t.edit(dir+name, "-")
	}
}

// amend is editVersion for a change that links replicate.
func (t tree) amend(path string, id uint64, fields string) {
	row := t.version(path, id)
	t.editVersion(path, row, fields)
	if !row.Old() && t.replicate(path) {
		t.edit(path, restamped(row))
	}
}

// restamped returns the fields of a new link stamp for the same content.
func restamped(row *messages.FileRow) string {
	if row.GetLinkStamp().GetContent() == 0 {
		return "link_stamp"
	}
	return strings.Join(within("link_stamp", strings.Fields("link epoch time_us origin seen published")), " ")
}

// displace allows the current file to become an old version. Only a null version may be removed, and only where
// versioning is not enabled.
func (t tree) displace(path string) {
	t.replicate(path)
	rule, _ := t.rules(path)
	if rule == nil {
		t.edit(path, "-")
		return
	}
	t.edit(path, "replaced_stamp ages_from_ms")
	if rule.State == suspended {
		t.editVersion(path, t.version(path, model.NullVersion), "-")
	}
}

// store allows a row at a path that equals want, except in some fields. It renews the path's upload or staging record.
func (t tree) store(path string, want *messages.FileRow, except ...string) {
	key := t.key("f/", path)
	t.copies[key] = append(t.copies[key], rowCopy{want, append(splitFields(except), "date")}) // see dateViolations
	t.renewStaging(path)
}

func (t tree) renewStaging(path string) {
	t.may(t.key("S/", model.StagingOf(path)), "active_ms")
}

// addVersion allows a new version that is a private copy of source.
func (t tree) addVersion(path string, source *messages.FileRow, requested *messages.ObjectLock, except ...string) {
	source = proto.CloneOf(source)
	source.Public, source.ReplayOf, source.Origin = false, 0, nil
	t.addWritten(path, source, requested, except...)
}

// addWritten allows a new version that has all fields of source, apart from its place in the history and its lock.
func (t tree) addWritten(path string, source *messages.FileRow, requested *messages.ObjectLock, except ...string) {
	t.displace(path)
	rule, locks := t.rules(path)
	want := proto.CloneOf(source)
	t.setVersion(want)
	want.Versioned, want.AgesFromMs = rule.GetState() == enabled, t.runningMs()
	want.FirstVersion, want.RestoredFrom, want.ReplacedStamp = 0, 0, 0
	if !want.DeleteMarker {
		want.Lock = lock.New(locks, requested, lock.Now{UnixMs: t.cmd.ProposedUnixMs, RunningMs: t.runningMs()})
	}
	t.store(path, want, append(except, "stored_stamp")...)
}

func (t tree) delete(path string) {
	t.addVersion(path, &messages.FileRow{DeleteMarker: true}, nil, "tier modified_unix_ms")
}

func (t tree) move(from, to string) {
	t.addVersion(to, t.current(from), nil, "charged_meta_bytes origin", restamped(t.current(from)))
	t.delete(from)
}

func (t tree) restore(path string, id uint64) {
	if row := t.version(path, id); row.Old() {
		t.addVersion(path, row, nil, "restored_from modified_unix_ms charged_meta_bytes", restamped(row))
	}
}

// deleteVersion may remove one version. If that is the newest, the next one may become current.
func (t tree) deleteVersion(m *messages.ChangeVersion) {
	row, all := t.version(m.Path, m.VersionId), t.history(m.Path)
	t.editVersion(m.Path, row, "-")
	t.addGaps()
	if row.Version == all[0].Version {
		t.replicate(m.Path)
		if len(all) > 1 && !all[1].DeleteMarker {
			t.editVersion(m.Path, all[1], "version logged_at first_version replaced_stamp ages_from_ms date",
				restamped(all[1]))
			if t.dropsACL(m.Path) {
				t.editVersion(m.Path, all[1], "public")
			}
		}
	}
}

// addGaps allows changes of the gaps in the tenant's history, provided that they still cover the earlier ones.
func (t tree) addGaps() {
	key := "h/" + t.tenant
	if t.changes[key] == nil || slices.Contains(t.allowed[key], "gaps") {
		return
	}
	gaps := t.changes[key].after.(*messages.ExpiredRow).Gaps
	for _, old := range t.changes[key].before.(*messages.ExpiredRow).Gaps {
		if !slices.ContainsFunc(gaps, func(g *messages.ExpiredRow_Gap) bool {
			return bytes.HasPrefix(old.Prefix, g.Prefix) && g.FromStamp <= old.FromStamp &&
				g.BeforeStamp >= old.BeforeStamp
		}) {
			return
		}
	}
	t.may(key, "gaps")
}

// write allows a file with these attributes and the extents of content. It allows nothing and returns false if the
// command repeats an idempotency key.
func (f *frame) write(file *messages.FileAttributes, content *messages.FileRow) bool {
	t, key := f.tree(file.Tenant), f.cmd.IdempotencyKey
	if file.Part != nil {
		t.writePart(file.Part)
		return true
	}
	if key != "" && !t.rememberKey(key) {
		return false
	}
	f.mayBelow("m/"+hex16(f.index), "+")
	old := t.current(file.Path)
	same := file.Conditions.GetSameContent() ||
		(link.SameVersion(old, file.LinkStamp, file.ModifiedUnixMs) && old.Lock == nil &&
			(old.Digests.GetSha256() == nil || string(old.Digests.Sha256) == string(file.Digests.GetSha256())))
	t.writeRow(file, content, same && old != nil && old.SizeBytes == file.SizeBytes && old.Crc32C == file.Crc32C)
	if l, ok := t.linkOver(file.Path); ok && file.LinkStamp != nil {
		l.receive(file.Path)
	}
	return true
}

// writeRow allows a new version, or with inPlace a change of tier, which keeps all that the attributes do not name.
// The fields in free may have any value.
func (t tree) writeRow(file *messages.FileAttributes, content *messages.FileRow, inPlace bool, free ...string) {
	want, except := &messages.FileRow{
		ModifiedUnixMs: cmp.Or(file.ModifiedUnixMs, t.cmd.ProposedUnixMs), Digests: file.Digests,
		ReplayOf: file.ReplayOf,
	}, strings.Join(append(free, ownCharge), " ")
	if inPlace {
		want = t.current(file.Path)
	}
	want.SizeBytes, want.Crc32C, want.Tier, want.TierAsked = file.SizeBytes, file.Crc32C, file.Tier, file.TierAsked
	want.ContentType, want.Encryption = file.ContentType, file.Encryption
	if content.GetVersion() != 0 { // it shares the records of that row
		want.Encryption = content.Encryption
	}
	want.Extents, want.Manifest, want.ManifestExtents = content.GetExtents(), content.GetManifest(), 0
	want.SharedCharge = 0
	if source := t.cmd.GetPutFile().GetShares().GetPath(); model.StagingOf(file.Path) != "" && source != file.Path {
		want.SharedCharge = content.GetSharedCharge()
		if want.SharedCharge == 0 && model.InPrivateStaging(source) {
			t.shareFile(source)
			except += " " + sharedCharge
		}
	}
	if !inPlace || file.LinkStamp != nil {
		want.Meta, want.LinkStamp, want.Public = file.Meta, file.LinkStamp, file.Public && !t.dropsACL(file.Path)
	}
	if t.replicate(file.Path) && file.LinkStamp == nil {
		except += " " + restamped(want)
	}
	if !inPlace {
		t.addWritten(file.Path, want, t.requestedLock(file), except)
		return
	}
	rule, locks := t.rules(file.Path)
	if file.Lock != nil && locks != nil {
		want.Lock = lock.Merge(want.Lock, file.Lock, lock.Now{UnixMs: t.cmd.ProposedUnixMs, RunningMs: t.runningMs()})
	}
	want.FirstVersion = want.VersionID()
	t.setVersion(want)
	if rule == nil {
		t.edit(file.Path, "-")
		want.Versioned, want.StoredStamp, want.RestoredFrom = false, 0, 0
	}
	t.store(file.Path, want, except)
}

// rememberKey may add an idempotency key, and evict the oldest of its owner or queue while that is at its limit. It
// returns false if the key is known.
func (t tree) rememberKey(key string) bool {
	queue, item := t.key("i/", "p"), uint32(0)
	if strings.HasPrefix(key, model.BatchKeyMark) {
		queue, key, item = t.key("i/", "b"), key[:len(key)-1], uint32(key[len(key)-1])
	}
	rows, held := rowsBefore[*messages.IdempotencyRow](t.frame, queue), 0
	owned, owner := map[string]int{}, func(key string) string { return key[:strings.LastIndex(key, " ")+1] }
	for name, row := range rows {
		held += len(row.Writes)
		owned[owner(row.Key)] += len(row.Writes)
		if row.Key != key {
			continue
		}
		if slices.ContainsFunc(row.Writes, func(w *messages.IdempotencyRow_Write) bool { return w.Item == item }) {
			return false
		}
		t.may(queue+name, "writes")
	}
	t.may("t/"+t.tenant, "idempotency_keys batch_keys")
	t.may(queue+hex16(t.index), "+")
	most := int(t.cluster().IdempotencyKeysPerTenant)
	for _, name := range slices.Sorted(maps.Keys(rows)) {
		row := rows[name]
		if held >= 2*most || (owner(row.Key) == owner(key) && owned[owner(key)] >= most) {
			t.may(queue+name, "-")
		}
		held -= len(row.Writes)
		owned[owner(row.Key)] -= len(row.Writes)
	}
	return true
}

func (t tree) setVersioning(m *messages.SetVersioning) {
	rule, keep := t.key("p/", m.Prefix), t.key("o/", m.Prefix)
	t.mayIf(m.SetKeep, keep, "+ keep_versions_seconds author")
	t.mayIf(m.SetKeep && m.KeepSeconds == 0, keep, "keep_newest_versions")
	if m.State != off {
		t.may(rule, "+ state")
		t.mayIf(m.ByAdmin || rowBefore[*messages.VersioningRow](t.frame, rule).GetState() != m.State, rule, "by_admin")
		t.mayIf(rowBefore[*messages.VersioningRow](t.frame, rule).GetState() != enabled, rule, "complete_stamp")
		t.mayIf(m.Lock != nil, rule, "lock")
		return
	}
	t.may(rule, "-")
	above, _ := t.rules(strings.TrimSuffix(m.Prefix, "/"))
	t.may(t.key("p/", above.GetPrefix()), "complete_stamp")
	if rest := rowBefore[*messages.LifecycleRule](t.frame, keep); rest != nil && len(rest.Source) == 0 {
		rest.Prefix, rest.KeepVersionsSeconds, rest.KeepNewestVersions, rest.Author = "", nil, 0, nil
		t.may(keep, "keep_versions_seconds keep_newest_versions author")
		t.mayIf(proto.Size(rest) == 0, keep, "-")
	}
}
