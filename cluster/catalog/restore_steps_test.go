package catalog_test

import (
	"fmt"
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"tiercel/cluster/catalog"
	"tiercel/cluster/catalog/core"
	"tiercel/cluster/catalog/table"
	"tiercel/cluster/model"
	"tiercel/messages"
)

// responseTo applies a step without checking its frame. It returns the verdicts, followed by the reason of a refusal.
func (r *restoreRig) responseTo(m *messages.Restore) string {
	r.t.Helper()
	res := r.inBudget(restoreCommand(m))
	require.Empty(r.t, r.c.Verify())
	var words []string
	for _, v := range res.Verdicts {
		words = append(words, verdictName(v))
	}
	return strings.TrimSpace(strings.Join(words, " ") + " " +
		res.Refusal.GetDetails()["reason"] + res.Details["reason"])
}

// verdictsOn is responseTo for an INSTALL.
func (r *restoreRig) verdictsOn(entries ...*messages.BackupEntry) string {
	r.t.Helper()
	return r.responseTo(&messages.Restore{
		Action: messages.Restore_INSTALL, Overwrite: r.overwrite, Whole: r.whole, Prefix: r.prefix, Entries: entries,
	})
}

func TestRestore_RejectsMalformedSteps(t *testing.T) {
	type step = messages.Restore
	r := beginRestore(newRig(t), savedFile("/a", 1, 5))
	hash := func(part string, bytes int) *step {
		h := &messages.FileHash{Path: part, Version: r.index + r.c.Cluster().VersionOffset, Sha256: make([]byte, bytes)}
		return &step{Action: messages.Restore_HASH, Hash: h}
	}
	for _, c := range []struct {
		name string
		step *step
		want string
	}{
		{"a short hash", hash("5", 31), "restored_content"},
		{"a hash of no part", hash("6", 32), "restored_content"},
		{"a huge version", &step{Action: messages.Restore_BEGIN, NewestVersion: 1 << 53}, "too_large"},
		{"too many parts", &step{Action: messages.Restore_FIND, Parts: make([]string, 1025)}, "bad_field"},
		{"a relative prefix", &step{Action: messages.Restore_INSTALL, Prefix: "a"}, "bad_field"},
	} {
		assert.Equal(t, c.want, r.responseTo(c.step), c.name)
	}
	unnamed := restoreCommand(&step{Action: messages.Restore_BEGIN})
	unnamed.GetRestore().Name = ""
	assert.NotEmpty(t, r.inBudget(unnamed).Code)
}

func TestRestore_FindsAndComparesWithoutAChange(t *testing.T) {
	saved := savedFile("/a", 1, 5)
	r := beginRestore(newRig(t), saved)
	assert.Equal(t, "UNCHANGED NEEDED",
		r.responseTo(&messages.Restore{Action: messages.Restore_FIND, Parts: []string{"5", "6"}}))
	assert.Equal(t, "NEEDED",
		r.responseTo(&messages.Restore{Action: messages.Restore_COMPARE, Entries: []*messages.BackupEntry{saved}}))
	assert.Empty(t, r.versions())
}

func TestRestore_OfEverythingNeedsAnEmptyClusterUnlessItOverwritesOrContinues(t *testing.T) {
	begin := func(overwrite bool) *messages.Restore {
		return &messages.Restore{Action: messages.Restore_BEGIN, Whole: true, Overwrite: overwrite}
	}
	r := &restoreRig{rig: newRig(t)}
	r.mustDo(r.put("/a", 1))
	assert.Equal(t, "not_empty", r.responseTo(begin(false)))
	assert.Empty(t, r.responseTo(begin(true)))
	assert.Empty(t, r.responseTo(begin(false)), "it continues")
}

func TestRestore_SkipsVersionsOnlyIfTheLostClusterMayHaveUsedThem(t *testing.T) {
	r := newRig(t)
	offsetAfter := func(whole bool, newest uint64) uint64 {
		r.mustDo(restoreCommand(&messages.Restore{Action: messages.Restore_BEGIN, Whole: whole, NewestVersion: newest}))
		return r.c.Cluster().VersionOffset
	}
	assert.Zero(t, offsetAfter(false, 1), "the backup is older than this cluster")
	first := offsetAfter(true, 2)
	assert.Positive(t, first, "a restore of everything replaces another cluster")
	assert.Equal(t, first, offsetAfter(true, 1), "versions never go back")
}

func TestRestore_StopsAtAnEntryWithoutAHashAndAtTheEndOfItsBudget(t *testing.T) {
	unhashed, empty := savedFile("/a", 1, 10), savedFile("/b", 2, 0)
	unhashed.GetFile().Attributes.Digests = &messages.Digests{}
	r := beginRestore(newRig(t), unhashed)
	unhashed.GetFile().Attributes.Digests.Sha256 = make([]byte, 32)
	r.installs("UNHASHED", unhashed, empty)
	catalog.Spend(r.c, table.BudgetBytes)
	assert.Equal(t, "DONE", r.verdictsOn(empty, savedFile("/c", 3, 0)))
}

func TestRestore_RejectsAnEntryOutsideOfItsPrefix(t *testing.T) {
	r := beginRestore(newRig(t))
	r.prefix = "/a/b"
	assert.Equal(t, "REFUSED bad_path", r.verdictsOn(savedFile("/a", 1, 0)), "only rules are inherited")
	long := savedDefault("/a/b"+strings.Repeat("c", model.MaxStoredPathBytes)+"/", 1)
	assert.Equal(t, "REFUSED bad_path", r.verdictsOn(long))
}

func TestRestore_TheRuleOfItsOwnPrefixIsNoInheritedRule(t *testing.T) {
	r := beginRestore(newRig(t))
	r.mustDo(r.put("/a/f", 1))
	r.prefix = "/a/"
	r.installs("DONE", savedDefault("/a/", 1))
}

func TestRestore_PausesLifecycleRulesOnlyIfItChangesAFileOrARelease(t *testing.T) {
	record, content := savedRelease(t)
	plain, locked := savedFile("/m/plain", 900, 0), savedFile("/m/locked", 901, 0)
	locked.GetFile().Attributes.Lock = legalHold(true)
	r := beginRestore(newRig(t), content)
	r.installs("DONE DONE DONE", plain, content, record)
	r.mustDo(expireAfter("/m/", 5000))
	pauses := func(want string, in *messages.BackupEntry) bool {
		r.mustDo(restoreCommand(&messages.Restore{Action: messages.Restore_RESUME_RULES}))
		r.installs(want, in)
		return len(r.c.Cluster().Paused) > 0
	}
	assert.False(t, pauses("UNCHANGED", record))
	assert.False(t, pauses("EXISTS", savedFile("/m/plain", 902, 0)))
	assert.True(t, pauses("ADAPTED", locked))
	record.GetRelease().Keep = true
	assert.True(t, pauses("EXISTS", record), "the release may have got some of its refs")
}

// beginPublish starts a publish that stays unfinished.
func (r *rig) beginPublish(dir string) {
	r.begin(publishFrom(r.areaWith(dir, 1, "w"), dir, "unfinished"))
}

func TestRestore_WaitsForAPublishInTheDirectoryExceptToStageAFile(t *testing.T) {
	record, content := savedRelease(t)
	r := beginRestore(newRig(t), content)
	r.installs("DONE DONE", content, record)
	r.beginPublish(llm)
	elsewhere := savedFile("/elsewhere", 900, 0)
	assert.Empty(t, r.verdictsOn(savedFile(llm+"plain", 901, 0), elsewhere))
	assert.Empty(t, r.verdictsOn(record, elsewhere))
	content.GetFile().Release.Name = "c"
	assert.Equal(t, "DONE", r.verdictsOn(content))
}

func TestRestore_WaitsWhileTheTenantHasTooManyUnfinishedPublishes(t *testing.T) {
	record, content := savedRelease(t)
	r := beginRestore(newRig(t), content)
	for i := range core.MaxActivations {
		r.beginPublish(fmt.Sprintf("/other/%d/", i))
	}
	assert.Equal(t, "DONE", r.verdictsOn(content, record))
	assert.Len(t, r.stagings(), core.MaxActivations+1)
}

func TestRestore_StagesNoFileOfAReleaseThatItIsPublishing(t *testing.T) {
	record, content := savedRelease(t)
	r := beginRestore(newRig(t), content)
	r.installs("DONE", content)
	catalog.Spend(r.c, table.BudgetBytes)
	assert.Empty(t, r.verdictsOn(record))
	catalog.Spend(r.c, 0)
	r.installs("UNCHANGED", inRelease(llm, savedFile(llm+"late", 900, 0)))
}

func TestRestore_NeedsAStagingAreaForTheFilesOfARelease(t *testing.T) {
	r := beginRestore(newRig(t))
	r.load(model.MaxStagings, func(int) *messages.Command {
		return changeRelease(messages.ChangeRelease_STAGE, "/o/", "")
	})
	assert.Equal(t, "REFUSED stagings_full", r.verdictsOn(inRelease(llm, savedFile(llm+"w", 900, 0))))
}
