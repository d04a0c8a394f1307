package main

import (
	"encoding/json"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"tiercel/httpapi/api"
)

// aCommitIsShownByItsID is a case of TestHubPush_FollowsTheProtocol.
func aCommitIsShownByItsID(t *testing.T, p pusher) {
	const dir = "/models/acme/label"
	user := &shell{t: t, environ: []string{"TIERCEL_SERVER=" + p.node, "TIERCEL_TOKEN=" + p.token}}
	goodID := p.commit(200, "", smallLine("a", "good"))
	good, bad := goodID[:8], p.commit(200, "", smallLine("a", "bad"))[:8]
	for _, command := range [][]string{
		{"release", "ls", dir},
		{"get", dir, t.TempDir(), "--release", goodID},
		{"release", "diff", dir, good, good},
		{"release", "keep", dir, good},
		{"release", "tag", dir, good, "best"},
		{"release", "branch", dir, good, "dev"},
		{"release", "activate", dir, good, "--if-current", bad},
	} {
		out := user.must(command...)
		assert.Contains(t, out, good, command)
		assert.NotContains(t, out, "commit-", command)
	}

	assert.Equal(t, "good", user.must("get", dir+"@"+good+"/a", "-"), "the label is an address")
	assert.Contains(t, user.run("get", dir+"@"+goodID[:9]+"/a", "-").stderr, "needs the full id")

	refused := user.run("release", "activate", dir, bad, "--if-current", bad).stderr
	assert.Contains(t, refused, "is at the release '"+good+"'")

	// The same change of the same parent has the same id, so only the stored names tell the two apart.
	require.Equal(t, bad, p.commit(200, "", smallLine("a", "bad"))[:8])
	var list api.ReleaseList
	require.NoError(t, json.Unmarshal([]byte(user.must("release", "ls", dir, "-o", "json")), &list))
	stored := list.Releases[0].Name
	require.Regexp(t, "^commit-", stored)
	assert.Contains(t, user.run("release", "rm", dir, bad).stderr, stored)
	assert.Contains(t, user.must("release", "rm", dir, stored), "deleted "+bad)
	assert.Equal(t, "bad", user.must("get", dir+"@"+bad+"/a", "-"))
	assert.Contains(t, user.must("release", "rm", dir, bad), "deleted "+bad)
	assert.Contains(t, user.run("get", dir+"@"+bad+"/a", "-").stderr, "has no release", "although a lease holds it")
	assert.NotContains(t, user.must("release", "ls", dir), bad)
}
