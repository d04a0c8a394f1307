package catalog_test

import (
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"
	"google.golang.org/protobuf/proto"

	"tiercel/cluster/catalog/namespace"
	"tiercel/cluster/model"
	"tiercel/cluster/settings"
	"tiercel/messages"
)

func savedEncoding(dir string, rule *messages.EncodingRule) *messages.BackupEntry {
	return &messages.BackupEntry{Tenant: "default", Path: dir, Kind: &messages.BackupEntry_Encoding{Encoding: rule}}
}

func savedBucket(dir string, row *messages.BucketRow) *messages.BackupEntry {
	return &messages.BackupEntry{Tenant: "default", Path: dir, Kind: &messages.BackupEntry_Bucket{Bucket: row}}
}

func savedVersioning(dir string, state messages.VersioningState, lock *messages.LockRule) *messages.BackupEntry {
	in := savedDefault(dir, 0)
	in.GetVersioning().State, in.GetVersioning().Lock = state, lock
	return in
}

func TestRestore_AddsAnEncodingBelowAnotherOnlyIfItProtectsAsMuch(t *testing.T) {
	type rule = messages.EncodingRule
	const key, otherKey = model.DefaultKeyName, "other"
	twoParity, oneParity := uint32(model.SchemeOf(4, 2)), uint32(model.SchemeOf(4, 1))
	for name, c := range map[string]struct {
		inherited, saved *rule
		want             string
	}{
		"neither encrypts": {&rule{Compress: true}, &rule{Erasure: twoParity}, "DONE"},
		"the same key": {
			&rule{Encrypt: true, KeyName: otherKey}, &rule{Encrypt: true, KeyName: otherKey}, "DONE",
		},
		"another key":          {&rule{Encrypt: true, KeyName: otherKey}, &rule{Encrypt: true}, "EXISTS"},
		"any key will do":      {&rule{Encrypt: true}, &rule{Encrypt: true, KeyName: otherKey}, "DONE"},
		"less parity":          {&rule{Erasure: twoParity}, &rule{Erasure: oneParity}, "EXISTS"},
		"it inherits the rest": {&rule{Erasure: twoParity}, &rule{Encrypt: true, Inherits: true}, "DONE"},
	} {
		t.Run(name, func(t *testing.T) {
			r := beginRestore(newRig(t))
			r.mustDo(r.put("/a/b/f", 5))
			for id, name := range []string{key, otherKey} {
				activate := activateKey(1, uint64(7+id))
				activate.GetChangeKey().Activate.Name = name
				r.mustDo(activate)
			}
			assert.Equal(t, "DONE "+c.want,
				r.verdictsOn(savedEncoding("/a/", c.inherited), savedEncoding("/a/b/", c.saved)))
		})
	}
}

func TestRestore_ReplacesAnEncodingOrALifecycleRuleOnlyWithOverwrite(t *testing.T) {
	expiring := func(seconds uint64) *messages.BackupEntry {
		rule := &messages.LifecycleRule{Prefix: "/a/", ExpireAfterSeconds: seconds}
		return &messages.BackupEntry{
			Tenant: "default", Path: "/a/", Kind: &messages.BackupEntry_Lifecycle{Lifecycle: rule},
		}
	}
	compressed := savedEncoding("/a/", &messages.EncodingRule{Compress: true})
	coded := savedEncoding("/a/", &messages.EncodingRule{Erasure: uint32(model.SchemeOf(4, 2))})
	r := beginRestore(newRig(t))
	r.installs("DONE UNCHANGED EXISTS", compressed, compressed, coded)
	r.installs("DONE UNCHANGED EXISTS", expiring(5), expiring(5), expiring(6))
	r.overwrite = true
	assert.Equal(t, "DONE DONE", r.verdictsOn(coded, expiring(6)))
}

func TestRestore_AddsAVersioningRuleBelowAnotherOnlyIfItProtectsAsMuch(t *testing.T) {
	retention := func(mode model.LockMode, seconds uint64) *messages.LockRule {
		return &messages.LockRule{Mode: uint32(mode), Seconds: seconds}
	}
	locked := func() *messages.Command { return lockRule("/a/", model.Governance, 50) }
	for name, c := range map[string]struct {
		inherited *messages.Command
		state     messages.VersioningState
		lock      *messages.LockRule
		want      string
	}{
		"both are suspended":        {versioning("/a/", suspended), suspended, nil, "DONE"},
		"a first default":           {versioning("/a/", enabled), enabled, retention(model.Governance, 1), "DONE"},
		"it inherits the default":   {locked(), enabled, nil, "DONE"},
		"a longer default":          {locked(), enabled, retention(model.Governance, 60), "DONE"},
		"a shorter default":         {locked(), enabled, retention(model.Governance, 40), "EXISTS"},
		"a default of another mode": {locked(), enabled, retention(model.Compliance, 60), "EXISTS"},
	} {
		t.Run(name, func(t *testing.T) {
			r := beginRestore(newRig(t))
			r.mustDo(r.put("/a/b/f", 5))
			r.mustDo(c.inherited)
			r.installs(c.want, savedVersioning("/a/b/", c.state, c.lock))
		})
	}
}

func TestRestore_BlocksPublicAccessOnlyToABucketThatMayGiveIt(t *testing.T) {
	r := beginRestore(newRig(t))
	for _, dir := range []string{"/private/", "/policy/", "/blocked/"} {
		r.mustDo(r.put(dir+"f", 1))
	}
	r.installs("DONE ADAPTED", savedBucket("/private/", &messages.BucketRow{CreatedUnixMs: 1}),
		savedBucket("/policy/", &messages.BucketRow{CreatedUnixMs: 1, Policy: "any"}))
	blocked := decodeRow("B", r.ix.rows["B/default\x00policy"]).(*messages.BucketRow)
	r.installs("DONE", savedBucket("/blocked/", blocked))
}

func TestRestore_OfAPartGivesABucketWithoutSettingsItsPolicy(t *testing.T) {
	for version, verdicts := range map[uint32]string{
		model.ClusterVersion: "DONE DONE", model.Version02 - 1: "DONE EXISTS",
	} {
		r := beginRestore(newRigAt(t, version))
		r.whole = false
		r.installs(verdicts, savedBucket("/docs/", &messages.BucketRow{CreatedUnixMs: 2}),
			savedBucket("/docs/", &messages.BucketRow{CreatedUnixMs: 1, Policy: "any"}))
		if version == model.ClusterVersion {
			r.installs("EXISTS", savedBucket("/docs/", &messages.BucketRow{CreatedUnixMs: 1}))
		}
	}
}

func TestRestore_OfEverythingLeavesAnEqualBucketUnchanged(t *testing.T) {
	r, saved := beginRestore(newRig(t)), savedBucket("/new/", &messages.BucketRow{CreatedUnixMs: 1})
	r.whole = true
	assert.Equal(t, "DONE UNCHANGED", r.verdictsOn(saved, saved))
}

func TestRestore_TakesTheSavedHistoryForCompleteOnlyInANewRuleOfAnEmptyDirectory(t *testing.T) {
	for name, c := range map[string]struct {
		whole   bool
		prepare func(*rig)
		want    bool
	}{
		"a restore of everything": {true, func(*rig) {}, true},
		"a restore of a part":     {false, func(*rig) {}, false},
		"the directory has files": {true, func(r *rig) { r.mustDo(r.put("/a/f", 1)) }, false},
		"it has had a rule":       {true, func(r *rig) { r.mustDo(versioning("/a/", suspended)) }, false},
	} {
		t.Run(name, func(t *testing.T) {
			r, saved := beginRestore(newRig(t)), savedVersioning("/a/", enabled, nil)
			c.prepare(r.rig)
			r.whole, r.overwrite, saved.GetVersioning().CompleteStamp = c.whole, true, 1
			assert.Equal(t, "DONE", r.verdictsOn(saved))
			rule := decodeRow("p", r.ix.rows["p/default\x00/a/"]).(*messages.VersioningRow)
			assert.Equal(t, c.want, rule.CompleteStamp == 1)
		})
	}
}

func TestRestore_ARejectedVersioningRuleLeavesNoRow(t *testing.T) {
	r, invalid := beginRestore(newRig(t)), savedDefault("/a/", 1)
	r.whole, invalid.GetVersioning().Lock.Mode = true, 9
	before := r.rows()
	assert.Contains(t, r.verdictsOn(invalid), "REFUSED")
	assert.Equal(t, before, r.rows())
}

func TestRestore_GivesAValidClockToATenantThatHasNone(t *testing.T) {
	type (
		clock = messages.VersionClock
		span  = messages.ClockSpan
	)
	const secondEra = 1 << messages.StampTimeBits
	history := func(c *clock, earlier ...*span) *messages.BackupEntry {
		saved := &messages.BackupHistory{Clock: c, Expired: &messages.ExpiredRow{Spans: earlier}}
		return &messages.BackupEntry{Tenant: "default", Kind: &messages.BackupEntry_History{History: saved}}
	}
	r := beginRestore(newRig(t))
	for _, c := range []struct {
		name  string
		entry *messages.BackupEntry
	}{
		{"no span", history(&clock{})},
		{"too many eras", history(&clock{Span: &span{}, EraStarts: make([]uint64, namespace.MaxEras+1)})},
		{"a stamp of an unknown era", history(&clock{Span: &span{}, NewestStamp: secondEra})},
		{"a span of an unknown era", history(&clock{Span: &span{Last: secondEra}})},
		{"an earlier span of an unknown era", history(&clock{Span: &span{}}, &span{Last: secondEra})},
	} {
		assert.Equal(t, "REFUSED bad_field", r.verdictsOn(c.entry), c.name)
	}
	rows := len(r.rows())
	valid := history(&clock{Span: &span{First: 3, Last: 4}, NewestStamp: 4}, &span{First: 1, Last: 2})
	assert.Equal(t, "DONE UNCHANGED", r.verdictsOn(valid, valid))
	assert.Len(t, r.rows(), rows+2, "the tenant, and its earlier spans")
}

func TestRestore_AddsOnlyValidBindingsAndReplacesNone(t *testing.T) {
	type row = messages.BindingRow
	binding := func(dir, ref string, saved *row) *messages.BackupEntry {
		kind := &messages.BackupEntry_Binding{Binding: &messages.BackupBinding{Ref: ref, Row: saved}}
		return &messages.BackupEntry{Tenant: "default", Path: dir, Kind: kind}
	}
	r := beginRestore(newRig(t))
	r.mustDo(r.put("/m/llm@hiding/f", 1))
	for _, c := range []struct {
		name  string
		entry *messages.BackupEntry
		want  string
	}{
		{"no ref", binding(llm, "", &row{Name: true}), "REFUSED bad_field"},
		{"a separator in the path", binding("/m/\x00/", "a", &row{Name: true}), "REFUSED bad_field"},
		{"an empty row", binding(llm, "a", &row{}), "REFUSED bad_field"},
		{"a large row", binding(llm, "a", &row{Digest: strings.Repeat("0", 300)}), "REFUSED bad_field"},
		{"its address has files", binding(llm, "hiding", &row{Name: true}), "REFUSED"},
		{"a new one", binding(llm, "a", &row{Name: true}), "DONE"},
		{"a known one", binding(llm, "a", &row{Digest: "other"}), "UNCHANGED"},
	} {
		assert.Contains(t, r.verdictsOn(c.entry), c.want, c.name)
	}
}

func TestRestore_RejectsAMalformedRelease(t *testing.T) {
	record, _ := savedRelease(t)
	r := beginRestore(newRig(t))
	for _, c := range []struct {
		name string
		edit func(*messages.BackupEntry)
	}{
		{"directory", func(in *messages.BackupEntry) { in.Path = "/m" }},
		{"name", func(in *messages.BackupEntry) { in.GetRelease().Name = model.LatestRelease }},
		{"key", func(in *messages.BackupEntry) { in.GetRelease().Key = "" }},
		{"digest", func(in *messages.BackupEntry) { in.GetRelease().Digest = "" }},
	} {
		in := proto.CloneOf(record)
		c.edit(in)
		assert.Equal(t, "REFUSED bad_field", r.verdictsOn(in), c.name)
	}
}

func TestRestore_DiscardsTheFilesOfAReleaseThatItCannotPublish(t *testing.T) {
	record, content := savedRelease(t)
	record.GetRelease().Files++
	r := beginRestore(newRig(t), content)
	assert.Equal(t, "DONE REFUSED "+model.ReasonExpectFiles, r.verdictsOn(content, record))
	assert.Empty(t, r.stagings())
}

func TestRestore_ComparesTheParentOfAReleaseAndWhetherItIsCurrent(t *testing.T) {
	record, content := savedRelease(t)
	r, saved := beginRestore(newRig(t), content), record.GetRelease()
	saved.Current = false
	r.installs("DONE DONE", content, record)
	assert.Empty(t, r.latest())
	saved.Parent = ""
	r.installs("EXISTS", record)
}

func TestRestore_OfAReleaseChangesNothingAtTheTargetOfALinkAndActivatesNothingAtItsSource(t *testing.T) {
	record, content := savedRelease(t)
	source, target := linkedRigs(t, false)
	assert.Equal(t, "REFUSED restore_linked", beginRestore(target).verdictsOn(record))
	assert.Equal(t, "DONE ADAPTED", beginRestore(source, content).verdictsOn(content, record))
	assert.Empty(t, source.latest())
}

func TestRestore_ReportsSettingsThatItCannotUse(t *testing.T) {
	type tier = messages.TierRow
	invalid := settings.Defaults()
	invalid.WeightFree = 2
	for name, c := range map[string]struct {
		saved *messages.BackupEntry
		want  string
	}{
		"no settings":      {savedSettings(nil, &tier{Tier: 1, Copies: 5}), "ADAPTED"},
		"invalid settings": {savedSettings(invalid), "ADAPTED"},
		"too many tiers": {
			savedSettings(settings.Defaults(), &tier{Tier: 1}, &tier{Tier: 1}, &tier{Tier: 1}, &tier{Tier: 1}),
			"ADAPTED",
		},
		"an invalid tier": {
			savedSettings(settings.Defaults(), &tier{Tier: 1, DiskPreference: "tape"}), "ADAPTED",
		},
		"as many copies as hosts": {savedSettings(settings.Defaults(), &tier{Tier: 1, MinCopies: 1}), "DONE"},
		"more copies than hosts":  {savedSettings(settings.Defaults(), &tier{Tier: 1, MinCopies: 2}), "ADAPTED"},
	} {
		t.Run(name, func(t *testing.T) {
			r := beginRestore(newRig(t))
			r.mustDo(register("w-a", func(w *messages.WorkerRow) { w.RaftId = 7 }))
			r.mustDo(register("w-bb", func(w *messages.WorkerRow) { w.RaftId = 8 }))
			r.mustDo(remove("w-bb", true))
			r.mustDo(withSettings(settings.Defaults()))
			assert.Equal(t, c.want, r.verdictsOn(c.saved))
			assert.Zero(t, r.c.Cluster().Tiers[0].Copies)
		})
	}
}

func TestRestore_MovesPatternsOnlyToAHigherTierWhileTheClusterHasFiles(t *testing.T) {
	type tier = messages.TierRow
	for name, c := range map[string]struct {
		saved *tier
		want  string
	}{
		"tier 1 gains a prefix": {
			&tier{Tier: 1, Prefixes: []string{"/users/", "/x/"}, Suffixes: []string{".emm"}}, "DONE",
		},
		"tier 1 loses a prefix": {&tier{Tier: 1, Suffixes: []string{".emm"}}, "EXISTS"},
		"tier 3 gains a prefix": {&tier{Tier: 3, Prefixes: []string{"/tmp/", "/x/"}}, "EXISTS"},
		"tier 3 loses a prefix": {&tier{Tier: 3}, "DONE"},
	} {
		t.Run(name, func(t *testing.T) {
			r := beginRestore(newRig(t))
			r.mustDo(withSettings(settings.Defaults()))
			r.mustDo(r.put("/a", 5))
			r.installs(c.want, savedSettings(settings.Defaults(), c.saved))
		})
	}
}

func TestRestore_ReplacesATierThatTheOperatorHasChangedOnlyWithOverwrite(t *testing.T) {
	r := beginRestore(newRig(t))
	r.mustDo(withSettings(settings.Defaults()))
	r.mustDo(dated(5, setTier(&messages.TierRow{Tier: 1, Copies: 4})))
	saved := savedSettings(settings.Defaults(),
		&messages.TierRow{Tier: 1, Copies: 5}, &messages.TierRow{Tier: 2, Copies: 3})
	copies := func() []uint32 { return []uint32{r.c.Cluster().Tiers[0].Copies, r.c.Cluster().Tiers[1].Copies} }
	r.installs("DONE", saved)
	assert.Equal(t, []uint32{4, 3}, copies())
	r.overwrite = true
	r.installs("DONE", saved)
	assert.Equal(t, []uint32{5, 3}, copies())

	before := r.rows()
	r.installs("DONE", savedSettings(r.c.Cluster().Settings, r.c.Cluster().Tiers...))
	assert.Equal(t, before, r.rows(), "equal settings and tiers cause no event")
}

func TestRestore_GivesAnExistingReleaseAMissingTag(t *testing.T) {
	record, content := savedRelease(t)
	r := beginRestore(newRig(t), content)
	r.installs("DONE DONE", content, record)
	r.mustDo(untag(llm, "stable"))
	r.installs("DONE UNCHANGED", record, record)
}

func TestRestore_LowersTheCopiesOfATierOnlyIfNoFileReliesOnThem(t *testing.T) {
	for name, c := range map[string]struct {
		clusterVersion uint32
		hasFiles       bool
		minCopies      uint32 // of another tier
		want           string
	}{
		"an empty cluster":                  {31, false, 0, "DONE"},
		"a cluster of version 30":           {30, true, 0, "DONE"},
		"no cluster with files":             {31, true, 0, "EXISTS"},
		"the same, if it also adapts a row": {31, true, 3, "ADAPTED"},
	} {
		t.Run(name, func(t *testing.T) {
			r := beginRestore(newRigAt(t, c.clusterVersion))
			now := settings.Defaults()
			now.AcrossDisks, now.AccessSelfServiceSeconds = false, 0 // version 30 lacks them
			r.mustDo(withSettings(now))
			if c.hasFiles {
				r.mustDo(r.put("/a", 5))
			}
			tiers := proto.CloneOf(r.c.Cluster()).Tiers
			tiers[0].Copies, tiers[1].MinCopies = 1, c.minCopies
			r.installs(c.want, savedSettings(r.c.Cluster().Settings, tiers...))
		})
	}
}

func TestRestore_ReplacesChangedSettingsWithOverwrite(t *testing.T) {
	r, own := beginRestore(newRig(t)), settings.Defaults()
	r.installs("ADAPTED", savedSettings(own)) // the master has not stored the cluster's settings yet
	own.BackupKeepSeconds = 90_000
	r.mustDo(withSettings(own))
	r.overwrite = true
	r.installs("DONE", savedSettings(settings.Defaults()))
	assert.Equal(t, settings.Defaults().BackupKeepSeconds, r.c.Cluster().Settings.BackupKeepSeconds)
}

func TestRestore_AddsASealingKeyOnce(t *testing.T) {
	sealingKey := func(id, wrappedBy uint64) *messages.BackupEntry {
		kind := &messages.AccessRow_SealingKey{SealingKey: &messages.SealingKeyRow{KeyringKey: wrappedBy}}
		row := &messages.AccessRow{Name: "key-1", Id: id, Kind: kind}
		return &messages.BackupEntry{Kind: &messages.BackupEntry_Access{Access: row}}
	}
	const retired, active = 11, 12
	r := beginRestore(newRigAt(t, 30))
	r.mustDo(activateKey(1, retired))
	r.mustDo(activateKey(2, active))
	r.mustDo(retireKey(retired))
	r.mustDo(putAccess(sealingKey(1, active).GetAccess()))
	assert.Equal(t, "UNCHANGED REFUSED key_retired", r.verdictsOn(sealingKey(1, active), sealingKey(1, retired)))
	r.finalize()
	assert.Equal(t, "UNCHANGED DONE", r.verdictsOn(sealingKey(1, retired), sealingKey(2, active)))

	principal := principalRow("", "ann", false)
	principal.Id = 1
	assert.Equal(t, "REFUSED access_not_unique",
		r.verdictsOn(&messages.BackupEntry{Kind: &messages.BackupEntry_Access{Access: principal}}))
}
