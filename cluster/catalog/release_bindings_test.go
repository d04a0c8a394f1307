package catalog_test

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"tiercel/cluster/link"
	"tiercel/cluster/model"
	"tiercel/cluster/release"
	"tiercel/messages"
)

// mayNotDelete makes a command that of a sender who may delete only below dir.
func mayNotDelete(dir string, cmd *messages.Command) *messages.Command {
	cmd.GetChangeRelease().Undeletable = dir
	return cmd
}

// hash gives a file the SHA-256 that it lacks, as a node does before a publish.
func (r *rig) hash(dir, path string) {
	h := &messages.FileHash{Path: path, Version: r.c.Version("default", dir+path, 0).Version, Sha256: make([]byte, 32)}
	r.mustDo(changeRelease(messages.ChangeRelease_HASH, "/any/", "", func(m *messages.ChangeRelease) {
		m.From, m.Hashes = dir, []*messages.FileHash{h}
	}))
}

func onBranch(branch string) releaseEdit {
	return func(m *messages.ChangeRelease) { m.Branch, m.Inactive = branch, true }
}

func TestReleaseID_CoversContentParentMessageAndDirectory(t *testing.T) {
	idOf := func(dir, path, name, message string, content byte, parent bool) string {
		r := newRig(t)
		put := r.put(dir+path, 1)
		put.GetPutFile().File.Digests.Sha256[0] = content
		r.mustDo(put)
		if parent {
			r.mustDo(publishFrom("", dir, "parent"))
		}
		return r.mustDo(publishFrom("", dir, name, func(m *messages.ChangeRelease) { m.Message = message })).Release.Id
	}
	id := idOf(llm, "w", "a", "", 0, false)
	assert.Equal(t, id, idOf(llm, "w", "b", "", 0, false))
	assert.NotContains(t, []string{
		idOf(llm+"n/", "w", "a", "", 0, false), idOf(llm, "x", "a", "", 0, false), idOf(llm, "w", "a", "m", 0, false),
		idOf(llm, "w", "a", "", 1, false), idOf(llm, "w", "a", "", 0, true),
	}, id)
}

func TestReleaseID_OfEqualReleasesLastsAsLongAsEither(t *testing.T) {
	r, inactive := newRig(t), func(m *messages.ChangeRelease) { m.Inactive = true }
	r.mustDo(r.put(llm+"w", 1))
	a := r.mustDo(publishFrom("", llm, "a", inactive)).Release
	require.Equal(t, a.Id, r.mustDo(publishFrom("", llm, "b", inactive)).Release.Id)
	assert.Nil(t, r.find(llm, a.Key), "a key is no ref")
	r.refusesFor("shared_id", changeRelease(messages.ChangeRelease_DELETE, llm, a.Id))
	r.mustDo(changeRelease(messages.ChangeRelease_DELETE, llm, "a"))
	assert.Equal(t, "b", r.find(llm, a.Id[:7]).GetName())
	r.mustDo(changeRelease(messages.ChangeRelease_DELETE, llm, a.Id))
	r.published(a.Id[:7]+strings.Repeat("0", 33), 2)
	assert.Nil(t, r.find(llm, a.Id[:7]), "the short id of a deleted release")
}

func TestShortID_AndANameNeverTakeEachOthersPlace(t *testing.T) {
	r, other := newRig(t), newRig(t)
	short := r.published("a", 1).Id[:8]
	r.mustDo(changeRelease(messages.ChangeRelease_DELETE, llm, "a"))
	r.mustDo(publishFrom(r.areaWith(llm, 2, "w"), llm, "b", onBranch(short)))
	assert.Nil(t, r.find(llm, short))

	from := other.areaWith(llm, 1, "w")
	other.mustDo(publishFrom(other.areaWith(llm, 2, "w"), llm, short, onBranch("dev")))
	other.refusesFor(model.ReasonIDBound, publishFrom(from, llm, "a"))
}

func TestPublish_NeedsTheHashOfExactlyThisVersion(t *testing.T) {
	r, sum := newRig(t), make([]byte, 32)
	put := r.put(llm+"w", 1)
	put.GetPutFile().File.Digests = nil
	version := r.mustDo(put).Version
	for _, hashed := range []uint64{version - 1, version} {
		r.refusesFor(model.ReasonUnhashed, publishFrom("", llm, "a"))
		r.mustDo(changeRelease(messages.ChangeRelease_HASH, llm, "", func(m *messages.ChangeRelease) {
			m.Hashes = []*messages.FileHash{{Path: "w", Version: hashed, Sha256: sum}}
		}))
	}
	expect := func(path string) releaseEdit {
		return func(m *messages.ChangeRelease) { m.ExpectDigest = model.AddToDigest("", path, 1, sum) }
	}
	r.refusesFor(model.ReasonExpectDigest, publishFrom("", llm, "a", expect("x")))
	r.mustDo(publishFrom("", llm, "a", expect("w")))
	r.refusesFor(model.ReasonExpectDigest, publishFrom("", llm, "a", expect("x")))
}

func TestReleaseName_IsUsedAgainOnlyWithTheRightToDelete(t *testing.T) {
	r := newRig(t)
	short := r.published("v1", 1).Id[:8]
	r.mustDo(tagRelease(llm, "v1", "best", false))
	r.mustDo(changeRelease(messages.ChangeRelease_DELETE, llm, "v1"))
	r.published("v2", 2)
	for _, ref := range []string{"v1", "best", short} {
		for _, c := range [][2]string{{llm, llm}, {"/m/", "/m/"}, {llm + "n/", llm + "n/"}, {llm + "n/", llm}} {
			r.refusesFor(model.ReasonNameUsed, mayNotDelete(c[1], publishFrom(r.areaWith(c[0], 3, "w"), c[0], ref)))
		}
		r.refusesFor(model.ReasonNameUsed, mayNotDelete(llm, tagRelease(llm, "v2", ref, false)))
		r.refusesFor(model.ReasonNameUsed, mayNotDelete(llm, publishFrom("", llm, "v3", onBranch(ref))))
	}
	r.refusesFor("not_an_import", mayNotDelete(llm, publishFrom("", llm, release.Hash("upstream"))))
	r.mustDo(mayNotDelete("/m/other/", publishFrom(r.areaWith("/m/other/", 1, "w"), "/m/other/", "v1")))
	r.mustDo(mayNotDelete("/m/", publishFrom("", llm, "v1")))
}

func TestImport_NeedsAnAdminWhereBindingsCanBeMissing(t *testing.T) {
	pin, restored := newRig(t).published("lost", 1).Id, newRig(t)
	restored.mustDo(&messages.Command{Kind: &messages.Command_RaiseGeneration{
		RaiseGeneration: &messages.RaiseGeneration{Generation: 2, Fork: "f"},
	}})
	critical := restored.mustDo(createVolume(model.TierCritical, "n-1")).Id // the takeover has sealed the others
	linked, unlinked := releaseRigs(t, true)
	unlinked.mustDo(removeLink())
	for _, r := range []*rig{restored, linked, unlinked} {
		if r == restored {
			r.mustDo(r.putInto(critical, llm+"w", 2))
		} else {
			r.mustDo(r.put(llm+"w", 2))
		}
		r.refusesFor("import_needs_admin", publishFrom("", llm, pin))
		r.mustDo(publishFrom("", llm, pin, func(m *messages.ChangeRelease) { m.ByAdmin = true }))
		r.mustDo(changeRelease(messages.ChangeRelease_DELETE, llm, pin))
		r.mustDo(publishFrom("", llm, pin)) // it is bound now
	}
}

func TestImport_IntoADirectoryWithoutACurrentReleaseReplacesNoFile(t *testing.T) {
	commit := strings.Repeat("a", 40)
	for _, path := range []string{"w", "other"} {
		r := newRig(t)
		from := r.staging(llm)
		r.mustDo(r.put(from+"w", 2))
		r.mustDo(r.put(llm+path, 1))
		r.refusesFor("import_over_files", publishFrom(from, llm, commit, ifCurrent("")))

		r.mustDo(publishFrom(from, llm, commit, func(m *messages.ChangeRelease) { m.Inactive = true }))
		activate := func() *messages.Command {
			return changeRelease(messages.ChangeRelease_ACTIVATE, llm, commit, ifCurrent(""))
		}
		r.refusesFor("import_over_files", activate())
		r.mustDo(deleteFile(llm+path, nil))
		r.mustDo(activate())
	}
}

func TestLinkRelease_APeerCannotGiveAnIDOtherContent(t *testing.T) {
	for _, asName := range []bool{false, true} {
		_, b := releaseRigs(t, true)
		pin := b.published("one", 20).Id
		b.mustDo(changeRelease(messages.ChangeRelease_DELETE, llm, "one"))
		x := &messages.Release{Directory: llm, Name: "forged", Key: pin, Id: pin}
		release.AddFile(x, &messages.ListedFile{Path: "w", Row: &messages.FileRow{}})
		if asName {
			x.Name, x.Id = pin, release.ID(x)
		}
		in := b.announce(x)
		b.receiveEmpty(x.Key, "w")
		assert.Equal(t, messages.LinkVerdict_LINK_BOUND, b.verdictOn(in))
		assert.Nil(t, b.find(llm, pin))
	}
}

func TestLink_AnOfferCannotGiveStoredContentAnotherHash(t *testing.T) {
	a, b := releaseRigs(t, false)
	a.published("one", 20)
	shipReleases(a, b)
	row := b.c.Version("default", llm+"w", 0)
	in := link.Portable(&messages.LinkEntry{Path: llm + "w", Row: row, Stamp: link.Plain(row.LinkStamp)})
	in.Row.Digests, in.Row.ModifiedUnixMs, in.Stamp.TimeUs = row.Digests.WithSHA256(make([]byte, 32)), 9, 1<<50
	require.Equal(t, messages.LinkVerdict_LINK_DONE, b.verdictOn(in))
	stored := b.c.Version("default", llm+"w", 0)
	require.EqualValues(t, 9, stored.ModifiedUnixMs)
	assert.Equal(t, row.SHA256(), stored.SHA256())

	in.Stamp.TimeUs++ // other bytes that pass for the same version
	b.mustDo(putFile(&messages.PutFile{File: link.Attributes("default", in), Extents: b.extents(1, 20)}))
	assert.NotEqual(t, stored.VersionID(), b.c.Version("default", llm+"w", 0).VersionID())
}

func TestBranch_TakesCommitsBesideMainAndCrossesALink(t *testing.T) {
	a, b := releaseRigs(t, false)
	set := func(ref, from string) *messages.Command {
		return changeRelease(messages.ChangeRelease_TAG, llm, ref, onBranch("dev"), ifCurrent(from))
	}
	commit := func(name string, edits ...releaseEdit) *messages.Command {
		edits = append(edits, onBranch("dev"), func(m *messages.ChangeRelease) { m.Commit = true })
		return mayNotDelete(llm, publishFrom(a.areaWith(llm, 20, name), llm, name, edits...))
	}
	a.published("v1", 10)
	a.refusesFor(model.ReasonNoRelease, commit("c1"))
	a.mustDo(set("v1", ""))
	first := a.mustDo(commit("c1", ifCurrent("v1"))).Release
	a.refusesFor(model.ReasonIfCurrent, commit("c2", ifCurrent("v1")))
	assert.Equal(t, first.Id, a.mustDo(commit("c2")).Release.Parent)
	for _, from := range []string{"", "c1", "dev"} {
		a.refusesFor(model.ReasonIfCurrent, set("v1", from))
	}
	a.refusesFor(model.ReasonTagExists, tagRelease(llm, "v1", "dev", true))
	a.refusesFor(model.ReasonNoRelease, untag(llm, "dev"))
	a.mustDo(tagRelease(llm, "v1", "v1", false))
	a.refusesFor(model.ReasonTagExists, publishFrom("", llm, "c3", onBranch("v1")))
	assert.Len(t, a.listed(&messages.List{Prefix: llm}), 1, "the plain files are those of main")

	a.published("v2", 30)
	shipReleases(a, b)
	a.mustDo(setRule(&messages.LifecycleRule{Prefix: llm, KeepReleases: 1}))
	a.pass(time.Second)
	shipReleases(a, b)
	assert.Equal(t, []string{"v2", "c2", "v1"}, b.releaseNames())
	assert.Equal(t, map[uint64]int{10: 1, 20: 2}, b.bySize(llm, "dev"))
	a.mustDo(changeRelease(messages.ChangeRelease_ACTIVATE, llm, "dev", ifCurrent("v2")))
	a.mustDo(changeRelease(messages.ChangeRelease_UNTAG, llm, "", onBranch("dev")))
	shipReleases(a, b)
	assert.Nil(t, b.find(llm, "dev"))
	assert.Equal(t, "c2", b.find(llm, "latest").GetName())
}

func TestReleases_AFullDirectoryStaysWithinTheBudget(t *testing.T) {
	r := largeRig(t)
	r.load(1, func(int) *messages.Command { return r.put(llm+"w", 1) })
	r.load(model.MaxReleases-1, func(i int) *messages.Command { return publishFrom("", llm, fmt.Sprint(i)) })
	assert.EqualValues(t, model.MaxReleases, r.inBudget(publishFrom("", llm, "last")).Release.GetSiblings())
	assert.Less(t, r.c.Work().Rows, 500)
	assert.Equal(t, model.ReasonReleasesFull, r.inBudget(publishFrom("", llm, "more")).Details["reason"])
}
