package catalog_test

import (
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"tiercel/cluster/catalog"
	"tiercel/cluster/model"
	"tiercel/cluster/release"
	"tiercel/messages"
	"tiercel/store/kv"
)

const llm = "/m/llm/"

func changeRelease(action messages.ChangeRelease_Action, dir, name string, edits ...releaseEdit) *messages.Command {
	m := &messages.ChangeRelease{Tenant: "default", Directory: dir, Action: action, Name: name}
	for _, edit := range edits {
		edit(m)
	}
	return &messages.Command{ProposedUnixMs: 2000, Kind: &messages.Command_ChangeRelease{ChangeRelease: m}}
}

type releaseEdit = func(*messages.ChangeRelease)

func publishFrom(from, dir, name string, edits ...releaseEdit) *messages.Command {
	cmd := changeRelease(messages.ChangeRelease_PUBLISH, dir, name, edits...)
	cmd.GetChangeRelease().From = from
	return cmd
}

func ifCurrent(name string) releaseEdit {
	return func(m *messages.ChangeRelease) { m.IfCurrent = &name }
}

func leaseOf(id uint64, seconds uint32) releaseEdit {
	return func(m *messages.ChangeRelease) { m.Lease, m.LeaseSeconds = id, seconds }
}

func moveDirectory(from, to string, overwrite bool) *messages.Command {
	return &messages.Command{Kind: &messages.Command_MoveDirectory{
		MoveDirectory: &messages.MoveDirectory{Tenant: "default", From: from, To: to, Overwrite: overwrite},
	}}
}

func (r *rig) staging(dir string) string {
	return r.mustDo(changeRelease(messages.ChangeRelease_STAGE, dir, "")).Details["path"]
}

// published publishes a release of llm whose one file has this size.
func (r *rig) published(name string, size uint64) *messages.Release {
	from := r.staging(llm)
	r.mustDo(r.put(from+"w", size))
	return r.mustDo(publishFrom(from, llm, name)).Release
}

func (r *rig) releaseNames() (names []string) {
	for _, x := range r.c.Releases("default", llm) {
		names = append(names, x.Name)
	}
	return names
}

func (r *rig) releaseFiles(dir, ref string) *messages.ListReply {
	return r.c.Page(&messages.List{
		Tenant: "default", Of: messages.List_RELEASE_FILES, ReleaseDirectory: dir, Release: ref,
	})
}

func (r *rig) refusesFor(reason string, cmd *messages.Command) {
	r.t.Helper()
	before := r.rows()
	assert.Equal(r.t, reason, r.do(cmd).Details["reason"])
	assert.Equal(r.t, before, r.rows(), "a refusal changes nothing")
}

func TestPublish_ChecksEverythingBeforeItChangesAnything(t *testing.T) {
	r := newRig(t)
	r.published("a", 1)
	from := r.staging(llm)
	r.refusesFor(model.ReasonEmptyDirectory, publishFrom(from, llm, "b"))
	r.mustDo(r.put(from+"w", 2))
	r.mustDo(r.put(from+"d/"+model.DirectoryMarker, 0))
	r.mustDo(r.putInto(3, "/tmp/s/w", 2))
	r.refusesFor(model.ReasonStagedTier, publishFrom("/tmp/s/", llm, "b"))
	r.refusesFor(model.ReasonReleaseExists, publishFrom(from, llm, "a"))
	r.refusesFor(model.ReasonIfCurrent, publishFrom(from, llm, "b", ifCurrent("")))
	r.refusesFor(model.ReasonExpectFiles,
		publishFrom(from, llm, "b", func(m *messages.ChangeRelease) { m.ExpectFiles = new(uint64(2)) }))
	r.refusesFor("bad_field", publishFrom(llm+"sub/", llm, "b"))
	r.refusesFor("bad_field", publishFrom(from, llm, "latest"))

	b := r.mustDo(publishFrom(from, llm, "b", ifCurrent("a"))).Release
	assert.EqualValues(t, 1, b.Files, "a marker is no file")
	assert.Empty(t, r.listed(&messages.List{Prefix: from}))
	r.mustDo(changeRelease(messages.ChangeRelease_ACTIVATE, llm, "a"))
	again := r.mustDo(publishFrom(from, llm, "b", ifCurrent("b"))).Release
	assert.Equal(t, b.Id, again.Id)
	assert.False(t, again.Current, "a repeat activates nothing")
}

func TestPublish_ReplacesAFileWhoseChecksumIsTheSame(t *testing.T) {
	r := newRig(t)
	r.published("a", 5)
	r.published("b", 5)
	plain, _ := r.c.Stat("default", llm+"w")
	assert.Equal(t, contentOf(r.releaseFiles(llm, "b").Files[0].Row), contentOf(plain))
	assert.NotEqual(t, contentOf(r.releaseFiles(llm, "a").Files[0].Row), contentOf(plain))
}

func TestRelease_CannotBeChangedByPath(t *testing.T) {
	r := newRig(t)
	stored := release.FilePath(r.published("a", 5), llm+"w")
	for _, path := range []string{stored, release.NamePath(llm, "a")} {
		for _, cmd := range []*messages.Command{
			r.put(path, 5), deleteFile(path, nil), moveFile(path, "/x", true), moveFile(llm+"w", path, true),
			setMeta(path, 0, "/tags", "x"), changeVersion(messages.ChangeVersion_DELETE, path, 0), r.putSame(path, 6),
		} {
			r.refusesFor("release_row", cmd)
		}
	}
	r.mustDo(r.putSame(stored, 5)) // a replay gives it its content again
}

func TestRelease_IsChargedOnceAndFreesWhatOnlyItHolds(t *testing.T) {
	r := versionedRig(t)
	r.published("a", 100)
	from := r.staging(llm)
	r.mustDo(r.put(from+"x", 10))
	r.limit(110)
	r.mustDo(r.copyOf(llm+"w", from+"w"))
	r.mustDo(publishFrom(from, llm, "b"))
	r.mustDo(changeRelease(messages.ChangeRelease_ACTIVATE, llm, "a"))
	r.mustDo(changeRelease(messages.ChangeRelease_ACTIVATE, llm, "b"))
	assert.EqualValues(t, 110, r.usedBytes())

	r = newRig(t)
	r.published("a", 100)
	r.published("b", 10)
	r.limit(110)
	r.refusesFor("quota", r.put(llm+"w", 10))
	r.mustDo(changeRelease(messages.ChangeRelease_DELETE, llm, "b"))
	assert.EqualValues(t, 110, r.usedBytes(), "the plain file stays")
	r.mustDo(r.put(llm+"w", 10))
	r.mustDo(changeRelease(messages.ChangeRelease_DELETE, llm, "a"))
	assert.EqualValues(t, 10, r.usedBytes())
}

func TestLease_KeepsADeletedReleaseReadableByItsID(t *testing.T) {
	r := newRig(t)
	a := r.published("a", 5)
	lease := r.mustDo(changeRelease(messages.ChangeRelease_LEASE, llm, "latest", leaseOf(0, 100))).Id
	other := r.mustDo(changeRelease(messages.ChangeRelease_LEASE, llm, "a", leaseOf(0, 1000))).Id
	r.mustDo(changeRelease(messages.ChangeRelease_DELETE, llm, "a"))
	assert.NotNil(t, r.releaseFiles(llm, "a").Error)
	r.published("a", 6)
	r.mustDo(changeRelease(messages.ChangeRelease_END_LEASE, llm, a.Id, leaseOf(other, 0)))
	r.pass(99 * time.Second)
	r.mustDo(changeRelease(messages.ChangeRelease_LEASE, llm, a.Id, leaseOf(lease, 100)))
	r.pass(99 * time.Second)
	require.Len(t, r.releaseFiles(llm, a.Id).Files, 1)
	assert.EqualValues(t, 11, r.usedBytes())
	r.pass(2 * time.Second)
	assert.Equal(t, model.ReasonNoRelease, r.releaseFiles(llm, a.Id).Error.GetDetails()["reason"])
	assert.EqualValues(t, 6, r.usedBytes())
}

func TestKeepReleases_SparesTheNewestTheCurrentAndTheMarked(t *testing.T) {
	r := newRig(t)
	for _, name := range []string{"e", "d", "c", "b", "a"} {
		r.published(name, 1)
	}
	keep := func(m *messages.ChangeRelease) { m.Keep = true }
	r.mustDo(changeRelease(messages.ChangeRelease_SET_KEEP, llm, "e", keep))
	r.mustDo(changeRelease(messages.ChangeRelease_ACTIVATE, llm, "d"))
	r.mustDo(setRule(&messages.LifecycleRule{Prefix: "/m/l", KeepReleases: 2}))
	r.pass(time.Second)
	assert.Equal(t, []string{"a", "b", "d", "e"}, r.releaseNames())
	r.published("new", 1)
	r.mustDo(changeRelease(messages.ChangeRelease_SET_KEEP, llm, "e"))
	r.pass(time.Second)
	assert.Equal(t, []string{"new", "a"}, r.releaseNames())
}

func TestResolve_NoReleaseShadowsAnotherOfItsName(t *testing.T) {
	r := newRig(t)
	r.published("a", 1)
	r.published("b", 1)
	r.mustDo(publishFrom("", "/m/", "a"))
	r.mustDo(publishFrom("", "/m/", "c"))
	path := llm + "w"
	resolve := func(ref string) string {
		page := r.c.Query(messages.NewQuery("default", &messages.ReleaseQuery{Prefix: path, Ref: ref}))
		if page.Error != nil {
			return page.Error.Details["reason"]
		}
		return page.Release.Directory + page.Release.Name
	}
	r.refusesFor("name_taken_above", publishFrom("", llm, "c"))
	assert.Equal(t, "/m/c", resolve("c"))
	assert.Equal(t, "ambiguous_release", resolve("a"), "the inner directory had the name first")
	assert.Equal(t, "/m/a", resolve(ask(r, &messages.ReleaseQuery{Directory: "/m/", Ref: "a"}).Id))
	assert.Equal(t, "ambiguous_release", resolve("latest"))
	path = llm + "other"
	assert.Equal(t, llm+"b", resolve("latest"), "the outer release lacks the file")
	path = llm + "w"
	r.mustDo(changeRelease(messages.ChangeRelease_DELETE, "/m/", "c"))
	assert.Equal(t, "ambiguous_release", resolve("latest"), "the outer directory has lost its current release")
	path = llm
	assert.Equal(t, llm+"b", resolve("latest"))
	assert.Equal(t, llm+"a", resolve("a"), "the exact directory")
	r.mustDo(changeRelease(messages.ChangeRelease_DELETE, llm, "b"))
	assert.Equal(t, model.ReasonNoRelease, resolve("latest"))
}

func TestMoveDirectory_MovesAllOrNothing(t *testing.T) {
	r := newRig(t)
	r.mustDo(versioning("/m/", enabled))
	r.published("a", 1)
	for _, path := range []string{"/m/s/a", "/m/s/d/b", "/m/sibling", "/t/a", "/t/c"} {
		r.mustDo(r.put(path, 10))
	}
	r.refusesFor(model.ReasonHasReleases, moveDirectory("/m/", "/u/", false))
	r.refusesFor(model.ReasonEmptyDirectory, moveDirectory("/none/", "/u/", false))
	r.refusesFor("directory_exists", moveDirectory("/m/s/", "/t/", false))
	r.refusesFor("bad_field", moveDirectory("/t/", "/t/u/", false))
	r.limit(r.usedBytes() + 15)
	r.refusesFor("quota", moveDirectory("/m/s/", "/u/", false))
	assert.EqualValues(t, 2, r.mustDo(moveDirectory("/m/s/", "/t/", true)).Id)
	assert.Len(t, r.listed(&messages.List{Prefix: "/t/"}), 3)
	assert.Len(t, r.listed(&messages.List{Prefix: "/m/s"}), 1)
}

func TestLink_ItsTargetRefusesChangesOfReleasesButGivesLeases(t *testing.T) {
	_, target := linkedRigs(t, false)
	target.mustDo(target.put("/s/w", 1))
	target.refusesFor("link_target", publishFrom("/s/", llm, "a"))
	target.refusesFor("link_target", moveDirectory("/s/", llm, false))
	target.refusesFor(model.ReasonNoRelease, changeRelease(messages.ChangeRelease_LEASE, llm, "a", leaseOf(0, 1)))
}

// largeRig returns a catalog with the real index, which is fast enough for many files.
func largeRig(t *testing.T) *rig {
	r := &rig{t: t, c: catalog.New(kv.NewIndex()), ends: map[uint64]uint64{}}
	r.load(2, func(i int) *messages.Command { return []*messages.Command{bootstrap(), createVolume(1, "n-1")}[i] })
	return r
}

func TestRelease_IsInNoListingOfFiles(t *testing.T) {
	r := newRig(t)
	r.published("a", 5)
	r.published("b", 6)
	for _, of := range []messages.List_Of{messages.List_FILES, messages.List_VERSIONS} {
		assert.Len(t, r.c.Page(&messages.List{Tenant: "default", Of: of}).Files, 1)
		assert.Empty(t, r.c.Page(&messages.List{Tenant: "default", Of: of, Prefix: model.RecordsDir}).Files)
	}
	for prefix, want := range map[string][]string{"/": {llm}, llm: {llm}, llm + "a/": nil, "/a/": nil} {
		list := &messages.ReleaseDirectoriesQuery{Prefix: prefix}
		assert.Equal(t, want, ask(r, list).Directories)
	}
	rows := ask(r, &messages.ReleaseRowsQuery{}).Rows
	require.Len(t, rows, 2)
	assert.Equal(t, llm+"ab", rows[0].Directory+rows[0].Row.Release.Name+rows[0].Owner.Current)
}
