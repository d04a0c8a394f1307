package release

import (
	"crypto/sha256"
	"fmt"
	"math"
	"slices"
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"

	"tiercel/cluster/model"
	"tiercel/messages"
)

type change = messages.ChangeRelease

// sortedNames returns n valid names in byte order.
func sortedNames(n int) (names []string) {
	for i := range n {
		names = append(names, fmt.Sprintf("n%05d", i))
	}
	return names
}

// checkCases checks commands of one action in the directory /m/. They are listed under a part of their error, or under
// "" if they are valid.
func checkCases(t *testing.T, action messages.ChangeRelease_Action, cases map[string][]*change) {
	t.Helper()
	for want, commands := range cases {
		for i, m := range commands {
			m.Tenant, m.Action = "t", action
			if m.Directory == "" {
				m.Directory = outer
			}
			if want == "" {
				assert.NoError(t, CheckChange(m), "case %d", i)
			} else {
				assert.ErrorContains(t, CheckChange(m), want, "case %d", i)
			}
		}
	}
}

func TestCheckChange_RejectsEachMalformedFieldOfAPublish(t *testing.T) {
	checkCases(t, messages.ChangeRelease_PUBLISH, map[string][]*change{
		"": {
			{Name: "a"}, {Name: "a", IfCurrent: new("b")}, {Name: "a", Replaces: idA},
			{Name: "a", Branch: "b", Inactive: true}, {Name: "a", Tags: sortedNames(model.MaxReleaseTags)},
			{Name: "a", ExpectDigest: model.AddToDigest("", "f", 0, nil)},
		},
		"only a restore":  {{Name: "a", Restored: &rel{}}},
		"if_current must": {{Name: "a", IfCurrent: new("b/c")}},
		"at most 10 tags": {{Name: "a", Tags: sortedNames(model.MaxReleaseTags + 1)}},
		"expect_digest":   {{Name: "a", ExpectDigest: "sha256:0"}},
		"a release on a branch": {
			{Name: "a", Branch: "b"}, {Name: "b", Branch: "b", Inactive: true},
			{Name: "a", Branch: "b", Inactive: true, Replaces: idA},
			{Name: "a", Branch: "b", Inactive: true, Tags: []string{"b"}},
		},
		"replaces must be": {
			{Name: "a", Replaces: "b"}, {Name: "a", Replaces: idA, Commit: true, From: model.StagingAddress(outer, 1)},
		},
		"the message of a release": {
			{Name: "a", Message: strings.Repeat("m", model.MaxReleaseMessageBytes+1)},
			{Name: "a", Author: strings.Repeat("a", model.MaxReleaseAuthorBytes+1)},
		},
	})
}

func TestCheckChange_OnlyTheMirrorPublishesAnUpstreamCommitAsTheMirror(t *testing.T) {
	checkCases(t, messages.ChangeRelease_PUBLISH, map[string][]*change{
		"": {{Name: idA, From: "/s/", ByMirror: true, UpstreamFiles: 1, Author: model.MirrorAuthor}},
		"only the mirror": {
			{Name: idA, From: "/s/", UpstreamFiles: 1},
			{Name: idA, From: "/s/", Author: model.MirrorAuthor},
			{Name: "a", From: "/s/", ByMirror: true, UpstreamFiles: 1, Author: model.MirrorAuthor},
			{Name: idA, ByMirror: true, UpstreamFiles: 1, Author: model.MirrorAuthor},
		},
	})
}

func TestCheckChange_ACommitHasAStagingAreaOfItsDirectoryAndLimitedSortedDeletions(t *testing.T) {
	area := model.StagingAddress(outer, 1)
	commit := func(from string, deletions ...string) *change {
		return &change{Name: "a", Commit: true, From: from, Delete: deletions}
	}
	long := slices.Repeat([]string{strings.Repeat("d", 200)}, model.MaxCommitDeletionBytes/200+1)
	checkCases(t, messages.ChangeRelease_PUBLISH, map[string][]*change{
		"": {commit(area, "a", "b/"), {Name: "a", Commit: true, From: area, Inactive: true, Branch: "b"}},
		"only a commit has deletions": {
			commit(area, "b", "a"), {Name: "a", From: area, Delete: []string{"a"}},
			{Name: "a", Commit: true, From: area, Inactive: true},
		},
		"a staging area of the same directory": {commit(model.StagingAddress("/other/", 1))},
		"a commit deletes at most": {
			commit(area, sortedNames(model.MaxCommitDeletions+1)...), commit(area, long...),
		},
	})
	assert.Error(t, checkCommit(&change{Commit: true, Directory: outer, From: outer}), "no staging area")
}

func TestCheckChange_RejectsAMalformedRequestForAStagingArea(t *testing.T) {
	checkCases(t, messages.ChangeRelease_STAGE, map[string][]*change{
		"":                          {{}, {From: model.PrivateStaging(outer, 1), Name: "a", Branch: "b"}},
		"cannot have staging areas": {{Directory: model.LostFoundDir + "m/"}},
		"name a directory":          {{Directory: model.RecordsDir}},
		"writers besides its owner": {{Writers: "x"}, {StagingKey: strings.Repeat("k", maxStagingKeyBytes+1)}},
		"the name of a release":     {{Name: "a/b"}, {Branch: "a/b"}},
		"only a private staging area": {
			{From: model.StagingAddress(outer, 1)}, {From: model.PrivateStaging("/other/", 1)},
			{Directory: inner, From: model.PrivateStaging(outer, 1) + "llm/"},
		},
	})
}

func TestCheckChange_DiscardsOnlyAWholeStagingArea(t *testing.T) {
	area := model.StagingAddress(outer, 1)
	checkCases(t, messages.ChangeRelease_DISCARD, map[string][]*change{
		"": {{From: area}}, "can be discarded": {{From: outer}, {From: area + "d/"}},
	})
}

func TestCheckChange_LimitsLeasesAndHashes(t *testing.T) {
	checkCases(t, messages.ChangeRelease_LEASE, map[string][]*change{
		"":              {{Name: "a", LeaseSeconds: model.MaxLeaseSeconds}},
		"a lease lasts": {{Name: "a"}, {Name: "a", LeaseSeconds: model.MaxLeaseSeconds + 1}},
	})
	hashes := func(n, bytes int) *change {
		return &change{Hashes: slices.Repeat([]*messages.FileHash{{Sha256: make([]byte, bytes)}}, n)}
	}
	checkCases(t, messages.ChangeRelease_HASH, map[string][]*change{
		"":                {hashes(MaxHashes, sha256.Size)},
		"records at most": {hashes(MaxHashes+1, sha256.Size), hashes(1, sha256.Size-1)},
	})
}

func TestValidRecord_ChecksEachFieldThatAnotherClusterSends(t *testing.T) {
	assert.True(t, ValidRecord(&rel{Key: idA, Name: "a"}))
	assert.True(t, ValidRecord(&rel{
		Key: idA, Id: idA, Staged: idA, Parent: idB, Name: idB, UpstreamFiles: 1,
		Tags: sortedNames(model.MaxReleaseTags), Branches: sortedNames(model.MaxReleaseBranches),
	}))
	for name, r := range map[string]*rel{
		"the key":                   {Key: "a"},
		"the id":                    {Key: idA, Id: "a"},
		"the staged hash":           {Key: idA, Staged: "a"},
		"the parent":                {Key: idA, Parent: "a"},
		"an order that wraps":       {Key: idA, Order: math.MaxInt64},
		"mirrored, but no commit":   {Key: idA, Name: "a", UpstreamFiles: 1},
		"the branch of the push":    {Key: idA, PushedTo: strings.Repeat("b", model.MaxReleaseNameBytes+1)},
		"the message":               {Key: idA, Message: strings.Repeat("m", model.MaxReleaseMessageBytes+1)},
		"too many tags":             {Key: idA, Tags: sortedNames(model.MaxReleaseTags + 1)},
		"a tag that is an id":       {Key: idA, Tags: []string{idB}},
		"a branch that is repeated": {Key: idA, Branches: []string{"b", "b"}},
	} {
		assert.False(t, ValidRecord(r), name)
	}
}

func TestCheckMove_RejectsDirectoriesThatContainEachOther(t *testing.T) {
	assert.NoError(t, CheckMove(&messages.MoveDirectory{Tenant: "t", From: outer, To: "/other/"}))
	assert.ErrorContains(t, CheckMove(&messages.MoveDirectory{Tenant: "t", From: outer, To: inner}), "into itself")
	assert.Error(t, CheckMove(nil))
}

func TestContinued_KeepsTheSourceOnlyOfAPublish(t *testing.T) {
	assert.Equal(t, "/s/", Continued(&change{Action: messages.ChangeRelease_PUBLISH, From: "/s/"}, "k").From)
	assert.Empty(t, Continued(&change{Action: messages.ChangeRelease_ACTIVATE, From: "/s/"}, "k").From)
}

func TestDeletions_CoverAFileAndAllFilesOfAFolder(t *testing.T) {
	for path, want := range map[string]bool{"a": true, "d/e/f": true, "a/b": false, "d": false, "de": false} {
		assert.Equal(t, want, Deletions{"a", "d/"}.Cover(path), path)
	}
}
