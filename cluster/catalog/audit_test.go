package catalog_test

import (
	"fmt"
	"math"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"tiercel/messages"
)

// recordEffects may add rows to the audit outbox, but neither change nor remove one.
func (f *frame) recordEffects() {
	kind, _, _ := strings.Cut(kindOf(f.cmd), "/")
	if slices.Contains([]string{"change_release", "change_link", "expire", "evict", "restore"}, kind) ||
		(f.cmd.Author != nil && slices.Contains([]string{
			"change_access", "change_bucket", "change_key", "set_versioning", "set_lifecycle", "set_encoding",
			"set_settings", "set_tier", "set_license", "set_quota", "remove_quota", "set_file_limit", "set_feed",
			"change_webhooks",
		}, kind)) {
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
			all = append(all, strings.Replace(text, "KIND_UNSPECIFIED", row.Tenant, 1))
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
	for _, who := range []string{"alice", "repeater"} {
		r.mustDo(authoredBy(who, setRule(&messages.LifecycleRule{Prefix: "/m/", KeepReleases: 1})))
	}
	r.mustDo(authoredBy("bob", expireAfter("/c/", 1)))
	r.takeEffects("alice")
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

func TestAudit_ConfigurationIsComparedForEachEntryOfABatch(t *testing.T) {
	r, _ := linkedRigs(t, false)
	dial := &messages.ChangeLink{Kind: &messages.ChangeLink_Dial{Dial: &messages.LinkDial{TokenName: "t"}}}
	r.c.Begin()
	for _, cmd := range []*messages.Command{
		setQuota("acme", 1), authoredBy("ann", setQuota("acme", 2)), authoredBy("repeater", setQuota("acme", 2)),
		authoredBy("bob", removeQuota("acme")), authoredBy("ann", changeLink(dial)),
		expireAfter("/c/", 1), authoredBy("bob", expireAfter("/c/", 2)),
	} {
		require.Empty(t, r.applyAccess(cmd))
	}
	r.c.End()
	assert.Equal(t, []string{
		`ann acme quota acme {"limit_bytes":1}>{"limit_bytes":2}`,
		`bob acme quota acme {"limit_bytes":2,"limited":true}>`,
		`ann  link ` + linkRef.Name + ` {}>{"dial":{"token_name":"t"}}`,
		`bob default lifecycle /c/ {"expire_after_seconds":1}>{"expire_after_seconds":2}`,
	}, r.takeEffects())
}

func TestAudit_ARevocationNeedsNoAllowanceAndShowsNoSecret(t *testing.T) {
	r, owner := newRig(t), principalRow("acme", "ci", false)
	r.mustDo(putAccess(owner, tokenRow(owner, "t")))
	r.takeEffects("ann")
	r.refusesFor("audit_allowance", authoredBy("ann", changeBucket("b", &messages.BucketRow{}, nil)))
	r.mustDo(authoredBy("ann", deleteAccess(owner)))
	effects := r.takeEffects()
	require.Len(t, effects, 2)
	assert.Regexp(t, `^ann acme principal ci {.*"role":"read-only".*}>$`, effects[0])
	assert.Regexp(t, `^ann acme token t {.*"token":{"principal":"ci"},"version":2}>$`, effects[1])
	assert.NotContains(t, effects[1], `"id"`)
}

func TestAudit_AnAdminsPublicAccessBlockIsNotRejected(t *testing.T) {
	r := newRig(t)
	block := func(text, tags string) *messages.Command {
		row := &messages.BucketRow{PublicAccessBlock: text, BlockByAdmin: true, Tags: tags}
		return authoredBy("ann", changeBucket("b", row, nil))
	}
	r.takeEffects("ann")
	r.mustDo(block("some", ""))
	r.mustDo(block("all", ""))
	r.refusesFor("audit_allowance", block("all", "a=b"))
	assert.Len(t, r.takeEffects(), 2)
}

func TestAudit_ALongValueIsTruncated(t *testing.T) {
	r := newRig(t)
	r.mustDo(authoredBy("ann", changeBucket("b", &messages.BucketRow{Policy: strings.Repeat("\x01", 8192)}, nil)))
	assert.Regexp(t, `^ann default bucket b >{.*"policy":"[^"]*…$`, r.takeEffects()[0])
}
