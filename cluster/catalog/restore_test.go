package catalog_test

import (
	"crypto/sha256"
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	"google.golang.org/protobuf/proto"

	"tiercel/cluster/catalog"
	"tiercel/cluster/catalog/table"
	"tiercel/cluster/model"
	"tiercel/cluster/settings"
	"tiercel/cluster/upgrade"
	"tiercel/messages"
)

const (
	restoreName = "backup-1"
	newestSaved = 1000
)

func restoreCommand(m *messages.Restore) *messages.Command {
	m.Name = restoreName
	return &messages.Command{ProposedUnixMs: 9000, Kind: &messages.Command_Restore{Restore: m}}
}

func verdictName(v byte) string {
	return strings.TrimPrefix(messages.RestoreVerdict(v).String(), "RESTORE_")
}

// savedRow returns the entry of a row. Its part is named after its size.
func savedRow(path string, row *messages.FileRow) *messages.BackupEntry {
	return &messages.BackupEntry{Tenant: "default", Path: path, Kind: &messages.BackupEntry_File{
		File: &messages.BackupFile{Attributes: row.Saved(), Part: decimal(row.SizeBytes)},
	}}
}

func savedFile(path string, version, size uint64) *messages.BackupEntry {
	return savedRow(path, &messages.FileRow{Version: version, SizeBytes: size, Tier: 1, ModifiedUnixMs: 3})
}

func (r *rig) savedVersions() (all []*messages.BackupEntry) {
	for _, f := range r.c.Page(&messages.List{Tenant: "default", Of: messages.List_VERSIONS}).Files {
		all = append(all, savedRow(f.Path, f.Row))
	}
	return all
}

// restoreRig is a rig in which a restore has begun.
type restoreRig struct {
	*rig
	overwrite bool
	whole     bool
	prefix    string
}

// beginRestore also stores the content of some files.
func beginRestore(r *rig, files ...*messages.BackupEntry) *restoreRig {
	r.mustDo(restoreCommand(&messages.Restore{Action: messages.Restore_BEGIN, NewestVersion: newestSaved}))
	for _, in := range files {
		if row := in.GetFile().Attributes; row.SizeBytes > 0 {
			cmd := r.putPart(partOf(restoreName, in.GetFile().Part), row.SizeBytes)
			cmd.GetPutFile().File.Tenant, cmd.GetPutFile().File.Digests = messages.RestoreTenant, row.Digests
			r.mustDo(cmd)
		}
	}
	return &restoreRig{rig: r}
}

// installs requires the verdicts on some entries, followed by the reason of a refusal.
func (r *restoreRig) installs(want string, entries ...*messages.BackupEntry) {
	r.t.Helper()
	cmd := restoreCommand(&messages.Restore{Action: messages.Restore_INSTALL, Overwrite: r.overwrite, Entries: entries})
	cmd.GetRestore().Prefix = r.prefix
	cmd.GetRestore().Whole = r.whole
	sent := proto.CloneOf(cmd)
	res, have := r.mustDo(cmd), ""
	for _, v := range res.Verdicts {
		have += verdictName(v) + " "
	}
	require.Equal(r.t, strings.Fields(want), strings.Fields(have+res.Refusal.GetDetails()["reason"]), "%v", res.Refusal)
	require.True(r.t, proto.Equal(sent, cmd), "Apply has changed the command")
}

func TestRestore_KeepsVersionIDsMarkersAndNullVersions(t *testing.T) {
	source := newRig(t)
	source.index = newestSaved / 2
	for _, cmd := range []*messages.Command{
		source.put("/a", 1), versioning("/", enabled), source.put("/a", 2), deleteFile("/a", nil), source.put("/a", 3),
		source.put("/b", 4), deleteFile("/b", nil),
	} {
		source.mustDo(cmd)
	}
	saved := source.savedVersions()
	r := beginRestore(newRig(t), saved...)
	r.installs("UNVERSIONED", saved[2])
	rule := &messages.BackupEntry{Tenant: "default", Path: "/", Kind: &messages.BackupEntry_Versioning{
		Versioning: &messages.VersioningRow{Prefix: "/", State: enabled},
	}}
	r.installs("DONE UNCHANGED", rule, rule)
	r.installs(strings.Repeat("DONE ", 6), saved...)
	r.overwrite = true
	r.installs(strings.Repeat("UNCHANGED ", 6), saved...)
	r.mustDo(restoreCommand(&messages.Restore{Action: messages.Restore_END}))
	restored := r.savedVersions()
	for _, e := range slices.Concat(saved, restored) {
		e.GetFile().Attributes.Date = nil // a partial restore gives new ones
	}
	assert.Equal(t, fmt.Sprint(saved), fmt.Sprint(restored))
	r.refusesFor("restore_ended", restoreCommand(&messages.Restore{Action: messages.Restore_INSTALL, Entries: saved}))

	written := r.mustDo(r.put("/a", 5))
	assert.Greater(t, written.Version, uint64(newestSaved))
	assert.Equal(t, r.index+written.VersionOffset, written.Version)
	r.mustDo(changeVersion(messages.ChangeVersion_DELETE, "/a", written.Version))
	assert.Greater(t, r.c.Version("default", "/a", 0).Version, written.Version)

	r = beginRestore(versionedRig(t), saved[2])
	r.installs("DONE", saved[2])
	assert.Equal(t, []string{"/a=deleted", "/a=2"}, r.versions(), "an old version without its successor")
}

func TestRestore_ReplacesAFileOnlyWithOverwrite(t *testing.T) {
	saved := savedFile("/a", 900, 2)
	r := beginRestore(versionedRig(t), saved)
	written := r.mustDo(r.put("/a", 1)).Version
	r.refusesFor("not_empty", restoreCommand(&messages.Restore{Action: messages.Restore_BEGIN, Whole: true}))
	r.refusesFor("newer_backup",
		restoreCommand(&messages.Restore{Action: messages.Restore_BEGIN, ClusterVersion: nextVersion}))
	r.installs("EXISTS", saved)
	r.overwrite = true
	r.installs("DONE UNCHANGED", saved, saved, savedFile("/a", 901, 0)) // a second version needs another log entry
	assert.Equal(t, []string{"/a=2", "/a=1"}, r.versions())
	assert.Greater(t, r.c.Version("default", "/a", 0).Version, written)
}

func TestRestore_ComparesEverythingThatWasSaved(t *testing.T) {
	const farFuture = 1 << 42
	for name, edit := range map[string]func(*messages.FileRow){
		"metadata":     func(row *messages.FileRow) { row.Meta = map[string]string{"a": "b"} },
		"content type": func(row *messages.FileRow) { row.ContentType = "text/plain" },
		"tier":         func(row *messages.FileRow) { row.Tier = 2 },
		"ACL":          func(row *messages.FileRow) { row.Public = true },
		"legal hold":   func(row *messages.FileRow) { row.Lock = &messages.ObjectLock{LegalHold: new(true)} },
		"retention": func(row *messages.FileRow) {
			row.Lock = &messages.ObjectLock{Mode: uint32(model.Compliance), UntilUnixMs: farFuture}
		},
	} {
		t.Run(name, func(t *testing.T) {
			r := beginRestore(newRig(t))
			r.installs("DONE", savedDefault("/", 1))
			present := savedFile("/a", 900, 0)
			saved := proto.CloneOf(present)
			edit(saved.GetFile().Attributes)
			r.installs("DONE UNCHANGED EXISTS", present, present, saved)
			r.overwrite = true
			r.installs("DONE UNCHANGED", saved, saved)
		})
	}
}

func TestRestore_RefillsLostContentOnlyWithTheSameBytes(t *testing.T) {
	r := beginRestore(newRig(t))
	putInto := func(volume uint64, content string) *messages.Command {
		cmd, sum := r.putInto(volume, "/tmp/a", 5), sha256.Sum256([]byte(content))
		cmd.GetPutFile().File.Digests = &messages.Digests{Sha256: sum[:]}
		return cmd
	}
	upload := func(content string) {
		cmd := putInto(3, content)
		cmd.GetPutFile().File.Tenant, cmd.GetPutFile().File.Part = messages.RestoreTenant, partOf(restoreName, "5")
		r.mustDo(cmd)
	}
	r.mustDo(register("n-9", nil))
	r.mustDo(putInto(r.mustDo(createVolume(model.TierRebuildable, "n-9")).Id, "saved"))
	saved := r.savedVersions()[0]
	r.installs("UNCHANGED", saved)
	r.mustDo(remove("n-9", true))

	upload("other")
	unstated := proto.CloneOf(saved) // a forged entry that leaves out the hash
	unstated.GetFile().Attributes.Digests = nil
	r.installs("REFUSED restored_content", unstated)
	upload("saved")
	r.installs("DONE UNCHANGED", saved, saved)
	assert.True(t, proto.Equal(saved, r.savedVersions()[0]), "only the records may change")
	assert.EqualValues(t, 3, r.c.Version("default", "/tmp/a", 0).Extents[0].Volume)
}

func TestRestore_AddsAnInheritedRuleOnlyIfItCoversNoOtherFiles(t *testing.T) {
	rule := func(prefix string, state messages.VersioningState) *messages.BackupEntry {
		return &messages.BackupEntry{Tenant: "default", Path: prefix, Kind: &messages.BackupEntry_Versioning{
			Versioning: &messages.VersioningRow{Prefix: prefix, State: state},
		}}
	}
	r := beginRestore(newRig(t))
	r.prefix, r.overwrite = "/a/b/", true
	r.mustDo(r.put("/other", 1))
	r.installs("EXISTS DONE EXISTS", rule("/", enabled), rule("/a/", enabled), rule("/a/", suspended))
	r.installs("REFUSED bad_path", rule("/c/", enabled))
}

func TestRestore_OfEverythingGivesANewBucketItsPolicy(t *testing.T) {
	r := beginRestore(newRig(t))
	r.mustDo(changeBucket("new", &messages.BucketRow{}, nil))
	r.mustDo(changeBucket("configured", &messages.BucketRow{Tags: "a=b"}, nil))
	install := func(name string, whole bool) string {
		saved := &messages.BackupEntry_Bucket{Bucket: &messages.BucketRow{CreatedUnixMs: 3, Policy: "deny"}}
		return verdictName(r.inBudget(restoreCommand(&messages.Restore{
			Action: messages.Restore_INSTALL, Whole: whole,
			Entries: []*messages.BackupEntry{{Tenant: "default", Path: "/" + name + "/", Kind: saved}},
		})).Verdicts[0])
	}
	assert.Equal(t, "EXISTS", install("configured", true))
	assert.Equal(t, "DONE", install("new", true))
	assert.Equal(t, "UNCHANGED", install("new", true))
}

func TestRestore_RejectsMalformedEntries(t *testing.T) {
	r := beginRestore(newRig(t))
	r.installs("REFUSED bad_tenant", &messages.BackupEntry{})
	r.installs("REFUSED bad_field", savedFile("/a", 1<<60, 0))
	r.installs("REFUSED bad_path", savedFile(r.staging(llm)+"a", 1, 0))
	r.installs("REFUSED restored_content", savedFile("/a", 1, 9), savedFile("/b", 1, 0))
}

func TestRestore_ChargesSharedContentOnceWithinTheQuota(t *testing.T) {
	a, b, own := savedFile("/a", 1, 10), savedFile("/b", 2, 10), savedFile("/c", 3, 10)
	a.GetFile().Attributes.SharedCharge, b.GetFile().Attributes.SharedCharge = 7, 7
	r := beginRestore(newRig(t), a)
	r.limit(9)
	r.installs("REFUSED quota", a)
	r.limit(15)
	r.installs("DONE DONE REFUSED quota", a, b, own)
	r.mustDo(deleteFile("/a", nil))
	assert.EqualValues(t, 10, r.usedBytes())
	r.mustDo(deleteFile("/b", nil))
	assert.Zero(t, r.usedBytes())
}

func TestRestore_JoinsRecordsAndTrustsOnlyComputedHashes(t *testing.T) {
	r := beginRestore(newRig(t), savedFile("/record", 1, 10))
	appendAt := func(first uint64) *messages.Command {
		return restoreCommand(&messages.Restore{
			Action: messages.Restore_APPEND, Part: "100", First: first, Parts: slices.Repeat([]string{"10"}, 5),
		})
	}
	sum, saved := sha256.Sum256([]byte("content")), savedFile("/a", 1, 100)
	hash := func(version uint64) *messages.Command {
		return restoreCommand(&messages.Restore{
			Action: messages.Restore_HASH, Hash: &messages.FileHash{Path: "100", Version: version, Sha256: sum[:]},
		})
	}
	r.refusesFor("bad_field", appendAt(5))
	half := r.mustDo(appendAt(0)).Version
	r.mustDo(hash(half))
	whole := r.mustDo(appendAt(5)).Version
	r.mustDo(appendAt(5))
	r.refusesFor("restored_content", hash(half))

	saved.GetFile().Attributes.Digests = &messages.Digests{Sha256: make([]byte, sha256.Size)}
	r.installs("UNHASHED", saved)
	r.mustDo(hash(whole))
	r.installs("REFUSED restored_content", saved)
	saved.GetFile().Attributes.Digests.Sha256 = sum[:]
	r.installs("DONE", saved)
	r.refusesFor("bad_field", appendAt(10))
	r.mustDo(restoreCommand(&messages.Restore{Action: messages.Restore_END}))
	r.pass(time.Second)
	assert.Len(t, r.held(r.c.Version("default", "/a", 0)), 10)
}

// savedRelease returns the current release "b" of llm, which has a parent, a tag and a branch, and its one file.
func savedRelease(t *testing.T) (record, content *messages.BackupEntry) {
	source := newRig(t)
	source.published("a", 1)
	r := source.published("b", 2)
	r.Tags, r.Branches = []string{"stable"}, []string{"dev"}
	content = savedRow(llm+"w", source.releaseFiles(llm, "b").Files[0].Row)
	content.GetFile().Release = &messages.Release{Directory: llm, Name: "b"}
	return &messages.BackupEntry{Tenant: "default", Path: llm, Kind: &messages.BackupEntry_Release{Release: r}}, content
}

func TestRestore_PublishesAReleaseInStepsWithItsIDAndRefs(t *testing.T) {
	record, content := savedRelease(t)
	r := beginRestore(newRig(t), content)
	r.installs("DONE", content)
	cmd := restoreCommand(&messages.Restore{Action: messages.Restore_INSTALL, Entries: []*messages.BackupEntry{record}})
	catalog.Spend(r.c, table.BudgetBytes)
	require.Empty(t, r.inBudget(cmd).Verdicts)
	catalog.Spend(r.c, 0)
	r.installs("UNCHANGED", content)
	for step := 0; len(r.inBudget(cmd).Verdicts) == 0; step++ {
		require.Less(t, step, 20, "the publish makes no progress")
		require.Empty(t, r.c.Verify())
	}
	r.installs("UNCHANGED UNCHANGED", content, record)
	want, have := record.GetRelease(), r.find(llm, "b")
	assert.Equal(t, []any{want.Id, want.Parent, want.Order, want.CreatedUnixMs, want.Tags, want.Branches, true},
		[]any{have.Id, have.Parent, have.Order, have.CreatedUnixMs, have.Tags, have.Branches, have.Current})
	assert.Equal(t, content.GetFile().Attributes.Version, r.releaseFiles(llm, "b").Files[0].Row.Version)
	assert.Equal(t, want.Id, r.published("c", 3).Parent)
}

func TestRestore_MovesRefsOnlyWithOverwriteAndReplacesNoRelease(t *testing.T) {
	record, content := savedRelease(t)
	r := beginRestore(newRig(t), content)
	r.published("newer", 5)
	r.mustDo(tagRelease(llm, "newer", "stable", false))
	r.installs("DONE EXISTS", content, record)
	assert.Equal(t, []string{"newer", "newer"}, []string{r.latest(), r.find(llm, "stable").GetName()})
	r.overwrite = true
	r.installs("DONE", record)
	assert.Equal(t, []string{"b", "b"}, []string{r.latest(), r.find(llm, "stable").GetName()})
	record.GetRelease().Name = "newer"
	r.installs("EXISTS", record)
}

func TestRestore_ComparesTheKeepMarkAndTheIDOfARelease(t *testing.T) {
	record, content := savedRelease(t)
	r, saved := beginRestore(newRig(t), content), record.GetRelease()
	r.installs("DONE DONE", content, record)
	saved.Keep = true
	r.installs("EXISTS", record)
	assert.False(t, r.find(llm, "b").Keep)
	r.overwrite = true
	r.installs("DONE UNCHANGED", record, record)
	saved.Keep = false
	r.installs("UNCHANGED", record)
	assert.True(t, r.find(llm, "b").Keep, "no restore removes the mark")
	saved.Message = "another commit of the same files"
	r.installs("EXISTS", record)
}

func TestRestore_CrossesALinkOnlyFromItsSource(t *testing.T) {
	a, b := linkedRigs(t, false)
	saved := savedFile("/m/a", 900, 10)
	beginRestore(b, saved).installs("REFUSED restore_linked", saved)
	beginRestore(a, saved).installs("DONE", saved)
	assert.Equal(t, []string{"/m/a"}, ship(a, b))
	assert.Equal(t, []string{"/m/a=10"}, b.versions())
}

func TestRestore_PausesLifecycleRulesUntilTheyAreResumed(t *testing.T) {
	r := beginRestore(newRig(t))
	r.mustDo(setRule(&messages.LifecycleRule{Prefix: "/a/", ExpireAfterSeconds: 5, AbortUploadsAfterSeconds: 5}))
	r.mustDo(beginUpload(partOf("u", ""), "/a/x"))
	r.installs("DONE DONE DONE", savedFile("/a/f", 1, 0), savedFile("/b/f", 2, 0), &messages.BackupEntry{
		Tenant: "default", Path: "/b/",
		Kind: &messages.BackupEntry_Lifecycle{Lifecycle: &messages.LifecycleRule{Prefix: "/b/", ExpireAfterSeconds: 5}},
	})
	r.pass(8 * 24 * time.Hour) // longer than the cluster's default for idle uploads, too
	assert.Len(t, r.versions(), 2)
	assert.Contains(t, r.multiparts(), "u=0")
	assert.EqualValues(t, 1, r.mustDo(restoreCommand(&messages.Restore{Action: messages.Restore_RESUME_RULES})).Id)
	r.pass(time.Second)
	assert.NotContains(t, r.multiparts(), "u=0")
	assert.Empty(t, r.versions())
}

func TestRestore_SuspendsCredentialsAndReplacesNone(t *testing.T) {
	entry := func(row *messages.AccessRow) *messages.BackupEntry {
		return &messages.BackupEntry{Kind: &messages.BackupEntry_Access{Access: row}}
	}
	r, owner := beginRestore(newRig(t)), principalRow("", "ann", false)
	token := tokenRow(owner, "laptop")
	token.Version, token.CreatedUnixMs, r.overwrite = 40, 77, true
	r.installs("DONE DONE UNCHANGED", entry(owner), entry(token), entry(token))
	assert.False(t, r.accessRow(owner).Suspended)
	assert.True(t, r.accessRow(token).Suspended)
	assert.EqualValues(t, 77, r.accessRow(token).CreatedUnixMs)
	token.Id++
	r.installs("EXISTS", entry(token))
}

func TestRestore_ADeletedPrincipalGetsNoSignInsBack(t *testing.T) {
	for _, c := range []struct {
		name      string
		version   uint32
		suspended bool
		verdict   string
	}{
		{"an issuer in use", model.ClusterVersion, false, "ADAPTED"},
		{"a suspended issuer", model.ClusterVersion, true, "DONE"},
		{"before version 31", model.Version02 - 1, false, "DONE"},
	} {
		t.Run(c.name, func(t *testing.T) {
			deleted := principalRow("acme", "contractors", false)
			issuer := &messages.AccessRow{Id: 9, Name: "corp", Suspended: c.suspended, Kind: &messages.AccessRow_Issuer{
				Issuer: &messages.IssuerRow{
					Mappings: []*messages.ClaimMapping{{PrincipalId: deleted.Id}, {PrincipalId: deleted.Id + 1}},
				},
			}}
			r := beginRestore(newRigAt(t, c.version))
			r.mustDo(&messages.Command{Kind: &messages.Command_ChangeAccess{
				ChangeAccess: &messages.ChangeAccess{Put: []*messages.AccessRow{issuer}},
			}})
			r.installs(c.verdict, &messages.BackupEntry{Kind: &messages.BackupEntry_Access{Access: deleted}})
			require.NotNil(t, r.accessRow(deleted))
			mappings := r.accessRow(issuer).GetIssuer().Mappings
			assert.Equal(t, c.verdict == "DONE", mappings[0].PrincipalId == deleted.Id)
			assert.Equal(t, deleted.Id+1, mappings[1].PrincipalId, "other mappings stay")
		})
	}
}

func TestRestore_AddsRevocationsAndWeakensNone(t *testing.T) {
	revoked := func(id uint64, person string, unixMs int64) *messages.BackupEntry {
		list := &messages.RevocationsRow{Entries: []*messages.Revocation{{Person: person, IssuedBeforeUnixMs: unixMs}}}
		return &messages.BackupEntry{Kind: &messages.BackupEntry_Access{Access: &messages.AccessRow{
			Id: id, Name: "revocations", Kind: &messages.AccessRow_Revocations{Revocations: list},
		}}}
	}
	r, own := beginRestore(newRig(t)), revoked(1, "ann", 20)
	r.installs("DONE", own)
	r.installs("UNCHANGED DONE", revoked(2, "ann", 10), revoked(2, "bob", 10))
	var have []string
	for _, e := range r.accessRow(own.GetAccess()).GetRevocations().Entries {
		have = append(have, fmt.Sprint(e.Person, "=", e.IssuedBeforeUnixMs))
	}
	assert.Equal(t, []string{"ann=20", "bob=10"}, have)
}

func TestRestore_KeepsSettingsThatTheOperatorHasChanged(t *testing.T) {
	r, own, saved := beginRestore(newRig(t)), settings.Defaults(), settings.Defaults()
	own.BackupKeepSeconds, saved.BackupKeepSeconds, saved.UploadExpirySeconds = 90_000, 91_000, 92_000
	r.mustDo(withSettings(own))
	r.installs("DONE", &messages.BackupEntry{
		Kind: &messages.BackupEntry_Settings{Settings: &messages.BackupSettings{Settings: saved}},
	})
	assert.EqualValues(t, 90_000, r.c.Cluster().Settings.BackupKeepSeconds)
	assert.EqualValues(t, 92_000, r.c.Cluster().Settings.UploadExpirySeconds)
}

func TestRestore_KeepsTheSettingsThatAnOlderBackupLacks(t *testing.T) {
	defer func(added upgrade.Additions) { upgrade.Added = added }(upgrade.Added)
	upgrade.Added = upgrade.Additions{{Name: "tiercel.v1.Settings.backup_keep_seconds", Since: upgrade.Newest}}
	initial := settings.Defaults().BackupKeepSeconds
	for version, want := range map[uint32]uint64{0: initial, upgrade.Newest - 1: initial, upgrade.Newest: 0} {
		r, saved := beginRestore(newRig(t)), settings.Defaults()
		saved.BackupKeepSeconds, saved.UploadExpirySeconds = 0, 92_000
		r.mustDo(withSettings(settings.Defaults()))
		r.mustDo(restoreCommand(&messages.Restore{
			Action: messages.Restore_INSTALL, ClusterVersion: version, Overwrite: true,
			Entries: []*messages.BackupEntry{
				{Kind: &messages.BackupEntry_Settings{Settings: &messages.BackupSettings{Settings: saved}}},
			},
		}))
		assert.Equal(t, want, r.c.Cluster().Settings.BackupKeepSeconds, "a backup of version %d", version)
		assert.EqualValues(t, 92_000, r.c.Cluster().Settings.UploadExpirySeconds)
	}
}
