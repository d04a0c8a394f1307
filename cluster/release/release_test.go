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
