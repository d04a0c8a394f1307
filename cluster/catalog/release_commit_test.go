package catalog_test

import (
	"fmt"
	"maps"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"tiercel/cluster/catalog"
	"tiercel/cluster/catalog/table"
	"tiercel/cluster/model"
	"tiercel/cluster/release"
	"tiercel/messages"
)

func commitFrom(from, name string, deleted ...string) *messages.Command {
	return publishFrom(from, model.Destination(from), name, func(m *messages.ChangeRelease) {
		m.Commit, m.Delete = true, deleted
	})
}

// areaWith returns a staging area with files of one size.
func (r *rig) areaWith(dir string, size uint64, paths ...string) string {
	from := r.staging(dir)
	r.load(len(paths), func(i int) *messages.Command { return r.put(from+paths[i], size) })
	return from
}

func (r *rig) plainSizes(dir string) map[string]uint64 {
	return sizes(dir, r.c.Page(&messages.List{Tenant: "default", Prefix: dir}))
}

func TestCommit_IsTheCurrentReleaseWithoutDeletionsAndWithStagedFiles(t *testing.T) {
	r, rng, want := newRig(t), rand.New(rand.NewPCG(45, 0)), map[string]uint64{}
	r.mustDo(setRule(&messages.LifecycleRule{Prefix: llm, KeepReleases: 1}))
	for i := range uint64(30) {
		var deleted, added []string
		for _, path := range slices.Sorted(maps.Keys(want)) {
			if n := rng.IntN(200); n < 10 {
				deleted = append(deleted, path)
			} else if n == 10 {
				deleted = append(deleted, path[:strings.Index(path, "/")+1])
			}
		}
		for _, d := range deleted {
			maps.DeleteFunc(want, func(p string, _ uint64) bool { return p == d || p[:strings.Index(p, "/")+1] == d })
		}
		for range []int{1, 3, 80}[rng.IntN(3)] { // a page has 32 files
			path := fmt.Sprint(rng.IntN(12), "/", rng.IntN(14))
			added, want[path] = append(added, path), i+1
		}
		slices.Sort(deleted)
		cmd := commitFrom(r.areaWith(llm, i+1, added...), fmt.Sprint("c", i), deleted...)
		catalog.Spend(r.c, table.BudgetBytes-rng.IntN(100_000))
		r.inBudget(cmd)
		r.c = catalog.New(r.ix)
		r.finishInBackground()
		require.Equal(t, want, sizes(llm, r.releaseFiles(llm, "latest")))
		require.Equal(t, want, r.plainSizes(llm))
	}
}

// The comparison with release 0.1.0 replays this test, and so checks that an old cluster still gives the stored name.
func TestCommit_AFailedConditionNamesTheCurrentCommitByItsLabel(t *testing.T) {
	r := newRig(t)
	current := r.mustDo(commitFrom(r.areaWith(llm, 1, "w"), release.GeneratedName("a push"))).Release
	late := commitFrom(r.areaWith(llm, 2, "w"), "b")
	late.GetChangeRelease().IfCurrent = new("")
	assert.Equal(t, current.Id[:8], r.inSteps(late).Details["current"])
}

func TestCommit_ChecksEverythingBeforeItChangesAnything(t *testing.T) {
	r := newRig(t)
	r.mustDo(r.put(llm+"notes", 9))
	first := commitFrom(r.areaWith(llm, 1, "d/x", "w"), "a")
	first.GetChangeRelease().IfCurrent = new("")
	r.refusesFor(model.ReasonUnpublishedFiles, first)
	r.mustDo(deleteFile(llm+"notes", nil))
	a := r.mustDo(first).Release

	from := r.staging(llm)
	for _, missing := range []string{"d", "d/y", "w/"} {
		r.refusesFor(model.ReasonNoEntry, commitFrom(from, "b", missing))
	}
	r.refusesFor("bad_field", commitFrom(from, "b", "../x"))
	r.refusesFor("bad_field", commitFrom(from+"sub/", "b"))
	r.refusesFor(model.ReasonEmptyRelease, commitFrom(from, "b", "d/", "w"))
	r.refusesFor(model.ReasonReleaseExists, commitFrom(from, "a"))
	r.refusesFor(model.ReasonNestedReleases, commitFrom(r.areaWith("/m/", 2, "x"), "b"))
	for _, paths := range [][]string{{"d"}, {"w/a/b"}, {"n", "n/x"}} {
		r.refusesFor(model.ReasonPathConflict, commitFrom(r.areaWith(llm, 2, paths...), "b"))
	}
	r.mustDo(r.put(llm+"w", 1)) // with the same checksum
	r.refusesFor(model.ReasonUnpublishedFiles, commitFrom(from, "b"))

	swap := commitFrom(r.areaWith(llm, 2, "d", "w/x"), "b", "d/x", "w")
	swap.GetChangeRelease().IfCurrent = new("")
	r.refusesFor(model.ReasonIfCurrent, swap)
	swap.GetChangeRelease().IfCurrent = new(a.Id[:7])
	r.mustDo(swap)
	assert.Equal(t, a.Id, r.mustDo(first).Release.Id, "a repeat does not fail its condition")
	assert.Equal(t, map[string]uint64{"d": 2, "w/x": 2}, r.plainSizes(llm))
}

func TestCommit_WithMoreDeletionsThanAStepReadsMakesProgress(t *testing.T) {
	r, dir := newRig(t), strings.Repeat("d", 200)+"/"
	r.fill(llm+dir, 0, manyFiles, 1)
	r.inSteps(publishFrom("", llm, "a"))
	var deleted []string
	for i := range manyFiles / 2 {
		deleted = append(deleted, fmt.Sprintf("%s%05d", dir, 2*i))
	}
	cmd := commitFrom(r.areaWith(llm, 2, "new"), "b", deleted...)
	next := release.Continued(cmd.GetChangeRelease(), "earlier")
	step := &messages.Command{Kind: &messages.Command_ChangeRelease{ChangeRelease: next}}
	r.refusesFor(model.ReasonActivationEnded, step)
	require.NotEmpty(t, r.inBudget(cmd).Unfinished)
	for steps := 0; r.inBudget(step).Unfinished != ""; steps++ {
		require.Less(t, steps, 2*manyFiles)
	}
	assert.Equal(t, map[uint64]int{1: manyFiles / 2, 2: 1}, r.bySize(llm, "b"))
	assert.Empty(t, r.c.Verify())
}

func inactive(m *messages.ChangeRelease) { m.Inactive = true }

func TestPublish_AnInactiveReleaseChangesNoPlainFileInEitherSite(t *testing.T) {
	a, b := releaseRigs(t, false)
	a.published("one", 10)
	a.mustDo(publishFrom(a.areaWith(llm, 20, "x"), llm, "two", inactive))
	shipReleases(a, b)
	for _, r := range []*rig{a, b} {
		assert.Equal(t, "one", r.latest())
		assert.Equal(t, map[string]uint64{"w": 10}, r.plainSizes(llm))
		assert.Equal(t, map[string]uint64{"x": 20}, sizes(llm, r.releaseFiles(llm, "two")))
	}
}

func TestPublish_AnInactiveReleaseThatReplacesTheCurrentOneLeavesNoneInBothSites(t *testing.T) {
	a, b := releaseRigs(t, false)
	a.published("one", 10)
	shipReleases(a, b)
	a.published("two", 20)
	a.mustDo(changeRelease(messages.ChangeRelease_DELETE, llm, "two"))
	a.mustDo(publishFrom(a.areaWith(llm, 30, "x"), llm, "two", inactive))
	shipReleases(a, b)
	assert.Equal(t, []string{"", ""}, []string{a.latest(), b.latest()})
}
