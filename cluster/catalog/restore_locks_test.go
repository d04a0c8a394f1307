package catalog_test

import (
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"tiercel/cluster/catalog/guard"
	"tiercel/cluster/catalog/table"
	"tiercel/cluster/model"
	"tiercel/messages"
)

func savedDefault(prefix string, seconds uint64) *messages.BackupEntry {
	return &messages.BackupEntry{Tenant: "default", Path: prefix, Kind: &messages.BackupEntry_Versioning{
		Versioning: &messages.VersioningRow{
			Prefix: prefix, State: enabled, Lock: &messages.LockRule{Mode: uint32(model.Compliance), Seconds: seconds},
		},
	}}
}

func TestRestore_AppliesOnlyADefaultRetentionThatWasThereBefore(t *testing.T) {
	const saved, live = 5000, 70
	nothing := func(*rig) {}
	lockIn := func(prefix string, seconds uint64) func(*rig) {
		return func(r *rig) { r.mustDo(lockRule(prefix, model.Compliance, seconds)) }
	}
	for name, c := range map[string]struct {
		before, between func(*rig) // before the restore, and between its rules and its files
		overwrite       bool
		want            int64 // seconds
	}{
		"empty":                 {nothing, nothing, false, 0},
		"empty, with overwrite": {nothing, nothing, true, 0},
		"interrupted":           {nothing, func(r *rig) { beginRestore(r) }, false, 0},
		"a default elsewhere":   {lockIn("/other/", live), nothing, false, 0},
		"a known path":          {func(r *rig) { r.mustDo(r.put(guardedPath, 1)) }, nothing, true, 0},
		"the same default":      {lockIn(llm, saved), nothing, true, saved},
		"a kept default":        {lockIn(llm, live), nothing, false, live},
		"a replaced default":    {lockIn(llm, live), nothing, true, live},
		"a default above":       {lockIn("/", live), nothing, false, live},
		"a default meanwhile":   {nothing, lockIn(llm, live), false, live},
		"a later restore": {nothing, func(r *rig) {
			r.mustDo(restoreCommand(&messages.Restore{Action: messages.Restore_END}))
			beginRestore(r)
		}, false, saved},
	} {
		t.Run(name, func(t *testing.T) {
			r := newRig(t)
			c.before(r)
			beginRestore(r)
			install := func(in *messages.BackupEntry) *messages.CommandResult {
				return r.mustDo(restoreCommand(&messages.Restore{
					Action: messages.Restore_INSTALL, Overwrite: c.overwrite, Entries: []*messages.BackupEntry{in},
				}))
			}
			install(savedDefault("/m/", saved))
			install(savedDefault(llm, saved))
			c.between(r)
			current, expired := savedFile(guardedPath, 900, 0), savedFile(guardedPath, 800, 0)
			current.GetFile().Attributes.Versioned = true
			old := expired.GetFile().Attributes
			old.Versioned, old.ReplacedStamp = true, 1
			old.Lock = &messages.ObjectLock{Mode: uint32(model.Compliance), UntilUnixMs: 1}
			for id, in := range []*messages.BackupEntry{current, expired} {
				res := install(in)
				require.Equal(t, "DONE", verdictName(res.Verdicts[0]))
				until := r.c.Version("default", guardedPath, uint64(id)*old.Version).Lock.GetUntilUnixMs()
				assert.Equal(t, c.want, max(0, until-9000)/1000)
				assert.Equal(t, c.want > 0, guard.Retained.On(res, 0))
			}
			require.Empty(t, r.c.Verify())
		})
	}
}

func TestRestore_OfEverythingLocksNoFileThatOnlyARepeatRestores(t *testing.T) {
	r := newRig(t)
	current, old := savedFile(guardedPath, 900, 0), savedFile(guardedPath, 800, 0)
	current.GetFile().Attributes.Versioned = true
	old.GetFile().Attributes.Versioned, old.GetFile().Attributes.ReplacedStamp = true, 1
	for _, entries := range [][]*messages.BackupEntry{{savedDefault(llm, 5000)}, {old}, {current}} {
		for _, m := range []*messages.Restore{
			{Action: messages.Restore_BEGIN, NewestVersion: newestSaved},
			{Action: messages.Restore_INSTALL, Entries: entries}, {Action: messages.Restore_END},
		} {
			m.Whole = true
			r.mustDo(restoreCommand(m))
		}
	}
	row := r.c.Version("default", guardedPath, 0)
	require.NotNil(t, row)
	assert.Nil(t, row.Lock)
}

func TestRestore_ReportsADroppedLockApartFromADroppedACL(t *testing.T) {
	r := beginRestore(versionedRig(t))
	guardSetups[0].setUp(r.rig)
	m := &messages.Restore{Action: messages.Restore_INSTALL}
	for i, path := range []string{"/open/plain", "/m/plain", "/open/locked", "/m/locked"} {
		in := savedFile(path, 900, 0)
		row := in.GetFile().Attributes
		row.Public = true
		if i >= 2 {
			row.Lock = legalHold(true)
		}
		m.Entries = append(m.Entries, in)
	}
	res := r.mustDo(restoreCommand(m))
	for i, want := range []string{"DONE", "DONE", "ADAPTED", "ADAPTED"} {
		assert.Equal(t, want, verdictName(res.Verdicts[i]), m.Entries[i].Path)
		assert.Equal(t, i%2 == 1, guard.Private.On(res, i), m.Entries[i].Path)
	}
}

func TestRestore_AppliesAnExistingDefaultRetentionToFilesButNotToMarkers(t *testing.T) {
	version := edited(savedFile(guardedPath, 900, 0), asVersioned)
	marker := edited(savedFile(guardedPath, 900, 0), asMarker)
	nothing := func(*restoreRig) {}
	deleted := func(r *restoreRig) {
		r.mustDo(r.put(guardedPath, 1))
		r.mustDo(deleteFile(guardedPath, nil))
	}
	replaced := func(r *restoreRig) { r.installs("DONE", savedDefault(llm, 5000)) }
	for name, c := range map[string]struct {
		clusterVersion   uint32
		whole, overwrite bool
		prepare          func(*restoreRig)
		entry            *messages.BackupEntry
		locked           bool
	}{
		"a file that overwrites everything":     {31, true, true, nothing, version, true},
		"no marker":                             {31, false, false, nothing, marker, false},
		"no marker, if the default is replaced": {31, false, true, replaced, marker, false},
		"version 30: no file that keeps its id": {30, false, false, nothing, version, false},
		"version 30: a file with a new id":      {30, false, false, deleted, version, true},
		"version 30: the same, of everything":   {30, true, false, deleted, version, true},
	} {
		t.Run(name, func(t *testing.T) {
			r := beginRestore(newRigAt(t, c.clusterVersion))
			r.mustDo(lockRule(llm, model.Compliance, 70))
			r.overwrite = c.overwrite
			c.prepare(r)
			res := r.mustDo(restoreCommand(&messages.Restore{
				Action: messages.Restore_INSTALL, Whole: c.whole, Overwrite: c.overwrite,
				Entries: []*messages.BackupEntry{c.entry},
			}))
			require.Equal(t, "DONE", verdictName(res.Verdicts[0]))
			assert.Equal(t, c.locked, r.savedVersions()[0].GetFile().Attributes.Lock != nil)
			assert.Equal(t, c.locked && c.clusterVersion > 30, guard.Retained.On(res, 0))
			assert.False(t, guard.Private.On(res, 0))
		})
	}
}

func TestRestore_NotesADefaultRetentionOnlyIfItDiffersFromTheInheritedOne(t *testing.T) {
	for name, c := range map[string]struct {
		clusterVersion uint32
		inherited      model.LockMode
		notes          int
	}{
		"the same default":   {31, model.Compliance, 0},
		"another mode":       {31, model.Governance, 1},
		"cluster version 30": {30, model.Governance, 0},
	} {
		t.Run(name, func(t *testing.T) {
			r := beginRestore(newRigAt(t, c.clusterVersion))
			r.mustDo(lockRule("/", c.inherited, 70))
			r.installs("DONE", savedDefault(llm, 70))
			assert.Equal(t, c.notes, r.ix.count(table.Parts.Prefix))
		})
	}
}
