package catalog_test

import (
	"fmt"
	"slices"
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"tiercel/cluster/catalog"
	"tiercel/cluster/catalog/core"
	"tiercel/cluster/catalog/namespace"
	"tiercel/cluster/catalog/releases"
	"tiercel/cluster/catalog/table"
	"tiercel/cluster/model"
	"tiercel/cluster/release"
	"tiercel/messages"
)

// A quotaCase prepares a rig, and returns the command that begins an activation of llm in it.
type quotaCase func(t *testing.T) (*rig, *messages.Command)

// assertNeeds asserts that an activation passes if the file limit leaves room for so many rows, and fails with one
// less. run applies the command.
func assertNeeds(
	t *testing.T, rows int64, prepare quotaCase, run func(*rig, *messages.Command) *messages.CommandResult,
) {
	t.Helper()
	for room, fits := range map[int64]bool{rows - 1: false, rows: true} {
		r, cmd := prepare(t)
		_, files := r.used()
		r.mustDo(limitFiles(files + room))
		res := run(r, cmd)
		refused := res.Details["reason"] == "file_limit" ||
			slices.Contains(res.Verdicts, byte(messages.LinkVerdict_LINK_NO_QUOTA))
		assert.Equal(t, !fits, refused, "with room for %d rows: %v", room, res)
	}
}

func inOneEntry(r *rig, cmd *messages.Command) *messages.CommandResult { return r.inBudget(cmd) }

func inTwoEntries(r *rig, cmd *messages.Command) *messages.CommandResult {
	require.NotEmpty(r.t, r.smallestStep(cmd).Unfinished)
	return r.inBudget(cmd)
}

// over returns a case in which llm has the current release "a" with some files. Its folder v/ has versioning.
func over(files string, command func(*rig) *messages.Command) quotaCase {
	return func(t *testing.T) (*rig, *messages.Command) {
		r := newRig(t)
		r.mustDo(versioning(llm+"v/", enabled))
		r.mustDo(publishFrom(r.areaWith(llm, 1, strings.Fields(files)...), llm, "a"))
		return r, command(r)
	}
}

func publishOf(path string, edits ...releaseEdit) func(*rig) *messages.Command {
	return func(r *rig) *messages.Command { return publishFrom(r.areaWith(llm, 2, path), llm, "b", edits...) }
}

func commitOf(path string, deleted ...string) func(*rig) *messages.Command {
	return func(r *rig) *messages.Command { return commitFrom(r.areaWith(llm, 2, path), "b", deleted...) }
}

// In one entry, an activation needs room for the rows that it leaves behind. They include its record and its key row.
// In several, it also needs room for a copy of each file and for three records, because it frees rows only later.
func TestPublish_NeedsRoomInTheFileLimitForItsRows(t *testing.T) {
	for name, c := range map[string]struct {
		prepare           quotaCase
		oneEntry, inSteps int64
	}{
		"the first release, in place": {func(t *testing.T) (*rig, *messages.Command) {
			r := newRig(t)
			r.mustDo(r.put(llm+"w", 1))
			return r, publishFrom("", llm, "a")
		}, 4, 4},
		"a file is replaced and another deleted":  {over("w x", publishOf("w")), 1, 4},
		"an inactive release adds no plain file":  {over("w", publishOf("new", inactive)), 2, 4},
		"deletions leave markers":                 {over("a v/1 v/2 v/3", publishOf("new")), 5, 5},
		"a commit copies the files that it keeps": {over("w x", commitOf("new")), 5, 6},
		"a commit frees its deletions last":       {over("a v/1 v/2 v/3", commitOf("new", "a", "v/")), 5, 6},
		"the source has versioning": {over("w x", func(r *rig) *messages.Command {
			r.mustDo(versioning("/s/", enabled))
			r.mustDo(r.put("/s/new", 2))
			return publishFrom("/s/", llm, "b")
		}), 3, 6},
		"a mirrored release grows, and keeps a stray file": {func(t *testing.T) (*rig, *messages.Command) {
			r := newRig(t)
			r.mustDo(r.fetched(1, model.MirrorListing))
			r.mustDo(activating(mirroredCommit))
			r.mustDo(r.put(llm+"stray", 1))
			return r, r.fetched(2, "a")
		}, 4, 5},
	} {
		t.Run(name, func(t *testing.T) {
			assertNeeds(t, c.oneEntry, c.prepare, inOneEntry)
			assertNeeds(t, c.inSteps, c.prepare, inTwoEntries)
		})
	}
}

func TestPublish_NeedsRoomForSeveralStepsIfItsChecksWereExpensive(t *testing.T) {
	for _, spent := range []table.Work{{Rows: table.BudgetRows / 20}, {Bytes: table.BudgetBytes / 20}} {
		assertNeeds(t, 4, over("w x", publishOf("w")), func(r *rig, cmd *messages.Command) *messages.CommandResult {
			return r.applyAfter(spent, cmd)
		})
	}
}

func TestActivation_NeedsNoMoreRoomIfAFileOfItsReleaseIsRefilledMeanwhile(t *testing.T) {
	prepare := over("v/w", func(r *rig) *messages.Command {
		r.mustDo(publishFrom(r.areaWith(llm, 2, "v/w", "v/1", "v/2", "v/3", "v/4"), llm, "b"))
		return activating("a")
	})
	// The activation adds a version and four delete markers.
	assertNeeds(t, 5, prepare, func(r *rig, cmd *messages.Command) *messages.CommandResult {
		r.begin(cmd)
		require.Empty(t, r.reasonFor(r.refill(release.FilePath(r.find(llm, "a"), llm+"v/w"))))
		return r.inBudget(cmd)
	})
}

// The files of a received release are stored before its record is offered, which reserves three rows.
func TestLinkRelease_NeedsRoomInTheFileLimitForThePathsThatItChanges(t *testing.T) {
	for name, c := range map[string]struct {
		path              string // the only file of the release; its predecessor has "w"
		edits             []releaseEdit
		later             string // the receiver writes it after the publish
		oneEntry, inSteps int64
	}{
		"a file is replaced":              {path: "w", oneEntry: 3, inSteps: 3},
		"a file is added and one deleted": {path: "new", oneEntry: 3, inSteps: 4},
		"a later write is not deleted":    {path: "new", later: "w", oneEntry: 4, inSteps: 4},
		"an inactive release adds no plain file": {
			path: "new", edits: []releaseEdit{inactive}, oneEntry: 3, inSteps: 3,
		},
	} {
		t.Run(name, func(t *testing.T) {
			prepare := func(t *testing.T) (*rig, *messages.Command) {
				a, b := releaseRigs(t, true)
				a.published("one", 10)
				shipReleases(a, b)
				a.mustDo(publishFrom(a.areaWith(llm, 20, c.path), llm, "two", c.edits...))
				if c.later != "" {
					b.mustDo(dated(9000, b.put(llm+c.later, 30)))
				}
				return b, arrived("two", a, b)
			}
			assertNeeds(t, c.oneEntry, prepare, inOneEntry)
			assertNeeds(t, c.inSteps, prepare, inTwoEntries)
		})
	}
}

func TestPublish_OfACopyOfThePlainFileIsChargedOnce(t *testing.T) {
	r := newRig(t)
	r.mustDo(r.put(llm+"w", 100))
	area := r.staging(llm)
	r.mustDo(r.copyOf(llm+"w", area+"w"))
	r.mustDo(publishFrom(area, llm, "a"))
	assert.EqualValues(t, 100, r.usedBytes())
}

func TestRefs_APrincipalAtItsLimitCanOnlyUseThoseThatAreBound(t *testing.T) {
	r := newRig(t)
	r.mustDo(tagRelease(llm, r.published("a", 1).Name, "old-tag", false))
	r.mustDo(branchTo("a", "old-branch"))
	r.mustDo(endBranch(llm, "old-branch"))
	r.published("b", 2)
	r.ix.Set(namespace.HoldingKey("default", table.Bindings.Prefix, "ann"), hex16(2_000_000))
	for name, c := range map[string]struct {
		cmd  *messages.Command
		want string
	}{
		"a new tag":       {tagRelease(llm, "b", "new", false), "held_for_good"},
		"a new branch":    {branchTo("b", "new"), "held_for_good"},
		"a moved tag":     {tagRelease(llm, "b", "old-tag", true), ""},
		"a former branch": {branchTo("b", "old-branch"), ""},
	} {
		assert.Equal(t, c.want, r.inBudget(sentBy("ann", c.cmd)).Details["reason"], name)
	}
}

func TestTag_WithoutAPrincipalIsNotHeldByThePublisher(t *testing.T) {
	r := newRig(t)
	r.mustDo(sentBy("ann", publishFrom(r.areaWith(llm, 1, "w"), llm, "a")))
	held := namespace.HoldingKey("default", table.Bindings.Prefix, "ann")
	before := r.ix.rows[held]
	r.mustDo(tagRelease(llm, "a", "t", false))
	assert.Equal(t, before, r.ix.rows[held])
}

func TestLeases_BeyondTheLimitShareOneEntry(t *testing.T) {
	r := newRig(t)
	key := releases.KeyRowAt("default", llm, r.published("a", 1).Key)
	r.load(model.MaxLeases+5, func(int) *messages.Command {
		return changeRelease(messages.ChangeRelease_LEASE, llm, "a", leaseOf(0, 100))
	})
	assert.Len(t, decodeRow(key, r.ix.rows[key]).(*messages.ReleaseKeyRow).Leases, model.MaxLeases+1)
}

// withFiles returns a rig whose directory /d/ has some files with so many bytes of metadata.
func withFiles(t *testing.T, name string, files, metaBytes int) *rig {
	r := newRig(t)
	r.load(files, func(i int) *messages.Command { return r.putMeta(fmt.Sprint("/d/", i, name), "k", metaBytes) })
	return r
}

func TestPassPage_IsLimitedByRowsAndBytesButHasAFile(t *testing.T) {
	assert.Len(t, catalog.FirstPage(withFiles(t, "", 33, 1).c, "/d/"), 32)
	r := withFiles(t, "", 4, 7000)
	assert.Len(t, catalog.FirstPage(r.c, "/d/"), 2)
	edit(t, r.ix, namespace.FileKey("default", "/d/0"), &messages.FileRow{}, func(row *messages.FileRow) {
		row.Meta["k"] = strings.Repeat("v", 20_000)
	})
	assert.Len(t, catalog.FirstPage(r.c, "/d/"), 1)
}

func TestChangesInOneEntry_AreLimitedByFilesMarkersAndBytes(t *testing.T) {
	const most = 3
	marker := "/" + model.DirectoryMarker
	for name, c := range map[string]struct {
		files, markers, metaBytes int
		want                      bool
	}{
		"the most files and as many markers": {most, most, 1, true},
		"one more file":                      {most + 1, 0, 1, false},
		"one more marker":                    {0, most + 1, 1, false},
		"one large row":                      {1, 0, 2000, false},
	} {
		r := withFiles(t, "", c.files, c.metaBytes)
		r.load(c.markers, func(i int) *messages.Command { return r.put(fmt.Sprint("/d/m", i, marker), 0) })
		assert.Equal(t, c.want, catalog.FitsOneEntry(r.c, "/d/", most), name)
	}
}

func TestMoveDirectory_StopsOnceItsWorkExceedsTheLimit(t *testing.T) {
	r := withFiles(t, "", 1, 1)
	// The first page of the target has only markers, so the search for a file would have to continue.
	r.load(32, func(i int) *messages.Command { return r.put(fmt.Sprint("/to/", i, "/", model.DirectoryMarker), 0) })
	r.mustDo(r.put("/to/z", 1))
	for _, overwrite := range []bool{false, true} {
		res := r.applyAfter(table.Work{Bytes: 4 * table.BudgetBytes}, moveDirectory("/d/", "/to/", overwrite))
		assert.Equal(t, "rename_too_large", res.Details["reason"])
	}
}

func TestCommit_RejectsDeletionsThatTakeTwoBudgetsToCheck(t *testing.T) {
	r, cmd := over("w x", commitOf("new", "x"))(t)
	assert.Equal(t, "too_many_deletions", r.applyAfter(table.Work{Bytes: 2 * table.BudgetBytes}, cmd).Details["reason"])
}

func TestDiscard_RemovesSomeFilesWithoutBudgetAndAtMostTheShareOfAnEntry(t *testing.T) {
	for name, c := range map[string]struct {
		files int
		spent table.Work
		left  int64
	}{
		"a small area":   {45, table.Work{}, 0},
		"without budget": {45, table.Work{Bytes: table.BudgetBytes}, 25},
		"a large area":   {core.ExpiryRowsPerEntry + 1, table.Work{}, 1},
	} {
		r := newRig(t)
		area := r.staging(llm)
		r.load(c.files, func(i int) *messages.Command { return r.put(fmt.Sprintf("%s%04d", area, i)) })
		r.applyAfter(c.spent, discard(area))
		_, files := r.used()
		assert.Equal(t, c.left, files, name)
	}
}
