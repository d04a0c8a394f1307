package catalog_test

import (
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"tiercel/cluster/model"
	"tiercel/messages"
)

func lockRule(prefix string, mode model.LockMode, seconds uint64) *messages.Command {
	cmd := versioning(prefix, enabled)
	cmd.GetSetVersioning().Lock = &messages.LockRule{Mode: uint32(mode), Seconds: seconds}
	return cmd
}

func setLock(path string, id uint64, lock *messages.ObjectLock) *messages.Command {
	cmd := changeVersion(messages.ChangeVersion_SET_LOCK, path, id)
	cmd.GetChangeVersion().Lock, cmd.GetChangeVersion().SetRetention = lock, lock == nil || lock.LegalHold == nil
	return cmd
}

func legalHold(on bool) *messages.ObjectLock { return &messages.ObjectLock{LegalHold: &on} }

func TestLock_VersioningStaysEnabledUntilTheDirectoryIsEmpty(t *testing.T) {
	r := newRig(t)
	r.mustDo(versioning("/m/scratch/", suspended))
	r.refuses(model.CodeConflict, lockRule("/m/", 0, 0))
	r.mustDo(versioning("/m/scratch/", off))
	r.refuses(model.CodeInvalidArgument, lockRule("/m/", model.Governance, 0))
	r.mustDo(lockRule("/m/", model.Governance, 60))
	r.mustDo(versioning("/m/", enabled, 5))
	r.mustDo(versioning("/m/sub/", enabled))
	id := r.mustDo(r.put("/m/sub/f", 10)).Version
	for _, cmd := range []*messages.Command{
		versioning("/m/", suspended), versioning("/m/sub/", suspended), versioning("/m/new/", suspended),
		versioning("/m/", off),
	} {
		r.refuses(model.CodeConflict, cmd)
	}
	r.mustDo(versioning("/m/sub/", off))

	purge := dated(2000, changeVersion(messages.ChangeVersion_DELETE, "/m/sub/f", id))
	assert.Contains(t, r.refuses(model.CodeConflict, purge).Message,
		"governance mode until 1970-01-01T00:01:02Z (60 more seconds")
	purge.GetChangeVersion().BypassGovernance = true
	r.mustDo(purge)
	r.mustDo(versioning("/m/", off))
	put := r.put("/m/f", 10)
	put.GetPutFile().File.Lock = legalHold(true)
	r.refuses(model.CodeConflict, put)
}

func TestLock_ADirectoryWithOnlyOldVersionsIsNotEmpty(t *testing.T) {
	r := newRig(t)
	r.mustDo(versioning("/", enabled)) // without a rule above, old versions keep any rule from being removed
	r.mustDo(lockRule("/m/", model.Compliance, 60))
	r.mustDo(r.put("/m/f", 10))
	r.mustDo(deleteFile("/m/f", nil))
	r.refuses(model.CodeConflict, versioning("/m/", off))
}

func TestLock_ThatIsNotValidIsRefused(t *testing.T) {
	r := newRig(t)
	r.mustDo(lockRule("/m/", 0, 0))
	r.mustDo(r.put("/m/f", 10))
	const mode = uint32(model.Compliance)
	for _, lock := range []*messages.ObjectLock{
		{Mode: mode}, {UntilUnixMs: 9000}, {Mode: mode + 1, UntilUnixMs: 9000},
		{Mode: mode, UntilUnixMs: 9000, PeriodMs: 1<<64 - 1},
	} {
		put := r.put("/m/g", 10)
		put.GetPutFile().File.Lock = lock
		r.refuses(model.CodeInvalidArgument, put)
		r.refuses(model.CodeInvalidArgument, setLock("/m/f", 0, lock))
	}
}

func TestLock_ALinkCarriesLocksAndEachClusterReleasesItsOwn(t *testing.T) {
	a, b := linkedRigs(t, false)
	a.mustDo(lockRule("/m/", model.Compliance, 60))
	b.mustDo(lockRule("/m/", 0, 0))
	a.mustDo(a.put("/m/f", 10))
	ship(a, b)
	a.mustDo(setLock("/m/f", 0, legalHold(true)))
	require.Empty(t, ship(a, b), "a change of a lock sends no content")
	a.mustDo(setLock("/m/f", 0, legalHold(false)))
	ship(a, b)
	assert.Equal(t, []string{"/m/f=10"}, b.versions())
	lock := b.c.Version("default", "/m/f", 0).Lock
	assert.True(t, lock.GetLegalHold())
	assert.EqualValues(t, model.Compliance, lock.Mode)
	assert.EqualValues(t, 62_000, lock.UntilUnixMs)

	b.mustDo(setLock("/m/f", 0, legalHold(false)))
	assert.Empty(t, b.fresh(1<<40).Entries)
}

func TestLock_ALinkChangesOnlyTagsAndACLOfALockedVersion(t *testing.T) {
	for name, forge := range map[string]func(*messages.FileRow){
		"type":     func(row *messages.FileRow) { row.ContentType = "forged/type" },
		"metadata": func(row *messages.FileRow) { row.Meta["wrapped-key"] = "forged" },
	} {
		a, b, _ := linkedBothWays(t)
		b.mustDo(lockRule("/m/", model.Compliance, 60))
		a.mustDo(a.put("/m/f", 10))
		ship(a, b)
		a.mustDo(setMeta("/m/f", 0, model.MetaTags, "k=1"))
		a.mustDo(setPublic("/m/f", true))
		ship(a, b)
		require.Len(t, b.versions(), 1, "tags and ACL change in place")

		a.mustDo(setMeta("/m/f", 0, model.MetaTags, "k=2"))
		forged := a.fresh(1 << 40).Entries[0]
		forge(forged.Row)
		b.limit(35) // the file, and less than a second one
		assert.EqualValues(t, messages.LinkVerdict_LINK_NO_QUOTA, b.mustDo(offer(forged)).Verdicts[0], name)
		b.limit(100)
		b.mustDo(offer(forged))
		assert.Len(t, b.versions(), 2, "forged %s", name)
	}
}

func TestGuard_OnlyAnAdminWeakensTheVersioningAndTheHoldsOfAnAdmin(t *testing.T) {
	r := newRig(t)
	byAdmin := func(cmd *messages.Command) *messages.Command {
		cmd.GetSetVersioning().ByAdmin = true
		return cmd
	}
	r.mustDo(versioning("/v/tmp/", suspended))
	r.refuses(model.CodeConflict, byAdmin(versioning("/v/", enabled)))
	r.mustDo(byAdmin(versioning("/v/tmp/", suspended)))
	r.mustDo(byAdmin(versioning("/v/", enabled)))
	r.mustDo(byAdmin(lockRule("/m/", model.Compliance, 60)))
	r.mustDo(r.put("/m/f", 10))
	r.mustDo(setLock("/m/f", 0, &messages.ObjectLock{LegalHold: new(true), HoldByAdmin: true}))
	for _, harmless := range []*messages.Command{
		versioning("/v/", enabled), versioning("/v/a/", enabled), versioning("/v/tmp/a/", suspended),
		lockRule("/m/", model.Compliance, 60), lockRule("/m/a/", model.Compliance, 90), versioning("/m/a/", off),
		setLock("/m/f", 0, legalHold(true)),
		setLock("/m/f", 0, &messages.ObjectLock{Mode: uint32(model.Compliance), UntilUnixMs: 1 << 42}),
	} {
		r.mustDo(harmless)
	}
	for _, lifts := range []*messages.Command{
		versioning("/v/", suspended), versioning("/v/", off), versioning("/v/a/b/", suspended), lockRule("/m/", 0, 0),
		lockRule("/m/", model.Governance, 90), lockRule("/m/a/", model.Compliance, 59),
		setLock("/m/f", 0, legalHold(false)),
	} {
		r.refuses(model.CodePermissionDenied, lifts)
	}
	r.mustDo(byAdmin(versioning("/v/", off)))
	r.mustDo(setLock("/m/f", 0, &messages.ObjectLock{LegalHold: new(false), HoldByAdmin: true}))
}
