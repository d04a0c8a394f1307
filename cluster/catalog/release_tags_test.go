package catalog_test

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"tiercel/cluster/catalog"
	"tiercel/cluster/model"
	"tiercel/messages"
)

func tagRelease(dir, ref, tag string, move bool) *messages.Command {
	return changeRelease(messages.ChangeRelease_TAG, dir, ref, func(m *messages.ChangeRelease) {
		m.Tag, m.Move = tag, move
	})
}

func untag(dir, tag string) *messages.Command {
	return changeRelease(messages.ChangeRelease_UNTAG, dir, "", func(m *messages.ChangeRelease) { m.Tag = tag })
}

func tagged(move bool, tags ...string) releaseEdit {
	return func(m *messages.ChangeRelease) { m.Tags, m.Move = tags, move }
}

func replacing(old *messages.Release, inactive bool) releaseEdit {
	return func(m *messages.ChangeRelease) { m.Replaces, m.Inactive = old.Id, inactive }
}

// find returns the release that a client gets for a ref, or nil.
func (r *rig) find(dir, ref string) *messages.Release {
	return r.c.Query(messages.NewQuery("default", &messages.ReleaseQuery{Directory: dir, Ref: ref})).Release
}

func TestTag_IsAFurtherNameThatKeepsItsRelease(t *testing.T) {
	r := newRig(t)
	for _, name := range []string{"a", "b", "epoch=3-step=900,lr=1e+3"} {
		r.published(name, 1)
	}
	r.mustDo(tagRelease(llm, "b", "best", false))
	r.mustDo(tagRelease(llm, "b", "best", false))
	r.refusesFor(model.ReasonTagExists, tagRelease(llm, "a", "best", false))
	r.refusesFor(model.ReasonTagExists, tagRelease(llm, "a", "b", true))
	r.refusesFor(model.ReasonTagExists, publishFrom("", llm, "best"))
	r.refusesFor("name_taken_above", publishFrom(r.areaWith(llm+"n/", 1, "w"), llm+"n/", "best"))
	r.refusesFor(model.ReasonNoRelease, changeRelease(messages.ChangeRelease_DELETE, llm, "best"))
	for _, bad := range []string{"latest", "main", "a@b", "a/b", strings.Repeat("a", 40)} {
		r.refusesFor("bad_field", tagRelease(llm, "a", bad, false))
	}
	r.mustDo(tagRelease(llm, "a", "best", true))
	r.mustDo(setRule(&messages.LifecycleRule{Prefix: llm, KeepReleases: 1}))
	r.pass(time.Second)
	assert.Nil(t, r.find(llm, "b"))
	r.c = catalog.New(r.ix)
	r.mustDo(recoverTo(r.c.Cluster().Generation + 1))
	assert.Equal(t, "a", r.find(llm, "best").GetName())
	r.mustDo(untag(llm, "best"))
	r.refusesFor(model.ReasonNoRelease, untag(llm, "best"))
	r.pass(time.Second)
	assert.Nil(t, r.find(llm, "a"))

	for i := range model.MaxReleaseTags {
		r.mustDo(tagRelease(llm, "latest", fmt.Sprint("t", i), false))
	}
	r.refusesFor("tags_full", tagRelease(llm, "latest", "more", false))
	r.mustDo(changeRelease(messages.ChangeRelease_DELETE, llm, "latest"))
	assert.Zero(t, r.ix.count("K/"))
}

func TestTag_MovesWhenAnActivationEnds(t *testing.T) {
	r := newRig(t)
	for i, name := range []string{"a", "b"} {
		r.fill(llm, 0, manyFiles, uint64(i+1))
		require.True(t, r.inSteps(publishFrom("", llm, name)).Created)
	}
	r.mustDo(tagRelease(llm, "b", "best", false))
	activate := func(tag string) *messages.Command {
		return changeRelease(messages.ChangeRelease_ACTIVATE, llm, "a", tagged(true, tag))
	}
	r.refusesFor("bad_field", activate("a/b"))
	r.refusesFor(model.ReasonTagExists, activate("b"))
	r.stepTo(messages.ActivationRow_WRITE, activate("best"))
	assert.Equal(t, "b", r.find(llm, "best").Name)
	r.finishInBackground()
	assert.Equal(t, "a", r.find(llm, "best").Name)
	assert.True(t, r.find(llm, "best").Current)
}

func TestTag_APublishChecksItsTagsAndItsReplacementFirst(t *testing.T) {
	r := newRig(t)
	a, b := r.published("a", 1), r.published("b", 2)
	r.mustDo(tagRelease(llm, "a", "best", false))
	from, ten := r.areaWith(llm, 3, "w"), strings.Split("0123456789", "")
	r.refusesFor("bad_field", publishFrom(from, llm, "c", tagged(false, append(ten, "x")...)))
	r.refusesFor("tags_full", publishFrom(from, llm, "a", tagged(false, ten...), replacing(a, false)))
	r.refusesFor(model.ReasonTagExists, publishFrom(from, llm, "c", tagged(false, "new", "best")))
	r.refusesFor(model.ReasonNoRelease, publishFrom(from, llm, "c", replacing(a, false)))
	r.refusesFor(model.ReasonReleaseExists, publishFrom(from, llm, "b", replacing(a, false)))
	r.refusesFor("replaces_current", publishFrom(from, llm, "b", replacing(b, true)))

	cmd := publishFrom(from, llm, "b", tagged(true, "new", "best"), replacing(b, false))
	created := r.mustDo(cmd).Release
	assert.Equal(t, []string{"best", "new"}, created.Tags)
	assert.Nil(t, r.find(llm, b.Id))
	r.mustDo(tagRelease(llm, "a", "best", true))
	assert.Equal(t, created.Id, r.mustDo(cmd).Release.Id)
	assert.Equal(t, "a", r.find(llm, "best").Name, "a repeat does not undo a move")
}

func TestTag_StaysWhenAReleaseIsReplacedInSteps(t *testing.T) {
	r := newRig(t)
	old := r.published("a", 1)
	r.mustDo(tagRelease(llm, "a", "ours", false))
	r.mustDo(changeRelease(messages.ChangeRelease_LEASE, llm, "a", leaseOf(0, 300)))
	from := r.staging(llm)
	r.fill(from, 0, manyFiles, 2)
	r.stepTo(messages.ActivationRow_WRITE, publishFrom(from, llm, "a", tagged(false, "new"), replacing(old, false)))
	r.refusesFor("directory_busy", tagRelease(llm, "a", "late", false))
	r.inBudget(changeRelease(messages.ChangeRelease_SET_KEEP, llm, "a", func(m *messages.ChangeRelease) {
		m.Keep = true
	}))
	list := messages.NewQuery("default", &messages.ReleasesQuery{Directory: llm})
	assert.True(t, r.c.Query(list).GetReleases().GetPublishing())
	assert.Equal(t, old.Id, r.find(llm, "ours").Id)
	assert.Nil(t, r.find(llm, "new"))
	r.finishInBackground()
	assert.False(t, r.c.Query(list).GetReleases().GetPublishing())
	assert.Equal(t, []string{"new", "ours"}, r.find(llm, "latest").Tags)
	assert.True(t, r.find(llm, "a").Keep)
	assert.Equal(t, map[uint64]int{2: manyFiles}, r.bySize(llm, "ours"))
	assert.Equal(t, map[uint64]int{1: 1}, r.bySize(llm, old.Id), "the lease holds it")
}

func TestTag_AReplacementCrossesALinkWithoutAConflict(t *testing.T) {
	for _, inactive := range []bool{false, true} {
		a, b := releaseRigs(t, false)
		old := a.published("x", 10)
		a.published("y", 20)
		a.mustDo(tagRelease(llm, "y", "best", false))
		shipReleases(a, b)
		a.mustDo(masterStarted("n-1", 99)) // another origin, so the new stamp must name the old one
		cmd := publishFrom(a.areaWith(llm, 30, "w"), llm, "x", tagged(true, "best"), replacing(old, inactive))
		id := a.mustDo(cmd).Release.Id
		shipReleases(a, b)
		assert.Equal(t, id, b.find(llm, "best").GetId())
		assert.Equal(t, !inactive, b.find(llm, "x").Current)
		assert.Equal(t, a.ix.keysBelow("f/"), b.ix.keysBelow("f/"))
	}
}

func TestTag_LinkedSitesAgreeAfterAConflict(t *testing.T) {
	a, b := releaseRigs(t, true)
	agreeOn := func(ref, name string) {
		t.Helper()
		shipReleases(a, b)
		shipReleases(b, a)
		assert.Equal(t, []string{name, name}, []string{a.find(llm, ref).GetName(), b.find(llm, ref).GetName()})
	}
	a.published("x", 10)
	a.published("y", 20)
	agreeOn("latest", "y")
	a.mustDo(tagRelease(llm, "x", "best", false))
	a.mustDo(tagRelease(llm, "x", "z", false))
	b.mustDo(tagRelease(llm, "y", "best", false))
	b.published("z", 30)
	agreeOn("best", "y")
	agreeOn("z", "z")
	assert.Empty(t, a.find(llm, "x").Tags)
	b.mustDo(untag(llm, "best"))
	agreeOn("best", "")

	a, b = releaseRigs(t, false)
	a.published("x", 10)
	agreeOn("x", "x")
	b.refusesFor("link_target", tagRelease(llm, "x", "best", false))
}

func TestReleaseID_CannotBecomeANameEvenAfterItsReleaseIsGone(t *testing.T) {
	a, b := releaseRigs(t, true)
	id := a.published("one", 10).Id
	shipReleases(a, b)
	a.mustDo(changeRelease(messages.ChangeRelease_DELETE, llm, "one"))
	shipReleases(a, b)
	for _, r := range []*rig{a, b} {
		r.refusesFor("name_is_id", publishFrom(r.areaWith(llm, 2, "w"), llm, id))
		for _, dir := range []string{"/m/", llm + "n/"} {
			r.refusesFor(model.ReasonIDBound, publishFrom(r.areaWith(dir, 2, "w"), dir, id))
		}
	}
	unrelated := newRig(t)
	assert.Equal(t, unrelated.published(id, 2).Id, unrelated.find(llm, id).GetId())
}

func TestShortID_NeverMeansAnotherReleaseSilently(t *testing.T) {
	r, commit := newRig(t), "0123456789abcdef0123456789abcdef01234567"
	id := r.published("one", 1).Id
	r.published("0123456", 2)
	r.published(commit, 3)
	assert.Equal(t, "one", r.find(llm, id[:7]).GetName())
	assert.Equal(t, commit, r.find(llm, commit[:8]).GetName())
	assert.Nil(t, r.find(llm, id[:6]))
	r.refusesFor(model.ReasonTagExists, publishFrom("", llm, id[:9]))
	r.refusesFor(model.ReasonTagExists, tagRelease(llm, "one", commit[:9], true))
	r.published(id[:7]+commit[7:], 4)
	for _, ref := range []string{id[:7], "0123456"} {
		r.refusesFor(model.ReasonAmbiguousRef, changeRelease(messages.ChangeRelease_ACTIVATE, llm, ref))
	}
}
