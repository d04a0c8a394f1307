package catalog_test

import (
	"testing"

	"github.com/stretchr/testify/assert"

	"tiercel/cluster/link"
	"tiercel/cluster/release"
	"tiercel/messages"
)

func beginArriving(path string) *messages.Command {
	cmd := beginUpload(partOf(link.UploadID(path), ""), "")
	cmd.GetChangeMultipart().Key = path
	return cmd
}

func (r *rig) receivePart(path string) {
	r.mustDo(beginArriving(path))
	r.mustDo(r.putPart(partOf(link.UploadID(path), "0"), 10))
}

func TestLink_PartsAreFreedWhenTheirFileIsNoLongerAwaited(t *testing.T) {
	promotion := &messages.LinkTerms{Role: &messages.LinkRole{Epoch: 4, Source: "b", Promoted: true}}
	for name, end := range map[string]*messages.Command{
		"promotion":  changeLink(&messages.ChangeLink{Kind: &messages.ChangeLink_Merge{Merge: promotion}}),
		"removal":    removeLink(),
		"withdrawal": report(&messages.LinkSite{Changes: 100}),
	} {
		a, b := releaseRigs(t, false)
		a.published("one", 20)
		record := a.fresh(0).Entries[0]
		a.mustDo(a.put("/m/f", 20))
		for _, entry := range a.fresh(0).Entries {
			b.mustDo(offer(entry))
		}
		b.receivePart("/m/f")
		b.receivePart(release.FilesDir(llm, record.Release.Key) + "shard")
		b.mustDo(beginUpload(partOf("client", ""), "/other"))

		b.mustDo(end)
		assert.Equal(t, []string{"client=0"}, b.multiparts(), name)
	}
}

// The driver can begin an upload just after a local change has won, and then fail before it ends the upload.
func TestLink_AnOutdatedOfferFreesThePartsUnlessANewerChangeIsAwaited(t *testing.T) {
	a, b := releaseRigs(t, true)
	a.mustDo(a.put("/m/f", 20))
	outdated := a.fresh(0).Entries[0]
	assert.Equal(t, messages.LinkVerdict_LINK_SEND, b.verdictOn(outdated))
	for range 3 { // so that its stamp is the greater one
		b.mustDo(b.put("/m/f", 30))
	}
	b.receivePart("/m/f")
	assert.Equal(t, messages.LinkVerdict_LINK_DONE, b.verdictOn(outdated))
	assert.Empty(t, b.multiparts())

	deliver(b.fresh(0), b, a)
	a.mustDo(a.put("/m/f", 40))
	assert.Equal(t, messages.LinkVerdict_LINK_SEND, b.verdictOn(a.fresh(0).Entries[0]))
	b.receivePart("/m/f")
	assert.Equal(t, messages.LinkVerdict_LINK_DONE, b.verdictOn(outdated), "a late call")
	assert.Equal(t, []string{link.UploadID("/m/f") + "=1"}, b.multiparts())
}

func TestLinkRelease_ItsDeletionFreesOnlyItsOwnParts(t *testing.T) {
	a, b := releaseRigs(t, false)
	a.published("one", 20)
	record := a.fresh(0).Entries[0]
	shard := release.FilesDir(llm, record.Release.Key) + "shard"
	b.mustDo(offer(record))
	b.receivePart(shard)
	b.receivePart("/m/f")

	a.published("two", 30)
	a.mustDo(changeRelease(messages.ChangeRelease_DELETE, llm, "one"))
	shipReleases(a, b)
	assert.Equal(t, []string{link.UploadID("/m/f") + "=1"}, b.multiparts())
	assert.Equal(t, "not_awaited", b.do(beginArriving(shard)).Details["reason"], "a late call of the driver")
}
