package catalog_test

import (
	"bytes"
	"fmt"
	"slices"
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	"google.golang.org/protobuf/proto"

	"tiercel/cluster/catalog/releases"
	"tiercel/cluster/catalog/table"
	"tiercel/cluster/model"
	"tiercel/messages"
)

// putHashed returns the write of a file of 10 bytes. Files with the same content byte have the same hash.
func (r *rig) putHashed(path string, content byte) *messages.Command {
	cmd := r.put(path, 10)
	cmd.GetPutFile().File.Digests.Sha256 = bytes.Repeat([]byte{content}, 32)
	return cmd
}

// publishEqual returns an inactive publish whose release has the id equalID, unless llm has a current release.
func (r *rig) publishEqual(name string) *messages.Command {
	area := r.staging(llm)
	r.mustDo(r.putHashed(area+"w", 1))
	return publishFrom(area, llm, name, inactive)
}

var equalID = model.CommitID(llm, model.AddToDigest("", "w", 10, bytes.Repeat([]byte{1}, 32)), "", "")

// shortID is a short form of equalID.
var shortID = equalID[:8]

// publishIn returns an inactive publish of a new file in a directory.
func (r *rig) publishIn(dir, name string, edits ...releaseEdit) *messages.Command {
	return publishFrom(r.areaWith(dir, 2, "w"), dir, name, append(edits, inactive)...)
}

// A releaseStep returns a command for the rig of a case.
type releaseStep = func(*rig) *messages.Command

func equalRelease(name string) releaseStep {
	return func(r *rig) *messages.Command { return r.publishEqual(name) }
}

func releaseIn(dir, name string, edits ...releaseEdit) releaseStep {
	return func(r *rig) *messages.Command { return r.publishIn(dir, name, edits...) }
}

func fileAt(path string) releaseStep {
	return func(r *rig) *messages.Command { return r.put(path, 1) }
}

func just(cmd *messages.Command) releaseStep {
	return func(*rig) *messages.Command { return proto.CloneOf(cmd) }
}

func mirrorOfListing(r *rig) *messages.Command { return r.fetched(1, model.MirrorListing) }

func mirrorTag(tag string) releaseStep {
	cmd := tagRelease(llm, mirroredCommit, tag, false)
	cmd.GetChangeRelease().ByMirror = true
	return just(cmd)
}

// withoutRightIn makes a command that of a sender who may not delete the releases of a directory.
func withoutRightIn(dir string) releaseEdit {
	return func(m *messages.ChangeRelease) { m.Undeletable = dir }
}

func steps(all ...releaseStep) []releaseStep { return all }

// reasonForLast applies some commands, of which only the last may be refused. It returns the reason, or "".
func (r *rig) reasonForLast(all []releaseStep) string {
	r.t.Helper()
	for _, step := range all[:len(all)-1] {
		res := r.inBudget(step(r))
		require.Empty(r.t, res.Code, res.Message)
	}
	return r.reasonFor(all[len(all)-1](r))
}

// A refCase has the reasons for which its last command is refused at the cluster versions 30 and 31, or "".
type refCase struct {
	steps      []releaseStep
	at30, at31 string
}

func checkAtBothVersions(t *testing.T, cases map[string]refCase) {
	for name, c := range cases {
		t.Run(name, func(t *testing.T) {
			assert.Equal(t, c.at30, newRigAt(t, model.FirstVersion).reasonForLast(c.steps), "at version 30")
			assert.Equal(t, c.at31, newRigAt(t, model.Version02).reasonForLast(c.steps), "at version 31")
		})
	}
}

func TestReleaseID_IsRejectedIfItWouldMakeARefAmbiguous(t *testing.T) {
	const bound = model.ReasonIDBound
	publish := equalRelease("a")
	checkAtBothVersions(t, map[string]refCase{
		"a branch has its digits": {steps(releaseIn(llm, "b", onBranch(shortID)), publish), "", bound},
		"a name has its digits, and a branch begins with them": {
			steps(releaseIn(llm, shortID, onBranch(shortID+"x")), publish), bound, bound,
		},
		"a name in an unrelated directory has its digits": {steps(releaseIn("/other/", shortID), publish), "", ""},
		"the directory had the id before the name": {
			steps(publish, just(deleting("a")), releaseIn(llm, shortID), publish), "", "",
		},
	})
}

func TestReleaseName_ThatHasHadAMeaningNeedsTheRightToDelete(t *testing.T) {
	const used, inner = model.ReasonNameUsed, llm + "inner/"
	afterDeletion := func(name string) []releaseStep {
		return steps(equalRelease("a"), just(deleting("a")), releaseIn(llm, name, withoutRightIn(llm)))
	}
	checkAtBothVersions(t, map[string]refCase{
		"a former name":                  {afterDeletion("a"), used, used},
		"a former short id":              {afterDeletion(shortID), used, used},
		"too few digits for a short id":  {afterDeletion(equalID[:6]), "", ""},
		"digits with which no id begins": {afterDeletion("20260101"), "", ""},
		"the digits of a mirrored commit": {
			steps(mirrorOfListing, releaseIn("/m/", mirroredCommit[:8], withoutRightIn("/m/"))), used, "",
		},
		"a former branch of an outer directory, as a branch": {steps(
			releaseIn(llm, "a", onBranch("dev")), just(endBranch(llm, "dev")),
			releaseIn(inner, "b", onBranch("dev"), withoutRightIn(inner)),
		), "", used},
	})
}

func TestRef_InACommandMustMeanOneRelease(t *testing.T) {
	const ambiguous, none = model.ReasonAmbiguousRef, model.ReasonNoRelease
	publish := equalRelease("a")
	keep := func(ref string) releaseStep {
		return just(changeRelease(messages.ChangeRelease_SET_KEEP, llm, ref, keeping))
	}
	twin := releaseIn(llm, shortID+strings.Repeat("0", 32))
	checkAtBothVersions(t, map[string]refCase{
		"a tag":               {steps(publish, just(tagRelease(llm, "a", "t", false)), keep("t")), "", ""},
		"a short id":          {steps(publish, keep(shortID)), "", ""},
		"a prefix of two ids": {steps(publish, twin, keep(shortID)), ambiguous, ambiguous},
		"a short id that is a name in an outer directory": {
			steps(publish, releaseIn("/m/", shortID), keep(shortID)), ambiguous, "",
		},
		"the same, after its release is deleted": {
			steps(publish, releaseIn("/m/", shortID), just(deleting("a")), keep(shortID)), none, none,
		},
		"a branch that is a former short id": {
			steps(publish, just(deleting("a")), releaseIn(llm, "b", onBranch(shortID)), keep(shortID)),
			ambiguous, ambiguous,
		},
		"a prefix of two ids, as a new tag": {
			steps(publish, twin, just(tagRelease(llm, "a", shortID, true))),
			model.ReasonTagExists, model.ReasonTagExists,
		},
	})
}

func TestRef_ThatHasEndedIsReportedAsGoneToACommand(t *testing.T) {
	for _, version := range []uint32{model.FirstVersion, model.Version02} {
		r := newRigAt(t, version)
		r.mustDo(deleting(r.published("a", 1).Name))
		assert.NotEmpty(t, r.do(activating("a")).Details[model.DetailGone])
		assert.Empty(t, r.do(activating("never")).Details[model.DetailGone])
	}
}

func TestShortID_MeansNoReleaseIfItsSearchTakesTwoBudgets(t *testing.T) {
	for _, version := range []uint32{model.FirstVersion, model.Version02} {
		r := newRigAt(t, version)
		r.mustDo(r.publishEqual("a"))
		res := r.applyAfter(table.Work{Rows: 2 * table.BudgetRows}, tagRelease(llm, shortID, "t", false))
		assert.Equal(t, model.ReasonNoRelease, res.Details["reason"])
	}
}

func TestShortID_ThatARestoreHasMadeATagOfItsReleaseCanBeRepeatedAtVersion30(t *testing.T) {
	r := beginRestore(newRigAt(t, model.FirstVersion))
	r.mustDo(r.publishEqual("a"))
	r.mustDo(r.publishEqual("b"))
	require.Equal(t, "DONE", r.verdictsOn(savedRecord("default", r.recordWith("b", shortID, ""))))
	assert.Empty(t, r.reasonFor(tagRelease(llm, "b", shortID, false)))
}

func TestNewRef_MustNotMeanAReleaseHereOrAbove(t *testing.T) {
	const above, inner = "name_taken_above", llm + "inner/"
	commit := strings.Repeat("a", 40)
	// The mirrored directory lies between two local ones.
	aroundMirror := func(name string) []releaseStep {
		return steps(releaseIn(inner, "i"), mirrorOfListing, releaseIn("/m/", name), releaseIn(inner, name))
	}
	checkAtBothVersions(t, map[string]refCase{
		"a tag of its directory": {
			steps(releaseIn(llm, "a", tagged(false, "t")), releaseIn(llm, "t")),
			model.ReasonTagExists, model.ReasonTagExists,
		},
		"a name two directories above": {steps(releaseIn("/m/", "v1"), releaseIn(inner, "v1")), above, above},
		"digits two directories above": {
			steps(releaseIn("/m/", "20260101"), releaseIn(inner, "20260101")), above, above,
		},
		"a name beyond a mirrored directory":   {aroundMirror("v1"), "", ""},
		"a commit beyond a mirrored directory": {aroundMirror(commit), above, above},
		"an outer name, as a tag of the mirror": {
			steps(mirrorOfListing, releaseIn("/m/", "v1"), mirrorTag("v1")), "", "",
		},
	})
}

func TestNewRef_TheSearchForDigitsInOuterDirectoriesEndsWithTheBudgetAtVersion30(t *testing.T) {
	const inner = llm + "inner/"
	for _, c := range []struct {
		version   uint32
		ref, want string
	}{
		{model.FirstVersion, "20260101", ""},
		{model.FirstVersion, "v1", "name_taken_above"},
		{model.Version02, "20260101", "name_taken_above"},
	} {
		r := newRigAt(t, c.version)
		r.mustDo(r.publishIn("/m/", c.ref))
		r.mustDo(r.publishIn(inner, "i"))
		res := r.applyAfter(table.Work{Bytes: table.BudgetBytes}, tagRelease(inner, "i", c.ref, false))
		assert.Equal(t, c.want, res.Details["reason"], "%s at version %d", c.ref, c.version)
	}
}

func TestUpstreamTag_MustNotHaveMeantALocalRelease(t *testing.T) {
	const inner = llm + "inner/"
	checkAtBothVersions(t, map[string]refCase{
		"a former branch of an inner directory": {steps(
			releaseIn(inner, "i", onBranch("dev")), just(endBranch(inner, "dev")), mirrorOfListing, mirrorTag("dev"),
		), "", "upstream_tag_used"},
		"a branch from a backup": {steps(
			just(restoreCommand(&messages.Restore{Action: messages.Restore_BEGIN, NewestVersion: newestSaved})),
			just(installing(savedBinding(inner, releases.BranchBinding("dev")))), mirrorOfListing, mirrorTag("dev"),
		), "", "upstream_tag_used"},
		"the commit was imported into an inner directory": {
			steps(releaseIn(inner, mirroredCommit), mirrorOfListing), model.ReasonIDBound, model.ReasonIDBound,
		},
	})
}

func TestUpstreamTag_TheSearchForALiveOuterReleaseEndsWithTheBudgetAtVersion30(t *testing.T) {
	const inner, digits = llm + "inner/", "20260101"
	byMirror := func(m *messages.ChangeRelease) {
		m.ByMirror = true
		m.Author = model.MirrorAuthor
		m.UpstreamFiles = 1
	}
	for version, want := range map[uint32]string{model.FirstVersion: "upstream_tag_used", model.Version02: ""} {
		r := newRigAt(t, version)
		r.mustDo(r.publishIn(inner, mirroredCommit, byMirror))
		r.mustDo(r.publishIn("/m/", digits))
		tag := tagRelease(inner, mirroredCommit, digits, false)
		tag.GetChangeRelease().ByMirror = true
		assert.Equal(t, want, r.applyAfter(table.Work{Bytes: table.BudgetBytes}, tag).Details["reason"])
	}
}

func savedBinding(dir string, b *messages.BackupBinding) *messages.BackupEntry {
	return &messages.BackupEntry{Tenant: "default", Path: dir, Kind: &messages.BackupEntry_Binding{Binding: b}}
}

func TestAddress_OfANewRefMustHideNothing(t *testing.T) {
	const taken = "address_taken"
	first := releaseIn(llm, "v1")
	checkAtBothVersions(t, map[string]refCase{
		"it has a file":    {steps(fileAt(llmStem+"v1/f"), first), taken, taken},
		"it has a release": {steps(releaseIn(llmStem+"v1/", "x"), first), taken, taken},
		"a tag that moves hides its files already": {steps(
			releaseIn(llm, "a", tagged(false, "t")), fileAt(llmStem+"t/f"), releaseIn(llm, "b", tagged(true, "t")),
		), "", ""},
		"the first release reserves latest":        {steps(fileAt(llmStem+"latest/f"), first), taken, taken},
		"the first release reserves main":          {steps(fileAt(llmStem+"main/f"), first), "", taken},
		"the first release reserves no other name": {steps(fileAt(llmStem+"notes/f"), first), "", ""},
		"a further release reserves nothing": {
			steps(releaseIn(llm, "v0"), fileAt(llmStem+"latest/f"), first), "", "",
		},
	})
}

func TestAddress_OnlyAFirstReleaseAtVersion31SearchesAllSiblings(t *testing.T) {
	siblings := make([]releaseStep, 1001)
	for i := range siblings {
		siblings[i] = fileAt(fmt.Sprintf("%s!%04d", llmStem, i))
	}
	checkAtBothVersions(t, map[string]refCase{
		"the first":     {slices.Concat(siblings, steps(releaseIn(llm, "a"))), "", "too_many_siblings"},
		"a further one": {slices.Concat(steps(releaseIn(llm, "a")), siblings, steps(releaseIn(llm, "b"))), "", ""},
	})
}

func TestRestore_RejectsABindingOnlyIfItsAddressWouldHideFiles(t *testing.T) {
	branch := releases.BranchBinding("dev")
	origin := &messages.BackupBinding{Ref: "/", Row: &messages.BindingRow{Origin: messages.Origin_ORIGIN_LOCAL}}
	for name, c := range map[string]struct {
		version uint32
		entry   *messages.BackupEntry
		want    string
	}{
		"a branch":                 {model.Version02, savedBinding(llm, branch), "REFUSED address_taken"},
		"the origin":               {model.Version02, savedBinding(llm, origin), "REFUSED address_taken"},
		"a branch at version 30":   {model.FirstVersion, savedBinding(llm, branch), "DONE"},
		"a path without addresses": {model.Version02, savedBinding("/m/llm", branch), "DONE"},
	} {
		r := beginRestore(newRigAt(t, c.version))
		r.mustDo(r.put(llmStem+"dev/f", 1))
		r.mustDo(r.put(llmStem+"latest/f", 1))
		assert.Equal(t, c.want, r.verdictsOn(c.entry), name)
	}
}

func TestLink_ReservesNoAddressThatTheReceiverHasAlready(t *testing.T) {
	a, b := releaseRigs(t, false)
	a.published("v1", 10)
	shipReleases(a, b)
	before := b.ix.count(table.Bindings.Prefix)
	a.mustDo(a.put(llmStem+"v1/f", 10))
	ship(a, b)
	assert.Equal(t, before, b.ix.count(table.Bindings.Prefix))
}

func TestLinkRelease_WhoseIDIsNotItsHashIsRejected(t *testing.T) {
	a, b := releaseRigs(t, false)
	a.published("one", 10)
	record := a.unsentRecord("one")
	record.Release.Message = "forged"
	sendFilesOf(record, a, b)
	assert.Equal(t, messages.LinkVerdict_LINK_BOUND, b.verdictOn(record))
}

func TestEqualReleases_AreLimitedButEachCanStillBeEdited(t *testing.T) {
	a, b := releaseRigs(t, true)
	a.mustDo(a.publishEqual("sent"))
	shipReleases(a, b)
	b.mustDo(b.putHashed(llm+"w", 1))
	b.load(model.MaxEqualReleases-1, func(i int) *messages.Command {
		return publishFrom("", llm, fmt.Sprint(i), inactive)
	})
	assert.Equal(t, "equal_releases_full", b.reasonFor(publishFrom("", llm, "more", inactive)))
	a.mustDo(tagRelease(llm, "sent", "t", false))
	b.inBudget(offer(a.unsentRecord("sent")))
	assert.Equal(t, "sent", b.find(llm, "t").GetName())
}

func TestEqualReleases_AreToldApartByTheirNames(t *testing.T) {
	a, b := equalRelease("a"), equalRelease("b")
	activate := just(activating("b"))
	lease := just(changeRelease(messages.ChangeRelease_LEASE, llm, "a", leaseOf(0, 100)))
	for name, c := range map[string]struct {
		steps []releaseStep
		want  string
	}{
		"if_current has the id of both": {
			steps(a, b, activate, just(publishFrom("", llm, "c", ifCurrent(equalID)))), "",
		},
		"if_current has the name of the other": {
			steps(a, b, activate, just(publishFrom("", llm, "c", ifCurrent("a")))), model.ReasonIfCurrent,
		},
		"the current one is deleted":   {steps(a, b, activate, just(deleting("latest"))), ""},
		"the id is the name of one":    {steps(equalRelease(equalID), b, just(deleting(equalID))), ""},
		"only a lease keeps the other": {steps(a, b, lease, just(deleting("a")), just(deleting(equalID))), ""},
	} {
		assert.Equal(t, c.want, newRig(t).reasonForLast(c.steps), name)
	}
}

func TestReleaseID_MeansTheReleaseOfThatNameOrElseTheOldest(t *testing.T) {
	r := newRig(t)
	r.mustDo(r.publishEqual("a"))
	r.mustDo(r.publishEqual("b"))
	assert.Equal(t, "a", r.find(llm, equalID).GetName())

	r = newRig(t)
	imported := r.publishEqual(equalID)
	imported.GetChangeRelease().Message = "its own id differs"
	r.mustDo(imported)
	r.mustDo(r.publishEqual("a"))
	assert.Equal(t, equalID, r.find(llm, equalID).GetName())
}
