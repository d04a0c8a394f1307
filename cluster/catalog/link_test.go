package catalog_test

import (
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"tiercel/cluster/catalog/guard"
	"tiercel/cluster/link"
	"tiercel/cluster/model"
	"tiercel/messages"
)

var linkRef = &messages.LinkRef{Name: "dr"}

func changeLink(change *messages.ChangeLink) *messages.Command {
	change.Ref = linkRef
	return &messages.Command{Kind: &messages.Command_ChangeLink{ChangeLink: change}}
}

func createLink(scope *messages.LinkScope, peer string) *messages.Command {
	return changeLink(&messages.ChangeLink{
		Kind: &messages.ChangeLink_Create{Create: &messages.LinkRow{Scope: scope, Peer: peer}},
	})
}

// linkedRigs returns the catalogs of the clusters "a" and "b", whose /m/ is linked. a is the source.
func linkedRigs(t *testing.T, twoWay bool) (a, b *rig) {
	site := func(own, peer string) *rig {
		r, boot := emptyRig(t), bootstrap()
		boot.GetBootstrap().ClusterId = own
		r.mustDo(boot)
		r.mustDo(createVolume(model.TierCritical, "n-1"))
		r.mustDo(createLink(&messages.LinkScope{
			Name: "dr", Id: 7, Tenant: "default", Prefixes: []string{"/m/"}, TwoWay: twoWay, Founder: "a",
		}, peer))
		return r
	}
	return site("a", "b"), site("b", "a")
}

// fresh reads the queue of new changes at a time.
func (r *rig) fresh(now int64) *messages.LinkPage {
	return r.queued(messages.LinkQueue_LINK_FRESH, now)
}

func (r *rig) deletions() *messages.LinkPage { return r.queued(messages.LinkQueue_LINK_DELETED, 1<<40) }

func (r *rig) queued(queue messages.LinkQueue, now int64) *messages.LinkPage {
	page, err := r.c.ReadLink(linkRef, &messages.LinkQuery{Of: messages.LinkQuery_QUEUE, Queue: queue}, now)
	require.NoError(r.t, err)
	return page
}

func offer(entries ...*messages.LinkEntry) *messages.Command {
	return changeLink(&messages.ChangeLink{
		Kind: &messages.ChangeLink_Offer{Offer: &messages.LinkEntries{Entries: entries}},
	})
}

// incoming returns the write that brings the file of an entry, in pieces of 10 bytes.
func (r *rig) incoming(in *messages.LinkEntry) *messages.Command {
	return putFile(&messages.PutFile{
		File: link.Attributes("default", in), Extents: r.extents(1, bodies(int(in.Row.SizeBytes/10))...),
	})
}

// deliver does what the driver does with a page, and returns the paths whose content it had to send.
func deliver(page *messages.LinkPage, from, to *rig) (sent []string) {
	acks := &messages.LinkAcks{ReadUnixMs: page.Site.NowUnixMs}
	for i, verdict := range to.mustDo(offer(page.Entries...)).Verdicts {
		in := page.Entries[i]
		if messages.LinkVerdict(verdict) != messages.LinkVerdict_LINK_DONE {
			to.mustDo(to.incoming(in))
			sent = append(sent, in.Path)
		}
		acks.Acks = append(acks.Acks, &messages.LinkAck{Path: in.Path, Change: in.Pending.Change, Sent: true})
	}
	from.mustDo(changeLink(&messages.ChangeLink{Kind: &messages.ChangeLink_Ack{Ack: acks}}))
	return sent
}

func ship(from, to *rig) (sent []string) {
	sent = deliver(from.fresh(1<<40), from, to)
	deliver(from.deletions(), from, to)
	return sent
}

// filesAndConflicts lists the files. The versions in the names of conflicts are left out.
func (r *rig) filesAndConflicts() (entries []string) {
	for _, entry := range r.listed(&messages.List{}) {
		if name, rest, kept := strings.Cut(entry, "~"); kept {
			entry = name + rest[strings.Index(rest, "="):]
		}
		entries = append(entries, entry)
	}
	return entries
}

func TestLink_ATargetRefusesEveryChangeOfItsClients(t *testing.T) {
	a, b := linkedRigs(t, false)
	a.mustDo(a.put("/m/f", 10))
	ship(a, b)
	part := b.part("p", 1)
	b.mustDo(b.put("/parts/p", 10))
	for _, cmd := range []*messages.Command{
		b.put("/m/new", 10), deleteFile("/m/f", nil), moveFile("/m/f", "/out", false),
		moveFile("/parts/p", "/m/in", false),
		compose(file("/m/whole", 10), part), changeVersion(messages.ChangeVersion_DELETE, "/m/f", 0),
		rollBack(&messages.ChangeVersion_Step{Path: "/m/f"}),
	} {
		assert.Contains(t, b.refuses(model.CodeConflict, cmd).Message, "target of the link dr")
	}
	assert.Empty(t, b.fresh(0).Entries, "nothing goes back")
}

func TestLink_AChangeDuringItsTransferStaysPending(t *testing.T) {
	a, b := linkedRigs(t, false)
	a.mustDo(dated(1000, a.put("/m/f", 10)))
	a.mustDo(dated(2000, a.put("/m/f", 20)))
	page := a.fresh(3000)
	assert.EqualValues(t, 1000, page.Site.SentUntilUnixMs, "the first change that was not sent")
	a.mustDo(dated(4000, a.put("/m/f", 30)))
	deliver(page, a, b)
	assert.EqualValues(t, 3000, a.fresh(5000).Site.SentUntilUnixMs)
	ship(a, b)
	assert.EqualValues(t, 5000, a.fresh(5000).Site.SentUntilUnixMs)
	assert.Equal(t, []string{"/m/f=30"}, b.filesAndConflicts())
}

func TestLink_ALateWriteDoesNotUndoADeletion(t *testing.T) {
	a, b := linkedRigs(t, false)
	a.mustDo(a.put("/m/f", 10))
	late := b.incoming(a.fresh(0).Entries[0])
	a.mustDo(deleteFile("/m/f", nil))
	ship(a, b)
	b.mustDo(late)
	assert.Empty(t, b.filesAndConflicts())
}

func TestLink_MovesSendNoContentButOtherBytesOfTheSameChecksumDo(t *testing.T) {
	a, b := linkedRigs(t, false)
	for _, name := range []string{"/m/x", "/m/y"} {
		a.mustDo(a.put(name, bodies(70)...))
	}
	ship(a, b)
	a.mustDo(moveFile("/m/x", "/m/x2", false))
	a.mustDo(moveFile("/m/y", "/m/y2", false))
	assert.Empty(t, ship(a, b))
	assert.Equal(t, []string{"/m/x2=700", "/m/y2=700"}, b.filesAndConflicts())
	a.mustDo(a.put("/m/x2", bodies(70)...))
	assert.Equal(t, []string{"/m/x2"}, ship(a, b))
}

func TestLink_OnlyAChangeThatWasNotKnownIsKeptAsAConflict(t *testing.T) {
	const year = 365 * 24 * 3_600_000
	a, b := linkedRigs(t, true)
	a.mustDo(dated(year, a.put("/m/known", 10)))
	ship(a, b)
	b.mustDo(dated(1, b.put("/m/known", 20))) // its clock is a year behind
	b.mustDo(dated(1, b.put("/m/raced", bodies(70)...)))
	a.mustDo(dated(2*year, a.put("/m/raced", bodies(80)...)))
	ship(b, a)

	b.limit(1000)
	b.refuses(model.CodeQuotaExceeded, b.incoming(a.fresh(0).Entries[0])) // the loser needs room, too
	b.limit(2000)
	ship(a, b)
	assert.Equal(t, []string{"/m/known=20", "/m/raced=800"}, a.filesAndConflicts())
	assert.Equal(t, []string{
		"/lost+found/conflicts/dr/m/raced=700", "/m/known=20", "/m/raced=800",
	}, b.filesAndConflicts())
}

func TestLink_RefusesWhatIsNotItsOwn(t *testing.T) {
	a, b := linkedRigs(t, false)
	stamp := &messages.LinkStamp{Link: 7, TimeUs: 1}
	for _, entries := range [][]*messages.LinkEntry{
		{{Path: "/other", Stamp: stamp}}, {{Path: "/m/../x", Stamp: stamp}}, {{Path: "/m/f"}}, {nil},
		{{Path: "/m/f", Stamp: &messages.LinkStamp{Link: 8, TimeUs: 1}}},
		{{Path: "/m/f", Stamp: stamp}, {Path: "/m/f", Stamp: stamp}},
	} {
		b.refuses(model.CodeInvalidArgument, offer(entries...))
	}
	b.refuses(model.CodeNotFound,
		b.incoming(&messages.LinkEntry{Path: "/other", Stamp: stamp, Row: &messages.FileRow{Tier: 1}}))
	scope := &messages.LinkScope{Name: "all", Id: 9, Tenant: "default", Prefixes: []string{"/"}, Founder: "b"}
	assert.Contains(t, a.refuses(model.CodeConflict, createLink(scope, "b")).Message, "one link only")
	scope.Name = "dr"
	a.refuses(model.CodeConflict, createLink(scope, "b")) // would make the source a target
}

func TestLink_LeavesOnlyItsFilesWhenItIsRemoved(t *testing.T) {
	a, _ := linkedRigs(t, false)
	a.mustDo(a.put("/m/f", 10))
	a.mustDo(moveFile("/m/f", "/m/g", false))
	a.pass(time.Minute)
	require.Equal(t, 5, a.ix.count("e/"))
	a.mustDo(changeLink(&messages.ChangeLink{Kind: &messages.ChangeLink_Remove{Remove: true}}))
	a.pass(time.Minute)
	assert.Zero(t, a.ix.count("e/"))
	assert.Equal(t, 10*time.Minute, a.c.ExpireAfter(), "the cluster is idle")
	assert.Equal(t, []string{"/m/g=10"}, a.filesAndConflicts())
}

func TestLink_ForgetsADeletionAfter90DaysIfItWasSent(t *testing.T) {
	a, b := linkedRigs(t, false)
	for _, path := range []string{"/m/sent", "/m/pending"} {
		ship(a, b)
		a.mustDo(a.put(path, 10))
		a.mustDo(deleteFile(path, nil))
	}
	for _, c := range []struct{ days, tombstones int }{{89, 2}, {3, 1}} {
		for range c.days * 24 * 60 {
			a.index++
			_, _ = a.c.Apply(a.index, a.expire(time.Minute))
		}
		assert.Equal(t, c.tombstones, a.ix.count("e/0000000000000007d"))
	}
	assert.Empty(t, a.c.Verify())
}

func TestLink_ADeletionWaitsForTheFilesWrittenBeforeIt(t *testing.T) {
	a, b := linkedRigs(t, false)
	a.mustDo(a.put("/m/step1", 10))
	ship(a, b)
	for _, step := range [][2]string{{"/m/step2", "/m/step1"}, {"/m/step3", "/m/step2"}, {"/m/step4", "/m/step3"}} {
		a.mustDo(dated(int64(a.index)*1000, a.put(step[0], 20)))
		a.mustDo(dated(int64(a.index)*1000, deleteFile(step[1], nil)))
		assert.Empty(t, a.deletions().Entries, "the other cluster would have no checkpoint")
	}
	ship(a, b)
	assert.Equal(t, []string{"/m/step4=20"}, b.filesAndConflicts())
}

func TestLink_TwoMovesArriveAsOneAndNeedNoQuota(t *testing.T) {
	a, b := linkedRigs(t, false)
	a.mustDo(a.put("/m/x", 10))
	ship(a, b)
	b.limit(10)
	a.mustDo(moveFile("/m/x", "/m/y", false))
	a.mustDo(moveFile("/m/y", "/m/z", false))
	assert.Empty(t, deliver(a.fresh(0), a, b))
	assert.Equal(t, []string{"/m/z=10"}, b.filesAndConflicts())
}

func TestLink_DropsThePartsOfAFileThatCannotFitOrWasDeleted(t *testing.T) {
	a, b := linkedRigs(t, false)
	a.mustDo(a.put("/m/f", bodies(6)...))
	ship(a, b)
	a.mustDo(a.put("/m/f", bodies(6)...))
	begin := func() {
		b.mustDo(beginUpload(partOf(link.UploadID("/m/f"), ""), ""))
		b.mustDo(b.putPart(partOf(link.UploadID("/m/f"), "0"), 40))
	}
	begin()
	b.limit(120)
	assert.EqualValues(t, messages.LinkVerdict_LINK_SEND, b.mustDo(offer(a.fresh(0).Entries...)).Verdicts[0])
	b.limit(119)
	assert.EqualValues(t, messages.LinkVerdict_LINK_NO_QUOTA, b.mustDo(offer(a.fresh(0).Entries...)).Verdicts[0])
	assert.Equal(t, []string{"/m/f=60"}, b.filesAndConflicts())
	assert.Empty(t, b.multiparts())
	begin()
	a.mustDo(deleteFile("/m/f", nil))
	ship(a, b)
	assert.Empty(t, b.multiparts())
	assert.Empty(t, b.filesAndConflicts())
}

func TestLink_TheSameChecksumDoesNotHideAConflict(t *testing.T) {
	a, b := linkedRigs(t, true)
	b.mustDo(dated(1, b.put("/m/f", 10)))
	a.mustDo(dated(2, a.put("/m/f", 10)))
	ship(a, b)
	assert.Equal(t, []string{"/lost+found/conflicts/dr/m/f=10", "/m/f=10"}, b.filesAndConflicts())
}

func TestLink_ATargetWithANewMasterClaimsNothingNewUntilAWalkHasEnded(t *testing.T) {
	a, b := linkedRigs(t, false)
	var walk *messages.LinkWalk
	completeAt := func(now int64, walked bool) int64 {
		source := a.fresh(now)
		if walked {
			walk = link.NextWalk(walk, source.Link.Terms, source.Site, b.fresh(now).Site)
			walk.EndedUnixMs = now
		}
		b.mustDo(changeLink(&messages.ChangeLink{
			Kind: &messages.ChangeLink_Report{Report: &messages.LinkReport{Peer: source.Site, Walk: walk}},
		}))
		return link.Status(b.fresh(now).Link, b.fresh(now).Site).CompleteUntilUnixMs
	}
	assert.EqualValues(t, 1000, completeAt(1000, true))
	b.mustDo(masterStarted("n-1", 2))
	assert.EqualValues(t, 1000, completeAt(2000, false), "its disk may have been rolled back")
	assert.EqualValues(t, 3000, completeAt(3000, true))
}

func TestLink_FetchesAFileAgainWhoseOnlyCopyIsDamaged(t *testing.T) {
	a, b := linkedRigs(t, false)
	a.mustDo(a.put("/m/f", 10))
	page := a.fresh(0)
	deliver(page, a, b)
	v := b.volume(1)
	b.mustDo(seal(1, v.Generation, v.CommittedEnd))
	b.mustDo(&messages.Command{Kind: &messages.Command_MarkDamaged{MarkDamaged: &messages.MarkDamaged{
		Volume: 1, Generation: v.Generation, Disk: "n-1", ReplicaGen: v.Members[0].ReplicaGen,
	}}})
	assert.Equal(t, b.index, b.fresh(0).Site.DamagedAt, "which starts a walk")
	assert.EqualValues(t, messages.LinkVerdict_LINK_SEND, b.mustDo(offer(page.Entries...)).Verdicts[0])
}

func TestLink_TheDeletionsOfARollbackWaitForItsFiles(t *testing.T) {
	a, b := linkedRigs(t, false)
	a.mustDo(versioning("/m/", enabled))
	old := a.mustDo(a.put("/m/z", 10)).Version
	a.mustDo(moveFile("/m/z", "/m/a", false))
	ship(a, b)
	a.mustDo(rollBack(&messages.ChangeVersion_Step{Path: "/m/a"},
		&messages.ChangeVersion_Step{Path: "/m/z", VersionId: old}))
	assert.Empty(t, a.deletions().Entries)
}

func TestLink_SwappedNamesSendNoContent(t *testing.T) {
	a, b := linkedRigs(t, false)
	a.mustDo(a.put("/m/x", bodies(70)...))
	a.mustDo(a.put("/m/y", bodies(80)...))
	ship(a, b)
	for _, move := range [][2]string{{"/m/x", "/m/t"}, {"/m/y", "/m/x"}, {"/m/t", "/m/y"}} {
		a.mustDo(moveFile(move[0], move[1], false))
	}
	assert.Empty(t, ship(a, b))
	assert.Equal(t, []string{"/m/x=800", "/m/y=700"}, b.filesAndConflicts())
}

func TestLink_TagsMakeNoVersionAndUndoNoWrite(t *testing.T) {
	a, b := linkedRigs(t, true)
	b.mustDo(versioning("/m/", enabled))
	a.mustDo(dated(1000, a.put("/m/f", 10)))
	ship(a, b)
	tag := func(unixMs int64, value string) {
		cmd := changeVersion(messages.ChangeVersion_SET_META, "/m/f", 0)
		cmd.GetChangeVersion().MetaName, cmd.GetChangeVersion().MetaValue = "/tags", value
		a.mustDo(dated(unixMs, cmd))
		ship(a, b)
	}
	b.limit(18) // the content once, and the tags
	tag(2000, "k=1")
	assert.Equal(t, []string{"/m/f=10"}, b.versions())
	assert.Equal(t, "k=1", b.c.Version("default", "/m/f", 0).Meta["/tags"])
	b.limit(100)
	b.mustDo(dated(3000, b.put("/m/f", 20)))
	tag(4000, "k=2")
	assert.Equal(t, []string{"/m/f=20"}, b.filesAndConflicts())
}

func TestLink_SendsNoPublicACLThatItsBucketIgnores(t *testing.T) {
	for _, ownership := range []string{"ObjectWriter", guard.OwnerEnforced} {
		a, b := linkedRigs(t, true)
		put := a.put("/m/f", 10)
		put.GetPutFile().File.Public = true
		a.mustDo(put)
		a.mustDo(changeBucket("m", &messages.BucketRow{Ownership: ownership}, nil))
		ship(a, b)
		assert.Equal(t, ownership != guard.OwnerEnforced, b.c.Version("default", "/m/f", 0).Public, ownership)
	}
}
