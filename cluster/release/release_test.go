package release

import (
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"

	"tiercel/cluster/model"
	"tiercel/messages"
)

func TestCheckChange_RejectsBadNamesAndDirectories(t *testing.T) {
	for _, c := range []struct {
		dir, name, from string
		valid           bool
	}{
		{"/m/", "step-1.0_A", "/s/", true},
		{"/m/", "a", model.StagingAddress("/m/", 1), true},
		{"/m/", "a", "/m/s/", false},
		{"/m/d/", "a", "/m/", false},
		{"/m/", "a", model.ReleasesDir, false},
		{"/m/", "a/b", "", false},
		{"/m/", "main", "", false},
		{"/m/", strings.Repeat("F", 40), "", false},
		{"/m/", strings.Repeat("x", model.MaxReleaseNameBytes+1), "", false},
		{"/", "a", "", false},
		{"/m", "a", "", false},
		{"/m/.@/files/", "a", "", false},
		{model.StagingAddress("/m/", 1), "a", "", false},
	} {
		err := CheckChange(&messages.ChangeRelease{
			Tenant: "t", Action: messages.ChangeRelease_PUBLISH, Directory: c.dir, Name: c.name, From: c.from,
		})
		assert.Equal(t, c.valid, err == nil, "%+v: %v", c, err)
	}
}

func TestPaths_LeadBackToThePathsOfUsers(t *testing.T) {
	r := &messages.Release{Directory: "/m/llm/", Key: Hash("a")}
	for _, path := range []string{"/m/llm/a", "/m/llm/d/", "/m/llm/d/.@/files/x/y"} {
		assert.Equal(t, path, UserPath(FilePath(r, path)))
	}
	longest := "/" + strings.Repeat("d", model.MaxReleaseDirectoryBytes-2) + "/"
	assert.NoError(t, model.CheckStoredPath(NamePath(longest, strings.Repeat("n", model.MaxReleaseNameBytes))))
}

func TestHistory_FollowsParentsAndSkipsDeletedOnes(t *testing.T) {
	all := []*messages.Release{
		{Order: 7, Id: "g", Parent: "f"}, // f was deleted
		{Order: 5, Id: "e", Parent: "c", PushedTo: "dev"},
		{Order: 4, Id: "d", Parent: "a"}, // after a rollback
		{Order: 3, Id: "c", Parent: "b", PushedTo: "dev"},
		{Order: 2, Id: "b", Parent: "a"},
		{Order: 1, Id: "a"},
	}
	for i, want := range []string{"gda", "ecba"} {
		got := ""
		for _, r := range History(all[i], all) {
			got += r.Id
		}
		assert.Equal(t, want, got)
	}
}

func TestHistory_ContinuesOnlyWhereAParentWasDeleted(t *testing.T) {
	a, b := &rel{Order: 1, Id: "a"}, &rel{Order: 2, Id: "b", PushedTo: "dev"}
	for name, c := range map[string]struct {
		head *rel
		want *rel // the release after the head
	}{
		"it has no parent":                {&rel{Order: 3}, nil},
		"the parent was published again":  {&rel{Order: 3, Parent: "p"}, a},
		"its branch has an older release": {&rel{Order: 3, Parent: "x", PushedTo: "dev"}, b},
		"its branch has no older release": {&rel{Order: 3, Parent: "x", PushedTo: "other"}, a},
	} {
		history := append(History(c.head, []*rel{{Order: 4, Id: "p"}, c.head, b, a}), nil)
		assert.Same(t, c.want, history[1], name)
	}
}

func TestUserPath_ChangesOnlyThePathOfAFileOfARelease(t *testing.T) {
	lookalike := "/" + strings.Repeat("d", len(model.ReleasesDir)) + "/.@/files/k/a"
	for _, path := range []string{"/a", lookalike, model.ReleasesDir + "m/", NamePath("/m/", "a")} {
		assert.Equal(t, path, UserPath(path))
	}
}

func TestAddresses_AreTheFirstDirectoriesWithAValidRef(t *testing.T) {
	for path, want := range map[string][]Address{
		"/a/m@v1/f":   {{"/a/m/", "v1"}},
		"/a/m@main/f": {{"/a/m/", "main"}},
		"/a/m/f":      nil,
		"/a/m@v1":     nil,
		"/a/m@v 1/f":  nil,
		"/.@/m@v1/f":  nil,
	} {
		assert.Equal(t, want, Addresses(path), path)
	}
	assert.Len(t, Addresses("/"+strings.Repeat("m@v1/", maxAddresses+1)), maxAddresses)
}

func TestReserved_AreTheRefsOfTheCurrentReleaseAndAllIDs(t *testing.T) {
	for ref, want := range map[string]bool{
		model.LatestRelease: true, Main: true, idA: true, short: false, "v1": false,
	} {
		assert.Equal(t, want, Reserved(ref), ref)
	}
}

func TestLabel_ReplacesOnlyAGeneratedNameAndOnlyWithAnID(t *testing.T) {
	assert.Equal(t, idA[:8], Label(GeneratedName("a"), idA))
	assert.Equal(t, GeneratedName("a"), Label(GeneratedName("a"), ""))
	assert.Equal(t, "v1", Label("v1", idA))
}

func TestIntact_NeedsFilesAndEqualTotalsAndDigests(t *testing.T) {
	r := &rel{Files: 1, SizeBytes: 2, Digest: "d"}
	assert.True(t, Intact(r, r))
	assert.False(t, Intact(r, &rel{Files: 2, SizeBytes: 2, Digest: "d"}))
	assert.False(t, Intact(r, &rel{Files: 1, SizeBytes: 3, Digest: "d"}))
	assert.False(t, Intact(r, &rel{Files: 1, SizeBytes: 2, Digest: "e"}))
	assert.False(t, Intact(&rel{}, &rel{}))
}
