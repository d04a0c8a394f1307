package main

import (
	"fmt"
	"net/http"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"tiercel/internal/data/upstream/upstreamtest"
)

func TestHubImport(t *testing.T) {
	t.Parallel()
	runOnHub(t, upstreamtest.New(t), startNode(t), map[string]func(*mirrorShell){
		"resumes-verifies-and-reuses": (*mirrorShell).resumes,
		"keeps-a-partial-dataset":     (*mirrorShell).partial,
		"keeps-local-content":         (*mirrorShell).keepsLocal,
		"reads-a-cache":               (*mirrorShell).cache,
	})
}

func (c *mirrorShell) importing(flags ...string) []string {
	return append([]string{"hub", "import", c.repo, "--from", c.hub.URL, "--hub-redirect-hosts", c.hub.CDNHost},
		flags...)
}

func (c *mirrorShell) resumes() {
	content, id := c.weights(17 << 20)
	commit := c.hub.Commit(c.repo, "main", fileTree{"w.bin": content})
	interrupt := func(start string) {
		c.hub.Handle(id, func(w http.ResponseWriter, _ *http.Request) {
			c.hub.Handle(id, http.NotFound)
			fmt.Fprint(w, start)
		})
		require.NotZero(c.t, c.run(c.importing()...).status)
		c.hub.Handle(id, nil)
	}
	interrupt("X" + content[1:16<<20+9])
	assert.Contains(c.t, c.run(c.importing()...).stderr, "sha256", "the earlier parts are verified, too")
	interrupt(content[:16<<20+9])
	c.must(c.importing()...)
	assert.Len(c.t, c.hub.Requests(id+" [bytes=16777216-]"), 2)
	assert.True(c.t, content == c.load(commit, "w.bin"))

	c.hub.Commit(c.repo, "main", fileTree{"w.bin": content, "v": "2"})
	assert.Contains(c.t, c.must(c.importing()...), "; 1 B sent")
	assert.Equal(c.t, "2", c.load("main", "v"))
	c.must("release", "activate", c.dir, commit)
	assert.Contains(c.t, c.must(c.importing()...), "already imported")
	assert.Contains(c.t, c.load("main", "v"), "has no")
}

func (c *mirrorShell) partial() {
	c.repo = "datasets/" + c.repo
	commit := c.hub.Commit(c.repo, "v1", fileTree{"a/x.csv": "1", "b/x.csv": "2", "empty": ""})
	assert.Contains(c.t, c.must(c.importing("--revision=v1", "--include=*.csv", "--exclude=b/")...), "1 of 3 files")
	assert.Equal(c.t, "1", c.load(commit, "a/x.csv"))
	assert.Contains(c.t, c.run(c.importing("--revision", commit)...).stderr, "cannot change")
	assert.Contains(c.t, c.load("main", "a/x.csv"), "no current release")
	c.must("release", "rm", "/"+c.repo, commit)
	assert.NotZero(c.t, c.run(c.importing("--revision=v1")...).status, "the commit stays bound to its files")
	c.must(c.importing("--revision=v1", "--include=a/")...)
	assert.Equal(c.t, "1", c.load("v1", "a/x.csv"))
}

func (c *mirrorShell) keepsLocal() {
	c.hub.Commit(c.repo, "main", fileTree{"v": "upstream"})
	c.must("put", c.write(fileTree{"v": "local"}), c.dir)
	assert.Contains(c.t, c.run(c.importing()...).stderr, "would replace")
	c.must("release", "publish", c.dir, "mine")
	assert.Contains(c.t, c.must(c.importing()...), "tiercel release activate")
	assert.Equal(c.t, "local", c.load("main", "v"))
}

func (c *mirrorShell) cache() {
	repo := "hub/models--" + strings.Replace(c.repo, "/", "--", 1)
	git, lfs, wrong := upstreamtest.ObjectID("", "new"), upstreamtest.ObjectID(".bin", "w"), strings.Repeat("0", 40)
	commit := func(digit string) string { return strings.Repeat(digit, 40) }
	home := c.write(fileTree{
		"token": "secret", "hub/blobs/ab/shared": "w", repo + "/blobs/" + git: "new", repo + "/blobs/" + wrong: "x",
		repo + "/refs/main": commit("1"), repo + "/refs/v0": commit("2"),
		repo + "/snapshots/" + commit("2") + "/v": "old",
	})
	for link, target := range map[string]string{
		"blobs/" + lfs:                        "../../blobs/ab/shared",
		"snapshots/" + commit("1") + "/v":     "../../blobs/" + git,
		"snapshots/" + commit("1") + "/w.bin": "../../blobs/" + lfs,
		"snapshots/" + commit("3") + "/v":     "../../../../token",
		"snapshots/" + commit("4") + "/v":     "../../blobs/" + wrong,
	} {
		link = filepath.Join(home, repo, link)
		require.NoError(c.t, os.MkdirAll(filepath.Dir(link), 0o700))
		require.NoError(c.t, os.Symlink(target, link))
	}
	o := c.run("hub", "import", home)
	assert.NotZero(c.t, o.status)
	assert.Regexp(c.t, `(?s)3333 .*within the cache.*4444 .*--no-verify.*2 of 4`, o.stderr)
	assert.Contains(c.t, o.stdout, "may be partial")
	assert.Equal(c.t, "newwold", c.load("main", "v")+c.load(commit("1"), "w.bin")+c.load("v0", "v"))
	assert.Contains(c.t, c.must("hub", "import", filepath.Join(home, repo), "--revision=v0"), "already imported")
	c.must("hub", "import", filepath.Join(home, repo, "snapshots", commit("4")), "--no-verify")
	assert.Equal(c.t, "x", c.load(commit("4"), "v"))
}
