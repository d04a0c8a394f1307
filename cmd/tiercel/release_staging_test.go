package main

import (
	"context"
	"net/http"
	"os"
	"path"
	"path/filepath"
	"strings"
	"sync"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	tiercel "tiercel/clients/go"
	"tiercel/cluster/model"
	"tiercel/cmd/tiercel/internal/cli"
	"tiercel/httpapi/api"
)

func TestStaging(t *testing.T) {
	c := releaseShell{shell: shell{t: t}}
	file, tokens := filepath.Join(t.TempDir(), "tokens.yaml"), map[string]string{}
	for name, rights := range map[string]string{
		"owner": "--grant=write,publish:/", "guest": "--role=read-write", "admin": "--role=admin",
	} {
		token := c.must("token", "create", "--file="+file, "--name="+name, "--tenant=a", rights)
		tokens[name] = strings.TrimSpace(token)
	}
	c.node = startNode(t, "--auth-tokens", file)
	c.environ = []string{"TIERCEL_SERVER=" + c.node, "TIERCEL_TOKEN=" + tokens["admin"]}
	t.Run("only-the-owner-and-its-guests-change-an-area", func(t *testing.T) {
		c.t, c.dir = t, "/models/owned/"
		c.owners(tokens)
	})
	t.Run("a-put-resumes-without-the-right-to-read", func(t *testing.T) {
		c.t, c.dir = t, "/models/resumed"
		c.resumes(tokens["owner"])
	})
}

func (c *releaseShell) owners(tokens map[string]string) {
	t, ctx := c.t, c.t.Context()
	as := func(name string) *tiercel.Client {
		client, err := tiercel.New(tiercel.Options{Server: c.node, Token: tokens[name]})
		require.NoError(t, err)
		return client
	}
	stage := func(name string, guests ...string) string {
		area, err := as(name).Stage(ctx, api.StagingRequest{Directory: c.dir, Key: "k", Writers: guests})
		require.NoError(t, err)
		return area
	}
	area, source := stage("owner", "guest"), c.write(fileTree{"w": "good"})+"/"
	c.must("put", source, area, "--token", tokens["guest"])
	digest := c.publish("v0", fileTree{"w": "good"}).Release.Digest
	assert.Equal(t, area, stage("owner", "guest"))
	own := stage("admin", "guest")
	assert.NotEqual(t, area, own, "a key finds only the areas of its owner")

	publish := []string{"release", "publish", c.dir, "v1", "--from", area}
	assert.Contains(t, c.run("put", source+"w", area).stderr, "belongs to somebody else")
	assert.Contains(t, c.run(append(publish, "--expect-digest", digest)...).stderr, "belongs to somebody else")
	assert.Equal(t, model.CodePermissionDenied, model.CodeOf(as("guest").Discard(ctx, area)))
	assert.Contains(t, c.run(append(publish, "--token", tokens["guest"])...).stderr, "expect_digest")
	c.must(append(publish, "--token", tokens["guest"], "--expect-digest", digest)...)

	next := stage("owner", "guest")
	assert.NotEqual(t, area, next, "an area that has ended stays closed")
	c.must("uploads", "abort", next)
	c.must("uploads", "abort", own)
}

func (c *releaseShell) resumes(token string) {
	t, large := c.t, strings.Repeat("x", 33<<20)
	medium := large[:300<<10] // it is sent alone, before the large ones
	source := c.write(fileTree{"a": medium, "changed": withCRC(medium), "gone/f": medium, "y": large, "z": large})
	ctx, interrupt := context.WithCancel(t.Context())
	defer interrupt()
	var mu sync.Mutex
	var sent []string
	completed := 0
	server := c.through(func(r *http.Request) bool {
		mu.Lock()
		defer mu.Unlock()
		if r.Method == http.MethodPut && ctx.Err() != nil {
			sent = append(sent, path.Base(r.URL.Path))
		}
		if !strings.HasSuffix(r.URL.Path, "/complete") {
			return true
		}
		completed++
		if completed == 2 {
			interrupt()
		}
		return completed != 2
	})
	put := []string{"put", source, c.dir, "--release=v1", "--jobs=1", "--no-spread", "--server", server,
		"--token", token}
	var out lockedBuffer
	assert.NotZero(t, (&cli.App{Stdout: &out, Stderr: &out}).Run(ctx, rootCommand(), put))
	assert.Contains(t, out.String(), "repeat the command to resume")

	require.NoError(t, os.RemoveAll(filepath.Join(source, "gone")))
	for _, name := range []string{"changed", "gone"} {
		require.NoError(t, os.WriteFile(filepath.Join(source, name), []byte(withCRC("y"+medium[1:])), 0o666))
	}
	c.must(put...)
	assert.Equal(t, []string{"changed", "gone"}, sent)
	assert.True(t, assert.ObjectsAreEqual(c.read(source), c.fetch("v1")))
	assert.Contains(t, c.must("uploads"), "no uploads")
}

// concurrentPuts runs another put of the same name just before the first one sends or publishes its file.
func (c *releaseShell) concurrentPuts() {
	mine, other := fileTree{"a": "mine"}, fileTree{"a": "else"}
	const publish = "POST /api/v1/storage/releases?"
	is := func(r *http.Request, step string) bool { return strings.HasPrefix(r.Method+" "+r.URL.Path+"?", step) }
	unpublished := c.through(func(r *http.Request) bool { return !is(r, publish) })
	for name, race := range map[string]struct {
		before, server string
		files, want    fileTree
	}{
		"equal-early": {"PUT", c.node, mine, mine}, "equal-late": {publish, c.node, mine, mine},
		"other-early": {"PUT", c.node, other, other}, "other-late": {publish, c.node, other, other},
		"overwritten": {publish, unpublished, other, mine},
	} {
		dir, rival := c.dir+"/"+name, c.write(race.files)
		interfere := sync.OnceFunc(func() { c.run("put", rival, dir, "--release=v1", "--server", race.server) })
		out := c.run("put", c.write(mine), dir, "--release=v1", "--server", c.through(func(r *http.Request) bool {
			if is(r, race.before) {
				interfere()
			}
			return true
		}))
		assert.Equal(c.t, race.want["a"] == "mine", out.status == 0, "%s: %s", name, out.stderr)
		assert.Equal(c.t, race.want["a"], c.must("get", dir+"@v1/a", "-"), name)
		assert.Contains(c.t, c.must("uploads"), "no uploads", name)
	}
}

func (c *releaseShell) putOnBranch() {
	c.publish("v1", fileTree{"a": "1"})
	c.must("release", "branch", c.dir, "v1", "dev")
	put := []string{"put", c.write(fileTree{"a": "2"}), c.dir, "--branch=dev", "-m", "Try <it>", "--release"}
	assert.Contains(c.t, c.must(append(put, "v2")...), "on the branch dev")
	assert.Contains(c.t, c.must(append(put, "v3")...), "reused 1 file (1 B) of v2")
	assert.Equal(c.t, []fileTree{{"a": "1"}, {"a": "2"}}, []fileTree{c.fetch("latest"), c.fetch("dev")})
	assert.Contains(c.t, c.must("release", "ls", c.dir), "Try <it>")
}
