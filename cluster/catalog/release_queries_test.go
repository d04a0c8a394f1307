package catalog_test

import (
	"fmt"
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"tiercel/cluster/model"
	"tiercel/messages"
)

func TestReleaseDirectories_IncludeThoseWithAnUnfinishedPublishOnce(t *testing.T) {
	r := newRig(t)
	r.published("a", 1)
	for _, dir := range []string{llm, "/m/new/", "/other/"} {
		r.beginPublish(dir)
	}
	for _, limit := range []uint32{2, 3} {
		found := ask(r, &messages.ReleaseDirectoriesQuery{Prefix: "/m/", Limit: limit})
		assert.Equal(t, []string{llm, "/m/new/"}, found.Directories)
	}
}

func TestReleaseFiles_AreListedWithinTheirDirectory(t *testing.T) {
	r := newRig(t)
	r.mustDo(publishFrom(r.areaWith(llm, 1, "a", "other/f"), llm, "v1"))
	for name, c := range map[string]struct {
		prefix, after string
		want          int
	}{
		"a prefix above it":  {"/m/", "", 2},
		"a prefix elsewhere": {"other/", "", 0},
		"a cursor before it": {"", "/a", 2},
		"a cursor within it": {"", llm + "a", 1},
		"a cursor beyond it": {"", "/z", 0},
	} {
		page := r.c.Page(&messages.List{
			Tenant: "default", Of: messages.List_RELEASE_FILES, ReleaseDirectory: llm, Release: "v1",
			Prefix: c.prefix, After: c.after,
		})
		assert.Len(t, page.Files, c.want, name)
	}
}

func TestReleaseKey_ChoosesAmongTheReleasesWithOneID(t *testing.T) {
	r := newRig(t)
	r.mustDo(r.publishEqual("a"))
	equal := r.mustDo(r.publishEqual("b")).Release
	other := r.published("c", 1)
	assert.Equal(t, "b", ask(r, &messages.ReleaseQuery{Directory: llm, Key: equal.Key}).Name)
	for key, want := range map[string]string{equal.Key: "b", other.Key: "a"} {
		page := r.c.Page(&messages.List{
			Tenant: "default", Of: messages.List_RELEASE_FILES, ReleaseDirectory: llm,
			Release: equalID, ReleaseKey: key,
		})
		require.Len(t, page.Files, 1)
		assert.Equal(t, r.releaseFiles(llm, want).Files[0].Row.Version, page.Files[0].Row.Version)
	}
}

func TestLatest_TellsWhenACurrentReleaseWasLastWithdrawn(t *testing.T) {
	r := newRig(t)
	r.published("a", 1)
	r.published("b", 2)
	rollback := r.mustDo(activating("a")).Version
	assert.Equal(t, rollback, r.find(llm, "latest").ForwardSince)
}

func TestReleaseList_TellsOfAPublishThatHasBegunItsVisibleChanges(t *testing.T) {
	publish := func(r *rig) *messages.Command { return publishFrom(r.areaWith(llm, 2, "w"), llm, "b") }
	for name, c := range map[string]struct {
		command releaseStep
		pass    messages.ActivationRow_Pass
		want    bool
	}{
		"a publish that can still fail":     {publish, messages.ActivationRow_COPY, false},
		"a publish that writes plain files": {publish, messages.ActivationRow_WRITE, true},
		"an activation of a listed release": {just(activating("a")), messages.ActivationRow_WRITE, false},
	} {
		r := newRig(t)
		r.mustDo(r.publishIn(llm, "a"))
		r.stepUntil(c.command(r), inPass(c.pass))
		assert.Equal(t, c.want, ask(r, &messages.ReleasesQuery{Directory: llm}).Publishing, name)
	}
}

func TestReleaseList_IsSplitIntoPagesThatFitIntoAMessage(t *testing.T) {
	const count = 650
	r := largeRig(t)
	r.load(1, func(int) *messages.Command { return r.put(llm+"w", 1) })
	r.load(count, func(i int) *messages.Command {
		return publishFrom("", llm, fmt.Sprint(i), func(m *messages.ChangeRelease) {
			m.Message = strings.Repeat("m", model.MaxReleaseMessageBytes)
		})
	})
	first := ask(r, &messages.ReleasesQuery{Directory: llm})
	require.NotEmpty(t, first.Next)
	rest := ask(r, &messages.ReleasesQuery{Directory: llm, After: first.Next})
	assert.Len(t, append(first.Releases, rest.Releases...), count)
}

func TestLatest_OfAFolderIsContestedOnlyIfTheOuterReleaseHasThatFolder(t *testing.T) {
	r := newRig(t)
	r.mustDo(publishFrom(r.areaWith("/m/", 1, "llm/both/w", "llm/longer"), "/m/", "outer"))
	r.published("inner", 1)
	for path, want := range map[string]string{"both/": "ambiguous_release", "other/": "", "long": ""} {
		reply := r.c.Query(messages.NewQuery("default", &messages.ReleaseQuery{Prefix: llm + path, Ref: "latest"}))
		assert.Equal(t, want, reply.Error.GetDetails()["reason"], path)
	}
}

func TestShortID_InAMirroredDirectoryIsRejectedWithAHint(t *testing.T) {
	r := newRig(t)
	r.mustDo(mirrorOfListing(r))
	for _, c := range []struct {
		dir, ref string
		want     bool
	}{{llm, "20260101", true}, {llm, "v1", false}, {"/other/", "20260101", false}} {
		message := r.do(changeRelease(messages.ChangeRelease_ACTIVATE, c.dir, c.ref)).Message
		assert.Equal(t, c.want, strings.Contains(message, "use the full commit"), message)
	}
}
