package catalog_test

import (
	"fmt"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	"google.golang.org/protobuf/encoding/protowire"

	"tiercel/cluster/catalog"
	"tiercel/cluster/link"
	"tiercel/cluster/release"
	"tiercel/messages"
)

// These tests send what only a hostile peer would.

func enqueue(paths ...string) *messages.Command {
	found := &messages.LinkEntries{}
	for _, path := range paths {
		found.Entries = append(found.Entries, &messages.LinkEntry{Path: path})
	}
	return changeLink(&messages.ChangeLink{Kind: &messages.ChangeLink_Enqueue{Enqueue: found}})
}

// receiveEmpty stores an empty file that a peer sends as part of a release. It does not verify the catalog.
func (r *rig) receiveEmpty(id, path string) {
	attributes := file(release.FilesDir(llm, id)+path, 0)
	attributes.LinkStamp = link.ReleaseFileStamp(7, 1)
	r.index++
	res, err := r.c.Apply(r.index, putFile(&messages.PutFile{File: attributes}))
	require.NoError(r.t, err)
	require.Empty(r.t, res.Code, res.Message)
}

// announce offers the record of a release, and returns it.
func (r *rig) announce(x *messages.Release) *messages.LinkEntry {
	in := &messages.LinkEntry{
		Path: release.NamePath(llm, x.Name), Release: x,
		Stamp: &messages.LinkStamp{Link: 7, TimeUs: 1},
	}
	require.Equal(r.t, messages.LinkVerdict_LINK_INCOMPLETE, r.verdictOn(in))
	return in
}

func TestLinkRelease_APeerCannotAddFilesToALocalRelease(t *testing.T) {
	publishAfter := func(id string) (*rig, string) {
		_, b := releaseRigs(t, true)
		b.announce(&messages.Release{Name: "one", Key: id})
		b.receiveEmpty(id, "foreign")
		return b, b.published("one", 20).Key
	}
	_, predicted := publishAfter(release.Hash("other"))
	b, id := publishAfter(predicted)
	assert.NotEqual(t, predicted, id)
	assert.Len(t, b.releaseFiles(llm, "one").Files, 1)
}

func TestLinkRelease_TheFilesOfIncompleteReleasesAreFreedWithinTheBudget(t *testing.T) {
	_, b := releaseRigs(t, false)
	var ids []string
	for i := range 100 {
		ids = append(ids, b.announce(&messages.Release{Name: fmt.Sprint(i), Key: release.Hash(ids...)}).Release.Key)
	}
	for i := range 30 * len(ids) {
		b.receiveEmpty(ids[i/30], fmt.Sprintf("%0900d", i))
	}
	require.Empty(t, b.inBudget(removeLink()).Code)
	b.finishInBackground()
	_, files := b.used()
	assert.Zero(t, files)
}

func TestLinkRelease_ItsDirectoryIsListedWhileItArrives(t *testing.T) {
	r := receivingRig(t)
	r.announce(&messages.Release{Name: "one", Key: release.Hash("one")})
	require.NoError(t, r.c.View().Read(func(v *catalog.ViewReader) {
		list := messages.NewQuery("default", &messages.ReleaseDirectoriesQuery{Prefix: "/m/"})
		assert.Equal(t, []string{llm}, v.Query(list).ReleaseDirectories.Directories, "its bucket could be deleted")
	}))
}

func TestLinkRelease_AStampIsSmall(t *testing.T) {
	a, b := releaseRigs(t, false)
	a.published("one", 20)
	record := a.fresh(0).Entries[0]
	sendFilesOf(record, a, b)
	padding := protowire.AppendBytes(protowire.AppendTag(nil, 99, protowire.BytesType), make([]byte, 400<<10))
	record.Stamp.Activation.ProtoReflect().SetUnknown(padding) // each file of the directory would get a copy
	assert.Equal(t, "bad_field", b.do(offer(record)).Details["reason"])
}

// receivingRig returns the receiving end of a link.
func receivingRig(t *testing.T) *rig {
	r, boot := emptyRig(t), bootstrap()
	boot.GetBootstrap().ClusterId = "b"
	r.mustDo(boot)
	r.mustDo(createLink(&messages.LinkScope{
		Name: "dr", Id: 7, Tenant: "default", Prefixes: []string{"/m/"}, Founder: "a",
	}, "a"))
	return r
}

func TestLinkRelease_TheLastOfferIsAwaitedEvenIfItIsOlder(t *testing.T) {
	r := receivingRig(t)
	x := &messages.Release{Name: "one", Key: release.Hash("one")}
	newer := r.announce(x)
	newer.Stamp.TimeUs = 2
	r.verdictOn(newer)
	r.announce(x)
	page, err := r.c.ReadLink(linkRef, &messages.LinkQuery{Of: messages.LinkQuery_MISSING}, 0)
	require.NoError(t, err)
	assert.EqualValues(t, 1, page.Entries[0].Stamp.TimeUs)
}

func TestLinkRelease_AnInvalidActivationIsRejected(t *testing.T) {
	r := receivingRig(t)
	stamp := &messages.LinkStamp{Link: 7, TimeUs: 1, Activation: &messages.LinkStamp{}}
	assert.NotEmpty(t, r.do(offer(&messages.LinkEntry{Path: "/m/f", Stamp: stamp})).Code)
}

func TestLinkRelease_AnEntryReadsTheFilesOfOneRelease(t *testing.T) {
	a, b := releaseRigs(t, false)
	for _, name := range []string{"one", "two", "three"} {
		a.published(name, 20)
	}
	shipReleases(a, b)
	a.refusesFor("bad_field", enqueue(release.NamePath(llm, "one"), release.NamePath(llm, "two")))
	a.mustDo(changeRelease(messages.ChangeRelease_DELETE, llm, "one"))
	a.mustDo(changeRelease(messages.ChangeRelease_DELETE, llm, "two"))
	b.mustDo(offer(a.deletions().Entries...))
	assert.Len(t, b.releaseNames(), 2)
	shipReleases(a, b)
	assert.Equal(t, []string{"three"}, b.releaseNames())
}

func TestLinkRelease_FilesOfAReleaseDoNotPassForRecords(t *testing.T) {
	_, b := releaseRigs(t, false)
	x := &messages.Release{Name: "one", Key: release.Hash("one")}
	b.announce(x)
	b.receiveEmpty(x.Key, ".@/names/one")
	b.mustDo(enqueue(llm + ".@/files/" + x.Key + "/f"))
	assert.Empty(t, b.queued(messages.LinkQueue_LINK_COPY, 0).Entries)
}

func TestLinkRelease_APeerCannotGiveAReleaseASecondName(t *testing.T) {
	_, b := releaseRigs(t, true)
	x := b.published("one", 20)
	x.Name = "two"
	b.announce(x)
}

func TestLinkRelease_ADeletionThatRaisesTheFloorRequestsAWalk(t *testing.T) {
	a, b := releaseRigs(t, false)
	a.published("one", 20)
	a.published("two", 30)
	a.mustDo(changeRelease(messages.ChangeRelease_DELETE, llm, "two"))
	shipReleases(a, b)
	assert.Empty(t, b.latest())
	assert.EqualValues(t, 1, b.fresh(0).Link.Terms.Settings.Compares, "the files of the older release would stay")
}

func TestLinkRelease_AnEntryHasWhatItsPathNames(t *testing.T) {
	r, x := receivingRig(t), &messages.Release{Name: "one", Key: release.Hash("one")}
	for _, in := range []*messages.LinkEntry{
		{Path: llm + "f", Release: x},
		{Path: release.FilesDir(llm, x.Key) + "f", Release: x, Row: &messages.FileRow{Tier: 1}},
		{Path: release.NamePath(llm, "one"), Row: &messages.FileRow{Tier: 1}},
		{Path: release.NamePath(llm, "one"), Release: &messages.Release{Name: "one", Key: x.Key, Staged: "no hash"}},
	} {
		in.Stamp = &messages.LinkStamp{Link: 7, TimeUs: 1}
		r.refusesFor("bad_field", offer(in))
	}
}
