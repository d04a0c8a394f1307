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
		cmd := changeRelease(messages.ChangeRelease_ACTIVATE, llm, "a")
		cmd.GetChangeRelease().Tag = tag
		return cmd
	}
	r.refusesFor("bad_field", activate("a/b"))
	r.refusesFor(model.ReasonTagExists, activate("b"))
	r.stepTo(messages.ActivationRow_WRITE, activate("best"))
	assert.Equal(t, "b", r.find(llm, "best").Name)
	r.finishInBackground()
	assert.Equal(t, "a", r.find(llm, "best").Name)
	assert.True(t, r.find(llm, "best").Current)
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
	id := a.published("one", 1).Id
	a.mustDo(changeRelease(messages.ChangeRelease_DELETE, llm, "one"))
	for _, r := range []*rig{a, b} {
		for _, dir := range []string{llm, "/m/", llm + "n/"} {
			r.refusesFor("name_is_id", publishFrom(r.areaWith(dir, 2, "w"), dir, id))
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
