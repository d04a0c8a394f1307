package catalog_test

import (
	"bytes"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"tiercel/cluster/model"
	"tiercel/cluster/release"
	"tiercel/messages"
)

var mirroredCommit = release.Hash("upstream")

// mirror returns the publish by which the mirror adds an area to a commit of so many files.
func (r *rig) mirror(from string, files uint64) *messages.Command {
	return publishFrom(from, llm, mirroredCommit, func(m *messages.ChangeRelease) {
		old := r.find(llm, mirroredCommit)
		m.ByMirror, m.Author, m.UpstreamFiles = true, model.MirrorAuthor, files
		m.Replaces, m.Inactive = old.GetId(), !old.GetCurrent()
	})
}

// fetched stages files of a commit that has two, and returns their publish.
func (r *rig) fetched(content byte, paths ...string) *messages.Command {
	area := r.staging(llm)
	for _, path := range paths {
		put := r.put(area+path, 10)
		put.GetPutFile().File.Digests.Sha256 = bytes.Repeat([]byte{content}, 32)
		r.mustDo(put)
	}
	return r.mirror(area, 2)
}

func TestMirrored_EachFileIsBoundForGood(t *testing.T) {
	r := newRig(t)
	remove := changeRelease(messages.ChangeRelease_DELETE, llm, mirroredCommit)
	first := r.mustDo(r.fetched(1, model.MirrorListing)).Release
	grown := r.mustDo(r.fetched(2, "a")).Release
	assert.True(t, grown.Partial() && grown.Files == 2 && grown.Order == first.Order && grown.Id != first.Id)
	r.refusesFor(model.ReasonIDBound, r.fetched(3, "a"))
	r.mustDo(remove)
	r.refusesFor(model.ReasonIDBound, r.fetched(3, model.MirrorListing))
	r.refusesFor(model.ReasonIDBound, publishFrom(r.areaWith(llm, 3, "b"), llm, mirroredCommit))
	r.mustDo(r.fetched(1, model.MirrorListing))
	r.refusesFor(model.ReasonIDBound, r.fetched(3, "a"))
	assert.False(t, r.mustDo(r.fetched(2, "a", "b")).Release.Partial())
	r.mustDo(remove)
	r.mustDo(r.fetched(1, model.MirrorListing))
	r.refusesFor(model.ReasonIDBound, r.fetched(2, "planted"))
}

func TestMirrored_ALinkCarriesGrowthButNoOtherContent(t *testing.T) {
	a, b := releaseRigs(t, true)
	for _, path := range []string{model.MirrorListing, "a"} {
		a.mustDo(a.fetched(1, path))
		shipReleases(a, b)
		assert.Equal(t, a.find(llm, mirroredCommit).Id, b.find(llm, mirroredCommit).GetId())
	}
	b.refusesFor(model.ReasonIDBound, b.fetched(2, "a"))

	a, b = releaseRigs(t, true)
	b.mustDo(b.fetched(1, model.MirrorListing))
	a.mustDo(dated(1_000_000, a.fetched(2, model.MirrorListing)))
	record := a.fresh(0).Entries[0]
	sendFilesOf(record, a, b)
	assert.Equal(t, messages.LinkVerdict_LINK_BOUND, b.verdictOn(record))
}

func TestMirrored_GrowthLeavesLaterFilesStagedAndUndoesNoRollback(t *testing.T) {
	r := newRig(t)
	r.mustDo(r.mirror(r.areaWith(llm, 1, model.MirrorListing), 2*manyFiles))
	area := r.staging(llm)
	r.fill(area, 0, manyFiles, 2)
	stale := r.mirror(area, 2*manyFiles)
	stale.GetChangeRelease().Inactive = false
	r.refusesFor("replaces_current", stale)
	r.mustDo(changeRelease(messages.ChangeRelease_ACTIVATE, llm, mirroredCommit))
	r.stepTo(messages.ActivationRow_CHECK, stale)
	require.Empty(t, r.inBudget(r.put(area+"later", 3)).Code)
	r.finishInBackground()
	want := map[uint64]int{1: 1, 2: manyFiles}
	assert.Equal(t, []map[uint64]int{want, want, {3: 1}},
		[]map[uint64]int{r.bySize(llm, "latest"), r.bySize(llm, ""), r.bySize(area, "")})
}

func TestMirrored_ADirectoryBelongsToTheMirrorOrToClients(t *testing.T) {
	r := newRig(t)
	publish := func(dir string, edits ...releaseEdit) *messages.Command {
		return publishFrom(r.areaWith(dir, 1, "w"), dir, "ours", edits...)
	}
	listed := func(m *messages.ChangeRelease) { m.AllowListed = true }
	r.refusesFor("bad_field", publish(llm, func(m *messages.ChangeRelease) { m.Author = model.MirrorAuthor }))
	r.refusesFor("mirrored", publish(llm, listed, func(m *messages.ChangeRelease) { m.Undeletable = llm }))
	r.mustDo(r.fetched(1, model.MirrorListing))
	for _, cmd := range []*messages.Command{
		publish(llm), publish(llm + "inner/"), tagRelease(llm, mirroredCommit, "v1", false),
		changeRelease(messages.ChangeRelease_ACTIVATE, llm, mirroredCommit, tagged(true, "v1")),
		changeRelease(messages.ChangeRelease_TAG, llm, mirroredCommit, onBranch("b")),
	} {
		r.refusesFor("mirrored", cmd)
	}
	r.mustDo(changeRelease(messages.ChangeRelease_DELETE, llm, mirroredCommit))
	r.refusesFor("mirrored", publish(llm, listed))
	r.mustDo(publish(llm))
	r.mustDo(changeRelease(messages.ChangeRelease_DELETE, llm, "ours"))
	r.refusesFor("not_mirrored", r.fetched(1, model.MirrorListing))
}

func TestMirrored_AnOuterReleaseCannotTakeAnUpstreamTag(t *testing.T) {
	r := newRig(t)
	r.mustDo(r.fetched(1, model.MirrorListing))
	r.mustDo(publishFrom(r.areaWith("/m/", 1, "llm/w"), "/m/", "v1", onBranch("b")))
	assert.Nil(t, r.c.Query(messages.NewQuery("default", &messages.ReleaseQuery{Prefix: llm + "w", Ref: "v1"})).Release)
	tag := tagRelease(llm, mirroredCommit, "v1", false)
	tag.GetChangeRelease().ByMirror = true
	r.mustDo(tag)
}

func TestMirrored_AnUpstreamTagCannotReuseTheNameOfADeletedRelease(t *testing.T) {
	for _, dir := range []string{"/m/", llm + "inner/"} {
		r := newRig(t)
		r.mustDo(publishFrom(r.areaWith(dir, 1, "llm/w"), dir, "v1", onBranch("b")))
		r.mustDo(changeRelease(messages.ChangeRelease_DELETE, dir, "v1"))
		r.mustDo(r.fetched(1, model.MirrorListing))
		tag := tagRelease(llm, mirroredCommit, "v1", false)
		tag.GetChangeRelease().ByMirror = true
		r.refusesFor("upstream_tag_used", tag)
	}
}

func TestMirrored_AnUpstreamTagCannotHideAnOuterRelease(t *testing.T) {
	r := newRig(t)
	r.mustDo(publishFrom(r.areaWith("/m/", 1, "llm/w"), "/m/", "v1", onBranch("b")))
	r.refusesFor("not_mirrored", r.fetched(1, model.MirrorListing))
}

func TestMirrored_AFetchKeepsTheFilesOfClients(t *testing.T) {
	for version, want := range map[uint32]map[string]uint64{
		model.ClusterVersion: {model.MirrorListing: 10, "a": 7, "b": 10, "mine": 8},
		model.Version02 - 1:  {model.MirrorListing: 10, "a": 10, "b": 10},
	} {
		r := newRigAt(t, version)
		r.mustDo(r.fetched(1, model.MirrorListing, "a"))
		r.mustDo(changeRelease(messages.ChangeRelease_ACTIVATE, llm, mirroredCommit))
		r.mustDo(r.put(llm+"a", 7))
		r.mustDo(r.put(llm+"mine", 8))
		r.mustDo(r.fetched(1, "b"))
		assert.Equal(t, want, r.plainSizes(llm), "version %d", version)
	}
}
