package catalog_test

import (
	"slices"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"tiercel/cluster/model"
	"tiercel/cluster/release"
	"tiercel/messages"
)

// asWriter applies a command of a sender who may not delete. It is later than the other commands of the test.
func (r *rig) asWriter(cmd *messages.Command) {
	r.mustDo(dated(1<<42, mayNotDelete(cmd.GetChangeRelease().Directory, cmd)))
}

func (r *rig) writerPublishes(dir, name string, edits ...releaseEdit) {
	from := r.staging(dir)
	r.mustDo(r.put(from+"w", 70))
	r.asWriter(publishFrom(from, dir, name, edits...))
}

func pushedTo(branch string) releaseEdit {
	return func(m *messages.ChangeRelease) { m.Branch, m.Inactive = branch, true }
}

func TestLinkRelease_AWriterCannotRebindARefInTheOtherSite(t *testing.T) {
	for name, attack := range map[string]func(*rig){
		"a name":             func(b *rig) { b.writerPublishes(llm, "v1") },
		"a deleted name":     func(b *rig) { b.writerPublishes(llm, "gone") },
		"an outer name":      func(b *rig) { b.writerPublishes(llm+"n/", "v1") },
		"a tag by a name":    func(b *rig) { b.writerPublishes(llm, "prod") },
		"a tag by a publish": func(b *rig) { b.writerPublishes(llm, "x", tagged(false, "prod")) },
		"a tag by a branch":  func(b *rig) { b.writerPublishes(llm, "x", pushedTo("prod")) },
		"a tag by a tag":     func(b *rig) { b.asWriter(tagRelease(llm, b.published("x", 30).Name, "prod", false)) },
		"a moved tag":        func(b *rig) { b.asWriter(changeRelease(messages.ChangeRelease_ACTIVATE, llm, "z")) },
	} {
		a, b := releaseRigs(t, true)
		a.mustDo(tagRelease(llm, a.published("z", 10).Name, "moved", false))
		shipReleases(a, b)
		a.mustDo(changeRelease(messages.ChangeRelease_DELETE, llm, a.published("gone", 10).Name))
		a.mustDo(tagRelease(llm, a.published("v1", 20).Name, "prod", false))
		a.mustDo(tagRelease(llm, "v1", "moved", true))
		attack(b)
		assert.Equal(t, messages.LinkVerdict_LINK_NAME_USED, a.verdictOn(b.fresh(0).Entries[0]), name)
	}
}

func TestLinkRelease_APrincipalThatMayDeleteDecidesAContestedName(t *testing.T) {
	for winner, size := range []uint64{20, 70} {
		a, b := releaseRigs(t, true)
		a.published("v1", 20)
		b.writerPublishes(llm, "v1")
		shipReleases(a, b)
		require.Equal(t, messages.LinkVerdict_LINK_NAME_USED, a.verdictOn(b.fresh(0).Entries[0]))
		sites := []*rig{a, b}
		from, to := sites[winner], sites[1-winner]
		from.mustDo(tagRelease(llm, "v1", "v1", false))
		from.mustDo(dated(1<<43, changeRelease(messages.ChangeRelease_ACTIVATE, llm, "v1")))
		shipReleases(from, to)
		assert.Equal(t, size, to.find(llm, "v1").SizeBytes)
		assert.Equal(t, 1, to.bySize("/", "")[90-size], "the loser is kept")
		assert.Empty(t, append(a.fresh(0).Entries, b.fresh(0).Entries...))
	}
}

func TestLinkRelease_AWritersChangesCrossIfTheyRebindNothing(t *testing.T) {
	a, b := releaseRigs(t, false)
	a.writerPublishes(llm, "v1", tagged(false, "dev", "prod"))
	shipReleases(a, b)
	a.mustDo(untag(llm, "dev"))
	a.mustDo(changeRelease(messages.ChangeRelease_TAG, llm, "v1", func(m *messages.ChangeRelease) { m.Branch = "dev" }))
	a.writerPublishes(llm, "v2", pushedTo("dev"))
	a.mustDo(tagRelease(llm, "v2", "prod", true))
	for _, name := range []string{"v2", "v1", "v2"} {
		a.asWriter(changeRelease(messages.ChangeRelease_ACTIVATE, llm, name))
		shipReleases(a, b)
		assert.Equal(t, name, b.latest())
	}
	assert.Equal(t, "v2 v2", b.find(llm, "dev").Name+" "+b.find(llm, "prod").Name)
}

func TestLinkRelease_AWritersEditUndoesNothingInTheOtherSiteBeforeTheAck(t *testing.T) {
	for name, change := range map[string]func(*rig){
		"a moved tag":   func(b *rig) { b.mustDo(tagRelease(llm, b.published("v3", 30).Name, "prod", true)) },
		"a removed tag": func(b *rig) { b.mustDo(untag(llm, "prod")) },
		"a new tag":     func(b *rig) { b.mustDo(tagRelease(llm, "v1", "audited", false)) },
		"a deletion":    func(b *rig) { b.mustDo(changeRelease(messages.ChangeRelease_DELETE, llm, "v1")) },
	} {
		a, b := releaseRigs(t, true)
		a.mustDo(tagRelease(llm, a.published("v1", 10).Name, "prod", false))
		a.published("v2", 20)
		for _, in := range a.fresh(0).Entries {
			sendFilesOf(in, a, b)
			require.Equal(t, messages.LinkVerdict_LINK_DONE, b.verdictOn(in))
		}
		change(b)
		a.asWriter(changeRelease(messages.ChangeRelease_ACTIVATE, llm, "v1"))
		assert.Equal(t, messages.LinkVerdict_LINK_NAME_USED, b.verdictOn(a.unsentRecord("v1")), name)

		a.mustDo(tagRelease(llm, "v1", "prod", false))
		sendFilesOf(a.unsentRecord("v1"), a, b)
		assert.Equal(t, messages.LinkVerdict_LINK_DONE, b.verdictOn(a.unsentRecord("v1")), "%s, confirmed", name)
	}
}

func (r *rig) unsentRecord(name string) *messages.LinkEntry {
	entries := r.fresh(0).Entries
	return entries[slices.IndexFunc(entries, func(e *messages.LinkEntry) bool { return e.Release.GetName() == name })]
}

func TestLinkRelease_ALinkThatMayNotDeleteRebindsNothing(t *testing.T) {
	keep := func(keep bool) *messages.Command {
		set := func(m *messages.ChangeRelease) { m.Keep = keep }
		return changeRelease(messages.ChangeRelease_SET_KEEP, llm, "v1", set)
	}
	for name, c := range map[string]struct {
		record string
		denied bool
		change func(*rig)
	}{
		"a moved tag":    {"v2", true, func(a *rig) { a.mustDo(tagRelease(llm, "v2", "prod", true)) }},
		"a removed tag":  {"v1", true, func(a *rig) { a.mustDo(untag(llm, "prod")) }},
		"a cleared keep": {"v1", true, func(a *rig) { a.mustDo(keep(false)) }},
		"a reused name": {"v2", true, func(a *rig) {
			a.mustDo(changeRelease(messages.ChangeRelease_DELETE, llm, "v2"))
			a.published("v2", 30)
		}},
		"a new name": {"v3", false, func(a *rig) { a.published("v3", 30) }},
		"a new tag":  {"v2", false, func(a *rig) { a.mustDo(tagRelease(llm, "v2", "dev", false)) }},
		"a rollback": {"v1", false, func(a *rig) {
			a.mustDo(changeRelease(messages.ChangeRelease_ACTIVATE, llm, "v1"))
		}},
	} {
		a, b := releaseRigs(t, false)
		a.mustDo(tagRelease(llm, a.published("v1", 10).Name, "prod", false))
		a.mustDo(keep(true))
		a.published("v2", 20)
		shipReleases(a, b)
		c.change(a)
		in := a.unsentRecord(c.record)
		in.Undeletable = llm
		sendFilesOf(in, a, b)
		want := map[bool]messages.LinkVerdict{true: messages.LinkVerdict_LINK_DENIED}[c.denied]
		assert.Equal(t, want, b.verdictOn(in), name)
	}
}

func TestLinkRelease_ALinkThatMayNotDeleteMovesABranchButRemovesNone(t *testing.T) {
	dev := func(m *messages.ChangeRelease) { m.Branch = "dev" }
	const done, denied = messages.LinkVerdict_LINK_DONE, messages.LinkVerdict_LINK_DENIED
	for _, head := range []string{"v0", "v2"} { // before and after the old head
		a, b := releaseRigs(t, false)
		send := func(name string) messages.LinkVerdict {
			in := a.unsentRecord(name)
			in.Undeletable = llm
			sendFilesOf(in, a, b)
			return b.verdictOn(in)
		}
		a.mustDo(changeRelease(messages.ChangeRelease_TAG, llm, a.published("v1", 10).Name, dev))
		shipReleases(a, b)
		a.writerPublishes(llm, head, pushedTo("dev"))
		assert.Equal(t, denied, send("v1"), "the new head may never arrive")
		assert.Equal(t, done, send(head))
		assert.Equal(t, done, send("v1"))

		a.mustDo(changeRelease(messages.ChangeRelease_UNTAG, llm, "", dev))
		assert.Equal(t, denied, send(head), "a removal")
		a.mustDo(tagRelease(llm, "v1", "dev", false))
		assert.Equal(t, denied, send("v1"), "a tag in its place")
		a.mustDo(untag(llm, "dev"))
		assert.Equal(t, denied, send(a.published("dev", 30).Name), "a name in its place")
		assert.Equal(t, head, b.find(llm, "dev").Name)

		shipReleases(a, b)
		assert.Empty(t, a.fresh(0).Entries, "without the Deny")
	}
}

func TestLink_AWalkLearnsNothingOfASuspendedDirectory(t *testing.T) {
	a, _ := releaseRigs(t, false)
	a.mustDo(a.put("/m/z", 10))
	read := func() *messages.LinkPage {
		page, err := a.c.ReadLink(linkRef, &messages.LinkQuery{Of: messages.LinkQuery_FILES, Paths: []string{llm}}, 0)
		require.NoError(t, err)
		require.Len(t, page.Entries, 1)
		return page
	}
	before := read()
	a.published("v1", 10)
	assert.Equal(t, before.Digest, read().Digest)
}

func TestLinkRelease_APeerCannotKeepALinkBusyUntilItsRemovalIsRepeated(t *testing.T) {
	for _, removes := range []bool{true, false} {
		a, b := releaseRigs(t, false)
		record := arrivedRelease(a, b)
		b.pauseIn(messages.ActivationRow_WRITE, offer(record))
		assert.Equal(t, []byte{byte(messages.LinkVerdict_LINK_BUSY)}, b.mustDo(removeLink()).Verdicts)
		assert.Equal(t, "link_removing", b.inBudget(offer(record)).Details["reason"], "it could delay each step")
		b.finishInBackground()
		assert.Equal(t, "one", b.latest())
		assert.Equal(t, "link_removing", b.inBudget(offer(record)).Details["reason"])
		if removes {
			b.mustDo(removeLink())
			b.refusesFor("no_link", offer(record))
			continue
		}
		for range 10 {
			b.inBudget(b.expire(30 * time.Second))
		}
		assert.Equal(t, messages.LinkVerdict_LINK_DONE, b.verdictOn(record), "an abandoned removal ends")
	}
}

func TestLink_AFileGetsAtLeastTheRetentionOfAnAdmin(t *testing.T) {
	for _, byAdmin := range []bool{false, true} {
		for _, arrival := range []int64{3_000_000, 9_100_000} { // the second file is older than the period
			a, b := linkedRigs(t, false)
			a.mustDo(lockRule("/m/", model.Governance, 9200))
			rule := lockRule("/m/", model.Compliance, 9000)
			rule.GetSetVersioning().ByAdmin = byAdmin
			b.mustDo(rule)
			a.mustDo(dated(1000, a.put("/m/f", 10)))
			b.mustDo(dated(arrival, b.incoming(a.fresh(0).Entries[0])))
			got := b.c.Version("default", "/m/f", 0).Lock
			assert.Equal(t, byAdmin, got.Mode == uint32(model.Compliance))
			assert.Equal(t, byAdmin, got.UntilUnixMs == arrival+9_000_000, "from its arrival")
		}
	}
}

func TestLink_AFileAtAnAddressStaysHiddenAlthoughItsRefNeverArrives(t *testing.T) {
	a, b := releaseRigs(t, false)
	id := a.published("v1", 10).Id
	a.mustDo(tagRelease(llm, "v1", "ok", false))
	a.mustDo(changeRelease(messages.ChangeRelease_TAG, llm, "v1", onBranch("prod")))
	a.mustDo(changeRelease(messages.ChangeRelease_DELETE, llm, "v1"))
	ended := []string{"v1", "ok", "prod", id, id[:8], "latest", "main"}
	for _, ref := range append([]string{"plain"}, ended...) {
		a.mustDo(a.put(release.Address{Directory: llm, Ref: ref}.Prefix()+"d/w", 10))
	}
	b.mustDo(offer(a.fresh(0).Entries...))
	for _, ref := range ended {
		assert.False(t, b.isPlain(llm, ref), ref)
	}
	assert.True(t, b.isPlain(llm, "plain"))
}

func TestLink_AReservedAddressDoesNotBlockItsRelease(t *testing.T) {
	a, b := releaseRigs(t, false)
	a.writerPublishes(llm, "v1")
	a.mustDo(a.put(release.Address{Directory: llm, Ref: "v1"}.Prefix()+"w", 10))
	entries := a.fresh(0).Entries
	b.verdictOn(entries[slices.IndexFunc(entries, func(e *messages.LinkEntry) bool { return e.Row != nil })])
	assert.False(t, b.isPlain(llm, "v1"), "the file has overtaken the release")
	shipReleases(a, b)
	assert.Equal(t, "v1", b.latest())
}

func TestLink_ReservesNoAddressThatHasFilesInTheReceiver(t *testing.T) {
	a, b := releaseRigs(t, true)
	address := release.Address{Directory: llm, Ref: "v1"}.Prefix()
	b.mustDo(b.put(address+"ledger", 10))
	a.published("v1", 10)
	a.mustDo(changeRelease(messages.ChangeRelease_DELETE, llm, "v1"))
	a.mustDo(a.put(address+"w", 10))
	b.mustDo(offer(a.fresh(0).Entries...))
	assert.True(t, b.isPlain(llm, "v1"))
}
