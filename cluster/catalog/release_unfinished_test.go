package catalog_test

import (
	"fmt"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"tiercel/cluster/catalog"
	"tiercel/cluster/catalog/core"
	"tiercel/cluster/catalog/table"
	"tiercel/cluster/model"
	"tiercel/messages"
)

// reasonFor applies a command without checking its frame. It returns the reason of its refusal, or "".
func (r *rig) reasonFor(cmd *messages.Command) string {
	r.t.Helper()
	res := r.inSteps(cmd)
	require.Empty(r.t, r.c.Verify())
	return res.Details["reason"]
}

// begin applies the first step of a publish or an activation, without the budget to make progress.
func (r *rig) begin(cmd *messages.Command) {
	r.t.Helper()
	catalog.Spend(r.c, table.BudgetBytes)
	require.NotEmpty(r.t, r.inBudget(cmd).Unfinished)
	catalog.Spend(r.c, 0)
}

func keeping(m *messages.ChangeRelease) { m.Keep = true }

func TestUnfinishedPublish_BlocksOnlyWhatCouldInvalidateItsChecks(t *testing.T) {
	const inner, other, busy = llm + "inner/", "/other/", "directory_busy"
	for name, c := range map[string]struct {
		tags []string // that the unfinished publish requests
		cmd  *messages.Command
		want string
	}{
		"a publish in its directory": {nil, publishFrom("", llm, "b"), busy},
		"a publish in its source":    {nil, publishFrom("", "/source/", "b"), busy},
		"a publish elsewhere":        {nil, publishFrom("", other, "b"), ""},
		"a deletion":                 {nil, changeRelease(messages.ChangeRelease_DELETE, llm, "a"), busy},
		"a keep mark": {
			nil, changeRelease(messages.ChangeRelease_SET_KEEP, llm, "a", keeping), "",
		},
		"a tag":                             {nil, tagRelease(llm, "a", "x", false), ""},
		"a tag with its name":               {nil, tagRelease(llm, "a", "new", false), busy},
		"any tag, if it requests one":       {[]string{"t"}, tagRelease(llm, "a", "x", false), busy},
		"that tag in an inner directory":    {[]string{"t"}, tagRelease(inner, "i", "t", false), busy},
		"another tag in an inner directory": {[]string{"t"}, tagRelease(inner, "i", "x", false), ""},
		"that tag elsewhere":                {[]string{"t"}, tagRelease(other, "o", "t", false), ""},
	} {
		t.Run(name, func(t *testing.T) {
			r := newRig(t)
			r.published("a", 1)
			r.mustDo(publishFrom(r.areaWith(inner, 1, "w"), inner, "i"))
			r.mustDo(publishFrom(r.areaWith(other, 1, "w"), other, "o"))
			r.mustDo(r.put("/source/w", 2))
			r.begin(publishFrom("/source/", llm, "new", tagged(false, c.tags...)))
			assert.Equal(t, c.want, r.reasonFor(c.cmd))
		})
	}
}

func TestUnfinishedPublish_ATenantHasOnlyAFew(t *testing.T) {
	r := newRig(t)
	for i := range core.MaxActivations {
		r.beginPublish(fmt.Sprintf("/other/%d/", i))
	}
	r.refusesFor("directory_busy", publishFrom(r.areaWith(llm, 1, "w"), llm, "a"))
}

func TestUnfinishedPublish_FailsIfAFileOfItsSourceIsReplaced(t *testing.T) {
	r, cmd := newRig(t), publishFrom("", llm, "a")
	r.mustDo(r.put(llm+"w", 1))
	r.begin(cmd)
	r.mustDo(r.put(llm+"w", 2))
	assert.Equal(t, "directory_changed", r.reasonFor(cmd))
}

func TestUnfinishedCommit_AcceptsAndKeepsAPlainFileThatIsWrittenMeanwhile(t *testing.T) {
	r := newRig(t)
	r.published("a", 1)
	cmd := commitFrom(r.areaWith(llm, 2, "x"), "b")
	r.begin(cmd)
	r.mustDo(r.put(llm+"late", 3))
	assert.Empty(t, r.reasonFor(cmd))
	assert.Equal(t, map[string]uint64{"w": 1, "x": 2, "late": 3}, r.plainSizes(llm))
}

func TestUnfinishedActivation_KeepsAKeepMarkThatIsSetMeanwhile(t *testing.T) {
	r, cmd := newRig(t), changeRelease(messages.ChangeRelease_ACTIVATE, llm, "a", tagged(false, "t"))
	r.published("a", 1)
	r.published("b", 2)
	r.begin(cmd)
	r.mustDo(changeRelease(messages.ChangeRelease_SET_KEEP, llm, "a", keeping))
	assert.Empty(t, r.reasonFor(cmd))
	assert.True(t, r.find(llm, "t").GetKeep())
}

func TestLateStep_ReportsTheResultButUndoesNoNewerRelease(t *testing.T) {
	const publish, activate = messages.ChangeRelease_PUBLISH, messages.ChangeRelease_ACTIVATE
	r := newRig(t)
	old, current := r.published("old", 1), r.published("current", 2)
	for _, c := range []struct {
		action  messages.ChangeRelease_Action
		release *messages.Release
		want    string
	}{{publish, old, ""}, {activate, current, ""}, {activate, old, model.ReasonActivationEnded}} {
		step := changeRelease(c.action, llm, c.release.Name)
		step.GetChangeRelease().Continues = c.release.Key
		assert.Equal(t, c.want, r.reasonFor(step), "%s of %s", c.action, c.release.Name)
		assert.Equal(t, "current", r.latest())
	}
	lost := commitFrom(r.areaWith(llm, 3, "x"), "lost")
	lost.GetChangeRelease().Continues = old.Key
	r.refusesFor(model.ReasonActivationEnded, lost)
}
