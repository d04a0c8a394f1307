package repository

import (
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"tiercel/cluster/keys"
	"tiercel/cluster/model"
	"tiercel/cluster/settings"
	"tiercel/messages"
)

func TestPrepare_APartialRestoreUsesTheKeyOfAGuard(t *testing.T) {
	for _, c := range []struct {
		prefix  string
		byAdmin bool
		want    string
	}{{"/hr", true, "hr"}, {"/hr", false, "saved"}, {"", true, "saved"}} {
		r := &restoring{opt: RestoreOptions{Scope: Scope{Tenant: "t", Prefix: c.prefix}}}
		r.rules = map[string][]*messages.EncodingRule{
			"t": {{Prefix: "/hr/", Encrypt: true, KeyName: "hr", ByAdmin: c.byAdmin}},
		}
		row := &messages.FileRow{SizeBytes: 1, Encryption: keys.EncryptionWith("saved")}
		require.NoError(t, r.prepare(t.Context(), &item{BackupEntry: &messages.BackupEntry{
			Tenant: "t", Path: "/hr/a", Kind: &messages.BackupEntry_File{File: &messages.BackupFile{Attributes: row}},
		}}))
		assert.Equal(t, c.want, row.Encryption.KeyName, "%+v", c)
	}
}

func TestRestoring_EncryptsAFileAsItsRuleOrItsSavedRecordsRequire(t *testing.T) {
	savedKey := keys.EncryptionWith("saved")
	customerKey := &messages.Encryption{Mode: uint32(model.WithCustomerKey)}
	encrypting := &messages.EncodingRule{Prefix: "/d/", Encrypt: true, KeyName: "rule"}
	ofAdmin := &messages.EncodingRule{Prefix: "/d/", Encrypt: true, KeyName: "rule", ByAdmin: true}
	plain := &messages.EncodingRule{Prefix: "/d/"}
	encrypted := hashedAt("/d/a", "a")
	encrypted.GetFile().Records[0].Encoding = &messages.Encoding{Key: 7}
	for name, c := range map[string]struct {
		file        *entry
		saved, want *messages.Encryption
		rule        *messages.EncodingRule
	}{
		"nothing requires it":        {hashedAt("/d/a", "a"), nil, nil, plain},
		"its rule encrypts":          {hashedAt("/d/a", "a"), nil, keys.EncryptionWith("rule"), encrypting},
		"its records are encrypted":  {encrypted, nil, keys.EncryptionWith(""), plain},
		"it has another key":         {hashedAt("/d/a", "a"), savedKey, savedKey, encrypting},
		"an admin requires that key": {hashedAt("/d/a", "a"), savedKey, keys.EncryptionWith("rule"), ofAdmin},
		"it has a customer's key":    {hashedAt("/d/a", "a"), customerKey, customerKey, ofAdmin},
		"it is empty":                {hashedAt("/d/a"), nil, nil, ofAdmin},
	} {
		cluster := newStub(t)
		cluster.rules = []*messages.EncodingRule{c.rule}
		c.file.GetFile().Attributes.Encryption = c.saved
		cluster.mustRestore(RestoreOptions{Scope: Scope{"t", "/d"}}, c.file)
		row := cluster.installed[0].GetFile().Attributes
		assert.Equal(t, c.want.GetMode(), row.Encryption.GetMode(), name)
		assert.Equal(t, c.want.GetKeyName(), row.Encryption.GetKeyName(), name)
		assert.Equal(t, c.saved == customerKey, row.SHA256() == nil, "%s: no node can verify its SHA-256", name)
	}
}

func TestRestoring_SendsEachRecordOnceAndJoinsThoseOfALargeFile(t *testing.T) {
	for name, c := range map[string]struct {
		saved   entries
		records int
		calls   string
	}{
		"one record":               {entries{hashedAt("/a", "1")}, 1, ""},
		"several records":          {entries{fileAt("/a", "1", "2")}, 2, "APPEND"},
		"they have a SHA-256":      {entries{hashedAt("/a", "1", "2")}, 2, "APPEND hash"},
		"two equal files":          {entries{fileAt("/a", "1", "2"), fileAt("/b", "1", "2")}, 2, "APPEND"},
		"a copy in a release":      {entries{fileAt("/a", "1"), released("/", "v1", fileAt("/a", "1"))}, 1, ""},
		"a copy of another tenant": {entries{fileAt("/a", "1"), inTenant("u", fileAt("/a", "1"))}, 2, ""},
	} {
		cluster := newStub(t)
		_, done := cluster.mustRestore(RestoreOptions{}, c.saved...)
		assert.EqualValues(t, len(c.saved), done.Files, name)
		require.Len(t, cluster.stored, c.records, name)
		assert.Equal(t, c.calls, strings.Join(cluster.called("APPEND", "hash"), " "), name)
		part := cluster.stored[0].Part
		for _, step := range cluster.steps {
			if step.Action == messages.Restore_APPEND {
				part = step.Part
			}
		}
		assert.Equal(t, part, cluster.installed[0].GetFile().Part, name)
	}
}

func TestRestoring_SkipsOnlyTheFileWhoseContentIsLostOrRejected(t *testing.T) {
	fails := func(call string, code model.Code) func(*stub) {
		return func(c *stub) { c.faults[call] = []error{rejection(code)} }
	}
	unhashed := func(faults ...error) func(*stub) {
		return func(c *stub) {
			c.say("INSTALL /b", isUnhashed)
			c.faults["hash"] = faults
		}
	}
	for name, c := range map[string]struct {
		prepare   func(*stub)
		want, err string
	}{
		"the parts do not fit":     {fails("APPEND", model.CodeInvalidArgument), "/b", ""},
		"the file is too large":    {fails("APPEND", model.CodeTooLarge), "/b", ""},
		"a stored part is damaged": {fails("APPEND", model.CodeCorrupt), "/b", ""},
		"the right is revoked":     {fails("APPEND", model.CodePermissionDenied), "", "rejected"},
		"a record is rejected": {func(c *stub) {
			c.tamper = func(call string, answer *messages.BackupAnswer) {
				if call == "store" {
					answer.Pieces[1].Error = "its key is missing"
				}
			}
		}, "/b", ""},
		"a part needs its hash":     {unhashed(), "/a, /b", ""},
		"that part is damaged":      {unhashed(rejection(model.CodeCorrupt)), "/a", ""},
		"it may not ask for a hash": {unhashed(rejection(model.CodePermissionDenied)), "/a", "rejected"},
	} {
		t.Run(name, func(t *testing.T) {
			cluster := newStub(t)
			c.prepare(cluster)
			done, err := emptyShelf(t).restoreInto(cluster, RestoreOptions{}, fileAt("/a", "1", "2"), fileAt("/b", "3"))
			assertError(t, c.err, err)
			assert.Equal(t, c.want, labels(cluster.installed))
			assert.EqualValues(t, len(cluster.installed), done.Files)
			if err == nil {
				assert.EqualValues(t, 2, done.Files+done.Failed)
			}
		})
	}

	s := emptyShelf(t)
	cluster := newStub(t)
	b := s.write(1, fileAt("/a", "damaged"))
	s.spoil(blobOf(b, "damaged"))
	done, err := b.Restore(t.Context(), cluster.client, RestoreOptions{})
	require.NoError(t, err)
	assert.EqualValues(t, 1, done.Failed)
	assert.Empty(t, cluster.called("store", "INSTALL"), "the target has lost the only record")
}

func TestRestoring_RepeatsTheCallForAHashUntilItIsFinishedOrFails(t *testing.T) {
	for want, fault := range map[int]error{3: nil, 2: errTrailingByte} {
		cluster := newStub(t)
		cluster.faults["hash"] = []error{nil, fault}
		calls := 0
		cluster.tamper = func(call string, answer *messages.BackupAnswer) {
			if call == "hash" {
				calls++
				answer.Unfinished = calls < 3
			}
		}
		cluster.mustRestore(RestoreOptions{}, hashedAt("/a", "1", "2"))
		assert.Len(t, cluster.called("hash"), want)
	}
}

func TestRestoring_SkipsAClassOfStorageThatAcceptsNoWritesButEndsAtAnOutage(t *testing.T) {
	large := strings.Repeat("x", int(settings.Defaults().ErasureMinBytes))
	saved := entries{fileAt("/a", "a"), fileAt("/large", large), released("/m/", "v1", fileAt("/m/b", "b"))}
	full := rejection(model.CodeClusterFull)
	for name, c := range map[string]struct {
		store, find     []error
		stores          int
		want, note, err string
	}{
		"all classes work":       {nil, nil, 3, "/a, /large, v1:/m/b", "", ""},
		"no space for replicas":  {[]error{full}, nil, 2, "/large", "writes of tier 2: ", ""},
		"no space for fragments": {[]error{nil, full}, nil, 3, "/a, v1:/m/b", "tier 2 with erasure coding", ""},
		"the cluster is down": {
			[]error{full}, []error{nil, rejection(model.CodeUnavailable)}, 1, "", "", "rejected",
		},
		"the right is revoked": {[]error{rejection(model.CodePermissionDenied)}, nil, 1, "", "", "rejected"},
	} {
		t.Run(name, func(t *testing.T) {
			s := emptyShelf(t)
			cluster := newStub(t)
			cluster.rules = []*messages.EncodingRule{{Prefix: "/", Erasure: 1}}
			cluster.faults = map[string][]error{"store": c.store, "FIND": c.find}
			_, err := s.restoreInto(cluster, RestoreOptions{}, saved...)
			assertError(t, c.err, err)
			assert.Equal(t, c.want, labels(cluster.installed))
			assert.Len(t, cluster.called("store"), c.stores)
			s.assertNote(c.note)
		})
	}
}
