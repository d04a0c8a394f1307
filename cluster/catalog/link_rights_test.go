package catalog_test

import (
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"tiercel/cluster/model"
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

func TestLink_AFileGetsAtLeastTheRetentionOfAnAdmin(t *testing.T) {
	for _, byAdmin := range []bool{false, true} {
		a, b := linkedRigs(t, false)
		a.mustDo(lockRule("/m/", model.Governance, 60))
		rule := lockRule("/m/", model.Compliance, 9000)
		rule.GetSetVersioning().ByAdmin = byAdmin
		b.mustDo(rule)
		a.mustDo(dated(1000, a.put("/m/f", 10)))
		b.mustDo(dated(31_000, b.incoming(a.fresh(0).Entries[0])))
		got := b.c.Version("default", "/m/f", 0).Lock
		assert.Equal(t, byAdmin, got.Mode == uint32(model.Compliance))
		assert.Equal(t, byAdmin, got.UntilUnixMs == 9_001_000, "from its modification, not its arrival")
	}
}
