package main

import (
	"context"
	"encoding/json"
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"tiercel/clients/go/clienttest"
	"tiercel/cmd/tiercel/internal/cli"
	"tiercel/httpapi/api"
)

// watching is a run of 'tiercel watch' in the background.
type watching struct {
	t              *testing.T
	stdout, stderr lockedBuffer
	cancel         func()
	status         chan int
}

func (c *shell) watch(args ...string) *watching {
	ctx, cancel := context.WithCancel(c.t.Context())
	w := &watching{t: c.t, cancel: cancel, status: make(chan int, 1)}
	a := &cli.App{Stdout: &w.stdout, Stderr: &w.stderr, Environ: c.environ}
	go func() { w.status <- a.Run(ctx, rootCommand(), append([]string{"watch"}, args...)) }()
	return w
}

func (w *watching) await(text string) {
	w.t.Helper()
	require.Eventually(w.t, func() bool { return strings.Contains(w.stdout.String()+w.stderr.String(), text) },
		3*time.Minute, 10*time.Millisecond, text)
}

// interrupt ends the command as Ctrl-C does, and returns its output without the times.
func (w *watching) interrupt() string {
	w.cancel()
	require.Equal(w.t, cli.ExitDone, <-w.status, w.stderr.String())
	return regexp.MustCompile(`(?m)^\d{4}-\S+Z  `).ReplaceAllString(w.stdout.String(), "")
}

func TestFeed_IsCreatedWatchedAndRemovedOnARealNode(t *testing.T) {
	c := &shell{t: t, environ: []string{"TIERCEL_SERVER=" + startNode(t, "--s3", "off")}, stdin: "hello"}
	o := c.run("watch", "/docs")
	assert.Equal(t, cli.ExitFailed, o.status)
	assert.Contains(t, o.stderr, "create one with 'tiercel feed set /docs/'")
	assert.Contains(t, c.must("feed", "ls"), "has no feeds")

	c.must("put", "-", "/docs/old")
	assert.Equal(t, "/docs/: changes are kept for 2d, up to 64.0 MiB\n", c.must("feed", "set", "/docs", "--keep", "2d"))
	assert.Equal(t, "/docs/: changes are kept for 2d, up to 1.0 MiB\n",
		c.must("feed", "set", "/docs/", "--max-size", "1MiB"))

	w := c.watch("/docs")
	w.await("watching /docs/")
	c.must("put", "-", "/docs/a")
	c.must("put", "-", "/docs2/elsewhere")
	c.must("mv", "/docs/a", "/docs/b")
	w.await("/docs/b")
	assert.ElementsMatch(t, []string{
		"put         /docs/a  (5 B, write)", "delete      /docs/a  (move)", "put         /docs/b  (5 B, move)", "",
	}, strings.Split(w.interrupt(), "\n"))
	_, cursor, _ := strings.Cut(strings.TrimSpace(w.stderr.String()), "--after ")
	assert.Regexp(t, `/docs/ +2d +1.0 MiB +\d+ B +3 +\d{4}-`, c.must("feed", "ls"))

	w = c.watch("/docs/", "--list")
	w.await("watching /docs/")
	assert.Equal(t, "listing begins\nlisted      /docs/b  (5 B)\nlisted      /docs/old  (5 B)\nlisting ends\n",
		w.interrupt())

	local := t.TempDir()
	require.NoError(t, os.WriteFile(filepath.Join(local, "f"), []byte("1"), 0o600))
	c.must("put", local+"/", "/docs/m/", "--release", "v1")
	c.must("release", "tag", "/docs/m", "v1", "best")
	c.must("release", "untag", "/docs/m", "best")
	w = c.watch("/docs/", "--after", cursor)
	w.await("release     /docs/m/  (tag best removed, tag)")
	assert.Regexp(t, `(?s)^put +/docs/m/f  \(1 B, publish\)\n.*\(tag best -> v1, tag\)\n`, w.interrupt())

	assert.Equal(t, "removed the feed of /docs/\n", c.must("feed", "rm", "/docs"))
	assert.Contains(t, c.run("feed", "rm", "/docs").stderr, "/docs/ has no feed; see 'tiercel feed ls'")
	o = c.run("watch", "/docs/", "--after", cursor)
	assert.Equal(t, cli.ExitFailed, o.status)
	assert.Contains(t, o.stderr, "--list does that (cursor_expired)")
}

func TestWatch_PrintsJSONWithACursorOnlyWhereItIsSafe(t *testing.T) {
	for _, flag := range []string{"--json", "--output=json"} {
		c := newShell(t)
		c.server.Store("/d/a", "x")
		c.server.Say("GET /changes", clienttest.Answer{Status: 410, Body: "cursor_expired"}, said(`{"cursor":"7"}`),
			said(`{"cursor":"9","changes":[
				{"cursor":"8","type":"delete","path":"/d/a","cause":"move","at":"2027-01-01T00:00:00Z"}]}`),
			clienttest.Answer{Status: 403, Body: "permission_denied"})
		o := c.run("watch", "/d/", "--list", "--after", "1", flag)
		assert.JSONEq(t, `[
			{"type":"listing_begins"},
			{"type":"listed","path":"/d/a","at":"2023-11-14T22:13:20Z","version":1,"size_bytes":1,"etag":"\"v1\"",
				"tier":1},
			{"type":"listing_ends"},
			{"type":"checkpoint","cursor":"7"},
			{"type":"delete","cursor":"8","path":"/d/a","cause":"move","at":"2027-01-01T00:00:00Z"},
			{"type":"checkpoint","cursor":"9"}
		]`, "["+strings.ReplaceAll(strings.TrimSpace(o.stdout), "\n", ",")+"]")
		assert.Equal(t, cli.ExitFailed, o.status)
		var failure api.Error
		require.NoError(t, json.Unmarshal([]byte(o.stderr), &failure), o.stderr)
		assert.EqualValues(t, "permission_denied", failure.Error.Code)
	}
}

func TestWatch_APathCannotForgeALine(t *testing.T) {
	c := newShell(t)
	c.server.Say("GET /changes", said(`{"cursor":"2","changes":[{"type":"delete","path":"/d/a\nlisting ends"}]}`),
		clienttest.Answer{Status: 403, Body: "permission_denied"})
	assert.Contains(t, c.run("watch", "/d/", "--after", "1").stdout, `/d/a\nlisting ends`)
}

func TestFeed_WrongUsageCallsNoServer(t *testing.T) {
	c := newShell(t)
	for _, line := range []string{
		"feed set docs", "feed set /docs*", "feed set /docs --keep 0s", "feed set /docs --keep week",
		"feed set /docs --max-size 0", "feed set /docs --max-size big", "watch docs", "watch /docs --after=",
	} {
		assert.Equal(t, cli.ExitUsage, c.run(strings.Fields(line)...).status, line)
	}
	assert.Empty(t, c.server.Requests)
}
