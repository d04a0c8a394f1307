package catalog_test

import (
	"fmt"
	"math"
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"tiercel/cluster/affected"
	"tiercel/cluster/catalog/core"
	"tiercel/cluster/model"
	"tiercel/messages"
)

// versionedRig returns a rig that keeps all versions of all files.
func versionedRig(t *testing.T) *rig {
	r := newRig(t)
	r.mustDo(versioning("/", enabled))
	return r
}

// load applies n commands without checking the whole state after each.
func (r *rig) load(n int, command func(i int) *messages.Command) {
	r.t.Helper()
	for i := range n {
		r.index++
		res, err := r.c.Apply(r.index, command(i))
		require.NoError(r.t, err)
		require.Empty(r.t, res.Code, res.Message)
	}
}

// putSame returns a write that claims to have the content of the current file.
func (r *rig) putSame(path string, size uint64) *messages.Command {
	cmd := r.put(path, size)
	cmd.GetPutFile().File.Conditions = &messages.Conditions{SameContent: true}
	return cmd
}

func setMeta(path string, id uint64, name, value string) *messages.Command {
	cmd := changeVersion(messages.ChangeVersion_SET_META, path, id)
	cmd.GetChangeVersion().MetaName, cmd.GetChangeVersion().MetaValue = name, value
	return cmd
}

func TestVersions_AChangeOfTierKeepsWhichVersionWasRestored(t *testing.T) {
	r := versionedRig(t)
	first := r.mustDo(r.put("/f", 10)).Version
	r.mustDo(r.put("/f", 20))
	r.mustDo(changeVersion(messages.ChangeVersion_RESTORE, "/f", first))
	r.mustDo(r.putSame("/f", 10))
	assert.Equal(t, first, r.c.Version("default", "/f", 0).RestoredFrom)
}

func TestVersioning_RulesCanStillChangeAtTheirLimit(t *testing.T) {
	r := newRig(t)
	r.load(core.MaxRulesPerTenant, func(i int) *messages.Command {
		return versioning(fmt.Sprint("/", i, "/"), enabled)
	})
	r.refuses(model.CodeConflict, versioning("/more/", enabled))
	r.mustDo(versioning("/0/", suspended))
}

func TestMoment_IsRefusedForATimeWhenVersioningWasSuspended(t *testing.T) {
	r := versionedRig(t)
	r.mustDo(dated(1000, versioning("/m/", enabled)))
	r.mustDo(dated(2000, versioning("/", suspended)))
	r.mustDo(dated(5000, versioning("/", enabled)))
	assert.NotNil(t, r.moment("/", 3_000_000).Error, "a moment with missing versions is listed")
	r.mustDo(dated(6000, versioning("/m/", off)))
	assert.NotNil(t, r.moment("/", 3_000_000).Error, "the longer history of /m/ does not count for /")
}

func TestMoment_ShowsAMovedFileUnderExactlyOnePath(t *testing.T) {
	r := versionedRig(t)
	r.mustDo(r.put("/a", 1))
	r.mustDo(dated(3000, moveFile("/a", "/b", false)))
	assert.Equal(t, []string{"/a=1"}, r.at("/", 2_999_999))
	assert.Equal(t, []string{"/b=1"}, r.at("/", 3_000_000), "half of a move is visible")
}

func TestMoment_DoesNotShowAnEarlierVersionInPlaceOfADeletedMarker(t *testing.T) {
	r := versionedRig(t)
	r.mustDo(dated(1000, r.put("/a", 1)))
	marker := r.mustDo(dated(2000, deleteFile("/a", nil))).Version
	r.mustDo(dated(3000, r.put("/a", 3)))
	r.mustDo(changeVersion(messages.ChangeVersion_DELETE, "/a", marker))
	assert.Empty(t, r.at("/", 2_000_000))
}

func TestVersions_TheSameContentKeepsItsMomentAndNeedsNoQuota(t *testing.T) {
	r := versionedRig(t)
	r.limit(11)
	r.mustDo(dated(1000, r.put("/a", 1)))
	r.mustDo(dated(2000, r.put("/a", 10)))
	r.mustDo(dated(3000, r.putSame("/a", 10)))
	assert.Equal(t, []string{"/a=1"}, r.at("/", 1_500_000))
	assert.Equal(t, []string{"/a=10"}, r.at("/", 2_500_000))

	r.limit(21)
	other := r.putSame("/a", 10)
	other.GetPutFile().File.Crc32C++
	r.mustDo(other)
	assert.Equal(t, []string{"/a=10", "/a=10", "/a=1"}, r.versions(), "other content has destroyed a version")
}

func TestVersions_AFileThatCameBackTwiceKeepsItsIDAndCanBeCompacted(t *testing.T) {
	r := versionedRig(t)
	id := r.mustDo(r.put("/a", 10)).Version
	for range 2 {
		marker := r.mustDo(deleteFile("/a", nil)).Version
		assert.Equal(t, r.index, r.c.RemovedAt())
		r.mustDo(changeVersion(messages.ChangeVersion_DELETE, "/a", marker))
		assert.Equal(t, r.index, r.c.RemovedAt())
		assert.Equal(t, id, r.c.Version("default", "/a", r.index).VersionID(), "its new number also resolves to it")
	}
	r.retired(1)
	r.evacuate(1, r.mustDo(createVolume(model.TierCritical, "n-1")).Id)
	assert.Zero(t, r.volume(1).LiveBytes)
}

func TestVersions_OnlyWhatIsRemovedForGoodMakesRoomInTheQuota(t *testing.T) {
	r := newRig(t)
	r.mustDo(versioning("/m/", enabled))
	r.limit(10)
	r.mustDo(r.put("/plain", 10))
	r.mustDo(moveFile("/plain", "/m/a", false))
	r.mustDo(versioning("/m/", suspended))
	r.refuses(model.CodeQuotaExceeded, r.put("/m/a", 1))
}

func TestVersions_ARepeatedWriteOrARestoreOfTheCurrentFileAddsNone(t *testing.T) {
	r := versionedRig(t)
	for range 2 {
		put := r.put("/a", 1)
		put.IdempotencyKey = "once"
		r.mustDo(put)
	}
	r.mustDo(changeVersion(messages.ChangeVersion_RESTORE, "/a", 0))
	assert.Equal(t, []string{"/a=1"}, r.versions(), "one write has made several versions")
}

func TestVersions_AnOldOneTakesTagsAndIsRestoredWithThemAtANewTime(t *testing.T) {
	r := versionedRig(t)
	id := r.mustDo(r.put("/a", 1)).Version
	r.mustDo(r.put("/a", 2))
	r.refuses(model.CodeInvalidArgument, setMeta("/a", id, "visible", "x"))
	r.refuses(model.CodeInvalidArgument, setMeta("/a", id, "/tags", strings.Repeat("x", model.MaxMetaBytes)))
	r.mustDo(setMeta("/a", id, "/tags", "a=b"))
	assert.Empty(t, r.c.Newest("default", "/a").Meta)
	r.mustDo(dated(9000, changeVersion(messages.ChangeVersion_RESTORE, "/a", id)))
	assert.Equal(t, map[string]string{"/tags": "a=b"}, r.c.Newest("default", "/a").Meta)
	assert.EqualValues(t, 9000, r.c.Newest("default", "/a").ModifiedUnixMs)
}

func TestPage_ListsAGroupWhoseFirstFileIsDeleted(t *testing.T) {
	r := versionedRig(t)
	r.mustDo(r.put("/d/a", 1))
	r.mustDo(r.put("/d/b", 1))
	r.mustDo(deleteFile("/d/a", nil))
	list := &messages.List{Of: messages.List_MOMENT, AtUnixUs: math.MaxInt64, Prefix: "/", Delimiter: "/"}
	assert.Equal(t, []string{"/d/"}, r.listed(list))
}

func TestAffected_NamesEachVersionOnce(t *testing.T) {
	r := versionedRig(t)
	r.mustDo(register("n-1", nil))
	for size := range uint64(3) {
		r.mustDo(r.put("/a", 10, size+1))
	}
	r.mustDo(transition("n-1", messages.WorkerState_HEALTHY, messages.WorkerState_UNREACHABLE, 5))
	var page affected.Page
	for _, want := range []string{"13 false", "12 true", "11 true"} {
		page = affected.Files(r.c, "", page.Next, 100, 1)
		require.Len(t, page.Files, 1)
		assert.Equal(t, want, fmt.Sprint(page.Files[0].SizeBytes, page.Files[0].Old))
	}
	assert.Empty(t, page.Next)
}
