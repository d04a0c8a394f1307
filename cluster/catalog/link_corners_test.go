package catalog_test

import (
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"tiercel/cluster/link"
	"tiercel/cluster/model"
	"tiercel/messages"
)

func foundByWalk(path string) *messages.Command {
	found := &messages.LinkEntries{Entries: []*messages.LinkEntry{{Path: path}}}
	return changeLink(&messages.ChangeLink{Kind: &messages.ChangeLink_Enqueue{Enqueue: found}})
}

func TestLink_ALateAckDoesNotRemoveWhatAWalkFound(t *testing.T) {
	a, b := linkedRigs(t, false)
	a.mustDo(a.put("/m/f", 10))
	page := a.fresh(0)
	a.mustDo(foundByWalk("/m/f"))
	deliver(page, a, b)
	assert.Len(t, a.fresh(0).Entries, 1, "the path must stay queued")
}

func TestLink_AFileIsNotHeldForTheFailureOfAnOlderVersion(t *testing.T) {
	a, _ := linkedRigs(t, false)
	a.mustDo(a.put("/m/f", 10))
	acks := &messages.LinkAcks{Acks: []*messages.LinkAck{
		{Path: "/m/f", Change: a.fresh(0).Entries[0].Pending.Change, Queue: messages.LinkQueue_LINK_HELD},
	}}
	a.mustDo(a.put("/m/f", 20))
	a.mustDo(changeLink(&messages.ChangeLink{Kind: &messages.ChangeLink_Ack{Ack: acks}}))
	assert.Len(t, a.fresh(0).Entries, 1)
}

func TestLink_AddedAgainTrustsNoStampOfTheOldLink(t *testing.T) {
	a, b := linkedRigs(t, false)
	a.mustDo(a.put("/m/f", 10))
	ship(a, b)
	var digests [][]byte
	for _, r := range []*rig{a, b} {
		row := r.fresh(0).Link
		row.Scope.Id++
		r.mustDo(changeLink(&messages.ChangeLink{Kind: &messages.ChangeLink_Remove{Remove: true}}))
		r.mustDo(createLink(row.Scope, row.Peer))
		page, err := r.c.ReadLink(linkRef, &messages.LinkQuery{Of: messages.LinkQuery_FILES}, 0)
		require.NoError(t, err)
		digests = append(digests, page.Digest)
	}
	assert.NotEqual(t, digests[0], digests[1], "files without a stamp are never equal")
}

func TestLink_SendsARestoredVersion(t *testing.T) {
	a, b := linkedRigs(t, false)
	a.mustDo(versioning("/m/", enabled))
	first := a.mustDo(a.put("/m/f", 10)).Version
	a.mustDo(a.put("/m/f", 20))
	ship(a, b)
	a.mustDo(changeVersion(messages.ChangeVersion_RESTORE, "/m/f", first))
	ship(a, b)
	assert.Equal(t, []string{"/m/f=10"}, b.filesAndConflicts(), "the restored version must arrive")
}

func TestLink_ARefusedWriteLeavesTheLocalChangeQueued(t *testing.T) {
	a, b := linkedRigs(t, true)
	b.mustDo(dated(1, b.put("/m/f", 10)))
	a.mustDo(dated(2, a.put("/m/f", 20)))
	write := b.incoming(a.fresh(0).Entries[0])
	write.GetPutFile().Extents = nil
	b.refuses(model.CodeInvalidArgument, write)
}

func TestLink_PartsDoNotCountTwiceAgainstTheQuota(t *testing.T) {
	a, b := linkedRigs(t, false)
	a.mustDo(a.put("/m/f", 10))
	b.limit(15)
	b.mustDo(compose(link.Attributes("default", a.fresh(0).Entries[0]), b.part("p", 1)))
}

func TestLink_AsksAgainForContentThatItHasLost(t *testing.T) {
	a, b := linkedRigs(t, false)
	a.mustDo(a.put("/m/f", 10))
	page := a.fresh(0)
	deliver(page, a, b)
	b.mustDo(reopen(1, 1, 0)) // the volume has lost its only record
	assert.EqualValues(t, messages.LinkVerdict_LINK_SEND, b.mustDo(offer(page.Entries...)).Verdicts[0])
}

func TestLink_DoesNotTakeUnencryptedRecordsForAnEncryptedFile(t *testing.T) {
	a, b := linkedRigs(t, false)
	a.mustDo(a.put("/m/f", 10))
	page := a.fresh(0)
	deliver(page, a, b)
	newer := page.Entries[0]
	newer.Stamp.TimeUs++
	newer.Row.Encryption = &messages.Encryption{Mode: uint32(model.WithDefaultKey)}
	assert.EqualValues(t, messages.LinkVerdict_LINK_REUSE, b.mustDo(offer(newer)).Verdicts[0])
}

func TestLink_TakesNoContentFromOutsideOfItsDirectories(t *testing.T) {
	a, b := linkedRigs(t, true)
	a.mustDo(a.put("/m/f", 10))
	ship(a, b)
	b.mustDo(moveFile("/m/f", "/private", false))
	a.mustDo(moveFile("/m/f", "/private", false))
	a.mustDo(moveFile("/private", "/m/g", false))
	assert.Equal(t, []string{"/m/g"}, ship(a, b))

	_, err := b.c.ReadLink(linkRef, &messages.LinkQuery{Of: messages.LinkQuery_CONTENT, Paths: []string{"/private"}}, 0)
	assert.Equal(t, model.CodeInvalidArgument, model.CodeOf(err), "a file outside of the link must not be read")
}

func TestLink_IsClosedToOtherTenantsAndIds(t *testing.T) {
	_, b := linkedRigs(t, false)
	for _, ref := range []*messages.LinkRef{{Name: "dr", Id: 8, Tenant: "default"}, {Name: "dr", Id: 7, Tenant: "x"}} {
		_, err := b.c.ReadLink(ref, nil, 0)
		assert.Equal(t, model.CodeNotFound, model.CodeOf(err), "the link must not be found by %v", ref)
	}
	scope := b.fresh(0).Link.Scope
	scope.Id, scope.Tenant = 8, "x"
	b.refuses(model.CodeConflict, createLink(scope, "a"))
}

func TestLink_ABusyLargeFileStaysInItsQueueUntilAVersionHasArrived(t *testing.T) {
	a, b := linkedRigs(t, false)
	a.mustDo(a.put("/m/f", 10))
	for _, stays := range []int{0, 1} {
		ack := &messages.LinkAck{
			Path: "/m/f", Change: a.fresh(0).Entries[0].Pending.Change, Queue: messages.LinkQueue_LINK_HUGE,
		}
		a.mustDo(changeLink(&messages.ChangeLink{
			Kind: &messages.ChangeLink_Ack{Ack: &messages.LinkAcks{Acks: []*messages.LinkAck{ack}}},
		}))
		a.mustDo(a.put("/m/f", 20))
		assert.Len(t, a.queued(messages.LinkQueue_LINK_HUGE, 0).Entries, stays, "only the first overwrite moves it")
	}
	page := a.queued(messages.LinkQueue_LINK_HUGE, 0)
	a.mustDo(a.put("/m/f", 10))
	deliver(page, a, b)
	assert.Len(t, a.fresh(0).Entries, 1, "its size must be judged again")
}
