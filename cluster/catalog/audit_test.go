package catalog_test

import (
	"fmt"
	"math"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"tiercel/messages"
)

// recordEffects may add rows to the audit outbox, but neither change nor remove one.
func (f *frame) recordEffects() {
	if c := f.cmd; c.GetChangeRelease() != nil || c.GetChangeLink() != nil || c.GetExpire() != nil ||
		c.GetEvict() != nil || c.GetRestore().GetAction() == messages.Restore_INSTALL {
		f.mayBelow("4/", "+")
		f.may("5/", "*")
	}
}

func (f *frame) ackAudit(m *messages.AckAudit) {
	f.may("5/", "*")
	for key := range f.changes {
		f.mayIf(key > "4/" && key <= "4/"+hex16(m.GetThrough()), key, "-")
	}
}

func authoredBy(account string, cmd *messages.Command) *messages.Command {
	cmd.Author = &messages.AuditAuthor{Account: account}
	return cmd
}

// takeEffects empties the outbox, and describes its effects.
func (r *rig) takeEffects(throttled ...string) (all []string) {
	for _, row := range ask(r, &messages.AuditOutboxQuery{}).Rows {
		for _, e := range row.Effects {
			text := fmt.Sprintf("%s %v %s %s>%s", row.Author.GetAccount(), e.Kind, e.Name, e.Before, e.After)
			if e.Files > 0 {
				text += fmt.Sprint(" ", e.Files, e.Bytes, " ", row.Directory)
			}
			all = append(all, text)
		}
	}
	r.mustDo(&messages.Command{Kind: &messages.Command_AckAudit{
		AckAudit: &messages.AckAudit{Through: math.MaxUint64, Throttled: throttled},
	}})
	return all
}

func TestAudit_EffectsHaveTheirAuthorAndIDs(t *testing.T) {
	r := newRig(t)
	a, b := r.published("a", 1).Id, r.published("b", 2).Id
	assert.Equal(t, []string{" PUBLISH a >" + a, " MAIN main >" + a, " PUBLISH b >" + b, " MAIN main " + a + ">" + b},
		r.takeEffects())
	do := func(action messages.ChangeRelease_Action, name string, edits ...releaseEdit) []string {
		r.mustDo(authoredBy("ci", changeRelease(action, llm, name, edits...)))
		return r.takeEffects()
	}
	tag := func(m *messages.ChangeRelease) { m.Tag, m.Move = "t", true }
	assert.Equal(t, []string{"ci TAG t >" + b}, do(messages.ChangeRelease_TAG, "b", tag))
	assert.Equal(t, []string{"ci TAG t " + b + ">" + a}, do(messages.ChangeRelease_TAG, "a", tag))
	assert.Empty(t, do(messages.ChangeRelease_TAG, "a", tag))
	assert.Equal(t, []string{"ci BRANCH x >" + a},
		do(messages.ChangeRelease_TAG, "a", func(m *messages.ChangeRelease) { m.Branch = "x" }))
	assert.Equal(t, []string{"ci KEEP a >" + a},
		do(messages.ChangeRelease_SET_KEEP, "a", func(m *messages.ChangeRelease) { m.Keep = true }))
	assert.Equal(t, []string{"ci MAIN main " + b + ">" + a}, do(messages.ChangeRelease_ACTIVATE, "a"))
	gone := " " + a + ">"
	assert.Equal(t, []string{
		"ci DELETE a" + gone, "ci MAIN main" + gone, "ci KEEP a" + gone, "ci TAG t" + gone, "ci BRANCH x" + gone,
	}, do(messages.ChangeRelease_DELETE, "a"))

	for _, name := range []string{"c", "ci"} {
		r.takeEffects(name)
		r.refusesFor("audit_allowance", authoredBy("ci", changeRelease(messages.ChangeRelease_DELETE, llm, "b")))
	}
	r.mustDo(authoredBy("other", changeRelease(messages.ChangeRelease_DELETE, llm, "b")))
}

func TestAudit_ARuleDeletesInTheNameOfItsAuthor(t *testing.T) {
	r := newRig(t)
	a := r.published("a", 1).Id
	r.published("b", 2)
	r.mustDo(r.put("/c/d/e/1", 3))
	r.mustDo(r.put("/c/d/f/2", 4))
	r.takeEffects("alice")
	for _, who := range []string{"alice", "repeater"} {
		r.mustDo(authoredBy(who, setRule(&messages.LifecycleRule{Prefix: "/m/", KeepReleases: 1})))
	}
	r.mustDo(authoredBy("bob", expireAfter("/c/", 1)))
	r.pass(time.Minute)
	assert.ElementsMatch(t, []string{"alice DELETE a " + a + ">", "bob EXPIRE /c/d/e/1 > 2 7 /c/d/"}, r.takeEffects())
}

func TestAudit_AnAbandonedPublishKeepsItsAuthor(t *testing.T) {
	r := newRig(t)
	r.fill(llm, 0, manyFiles, 1)
	require.NotEmpty(t, r.inBudget(authoredBy("ci", publishFrom("", llm, "a"))).Unfinished)
	require.Empty(t, r.takeEffects("ci"))
	r.finishInBackground()
	id := r.c.Releases("default", llm)[0].Id
	assert.Equal(t, []string{"ci PUBLISH a >" + id, "ci MAIN main >" + id}, r.takeEffects())
}
