package catalog_test

import (
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"tiercel/cluster/dates"
	"tiercel/cluster/model"
	"tiercel/messages"
)

// doAt applies a command in a second of the master's clock.
func (r *rig) doAt(seconds int64, cmd *messages.Command) *messages.CommandResult {
	r.t.Helper()
	return r.mustDo(dated(seconds*1000, cmd))
}

// putAt writes a file as a client does, without stating a modification time.
func (r *rig) putAt(seconds int64, path string) *messages.CommandResult {
	cmd := r.put(path, 1)
	cmd.GetPutFile().File.ModifiedUnixMs = 0
	return r.doAt(seconds, cmd)
}

// publishAt publishes a release with one file of a size.
func (r *rig) publishAt(seconds int64, dir, name string, size uint64, edits ...releaseEdit) *messages.Release {
	from := r.staging(dir)
	r.mustDo(r.put(from+"w", size))
	return r.doAt(seconds, publishFrom(from, dir, name, edits...)).Release
}

func (r *rig) refDate(ref string) dates.Date {
	found := r.find(llm, ref)
	require.NotNil(r.t, found, ref)
	return dates.From(found.RefDate)
}

func TestDates_APathShowsEachChangeOfItsContent(t *testing.T) {
	const path = "/d/f" // written at 100, after /old/f at 50
	remove := messages.ChangeVersion_DELETE
	for name, c := range map[string]struct {
		change func(r *rig)
		want   dates.Date
	}{
		"a move":           {func(r *rig) { r.doAt(200, moveFile("/old/f", path, true)) }, dates.Date{Seconds: 200}},
		"a rename":         {func(r *rig) { r.doAt(200, moveDirectory("/old/", "/d/", true)) }, dates.At(200_000)},
		"an old time":      {func(r *rig) { r.doAt(200, r.put(path, 2)) }, dates.Date{Seconds: 200}},
		"the same second":  {func(r *rig) { r.putAt(100, path) }, dates.Date{Seconds: 101, Early: true}},
		"a clock set back": {func(r *rig) { r.putAt(10, path) }, dates.Date{Seconds: 101, Steps: 1}},
		"a deletion and a write in the same second": {func(r *rig) {
			r.doAt(100, deleteFile(path, nil))
			r.putAt(100, path)
		}, dates.Date{Seconds: 101, Early: true}},
		"a move away, and a clock set back": {func(r *rig) {
			r.doAt(150, moveFile(path, "/away", false))
			r.putAt(10, path)
		}, dates.Date{Seconds: 101, Steps: 1}},
		"deleting the newest version": {func(r *rig) {
			r.doAt(100, versioning("/d/", enabled))
			r.doAt(150, changeVersion(remove, path, r.putAt(150, path).Version))
		}, dates.Date{Seconds: 151, Early: true}},
		"deleting a delete marker": {func(r *rig) {
			r.doAt(100, versioning("/d/", enabled))
			r.doAt(200, changeVersion(remove, path, r.doAt(150, deleteFile(path, nil)).Version))
		}, dates.Date{Seconds: 200}},
		"no change: another tier": {func(r *rig) {
			r.doAt(150, moveFile("/old/f", path, true))
			cmd := r.put(path, 1)
			cmd.GetPutFile().File.Conditions = &messages.Conditions{SameContent: true}
			r.doAt(200, cmd)
		}, dates.Date{Seconds: 150}},
	} {
		t.Run(name, func(t *testing.T) {
			r := newRig(t)
			r.putAt(50, "/old/f")
			r.putAt(100, path)
			row, _ := r.c.Stat("default", path)
			require.Nil(t, row.Date, "a plain write stores no date")
			c.change(r)
			row, _ = r.c.Stat("default", path)
			assert.Equal(t, c.want, dates.Of(row))
		})
	}
}

func TestDates_ARefShowsEachChangeOfItsMeaningAndNoOther(t *testing.T) {
	r := newRig(t)
	good := r.publishAt(100, llm, "good", 1, tagged(false, "still"))
	r.publishAt(110, llm, "bad", 2, tagged(false, "prod"))
	r.doAt(120, changeRelease(messages.ChangeRelease_TAG, llm, "bad", onBranch("dev")))
	assert.Equal(t, dates.Date{Seconds: 110}, r.refDate(model.LatestRelease))
	assert.Equal(t, dates.Date{Seconds: 120}, r.refDate("dev"))

	r.doAt(200, changeRelease(messages.ChangeRelease_ACTIVATE, llm, "good"))
	r.doAt(210, tagRelease(llm, "good", "prod", true))
	r.doAt(220, endBranch(llm, "dev"))
	r.doAt(220, tagRelease(llm, "good", "dev", false))
	assert.Equal(t, dates.Date{Seconds: 200}, r.refDate(model.LatestRelease))
	assert.Equal(t, dates.Date{Seconds: 210}, r.refDate("prod"))
	assert.Equal(t, dates.Date{Seconds: 221, Early: true}, r.refDate("dev"), "a branch has become a tag")
	assert.Equal(t, dates.Date{Seconds: 100}, r.refDate("good"))
	assert.Equal(t, dates.Date{Seconds: 100}, r.refDate("still"))
	assert.Nil(t, r.find(llm, good.Id).RefDate)
	assert.Nil(t, r.find(llm, good.Id[:10]).RefDate)

	r.doAt(300, changeRelease(messages.ChangeRelease_DELETE, llm, "bad"))
	r.doAt(300, changeRelease(messages.ChangeRelease_DELETE, llm, "good"))
	r.publishAt(10, llm, "good", 3)
	for _, ref := range []string{"good", model.LatestRelease} {
		assert.Equal(t, dates.Date{Seconds: 301, Steps: 1}, r.refDate(ref), "%s returns after a step back", ref)
	}
}

func TestDates_ARefThatPassesToAnOuterDirectoryShowsThat(t *testing.T) {
	r := newRig(t)
	r.publishAt(100, llm, "outer", 1)
	r.publishAt(110, llm+"n/", "inner", 2)
	r.doAt(200, changeRelease(messages.ChangeRelease_DELETE, llm+"n/", "inner"))
	for path, want := range map[string]int64{llm + "n/w": 200, llm + "w": 100} {
		query := &messages.ReleaseQuery{Prefix: path, Ref: model.LatestRelease}
		found := r.c.Query(messages.NewQuery("default", query)).Release
		assert.Equal(t, "outer", found.GetName())
		assert.Equal(t, want, found.GetRefDate().GetUnixSeconds(), path)
	}
}

func TestDates_ARefFromVersion30HasTheDateOfTheLastActivation(t *testing.T) {
	r := newRigAt(t, model.Version02-1)
	r.publishAt(100, llm, "good", 1)
	r.publishAt(110, llm, "bad", 2, tagged(false, "prod"))
	r.doAt(200, changeRelease(messages.ChangeRelease_ACTIVATE, llm, "good"))
	r.doAt(200, tagRelease(llm, "good", "prod", true))
	r.finalize()
	for ref, want := range map[string]int64{model.LatestRelease: 200, "prod": 200, "good": 100} {
		assert.Equal(t, dates.Date{Seconds: want}, r.refDate(ref), ref)
	}
	r.doAt(200, tagRelease(llm, "bad", "prod", true))
	assert.Equal(t, dates.Date{Seconds: 201, Early: true}, r.refDate("prod"))
}

func TestDates_OnlyARestoreOfEverythingKeepsTheSavedOnes(t *testing.T) {
	for whole, want := range map[bool]int64{true: 5, false: 9} {
		saved := savedRow("/moved", &messages.FileRow{
			Version: 7, Tier: 1, ModifiedUnixMs: 3000, Date: dates.Date{Seconds: 5}.Message(),
		})
		r := beginRestore(newRig(t))
		r.whole = whole
		r.installs("DONE", saved)
		assert.Equal(t, want, dates.Of(r.savedVersions()[0].GetFile().Attributes).Seconds, "whole: %t", whole)
	}
}
