package catalog_test

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"tiercel/cluster/catalog/table"
	"tiercel/cluster/model"
	"tiercel/messages"
)

func discard(area string) *messages.Command {
	return changeRelease(messages.ChangeRelease_DISCARD, "", "", func(m *messages.ChangeRelease) { m.From = area })
}

func (r *rig) stagings() []string {
	return ask(r, &messages.StagingsQuery{}).Areas
}

func TestStaging_ExpiresAsAWhole(t *testing.T) {
	r := versionedRig(t)
	from := r.staging(llm)
	r.mustDo(setRule(&messages.LifecycleRule{Prefix: llm, ExpireAfterSeconds: 5, AbortUploadsAfterSeconds: 100}))
	for _, name := range []string{"a", "a", "b"} {
		r.mustDo(r.put(from+name, 1))
		r.pass(99 * time.Second)
	}
	assert.Len(t, r.listed(&messages.List{Prefix: from, Of: messages.List_VERSIONS}), 2)
	r.pass(2 * time.Second)
	assert.Zero(t, r.usedBytes())
	r.refusesFor(model.ReasonNoStaging, publishFrom(from, llm, "a"))
	r.refusesFor(model.ReasonNoStaging, moveDirectory(from, "/x/", false))
	r.mustDo(discard(from))
}

func TestStaging_RejectsEveryWriteOnceItHasEnded(t *testing.T) {
	for _, end := range []func(area string) *messages.Command{
		discard,
		func(area string) *messages.Command { return publishFrom(area, llm, "a") },
		func(area string) *messages.Command { return moveDirectory(area, llm, false) },
	} {
		r := newRig(t)
		area := r.staging(llm)
		disguised := "/copy" + area + "w"
		r.mustDo(r.put(area+"w", 1))
		r.mustDo(r.put(disguised, 1))
		r.mustDo(end(area))
		for _, cmd := range []*messages.Command{
			r.put(area+"w", 1), r.copyOf(disguised, area+"w"), moveFile(disguised, area+"w", true),
			moveDirectory("/copy/", area, true), moveDirectory("/copy/m/", "/m/", true),
		} {
			r.refusesFor(model.ReasonStagingEnded, cmd)
		}
		assert.Equal(t, "bad_path", r.do(publishFrom("/copy"+llm, llm, "b")).Details["reason"])
		assert.Zero(t, r.ix.count("S/"))
	}
}

func TestStaging_AppearsInNoOtherListing(t *testing.T) {
	r := versionedRig(t)
	area := r.staging(llm)
	r.mustDo(r.put(area+"w", 1))
	for _, of := range []messages.List_Of{messages.List_FILES, messages.List_VERSIONS} {
		for _, prefix := range []string{"", "/", llm, strings.TrimSuffix(area, "/")} {
			assert.Empty(t, r.listed(&messages.List{Of: of, Prefix: prefix, Delimiter: "/"}))
			assert.Empty(t, r.listed(&messages.List{Of: of, Prefix: prefix, After: area + "w", AfterVersion: 1e9}))
		}
		assert.Len(t, r.listed(&messages.List{Of: of, Prefix: area}), 1)
	}
	assert.Equal(t, []string{area}, r.stagings())
}

func TestStaging_ASimilarNameIsAnOrdinaryDirectory(t *testing.T) {
	r := versionedRig(t)
	r.mustDo(setRule(&messages.LifecycleRule{Prefix: "/", AbortUploadsAfterSeconds: 1}))
	area := r.staging(llm)
	for _, dir := range []string{"/m/copy", "/m/copy", model.LostFoundDir + "2"} {
		r.mustDo(r.put(dir+area+"w", 1))
	}
	r.pass(time.Minute)
	assert.Len(t, r.listed(&messages.List{Of: messages.List_VERSIONS}), 3)
}

func TestStaging_ALargeOneIsRemovedInSteps(t *testing.T) {
	r := largeRig(t)
	apply := func(cmd *messages.Command) *messages.CommandResult {
		r.index++
		res, err := r.c.Apply(r.index, cmd)
		require.NoError(t, err)
		require.Less(t, r.c.Work().Bytes, table.BudgetBytes*11/10)
		return res
	}
	area := apply(changeRelease(messages.ChangeRelease_STAGE, llm, "")).Details["path"]
	r.load(5000, func(i int) *messages.Command { return r.put(fmt.Sprintf("%s%0900d", area, i), 1) })
	assert.NotZero(t, apply(discard(area)).Id)
	assert.Equal(t, model.ReasonStagingEnded, apply(r.put(area+"late", 1)).Details["reason"])
	assert.Equal(t, model.ReasonNoStaging, apply(publishFrom(area, llm, "a")).Details["reason"])
	for range 10 {
		apply(r.expire(time.Second))
	}
	assert.Zero(t, r.usedBytes())
	assert.Empty(t, r.c.Verify())
}

func TestStaging_EndsWithItsBucket(t *testing.T) {
	r := newRig(t)
	r.mustDo(changeBucket("m", &messages.BucketRow{}, nil))
	area, other := r.staging(llm), r.staging("/m2/")
	r.mustDo(r.put(area+"w", 1))
	r.mustDo(changeBucket("m", nil, nil))
	assert.Equal(t, []string{other}, r.stagings())
	r.pass(time.Second)
	assert.Zero(t, r.usedBytes())
}

func TestStaging_EndsItsUploads(t *testing.T) {
	r := newRig(t)
	r.mustDo(changeBucket("m", &messages.BucketRow{}, nil))
	area, other := r.staging(llm), r.staging("/m2/")
	r.mustDo(beginUpload(partOf("other", ""), other+"w"))
	before := r.usedBytes()
	r.mustDo(beginUpload(partOf("u", ""), area+"w"))
	part := r.part("1", 1)
	r.mustDo(changeBucket("m", nil, nil)) // leaves the removal to Expire
	for _, cmd := range []*messages.Command{
		r.putPart(partOf("u", "2"), 1), compose(file(area+"w", 10), part), beginUpload(partOf("v", ""), area+"w"),
	} {
		r.refusesFor(model.ReasonStagingEnded, cmd)
	}
	r.pass(time.Second)
	assert.Equal(t, before, r.usedBytes())
	assert.Equal(t, 1, r.ix.count(table.PrefixMultipart))
	r.mustDo(discard(other))
	assert.Zero(t, r.ix.count(table.PrefixMultipart)+r.ix.count(table.PrefixStagedUpload))
}

func TestStaging_CompactionDoesNotChangeItsIdleTime(t *testing.T) {
	r := newRig(t)
	r.mustDo(setRule(&messages.LifecycleRule{Prefix: llm, AbortUploadsAfterSeconds: 10}))
	area, target := r.staging(llm), r.mustDo(createVolume(1, "n-1")).Id
	r.mustDo(r.put(area+"old", 1))
	r.pass(9 * time.Second)
	r.mustDo(r.putInto(target, area+"new", 1))
	r.pass(5 * time.Second)
	r.retired(1)
	r.evacuate(1, target)
	r.pass(4 * time.Second)
	assert.NotEmpty(t, r.stagings(), "the area has expired early")
	r.pass(2 * time.Second)
	assert.Empty(t, r.stagings())
}

func TestStaging_ThatIsSealedEndsWithItsPublish(t *testing.T) {
	r := largeRig(t)
	r.inBudget(setRule(&messages.LifecycleRule{Prefix: llm, AbortUploadsAfterSeconds: 1}))
	area := r.inBudget(changeRelease(messages.ChangeRelease_STAGE, llm, "")).Details["path"]
	r.fill(area, 0, manyFiles/2, 1)
	cmd := publishFrom(area, llm, "a")
	require.NotEmpty(t, r.inBudget(cmd).Unfinished)
	r.inBudget(r.expire(2 * time.Second))
	require.NotEmpty(t, r.stagings(), "a sealed area has expired")
	require.Equal(t, model.ReasonStagingSealed, r.inBudget(discard(area)).Details["reason"])
	require.True(t, r.inSteps(cmd).Created)
	assert.Equal(t, model.ReasonStagingEnded, r.inBudget(r.put(area+"late", 1)).Details["reason"])
}

func TestStaging_ADiscardIsUnfinishedWhileUploadsAreLeft(t *testing.T) {
	r := largeRig(t)
	area := r.inBudget(changeRelease(messages.ChangeRelease_STAGE, llm, "")).Details["path"]
	r.load(3000, func(i int) *messages.Command {
		return beginUpload(partOf(fmt.Sprint(i), ""), fmt.Sprintf("%s%0900d", area, i))
	})
	require.NotZero(t, r.inBudget(discard(area)).Id)
	for steps := 0; r.inBudget(discard(area)).Id != 0; steps++ {
		require.Less(t, steps, 10)
	}
	bytes, files := r.used()
	assert.Zero(t, bytes+files)
}
