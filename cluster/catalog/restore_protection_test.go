package catalog_test

import (
	"slices"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	"google.golang.org/protobuf/proto"

	"tiercel/cluster/catalog/table"
	"tiercel/cluster/model"
	"tiercel/cluster/settings"
	"tiercel/messages"
)

func savedSettings(s *messages.Settings, tiers ...*messages.TierRow) *messages.BackupEntry {
	saved := &messages.BackupSettings{Settings: s, Tiers: tiers}
	return &messages.BackupEntry{Kind: &messages.BackupEntry_Settings{Settings: saved}}
}

func TestRestore_TurnsCopiesAcrossDisksOffOnlyWithOverwrite(t *testing.T) {
	for _, c := range []struct {
		version         uint32 // of the backup
		overwrite, want bool
	}{{30, false, true}, {30, true, true}, {31, false, true}, {31, true, false}} {
		r, saved := beginRestore(newRig(t)), settings.Defaults()
		saved.AcrossDisks = false
		r.mustDo(withSettings(settings.Defaults()))
		r.mustDo(restoreCommand(&messages.Restore{
			Action: messages.Restore_INSTALL, ClusterVersion: c.version, Overwrite: c.overwrite,
			Entries: []*messages.BackupEntry{savedSettings(saved)},
		}))
		assert.Equal(t, c.want, r.c.Cluster().Settings.AcrossDisks, "%+v", c)
	}
}

func TestRestore_DoesNotLengthenPersonalCredentials(t *testing.T) {
	r, saved := beginRestore(newRig(t)), settings.Defaults()
	saved.AccessSelfServiceSeconds *= 2
	r.mustDo(register("w-0", func(*messages.WorkerRow) {}))
	r.mustDo(withSettings(settings.Defaults()))
	r.mustDo(r.put("/a", 5))
	r.mustDo(restoreCommand(&messages.Restore{
		Action: messages.Restore_INSTALL, ClusterVersion: 31, Entries: []*messages.BackupEntry{savedSettings(saved)},
	}))
	assert.Equal(t, settings.Defaults().AccessSelfServiceSeconds, r.c.Cluster().Settings.AccessSelfServiceSeconds)
}

func TestRestore_WeakensNoDefaultThatFilesRelyOn(t *testing.T) {
	for name, weaken := range map[string]func(s *messages.Settings, tiers []*messages.TierRow){
		"no scrub":         func(s *messages.Settings, _ []*messages.TierRow) { s.ScrubBytesPerSecond = 0 },
		"rare scrubs":      func(s *messages.Settings, _ []*messages.TierRow) { s.ScrubPeriodSeconds *= 2 },
		"no scrub period":  func(s *messages.Settings, _ []*messages.TierRow) { s.ScrubPeriodSeconds = 0 },
		"no backup pins":   func(s *messages.Settings, _ []*messages.TierRow) { s.BackupKeepSeconds = 0 },
		"late revocations": func(s *messages.Settings, _ []*messages.TierRow) { s.AccessLeaseSeconds = 9000 },
		"early expiry":     func(s *messages.Settings, _ []*messages.TierRow) { s.UploadExpirySeconds = 9000 },
		"fewer copies":     func(_ *messages.Settings, rows []*messages.TierRow) { rows[0].Copies = 1 },
		"a lower minimum":  func(_ *messages.Settings, rows []*messages.TierRow) { rows[0].MinCopies = 1 },
		"more in tier 3":   func(_ *messages.Settings, rows []*messages.TierRow) { rows[2].Suffixes = []string{".x"} },
	} {
		t.Run(name, func(t *testing.T) {
			r, saved := beginRestore(newRig(t)), settings.Defaults()
			r.mustDo(register("w-0", func(*messages.WorkerRow) {}))
			r.mustDo(withSettings(settings.Defaults()))
			r.mustDo(r.put("/a", 5))
			before, tiers := proto.CloneOf(r.c.Cluster()), proto.CloneOf(r.c.Cluster()).Tiers
			weaken(saved, tiers)
			r.installs("EXISTS", savedSettings(saved, tiers...))
			assert.True(t, proto.Equal(before.Settings, r.c.Cluster().Settings))
			assert.True(t, slices.EqualFunc(before.Tiers, r.c.Cluster().Tiers, table.SameRow))
			r.overwrite = true
			r.installs("DONE", savedSettings(saved, tiers...))
		})
	}
}

func TestRestore_WeakensNoInheritedRuleThatFilesRelyOn(t *testing.T) {
	r := beginRestore(newRig(t))
	r.mustDo(versioning("/a/", messages.VersioningState_VERSIONING_ENABLED))
	r.mustDo(r.put("/a/used/f", 5))
	r.mustDo(activateKey(1, 7))
	suspended := func(dir string) *messages.BackupEntry {
		row := &messages.VersioningRow{Prefix: dir, State: messages.VersioningState_VERSIONING_SUSPENDED}
		kind := &messages.BackupEntry_Versioning{Versioning: row}
		return &messages.BackupEntry{Tenant: "default", Path: dir, Kind: kind}
	}
	encoded := func(dir string, encrypt bool) *messages.BackupEntry {
		rule := &messages.EncodingRule{Compress: true, Encrypt: encrypt}
		return &messages.BackupEntry{Tenant: "default", Path: dir, Kind: &messages.BackupEntry_Encoding{Encoding: rule}}
	}
	r.installs("EXISTS DONE", suspended("/a/used/"), suspended("/a/empty/"))
	r.installs("DONE EXISTS DONE", encoded("/a/", true), encoded("/a/used/", false), encoded("/a/empty/", false))
	r.overwrite = true
	r.installs("DONE DONE", suspended("/a/used/"), encoded("/a/used/", false))
}

func TestRestore_AddsNoSchemeThatSurvivesFewerHostsThanTheReplicas(t *testing.T) {
	r := beginRestore(newRig(t))
	r.mustDo(setTier(&messages.TierRow{Tier: 1, Copies: 3, Prefixes: []string{"/used/"}}))
	r.mustDo(r.put("/used/f", 5))
	twoPerHost, err := model.SchemeOf(4, 2).WithPerHost(2)
	require.NoError(t, err)
	r.installs("EXISTS", &messages.BackupEntry{Tenant: "default", Path: "/used/", Kind: &messages.BackupEntry_Encoding{
		Encoding: &messages.EncodingRule{Erasure: uint32(twoPerHost)},
	}})
}

func TestRestore_ABucketDoesNotPublishTheFilesThatItFinds(t *testing.T) {
	public := func(dir string) *messages.BackupEntry {
		kind := &messages.BackupEntry_Bucket{Bucket: &messages.BucketRow{PublicRead: true, CreatedUnixMs: 1}}
		return &messages.BackupEntry{Tenant: "default", Path: dir, Kind: kind}
	}
	r := beginRestore(newRig(t))
	r.mustDo(r.put("/used/secret", 5))
	r.installs("ADAPTED DONE", public("/used/"), public("/empty/"))
	r.installs("EXISTS UNCHANGED", public("/used/"), public("/empty/"))
	r.mustDo(publishFrom(r.areaWith("/released/m/", 5, "w"), "/released/m/", "v1",
		func(m *messages.ChangeRelease) { m.Inactive = true }))
	r.installs("ADAPTED", public("/released/"))
	r.overwrite = true
	r.installs("DONE", public("/used/"))
}
