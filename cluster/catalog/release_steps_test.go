package catalog_test

import (
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"tiercel/cluster/catalog"
	"tiercel/cluster/catalog/table"
	"tiercel/cluster/model"
	"tiercel/messages"
)

// manyFiles have so much metadata that every pass over them needs several entries.
const manyFiles = 1_200

func (r *rig) fill(dir string, first, n int, size uint64) {
	r.load(n, func(i int) *messages.Command {
		cmd := r.put(fmt.Sprintf("%s%05d", dir, first+i), size)
		cmd.GetPutFile().File.Meta = map[string]string{"k": strings.Repeat("v", 4000)}
		return cmd
	})
}

// inBudget applies a command without checking its frame. It may exceed the budget by a page of files.
func (r *rig) inBudget(cmd *messages.Command) *messages.CommandResult {
	r.t.Helper()
	r.index++
	res, err := r.c.Apply(r.index, cmd)
	require.NoError(r.t, err)
	require.Less(r.t, r.c.Work().Rows, table.BudgetRows*11/10)
	require.Less(r.t, r.c.Work().Bytes, table.BudgetBytes*11/10)
	if m := cmd.GetChangeRelease(); res.Unfinished != "" {
		m.Continues = res.Unfinished
	}
	return res
}

// inSteps repeats a command until it has finished.
func (r *rig) inSteps(cmd *messages.Command) *messages.CommandResult {
	for {
		if res := r.inBudget(cmd); res.Unfinished == "" {
			return res
		}
	}
}

// stepTo repeats a command for llm until it is within a pass.
func (r *rig) stepTo(pass messages.ActivationRow_Pass, cmd *messages.Command) {
	r.t.Helper()
	for {
		require.NotEmpty(r.t, r.inBudget(cmd).Unfinished)
		if a := catalog.ActivationOf(r.c, "default", llm); a.Pass == pass && a.Cursor != "" {
			return
		}
	}
}

func (r *rig) finishInBackground() {
	r.inBudget(r.expire(10 * time.Second))
	for r.c.ExpireAfter() == time.Millisecond {
		r.inBudget(r.expire(time.Millisecond))
	}
	require.Empty(r.t, r.c.Verify())
}

// bySize counts the files of a directory, or of one of its releases.
func (r *rig) bySize(dir, ref string) map[uint64]int {
	counts, list := map[uint64]int{}, &messages.List{Tenant: "default", Prefix: dir, Release: ref}
	if ref != "" {
		list.Of = messages.List_RELEASE_FILES
	}
	for more := true; more; more = list.After != "" {
		page := r.c.Page(list)
		for _, f := range page.Files {
			counts[f.Row.SizeBytes]++
		}
		list.After = page.Next
	}
	return counts
}

func TestLargeRelease_AppearsInOneStepAndSurvivesRestarts(t *testing.T) {
	r := newRig(t)
	a, b := map[uint64]int{1: manyFiles}, map[uint64]int{2: manyFiles}
	r.fill(llm, 0, manyFiles, 1)
	require.True(t, r.inSteps(publishFrom("", llm, "a")).Created)
	from := r.staging(llm)
	r.fill(from, manyFiles/2, manyFiles, 2)
	cmd := publishFrom(from, llm, "b")
	for pass := messages.ActivationRow_COUNT; pass <= messages.ActivationRow_PRUNE; pass++ {
		r.stepTo(pass, cmd)
		r.c = catalog.New(r.ix)
		r.refusesFor("directory_busy", publishFrom("", "/m/", "x"))
		assert.Equal(t, []string{"a"}, r.releaseNames())
		assert.Equal(t, a, r.bySize(llm, "latest"))
		assert.Empty(t, r.bySize(llm, cmd.GetChangeRelease().Continues))
	}
	require.True(t, r.inSteps(cmd).Created)
	assert.Equal(t, []map[uint64]int{b, b, {}},
		[]map[uint64]int{r.bySize(llm, "b"), r.bySize(llm, ""), r.bySize(from, "")})
	assert.Empty(t, r.inSteps(publishFrom("", llm, "b")).Code, "a repeat")

	cmd = changeRelease(messages.ChangeRelease_ACTIVATE, llm, "a")
	r.stepTo(messages.ActivationRow_CHECK, cmd)
	r.refusesFor("directory_busy", changeRelease(messages.ChangeRelease_DELETE, llm, "a"))
	r.refusesFor("directory_busy", createLink(&messages.LinkScope{
		Name: "dr", Id: 7, Tenant: "default", Prefixes: []string{"/m/"}, Founder: "a",
	}, "a"))
	r.mustDo(setRule(&messages.LifecycleRule{Prefix: llm, KeepReleases: 1}))
	r.finishInBackground()
	assert.True(t, r.inBudget(cmd).Release.GetCurrent(), "the master has finished it")
	assert.Equal(t, a, r.bySize(llm, ""))

	r.inSteps(changeRelease(messages.ChangeRelease_ACTIVATE, llm, "b"))
	r.refusesFor("activation_ended", cmd)
	r.finishInBackground()
	assert.Equal(t, []string{"b"}, r.releaseNames())
	r.inBudget(changeRelease(messages.ChangeRelease_DELETE, llm, "b"))
	assert.Empty(t, r.bySize(llm, "b"))
	r.finishInBackground()
	assert.Equal(t, r.index, r.c.RemovedAt())
	_, files := r.used()
	assert.EqualValues(t, manyFiles, files)
}

func TestLargeRelease_FailsWithoutATraceIfItsSourceChanges(t *testing.T) {
	r := newRig(t)
	r.fill("/s/", 0, manyFiles, 1)
	for _, c := range []struct {
		pass   messages.ActivationRow_Pass
		change *messages.Command
	}{
		{messages.ActivationRow_CHECK, deleteFile("/s/00000", nil)},
		{messages.ActivationRow_CHECK, r.put("/s/00000", 1)},
		{messages.ActivationRow_COPY, r.put("/s/01100", 1)},
		{messages.ActivationRow_COPY, moveFile("/s/01100", "/s/0", false)},
	} {
		cmd := publishFrom("/s/", llm, "a")
		r.stepTo(c.pass, cmd)
		require.Empty(t, r.inBudget(c.change).Code)
		assert.Equal(t, "directory_changed", r.inSteps(cmd).Details["reason"])
		r.finishInBackground()
		_, files := r.used()
		assert.EqualValues(t, r.bySize("/s/", "")[1], files)
	}
	cmd := publishFrom("/s/", llm, "a")
	r.stepTo(messages.ActivationRow_COPY, cmd)
	r.inBudget(r.put("/s/0", 2))
	r.inSteps(cmd)
	assert.Equal(t, map[uint64]int{1: manyFiles}, r.bySize(llm, "a"))
	assert.Equal(t, map[uint64]int{2: 1}, r.bySize("/s/", ""), "a write that came too late stays")
}

func TestLargeReleases_CannotUseTheSameQuota(t *testing.T) {
	r := newRig(t)
	r.fill(llm, 0, manyFiles, 1)
	r.fill("/other/", 0, manyFiles, 1)
	r.mustDo(limitFiles(4*manyFiles - 1))
	r.stepTo(messages.ActivationRow_COPY, publishFrom("", llm, "a"))
	assert.Equal(t, "file_limit", r.inSteps(publishFrom("", "/other/", "a")).Details["reason"])
}

func TestPublish_ReadsSharedManifestsWithinTheBudget(t *testing.T) {
	r := newRig(t)
	r.mustDo(register("n-9", nil))
	r.mustDo(r.putInto(r.mustDo(createVolume(model.TierRebuildable, "n-9")).Id, "/tmp/lost", 5))
	r.mustDo(remove("n-9", true)) // manifests are read only while some volume is faulty
	r.mustDo(r.put("/seed", slices.Repeat([]uint64{1}, 2000)...))
	for range 2 {
		r.load(200, func(i int) *messages.Command { return r.copyOf("/seed", fmt.Sprint("/s/", i)) })
		assert.EqualValues(t, 200, r.inSteps(publishFrom("/s/", llm, "a")).Release.GetFiles())
	}
}

func TestPublish_TakesMoreFilesThanARename(t *testing.T) {
	r := largeRig(t)
	r.load(model.MaxAtomicFiles+1, func(i int) *messages.Command { return r.put(fmt.Sprint("/s/", i), 1) })
	assert.Equal(t, "rename_too_large", r.inBudget(moveDirectory("/s/", "/x/", false)).Details["reason"])
	assert.EqualValues(t, model.MaxAtomicFiles+1, r.inSteps(publishFrom("/s/", llm, "a")).Release.GetFiles())
}

func TestChangesInOneEntry_AreLimitedByTheBytesOfTheirRows(t *testing.T) {
	r, _ := releaseRigs(t, false)
	r.fill("/t/", 0, 2*manyFiles, 1)
	r.refusesFor("rename_too_large", moveDirectory("/t/", "/x/", false))
}

func TestPublish_EqualChecksumsMakeNoRepeat(t *testing.T) {
	r := newRig(t)
	r.published("a", 5)
	r.mustDo(r.put("/s/w", 5))
	r.refusesFor(model.ReasonReleaseExists, publishFrom("/s/", llm, "a"))
	r.mustDo(r.copyOf(llm+"w", "/s/w"))
	r.mustDo(publishFrom("/s/", llm, "a"))
}

func TestRelease_WithLostContentDoesNotBecomeCurrent(t *testing.T) {
	r := newRig(t)
	r.mustDo(register("n-9", nil))
	lone := r.mustDo(createVolume(model.TierRebuildable, "n-9")).Id
	for name, volume := range []uint64{lone, 3} {
		r.mustDo(r.putInto(volume, "/tmp/s/w", 5))
		r.mustDo(publishFrom("/tmp/s/", "/tmp/m/", fmt.Sprint(name)))
	}
	r.mustDo(r.putInto(lone, "/tmp/s/w", 5))
	r.mustDo(remove("n-9", true))
	r.refusesFor("file_unreadable", publishFrom("/tmp/s/", "/tmp/m/", "2"))
	r.refusesFor("file_unreadable", changeRelease(messages.ChangeRelease_ACTIVATE, "/tmp/m/", "0"))
}

func TestLargeRelease_SealsItsStagingAreaUntilItFails(t *testing.T) {
	r := newRig(t)
	from := r.staging(llm)
	r.fill(from, 0, manyFiles, 1)
	cmd := publishFrom(from, llm, "a", ifCurrent("other"))
	r.stepTo(messages.ActivationRow_CHECK, cmd)
	assert.Equal(t, model.ReasonStagingSealed, r.inBudget(r.put(from+"late", 1)).Details["reason"])
	r.finishInBackground()
	assert.Equal(t, model.ReasonIfCurrent, r.inSteps(cmd).Details["reason"])
	assert.Empty(t, r.inBudget(r.put(from+"late", 1)).Code)
}

func TestPublish_StopsCopyingWhenTheDisksHaveNoRoom(t *testing.T) {
	r := largeRig(t)
	r.fill("/s/", 0, 2*manyFiles, 1)
	publish := publishFrom("/s/", llm, "a")
	for _, files := r.used(); files == 2*manyFiles; _, files = r.used() {
		require.NotEmpty(t, r.inBudget(publish).Unfinished)
	}
	publish.NoRoom = true
	assert.EqualValues(t, model.CodeClusterFull, r.inBudget(publish).Code)
	assert.True(t, r.inSteps(publishFrom("/s/", llm, "a")).Created, "the staged files have stayed")
}

func TestLargeRelease_ReservesItsQuota(t *testing.T) {
	r := newRig(t)
	r.fill(llm, 0, manyFiles, 1)
	used, _ := r.used()
	r.limit(2 * used)
	cmd := publishFrom("", llm, "a")
	r.stepTo(messages.ActivationRow_COPY, cmd)
	r.refusesFor("quota", r.put("/other", uint64(used/2)))
	neighbor := r.put("/other", 1)
	neighbor.GetPutFile().File.Tenant = "def"
	r.inBudget(setQuota("def", 1))
	assert.Empty(t, r.inBudget(neighbor).Code, "a tenant with a similar name")
	require.True(t, r.inSteps(cmd).Created)
}

func TestLargeRelease_KeepsWritesThatFollowItsBeginning(t *testing.T) {
	r := newRig(t)
	from := r.staging(llm)
	r.fill(from, 0, manyFiles, 1)
	r.stepTo(messages.ActivationRow_WRITE, publishFrom(from, llm, "a"))
	r.inBudget(r.put(llm+"new", 2))
	r.inBudget(r.put(fmt.Sprintf("%s%05d", llm, manyFiles-1), 2))
	r.finishInBackground()
	assert.Equal(t, map[uint64]int{1: manyFiles - 1, 2: 2}, r.bySize(llm, ""))
	assert.Equal(t, map[uint64]int{1: manyFiles}, r.bySize(llm, "a"))
}

func TestLargeRelease_StaysWithinTheFileLimitBetweenItsSteps(t *testing.T) {
	r := newRig(t)
	r.fill(llm, 0, manyFiles, 1)
	r.fill("/s/", manyFiles, manyFiles, 2)
	r.mustDo(limitFiles(2*manyFiles + 10)) // the result would fit
	assert.Equal(t, "file_limit", r.inSteps(publishFrom("/s/", llm, "a")).Details["reason"])

	const limit = 3*manyFiles + 10
	r.mustDo(limitFiles(limit))
	for cmd := publishFrom("/s/", llm, "a"); r.inBudget(cmd).Unfinished != ""; {
		if catalog.ActivationOf(r.c, "default", llm).Pass >= messages.ActivationRow_COPY {
			r.inBudget(r.put(fmt.Sprint("/other/", r.index), 1)) // takes any row that is not reserved
		}
		_, files := r.used()
		require.LessOrEqual(t, files, int64(limit))
	}
	assert.Equal(t, "a", r.latest())
}

func TestLargeRelease_ReservesTheRowsThatANewVersioningRuleKeeps(t *testing.T) {
	for limit, refused := range map[int64]string{3*manyFiles + 10: "file_limit", 5*manyFiles + 10: ""} {
		r := newRig(t)
		r.fill(llm, 0, manyFiles, 1)
		r.fill("/s/", 0, manyFiles, 2)
		r.mustDo(limitFiles(limit))
		cmd := publishFrom("/s/", llm, "a")
		r.stepTo(messages.ActivationRow_COPY, cmd)
		assert.Empty(t, r.inBudget(versioning("/elsewhere/", enabled)).Code)
		assert.Equal(t, refused, r.inBudget(versioning("/", enabled)).Details["reason"])
		for range manyFiles {
			r.inBudget(r.put(fmt.Sprint("/other/", r.index), 1)) // takes any row that is not reserved
		}
		require.True(t, r.inSteps(cmd).Created)
		_, files := r.used()
		assert.LessOrEqual(t, files, limit)
	}
}
