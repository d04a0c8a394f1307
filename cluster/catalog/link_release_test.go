package catalog_test

import (
	"fmt"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"tiercel/cluster/link"
	"tiercel/cluster/model"
	"tiercel/cluster/release"
	"tiercel/messages"
)

// releaseRigs is linkedRigs for clusters that have reported their versions.
func releaseRigs(t *testing.T, twoWay bool) (a, b *rig) {
	a, b = linkedRigs(t, twoWay)
	a.mustDo(report(b.fresh(0).Site))
	b.mustDo(report(a.fresh(0).Site))
	return a, b
}

func (r *rig) verdictOn(in *messages.LinkEntry) messages.LinkVerdict {
	return messages.LinkVerdict(r.mustDo(offer(in)).Verdicts[0])
}

// sendFilesOf offers a record, and sends the files of its release.
func sendFilesOf(record *messages.LinkEntry, from, to *rig) {
	to.verdictOn(record)
	query := &messages.LinkQuery{Of: messages.LinkQuery_RELEASE, Paths: []string{record.Path}}
	page, err := from.c.ReadLink(linkRef, query, 0)
	require.NoError(from.t, err)
	for _, in := range page.Entries {
		if to.verdictOn(in) == messages.LinkVerdict_LINK_SEND {
			to.mustDo(to.incoming(in))
		}
	}
}

// shipReleases is ship for queues that have records.
func shipReleases(from, to *rig) {
	for _, queue := range []messages.LinkQueue{messages.LinkQueue_LINK_FRESH, messages.LinkQueue_LINK_DELETED} {
		for _, in := range from.queued(queue, 0).Entries {
			if in.Release != nil {
				sendFilesOf(in, from, to)
			}
			deliver(&messages.LinkPage{Site: &messages.LinkSite{}, Entries: []*messages.LinkEntry{in}}, from, to)
		}
	}
}

func (r *rig) sizeOf(path string) uint64 { return r.c.Version("default", path, 0).GetSizeBytes() }

func (r *rig) latest() string {
	return decodeRow("N", r.ix.rows["N/default\x00"+llm]).(*messages.ReleaseDirectoryRow).Current
}

func TestLinkRelease_OnlyTheRecordIsQueuedAndItNeedsAllFiles(t *testing.T) {
	a, b := releaseRigs(t, false)
	a.mustDo(a.put(llm+"unsent", 10))
	a.published("one", 20)
	queued := a.fresh(0).Entries
	require.Len(t, queued, 1, "plain files are queued")
	require.Equal(t, messages.LinkVerdict_LINK_INCOMPLETE, b.verdictOn(queued[0]))
	sendFilesOf(queued[0], a, b)
	assert.Zero(t, b.sizeOf(llm+"w"))
	shipReleases(a, b)
	assert.Equal(t, "one", b.latest())
	assert.Empty(t, b.missing())
	bytes, _ := b.used()
	assert.EqualValues(t, 20, bytes, "the release and the directory share their charge")
	b.refuses(model.CodeConflict, changeRelease(messages.ChangeRelease_DELETE, llm, "one"))
}

func TestLinkRelease_AWriteAfterAnActivationSurvivesIt(t *testing.T) {
	a, b := releaseRigs(t, false)
	a.published("one", 20)
	a.mustDo(dated(1, a.put(llm+"notes", 10)))
	b.mustDo(b.incoming(a.fresh(0).Entries[0]))
	shipReleases(a, b)
	assert.EqualValues(t, 10, b.sizeOf(llm+"notes"), "the later write is lost")
	assert.EqualValues(t, 20, b.sizeOf(llm+"w"))
}

func TestLinkRelease_AnEarlierWriteOfTheOtherSiteBecomesAConflict(t *testing.T) {
	a, b := releaseRigs(t, true)
	b.mustDo(dated(1000, b.put(llm+"notes", 10)))
	a.published("one", 20)
	shipReleases(b, a)
	shipReleases(a, b)
	assert.Zero(t, a.sizeOf(llm+"notes")+b.sizeOf(llm+"notes"))
	kept, _, _ := b.c.List("default", link.ConflictsDir("dr"), "", "", 10)
	assert.Len(t, kept, 1, "the write is lost")
}

func TestLinkRelease_TheCurrentOneIsDeletedAfterItsSuccessorAndItsLeases(t *testing.T) {
	a, b := releaseRigs(t, false)
	one := a.published("one", 20)
	shipReleases(a, b)
	b.mustDo(changeRelease(messages.ChangeRelease_LEASE, llm, "one", leaseOf(0, 600)))
	a.published("two", 30)
	a.mustDo(changeRelease(messages.ChangeRelease_DELETE, llm, "one"))
	page, err := a.c.ReadLink(linkRef,
		&messages.LinkQuery{Of: messages.LinkQuery_PATHS, Paths: []string{release.NamePath(llm, "one")}}, 0)
	require.NoError(t, err)
	require.Equal(t, messages.LinkVerdict_LINK_CURRENT, b.verdictOn(page.Entries[0]), "the deletion overtakes")
	shipReleases(a, b)
	assert.Equal(t, []string{"two"}, b.releaseNames())
	assert.Len(t, b.releaseFiles(llm, one.Id).Files, 1)
}

func TestLinkRelease_IncompleteFilesAreFreed(t *testing.T) {
	promotion := &messages.LinkTerms{Role: &messages.LinkRole{Epoch: 4, Source: "b", Promoted: true}}
	for _, end := range []*messages.Command{
		changeLink(&messages.ChangeLink{Kind: &messages.ChangeLink_Merge{Merge: promotion}}),
		changeLink(&messages.ChangeLink{Kind: &messages.ChangeLink_Remove{Remove: true}}),
		report(&messages.LinkSite{Changes: 100}),
	} {
		a, b := releaseRigs(t, false)
		a.published("one", 20)
		sendFilesOf(a.fresh(0).Entries[0], a, b)
		bytes, _ := b.used()
		require.EqualValues(t, 20, bytes)
		b.mustDo(end)
		bytes, _ = b.used()
		assert.Zero(t, bytes, "files are left")
	}
}

func TestLinkRelease_AnOlderOneArrivesAfterItsSenderWasRestored(t *testing.T) {
	a, b := releaseRigs(t, false)
	restored, _ := releaseRigs(t, false)
	restored.published("one", 20)
	a.published("one", 20)
	a.mustDo(changeRelease(messages.ChangeRelease_DELETE, llm, "one"))
	a.published("one", 30)
	sendFilesOf(a.fresh(0).Entries[0], a, b)

	shipReleases(restored, b)
	assert.Equal(t, "one", b.latest())
	assert.Empty(t, b.missing())
	bytes, _ := b.used()
	assert.EqualValues(t, 20, bytes, "the files of the forgotten release are freed")
}

func TestLinkRelease_ARepeatedOfferOfItsPredecessorLeavesItMissing(t *testing.T) {
	a, b := releaseRigs(t, false)
	a.published("one", 20)
	stale := a.fresh(0).Entries[0]
	shipReleases(a, b)
	a.mustDo(a.put("/m/x", 10))
	other := a.fresh(0).Entries[0]
	ship(a, b)
	a.mustDo(changeRelease(messages.ChangeRelease_DELETE, llm, "one"))
	a.published("one", 30)
	sendFilesOf(a.fresh(0).Entries[0], a, b)
	b.mustDo(offer(stale, other))
	b.verdictOn(stale)
	assert.Equal(t, []string{stale.Path}, b.missing())
}

func TestLink_ARenamedDirectorySendsNoContent(t *testing.T) {
	a, b := releaseRigs(t, false)
	a.mustDo(a.put("/m/old/1", 10))
	a.mustDo(a.put("/m/old/2", 20))
	ship(a, b)
	a.mustDo(moveDirectory("/m/old/", "/m/new/", false))
	assert.Empty(t, ship(a, b))
	assert.Equal(t, []string{"/m/new/1=10", "/m/new/2=20"}, b.filesAndConflicts())
}

func TestLinkRelease_LocksFollowTheRelease(t *testing.T) {
	a, b := releaseRigs(t, false)
	a.mustDo(lockRule("/m/", model.Governance, 60))
	b.mustDo(lockRule("/m/", 0, 0))
	a.published("one", 20)
	shipReleases(a, b)
	assert.Empty(t, ship(a, b), "content is sent again")
	assert.EqualValues(t, model.Governance, b.c.Version("default", llm+"w", 0).Lock.GetMode())
}

func TestLinkRelease_OtherContentWithTheSameChecksumsIsSent(t *testing.T) {
	a, b := releaseRigs(t, false)
	first := a.published("one", 20)
	shipReleases(a, b)
	stale := b.c.Version("default", llm+"w", 0).Extents
	a.mustDo(changeRelease(messages.ChangeRelease_DELETE, llm, "one"))
	require.NotEqual(t, first.Key, a.published("one", 20).Key)
	shipReleases(a, b)
	assert.Equal(t, "one", b.latest())
	assert.NotEqual(t, stale[0].String(), b.c.Version("default", llm+"w", 0).Extents[0].String())
}

func TestLinkRelease_ArrivesAfterAFileOfItWasRefilled(t *testing.T) {
	a, b := releaseRigs(t, false)
	a.mustDo(a.putSame(release.FilesDir(llm, a.published("one", 20).Key)+"w", 20))
	shipReleases(a, b)
	assert.Equal(t, []string{"one"}, b.releaseNames())
}

func TestLinkRelease_DoesNotReviveADeletedFileInARestoredCluster(t *testing.T) {
	a, b := releaseRigs(t, false)
	a.published("one", 20)
	a.mustDo(deleteFile(llm+"w", nil))
	shipReleases(a, b)
	a.mustDo(a.expire(2 * link.TombstoneSeconds * time.Second))

	_, restored := releaseRigs(t, false)
	a.mustDo(enqueue(release.NamePath(llm, "one"))) // the only difference that a walk finds
	sendFilesOf(a.queued(messages.LinkQueue_LINK_COPY, 0).Entries[0], a, restored)
	for range 2 {
		deliver(a.queued(messages.LinkQueue_LINK_COPY, 0), a, restored)
	}
	assert.Equal(t, "one", restored.latest())
	assert.Zero(t, restored.sizeOf(llm+"w"))
}

func TestLinkRelease_ATypicalModelChangesInOneEntryInBothClusters(t *testing.T) {
	a, b := releaseRigs(t, false)
	for _, name := range []string{"one", "two"} {
		a.load(200, func(i int) *messages.Command { return a.put(fmt.Sprintf("/s/model-%05d.safetensors", i), 10) })
		require.True(t, a.inBudget(publishFrom("/s/", llm, name)).Created)
		queued := a.fresh(0).Entries
		record := queued[len(queued)-1]
		b.verdictOn(record)
		query := &messages.LinkQuery{Of: messages.LinkQuery_RELEASE, Paths: []string{record.Path}}
		page, err := a.c.ReadLink(linkRef, query, 0)
		require.NoError(t, err)
		b.load(len(page.Entries), func(i int) *messages.Command { return b.incoming(page.Entries[i]) })
		b.inBudget(offer(record))
		assert.Equal(t, name, b.latest())
	}
}

func TestLinkRelease_ALargeOneCountsAsUnsentBetweenItsSteps(t *testing.T) {
	a, _ := releaseRigs(t, false)
	a.mustDo(dated(1000, a.put(llm+"00000", 10)))
	a.fill("/s/", 0, manyFiles/4, 1)
	a.stepTo(messages.ActivationRow_WRITE, publishFrom("/s/", llm, "one"))
	assert.Empty(t, a.fresh(5000).Entries)
	assert.EqualValues(t, 1000, a.fresh(5000).Site.SentUntilUnixMs, "the age of the write that it has replaced")
	a.finishInBackground()
	assert.Len(t, a.fresh(5000).Entries, 1)
}

func TestLinkRelease_ALargeOneFailsIfItsClusterBecomesTheTargetBeforeItIsVisible(t *testing.T) {
	a, _ := releaseRigs(t, false)
	a.fill("/s/", 0, manyFiles/2, 1)
	cmd := publishFrom("/s/", llm, "one")
	a.stepTo(messages.ActivationRow_COPY, cmd)
	terms := &messages.LinkTerms{Role: &messages.LinkRole{Epoch: 4, Source: "b"}}
	a.mustDo(changeLink(&messages.ChangeLink{Kind: &messages.ChangeLink_Merge{Merge: terms}}))
	assert.Equal(t, "link_target", a.inSteps(cmd).Details["reason"])
	a.finishInBackground()
	assert.Empty(t, a.bySize(llm, ""))
}

func TestLinkRelease_AWalkQueuesTheRecordOnceForAllItsFiles(t *testing.T) {
	a, _ := releaseRigs(t, false)
	a.fill(llm, 0, 2, 1)
	a.mustDo(publishFrom("", llm, "one"))
	before := a.fresh(0).Site.Changes
	a.mustDo(enqueue(llm+"00000", llm+"00001"))
	assert.Equal(t, before+1, a.fresh(0).Site.Changes)
}

func TestLinkRelease_StampsFollowTheOrderOfItsCommitWhateverTheClockShows(t *testing.T) {
	a, _ := releaseRigs(t, false)
	stamp := func(name string) *messages.LinkStamp { return a.c.Version("default", llm+name, 0).GetLinkStamp() }
	a.mustDo(a.put(llm+"after", 10))
	a.fill("/s/", 0, manyFiles/2, 1)
	cmd := publishFrom("/s/", llm, "one")
	a.stepTo(messages.ActivationRow_COPY, cmd)
	a.inBudget(dated(9000, a.put(llm+"before", 10)))
	a.stepTo(messages.ActivationRow_WRITE, cmd)
	a.inBudget(dated(1, a.put(llm+"after", 10)))
	assert.Negative(t, link.Compare(stamp("before"), stamp("00000")))
	assert.Positive(t, link.Compare(stamp("after"), stamp("00000")))
}

func TestLinkRelease_ADeletionKeepsAnUnknownReleaseThatANewerOneHasOvertaken(t *testing.T) {
	a, b := releaseRigs(t, true)
	a.published("x", 10)
	a.published("y", 20)
	y := a.fresh(0).Entries[1]
	sendFilesOf(y, a, b)
	require.Equal(t, messages.LinkVerdict_LINK_DONE, b.verdictOn(y))
	b.published("x", 30)
	b.mustDo(changeRelease(messages.ChangeRelease_DELETE, llm, "x"))
	shipReleases(b, a)
	require.Nil(t, a.find(llm, "x"))
	assert.Equal(t, 1, a.bySize("/", "")[10], "its file is kept as a conflict")
}
