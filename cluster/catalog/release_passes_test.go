package catalog_test

import (
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"tiercel/cluster/catalog"
	"tiercel/cluster/catalog/core"
	"tiercel/cluster/catalog/namespace"
	"tiercel/cluster/catalog/table"
	"tiercel/cluster/model"
	"tiercel/cluster/release"
	"tiercel/messages"
)

// stepRows is the share of the budget at which a further step of an activation pauses.
const stepRows = table.BudgetRows / 40

// applyAfter applies a command that begins with some of its work done. It does not check the frame or the budget.
func (r *rig) applyAfter(spent table.Work, cmd *messages.Command) *messages.CommandResult {
	r.t.Helper()
	catalog.SpendWork(r.c, spent)
	defer catalog.SpendWork(r.c, table.Work{})
	r.index++
	res, err := r.c.Apply(r.index, cmd)
	require.NoError(r.t, err)
	return res
}

// activation returns the unfinished activation of llm, or nil.
func (r *rig) activation() *messages.ActivationRow { return catalog.ActivationOf(r.c, "default", llm) }

// smallestStep begins the activation of a command for llm, or advances it by as little as possible.
func (r *rig) smallestStep(cmd *messages.Command) *messages.CommandResult {
	r.t.Helper()
	before := r.activation()
	if before == nil {
		return r.applyAfter(table.Work{Bytes: table.BudgetBytes}, cmd)
	}
	for spent := stepRows; ; spent-- {
		require.Positive(r.t, spent, "the activation makes no progress")
		res := r.applyAfter(table.Work{Rows: spent}, cmd)
		a := r.activation()
		if a == nil || a.Pass != before.Pass || a.Cursor != before.Cursor || a.Chunk != before.Chunk {
			return res
		}
	}
}

// stepUntil makes the smallest steps until the activation has reached a state.
func (r *rig) stepUntil(cmd *messages.Command, reached func(*messages.ActivationRow) bool) {
	r.t.Helper()
	for a := r.activation(); a == nil || !reached(a); a = r.activation() {
		require.NotEmpty(r.t, r.smallestStep(cmd).Unfinished)
	}
}

func inPass(pass messages.ActivationRow_Pass) func(*messages.ActivationRow) bool {
	return func(a *messages.ActivationRow) bool { return a.Pass == pass }
}

// passesOf finishes a command in the smallest steps. It returns the passes that have visited a file, followed by the
// reason of the refusal, if any.
func (r *rig) passesOf(cmd *messages.Command) string {
	r.t.Helper()
	var words []string
	res := r.smallestStep(cmd)
	for ; res.Unfinished != ""; res = r.smallestStep(cmd) {
		if a := r.activation(); a.Cursor != "" {
			words = append(words, a.Pass.String())
		}
	}
	require.Empty(r.t, r.c.Verify())
	return strings.TrimSpace(strings.Join(append(slices.Compact(words), res.Details["reason"]), " "))
}

// arrived returns the offer of a release of llm, after it has sent its files.
func arrived(name string, from, to *rig) *messages.Command {
	record := from.unsentRecord(name)
	sendFilesOf(record, from, to)
	return offer(record)
}

func activating(ref string, edits ...releaseEdit) *messages.Command {
	return changeRelease(messages.ChangeRelease_ACTIVATE, llm, ref, edits...)
}

func deleting(ref string) *messages.Command {
	return changeRelease(messages.ChangeRelease_DELETE, llm, ref)
}

func linkOfM() *messages.Command {
	return createLink(&messages.LinkScope{
		Name: "dr", Id: 7, Tenant: "default", Prefixes: []string{"/m/"}, Founder: "c-1",
	}, "b")
}

func promotion() *messages.Command {
	terms := &messages.LinkTerms{Role: &messages.LinkRole{Epoch: 4, Source: "b", Promoted: true}}
	return changeLink(&messages.ChangeLink{Kind: &messages.ChangeLink_Merge{Merge: terms}})
}

func TestActivation_VisitsFilesOnlyInThePassesOfItsKind(t *testing.T) {
	staged := func(edits ...releaseEdit) func(*rig) *messages.Command {
		return func(r *rig) *messages.Command { return publishFrom(r.areaWith(llm, 20, "x"), llm, "b", edits...) }
	}
	inPlace := func(name string) func(*rig) *messages.Command {
		return func(*rig) *messages.Command { return publishFrom("", llm, name) }
	}
	for name, c := range map[string]struct {
		command          func(*rig) *messages.Command
		unlinked, linked string
	}{
		"a publish": {
			staged(), "CHECK COUNT COPY CLEAR WRITE PRUNE", "CHECK SURVEY COUNT COPY CLEAR WRITE PRUNE",
		},
		"an inactive publish": {staged(inactive), "CHECK COPY CLEAR", "CHECK SURVEY COPY CLEAR WRITE"},
		"a publish in place":  {inPlace("b"), "CHECK COPY", "CHECK SURVEY COPY WRITE PRUNE"},
		"a repeat in place":   {inPlace("a"), "COMPARE", "COMPARE"},
		"a rollback": {func(r *rig) *messages.Command {
			r.published("b", 20)
			return activating("a")
		}, "CHECK COUNT WRITE PRUNE", "CHECK SURVEY COUNT WRITE PRUNE"},
	} {
		t.Run(name, func(t *testing.T) {
			linked, _ := linkedRigs(t, false)
			for r, want := range map[*rig]string{newRig(t): c.unlinked, linked: c.linked} {
				r.published("a", 10)
				assert.Equal(t, want, r.passesOf(c.command(r)))
			}
		})
	}
}

func TestLinkRelease_AnInactiveOneIsOnlyCheckedAndStored(t *testing.T) {
	a, b := releaseRigs(t, false)
	a.published("one", 10)
	shipReleases(a, b)
	a.mustDo(publishFrom(a.areaWith(llm, 20, "x"), llm, "two", inactive))
	assert.Equal(t, "CHECK", b.passesOf(arrived("two", a, b)))
	assert.Equal(t, []string{"two", "one"}, b.releaseNames())
}

func TestUnfinishedPublish_FailsAsSoonAsItCanKnowThatItsSourceHasChanged(t *testing.T) {
	const check, copying = messages.ActivationRow_CHECK, messages.ActivationRow_COPY
	replace := func(r *rig) *messages.Command { return r.put("/s/a", 2) }
	remove := func(*rig) *messages.Command { return deleteFile("/s/a", nil) }
	for name, c := range map[string]struct {
		before messages.ActivationRow_Pass
		change func(*rig) *messages.Command
		want   string
	}{
		"a file is replaced before it is checked": {check, replace, "directory_changed"},
		"a file is replaced before it is copied":  {copying, replace, "directory_changed"},
		"a file is deleted before it is copied":   {copying, remove, "COPY directory_changed"},
	} {
		t.Run(name, func(t *testing.T) {
			r := newRig(t)
			r.mustDo(r.put("/s/a", 1))
			r.mustDo(r.put("/s/b", 1))
			cmd := publishFrom("/s/", llm, "a")
			r.stepUntil(cmd, inPass(c.before))
			require.Empty(t, r.reasonFor(c.change(r)))
			assert.Equal(t, c.want, r.passesOf(cmd))
		})
	}
}

func TestUnfinishedPublish_FailsIfItsAreaEndsAfterTheLastFileIsCopied(t *testing.T) {
	r := newRig(t)
	r.mustDo(r.fetched(1, model.MirrorListing))
	grow := r.fetched(2, "z") // the area of a growing release stays open
	r.stepUntil(grow, func(a *messages.ActivationRow) bool {
		return a.Pass == messages.ActivationRow_COPY && a.Cursor > "z"
	})
	require.Empty(t, r.reasonFor(discard(grow.GetChangeRelease().From)))
	assert.Equal(t, "directory_changed", r.reasonFor(grow))
}

func TestUnfinishedPublish_FailsForLackOfRoomOnlyBeforeItIsVisible(t *testing.T) {
	for pass, want := range map[messages.ActivationRow_Pass]string{
		messages.ActivationRow_COPY: "no_room", messages.ActivationRow_WRITE: "",
	} {
		r := newRig(t)
		cmd := publishFrom(r.areaWith(llm, 1, "w"), llm, "a")
		r.stepUntil(cmd, inPass(pass))
		cmd.NoRoom = true
		assert.Equal(t, want, r.reasonFor(cmd), pass)
	}
}

func TestPublish_RemovesTheMarkersOfItsSourceButNoLaterFile(t *testing.T) {
	r := newRig(t)
	r.mustDo(r.put("/s/d/"+model.DirectoryMarker, 0))
	r.mustDo(r.put("/s/w", 1))
	cmd := publishFrom("/s/", llm, "a")
	r.stepUntil(cmd, inPass(messages.ActivationRow_CLEAR))
	require.Empty(t, r.reasonFor(r.put("/s/late", 2)))
	require.Empty(t, r.reasonFor(cmd))
	assert.Equal(t, map[string]uint64{"late": 2}, r.plainSizes("/s/"))
	assert.Nil(t, r.c.Version("default", "/s/d/"+model.DirectoryMarker, 0))
}

func TestPublish_RejectsMoreFilesThanAReleaseMayHave(t *testing.T) {
	for counted, want := range map[uint64]string{
		model.MaxReleaseFiles - 1: "", model.MaxReleaseFiles: model.ReasonTooManyFiles,
	} {
		r := newRig(t)
		cmd := publishFrom(r.areaWith(llm, 1, "last"), llm, "a")
		r.begin(cmd)
		edit(t, r.ix, table.Activations.Prefix+"default\x00"+llm, &messages.ActivationRow{},
			func(a *messages.ActivationRow) { a.Release.Files = counted })
		assert.Equal(t, want, r.inSteps(cmd).Details["reason"])
	}
}

func TestPublish_StopsAtADamagedRow(t *testing.T) {
	r := newRig(t)
	r.mustDo(r.put(llm+"a", 1))
	r.mustDo(r.put(llm+"b", 1))
	r.ix.Set(namespace.FileKey("default", llm+"b"), "\xff")
	_, err := r.c.Apply(r.index+1, publishFrom("", llm, "a"))
	require.Error(t, err)
	assert.Zero(t, r.ix.count(table.Releases.Prefix), "a release lacks the file")
}

func TestExpire_ContinuesTheActivationThatWasAbandonedFirst(t *testing.T) {
	r := newRig(t)
	r.beginPublish("/z/")
	r.inBudget(r.expire(3 * time.Second))
	r.beginPublish("/a/")
	r.inBudget(r.expire(3 * time.Second))
	assert.NotNil(t, r.find("/z/", "latest"))
	assert.Nil(t, r.find("/a/", "latest"), "its client may still continue it")
}

// rigWithLoneVolume returns a rig, and a volume whose only member is the worker n-9.
func rigWithLoneVolume(t *testing.T) (r *rig, volume uint64) {
	r = newRig(t)
	r.mustDo(register("n-9", nil))
	return r, r.mustDo(createVolume(model.TierCritical, "n-9")).Id
}

// largeBodies are enough extents for a manifest of two chunks.
var largeBodies = bodies(core.ManifestChunkExtents + 1)

func withinManifest(a *messages.ActivationRow) bool { return a.Chunk > 0 }

func TestUnfinishedPublish_ChecksAllOfTheNextFileIfTheOneAtWhichItPausedIsGone(t *testing.T) {
	r, volume := rigWithLoneVolume(t)
	r.mustDo(r.put("/s/a", largeBodies...))
	lost := r.put("/s/b", largeBodies...)
	lost.GetPutFile().Extents[0] = r.extent(volume, 10)
	r.mustDo(lost)
	r.mustDo(remove("n-9", true))
	cmd := publishFrom("/s/", llm, "a")
	r.stepUntil(cmd, withinManifest)
	require.Empty(t, r.reasonFor(deleteFile("/s/a", nil)))
	assert.Equal(t, "file_unreadable", r.reasonFor(cmd))
}

func TestUnfinishedActivation_ContinuesIfTheFileAtWhichItPausedLosesItsManifest(t *testing.T) {
	r, volume := rigWithLoneVolume(t)
	r.mustDo(r.putInto(volume, "/lost", 1))
	r.mustDo(remove("n-9", true)) // manifests are read only while some volume is faulty
	r.mustDo(r.put("/s/w", largeBodies...))
	stored := release.FilePath(r.mustDo(publishFrom("/s/", llm, "a", inactive)).Release, llm+"w")
	cmd := activating("a")
	r.stepUntil(cmd, withinManifest)
	require.Empty(t, r.reasonFor(r.refill(stored)))
	assert.Empty(t, r.inBudget(cmd).Unfinished)
	assert.Equal(t, "a", r.latest())
}

// refill returns the write that stores the content of a file again, in one new extent.
func (r *rig) refill(path string) *messages.Command {
	row := r.c.Version("default", path, 0)
	cmd := r.putSame(path, row.SizeBytes)
	cmd.GetPutFile().File.Digests = row.Digests
	return cmd
}

func TestLinkRelease_AWalkStampsReleasesFromBeforeTheLinkAndChangesNothingElse(t *testing.T) {
	r := newRig(t)
	r.published("old", 1)
	r.published("current", 2)
	r.mustDo(r.put(llm+"w", 3))
	r.mustDo(linkOfM())
	r.mustDo(enqueue(release.NamePath(llm, "old")))
	assert.Equal(t, "current", r.latest())
	assert.EqualValues(t, 3, r.sizeOf(llm+"w"))
}

func TestLinkRelease_APublishInPlaceRejectsADirectoryWithAnEvictedFile(t *testing.T) {
	_, b, _ := evictedAtB(t, true)
	b.mustDo(b.put("/m/other", 10))
	b.refusesFor("file_evicted", publishFrom("", "/m/", "a"))
}

func TestLinkRelease_ThatIsArrivingIsGivenUpOnlyBeforeItIsVisible(t *testing.T) {
	withdrawal := report(&messages.LinkSite{Changes: 100})
	for name, c := range map[string]struct {
		pass  messages.ActivationRow_Pass
		event *messages.Command
		want  map[string]uint64
	}{
		"the sender withdraws it in time":  {messages.ActivationRow_CHECK, withdrawal, map[string]uint64{}},
		"the sender withdraws it too late": {messages.ActivationRow_WRITE, withdrawal, map[string]uint64{"w": 10}},
		"the receiver is promoted late":    {messages.ActivationRow_WRITE, promotion(), map[string]uint64{"w": 10}},
	} {
		t.Run(name, func(t *testing.T) {
			a, b := releaseRigs(t, false)
			a.published("one", 10)
			b.stepUntil(arrived("one", a, b), inPass(c.pass))
			require.Empty(t, b.reasonFor(c.event))
			assert.Equal(t, len(c.want) > 0, b.activation() != nil)
			b.finishInBackground()
			assert.Equal(t, c.want, b.plainSizes(llm))
			assert.Equal(t, c.want, sizes(llm, b.releaseFiles(llm, "one")))
		})
	}
}

func TestLinkRelease_APeerCannotCancelALocalPublishByWithdrawingItsKey(t *testing.T) {
	beginAfter := func(announced string) *rig {
		_, b := releaseRigs(t, true)
		b.announce(&messages.Release{Name: "other", Key: announced})
		b.begin(publishFrom(b.areaWith(llm, 10, "w"), llm, "one"))
		return b
	}
	key := beginAfter(release.Hash("other")).activation().Release.Key
	b := beginAfter(key)
	require.Equal(t, key, b.activation().Release.Key)
	require.Empty(t, b.reasonFor(report(&messages.LinkSite{Changes: 100})))
	b.finishInBackground()
	assert.Equal(t, []string{"one"}, b.releaseNames())
}

func TestLinkRelease_ADeletionInSeveralStepsRemovesTheFilesOfItsRelease(t *testing.T) {
	a, b := releaseRigs(t, true)
	unknown := a.mustDo(publishFrom(a.areaWith(llm, 10, "w"), llm, "x", inactive)).Release
	b.published("x", 20)
	b.mustDo(dated(5000, deleting("x")))
	assert.Equal(t, "SURVEY RESCUE", a.passesOf(offer(b.deletions().Entries...)))
	assert.Zero(t, a.ix.count(namespace.FileKey("default", release.FilesDir(llm, unknown.Key))))
}

func TestUnfinishedLinkedActivation_BlocksEditsOfRecords(t *testing.T) {
	const inner = llm + "inner/"
	a, b := releaseRigs(t, true)
	b.mustDo(publishFrom(b.areaWith(inner, 10, "w"), inner, "i"))
	a.published("old", 10)
	shipReleases(a, b)
	a.mustDo(publishFrom(a.areaWith(llm, 20, "w"), llm, "new", tagged(false, "t")))
	b.smallestStep(arrived("new", a, b))
	b.refusesFor("directory_busy", tagRelease(inner, "i", "t", false))

	a.beginPublish(llm)
	a.refusesFor("directory_busy", tagRelease(llm, "old", "x", false))
	a.refusesFor("directory_busy", changeRelease(messages.ChangeRelease_SET_KEEP, llm, "old", keeping))
}
