package catalog_test

import (
	"fmt"
	"math"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"tiercel/cluster/model"
	"tiercel/messages"
)

const (
	off       = messages.VersioningState_VERSIONING_OFF
	enabled   = messages.VersioningState_VERSIONING_ENABLED
	suspended = messages.VersioningState_VERSIONING_SUSPENDED
)

func versioning(prefix string, state messages.VersioningState, keepSeconds ...uint64) *messages.Command {
	set := &messages.SetVersioning{Tenant: "default", Prefix: prefix, State: state}
	for _, set.KeepSeconds = range keepSeconds {
		set.SetKeep = true
	}
	return &messages.Command{Kind: &messages.Command_SetVersioning{SetVersioning: set}}
}

func changeVersion(action messages.ChangeVersion_Action, path string, id uint64) *messages.Command {
	return &messages.Command{Kind: &messages.Command_ChangeVersion{
		ChangeVersion: &messages.ChangeVersion{Tenant: "default", Path: path, VersionId: id, Action: action},
	}}
}

func dated(unixMs int64, cmd *messages.Command) *messages.Command {
	cmd.ProposedUnixMs = unixMs
	return cmd
}

// listed returns all pages of a listing: "path=size" for a version, "path=deleted" for a marker, and groups.
func (r *rig) listed(m *messages.List) (entries []string) {
	r.t.Helper()
	m.Tenant = "default"
	for last, more := "", true; more; more = m.After != "" {
		page := r.c.Page(m)
		require.Nil(r.t, page.Error)
		for _, f := range page.Files {
			if m.Of == messages.List_VERSIONS {
				require.Equal(r.t, f.Path != last, f.Newest, f.Path)
			}
			if last = f.Path; f.Row.DeleteMarker {
				entries = append(entries, f.Path+"=deleted")
			} else {
				entries = append(entries, fmt.Sprint(f.Path, "=", f.Row.SizeBytes))
			}
		}
		entries = append(entries, page.Prefixes...)
		m.After, m.AfterVersion = page.Next, page.NextVersion
	}
	return entries
}

func (r *rig) versions() []string {
	return r.listed(&messages.List{Of: messages.List_VERSIONS, Limit: 2})
}

func (r *rig) moment(prefix string, unixMicros int64) *messages.ListReply {
	return r.c.Page(&messages.List{Tenant: "default", Prefix: prefix, Of: messages.List_MOMENT, AtUnixUs: unixMicros})
}

func (r *rig) at(prefix string, unixMicros int64) []string {
	return r.listed(&messages.List{Prefix: prefix, Of: messages.List_MOMENT, AtUnixUs: unixMicros, Limit: 1})
}

func TestVersions_CountForTheQuotaUntilTheyAreDeletedForGood(t *testing.T) {
	r := newRig(t)
	r.mustDo(versioning("/m/", enabled))
	r.limit(25)
	first := r.mustDo(r.put("/m/a", 10)).Version
	r.mustDo(r.put("/m/a", 11))
	r.refuses(model.CodeQuotaExceeded, r.put("/m/a", 10))
	r.refuses(model.CodeQuotaExceeded, changeVersion(messages.ChangeVersion_RESTORE, "/m/a", first))
	r.refuses(model.CodeQuotaExceeded, moveFile("/m/a", "/m/b", false))
	r.mustDo(deleteFile("/m/a", nil))
	r.mustDo(changeVersion(messages.ChangeVersion_DELETE, "/m/a", first))
	assert.True(t, r.mustDo(r.put("/m/a", 14)).Created)
	assert.Equal(t, []string{"/m/a=14", "/m/a=deleted", "/m/a=11"}, r.versions())
}

func TestVersions_DeletingTheMarkerBringsTheFileBackUnderAHigherNumber(t *testing.T) {
	r := newRig(t)
	r.mustDo(versioning("/", enabled))
	id := r.mustDo(r.put("/a", 10)).Version
	marker := r.mustDo(deleteFile("/a", nil))
	assert.True(t, marker.DeleteMarker)
	r.refuses(model.CodeNotFound, deleteFile("/a", nil))
	r.refuses(model.CodeNotFound, changeVersion(messages.ChangeVersion_RESTORE, "/a", marker.Version))
	r.mustDo(changeVersion(messages.ChangeVersion_DELETE, "/a", marker.Version))
	row, _ := r.c.Stat("default", "/a")
	assert.Equal(t, id, row.VersionID())
	assert.Equal(t, r.index, row.Version)
}

func TestVersions_AnotherTierOrOtherTagsMakeNoVersionButOtherAttributesDo(t *testing.T) {
	r := newRig(t)
	r.mustDo(versioning("/parts/", enabled))
	part := r.mustDo(r.put("/parts/a", bodies(70)...))
	retier := putFile(&messages.PutFile{File: file("/parts/a", 700), Extents: r.extents(2, bodies(70)...)})
	f := retier.GetPutFile().File
	f.Tier, f.Conditions = 2, &messages.Conditions{SameContent: true}
	tags := changeVersion(messages.ChangeVersion_SET_META, "/parts/a", part.Version)
	tags.GetChangeVersion().MetaName, tags.GetChangeVersion().MetaValue = "/tags", "a=b"
	id := part.Version
	r.mustDo(tags) // while the content is copied
	part.Version = r.mustDo(retier).Version
	assert.Equal(t, []string{"/parts/a=700"}, r.versions())

	f.Conditions, f.ContentType = nil, "text/plain"
	r.mustDo(changeAttributes(f, part.Version))
	assert.Equal(t, []string{"/parts/a=700", "/parts/a=700"}, r.versions())
	assert.Equal(t, map[string]string{"/tags": "a=b"}, r.c.Version("default", "/parts/a", id).Meta)
	assert.Equal(t, id, r.c.Version("default", "/parts/a", part.Version).VersionID(),
		"the number that listings showed still finds it")
}

func TestVersioning_RulesAreForDirectoriesAndStayWhileTheyHaveVersions(t *testing.T) {
	r := newRig(t)
	for _, prefix := range []string{"", "/m", "m/", "/m//", model.RecordsDir} {
		r.refuses(model.CodeInvalidArgument, versioning(prefix, enabled))
	}
	r.mustDo(versioning("/m/", enabled, 60))
	r.mustDo(versioning("/m/tmp/", suspended))
	assert.EqualValues(t, 60, r.keepOf("/m/tmp/x"), "inherited")
	id := r.mustDo(r.put("/m/a", 1)).Version
	for _, path := range []string{"/m/a", "/m/tmp/a", "/m/tmp/a", "/mx", "/mx"} {
		r.mustDo(r.put(path, 2))
	}
	assert.Equal(t, []string{"/m/a=2", "/m/a=1", "/m/tmp/a=2", "/mx=2"}, r.versions())
	assert.Contains(t, r.moment("/m/", math.MaxInt64).Error.GetMessage(), "/m/tmp/ is suspended")
	assert.Contains(t, r.moment("/", math.MaxInt64).Error.GetMessage(), "keeps no old versions")

	r.mustDo(dated(5000, versioning("/m/tmp/", off)))
	assert.Contains(t, r.moment("/m/", 4_000_000).Error.GetMessage(), "only since 1970-01-01T00:00:05Z")
	r.refuses(model.CodeConflict, versioning("/m/", off))
	r.mustDo(changeVersion(messages.ChangeVersion_DELETE, "/m/a", id))
	r.mustDo(versioning("/m/", off))
	assert.Empty(t, r.c.Rules("default", "/"))
}

func TestMoment_SurvivesAClockThatWasAYearAhead(t *testing.T) {
	const hour, year = 3_600_000, 365 * 24 * 3_600_000
	r := newRig(t)
	r.mustDo(dated(hour, versioning("/", enabled)))
	r.mustDo(dated(2*hour, r.put("/a", 1)))
	r.mustDo(dated(year, r.put("/b", 2)))
	r.mustDo(dated(4*hour, r.put("/a", 3)))
	r.mustDo(dated(6*hour, r.put("/a", 4)))
	assert.Equal(t, []string{"/a=1"}, r.at("/", 2*hour*1000))
	assert.Contains(t, r.moment("/", 3*hour*1000).Error.GetMessage(), "clock jumped", "/b may be older or newer")
	assert.Equal(t, []string{"/a=3", "/b=2"}, r.at("/", 5*hour*1000))
	assert.Equal(t, []string{"/a=4", "/b=2"}, r.at("/", math.MaxInt64))
}

func TestPage_ListsTheFileOfADirectoryInTheDirectorysPlace(t *testing.T) {
	r := newRig(t)
	for _, path := range []string{"/b/d", "/b/d/-x/!", "/b/d/-x/.dir", "/b/d/.a", "/b/d/.dir", "/b/d/z", "/b/e/.dir"} {
		r.mustDo(r.put(path))
	}
	for _, of := range []messages.List_Of{messages.List_FILES, messages.List_VERSIONS} {
		list := func(prefix, delimiter string) []string {
			return r.listed(&messages.List{
				Of: of, Prefix: prefix, Delimiter: delimiter, DirectoryFile: ".dir", Limit: 1,
			})
		}
		assert.Equal(t, []string{
			"/b/d=0", "/b/d/=0", "/b/d/-x/=0", "/b/d/-x/!=0", "/b/d/.a=0", "/b/d/z=0", "/b/e/=0",
		}, list("/b/", ""))
		assert.Equal(t, []string{"/b/d/=0", "/b/d/-x/", "/b/d/.a=0", "/b/d/z=0"}, list("/b/d/", "/"))
		assert.Equal(t, []string{"/b/d/.a=0"}, list("/b/d/.", ""))
		assert.Equal(t, []string{"/b/e/=0"}, list("/b/e", "."))
	}
}

func TestMoment_IsRefusedOnlyWhereVersionsAreMissing(t *testing.T) {
	r := newRig(t)
	r.mustDo(versioning("/m/", enabled, 1))
	r.mustDo(versioning("/m/x-tmp/", suspended))
	r.mustDo(r.put("/m/x", 1))
	r.mustDo(r.put("/m/quiet/a", 2))
	var then int64
	for round := range 2 {
		then = r.moment("/m/quiet/", math.MaxInt64).AtUnixUs
		for i := range 300 { // more than the catalog remembers one by one
			r.index++
			_, err := r.c.Apply(r.index, r.put(fmt.Sprint("/m/busy/", i), uint64(round)))
			require.NoError(t, err)
		}
	}
	r.pass(10 * time.Second)
	for i := range 300 {
		require.NotNil(t, r.moment(fmt.Sprint("/m/busy/", i), then).Error, i)
	}
	assert.Equal(t, []string{"/m/quiet/a=2"}, r.at("/m/quiet/", then))
	assert.Equal(t, []string{"/m/x=1"},
		r.listed(&messages.List{Prefix: "/m/x", OnePath: true, Of: messages.List_MOMENT, AtUnixUs: then}))
}

func rollBack(steps ...*messages.ChangeVersion_Step) *messages.Command {
	cmd := changeVersion(messages.ChangeVersion_ROLL_BACK, "", 0)
	cmd.GetChangeVersion().Steps = steps
	return cmd
}

func TestRollBack_ChangesAllFilesAtOneMomentOrNone(t *testing.T) {
	r := newRig(t)
	r.mustDo(versioning("/m/", enabled))
	var steps []*messages.ChangeVersion_Step
	for _, path := range []string{"/m/a", "/m/b"} {
		steps = append(steps, &messages.ChangeVersion_Step{
			Path: path, VersionId: r.mustDo(r.put(path, bodies(10)...)).Version,
		})
		r.mustDo(r.put(path, 0))
	}
	r.mustDo(r.put("/m/new", 0))
	r.mustDo(r.put("/plain", 0))
	steps = append(steps, &messages.ChangeVersion_Step{Path: "/m/new"})
	r.limit(399)
	r.refuses(model.CodeQuotaExceeded, rollBack(steps...))
	r.limit(400)
	r.refuses(model.CodeNotFound, rollBack(steps[0], &messages.ChangeVersion_Step{Path: "/m/b", VersionId: 1}))
	r.refuses(model.CodeConflict, rollBack(steps[0], &messages.ChangeVersion_Step{Path: "/plain"}))
	r.refuses(model.CodeInvalidArgument, rollBack(steps[0], steps[0]))
	r.mustDo(rollBack(steps...))
	first := messages.StampTime(r.c.Version("default", "/m/a", 0).StoredStamp).UnixMicro()
	assert.Equal(t, []string{"/m/a=100", "/m/b=100"}, r.at("/m/", first))
}

func TestMoment_IsRefusedIfOneOfItsVersionsWasDeleted(t *testing.T) {
	r := newRig(t)
	r.mustDo(versioning("/", enabled))
	r.mustDo(dated(1000, r.put("/a", 1)))
	second := r.mustDo(dated(2000, r.put("/a", 2))).Version
	third := r.mustDo(dated(3000, r.put("/a", 3))).Version
	r.mustDo(dated(4000, changeVersion(messages.ChangeVersion_DELETE, "/a", second)))
	assert.Equal(t, []string{"/a=1"}, r.at("/", 1_500_000))
	assert.NotNil(t, r.moment("/", 2_500_000).Error)
	assert.Equal(t, []string{"/a=3"}, r.at("/", 3_500_000))
	r.mustDo(dated(5000, changeVersion(messages.ChangeVersion_DELETE, "/a", third)))
	assert.NotNil(t, r.moment("/", 3_500_000).Error)
	assert.Equal(t, []string{"/a=1"}, r.at("/", math.MaxInt64))
}
