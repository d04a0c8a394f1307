package main

import (
	"fmt"
	"io"
	"net/http"
	"net/http/httputil"
	"net/url"
	"slices"
	"strconv"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"tiercel/cluster/model"
	"tiercel/internal/data/upstream/upstreamtest"
)

// mirrorShell works on one repository of a real node and of its upstream.
type mirrorShell struct {
	releaseShell
	hub  *upstreamtest.Hub
	repo string
}

// runOnHub runs tests in parallel, each on the repository ORG/its name.
func runOnHub(t *testing.T, hub *upstreamtest.Hub, node string, tests map[string]func(*mirrorShell)) {
	var all sync.WaitGroup
	for name, test := range tests {
		all.Go(func() {
			t.Run(name, func(t *testing.T) {
				c := &mirrorShell{hub: hub, repo: "org/" + name}
				c.t, c.environ, c.node, c.dir = t, []string{"TIERCEL_SERVER=" + node}, node, "/models/"+c.repo
				test(c)
			})
		})
	}
	all.Wait()
}

// request retries as the libraries do.
func (c *mirrorShell) request(method, path, ranges string) *http.Response {
	for try := 0; ; try++ {
		req, err := http.NewRequestWithContext(c.t.Context(), method, "http://"+c.node+"/hub/"+path, nil)
		require.NoError(c.t, err)
		req.Header.Set("Authorization", "Bearer of-the-client")
		if ranges != "" {
			req.Header.Set("Range", ranges)
		}
		resp, err := http.DefaultClient.Do(req)
		require.NoError(c.t, err)
		c.t.Cleanup(func() { _ = resp.Body.Close() })
		if resp.StatusCode != http.StatusTooManyRequests || try == 120 {
			return resp
		}
		<-time.After(time.Second)
	}
}

func (c *mirrorShell) text(method, path string) string {
	body, err := io.ReadAll(c.request(method, path, "").Body)
	assert.NoError(c.t, err)
	return string(body)
}

func (c *mirrorShell) load(revision, path string) string {
	return c.text("GET", c.repo+"/resolve/"+revision+"/"+path)
}

func (c *mirrorShell) await(condition func() bool) {
	c.t.Helper()
	require.Eventually(c.t, condition, 2*time.Minute, 50*time.Millisecond)
}

func (c *mirrorShell) awaitOutput(text string, args ...string) {
	c.t.Helper()
	c.await(func() bool { return strings.Contains(c.run(append(args, "--output", "json")...).stdout, text) })
}

// weights returns content that no other test has, and its object id.
func (c *mirrorShell) weights(size int) (content, id string) {
	content = strings.Repeat(c.repo, size/len(c.repo))
	return content, upstreamtest.ObjectID("w.bin", content)
}

// stall makes the upstream send half of some content, and the rest after resume.
func (c *mirrorShell) stall(id, content string) (resume func()) {
	resumed := make(chan struct{})
	c.hub.Handle(id, func(w http.ResponseWriter, r *http.Request) {
		w.Header().Set("Content-Length", strconv.Itoa(len(content)))
		fmt.Fprint(w, content[:len(content)/2])
		select {
		case <-resumed:
			fmt.Fprint(w, content[len(content)/2:])
		case <-r.Context().Done():
		}
	})
	return func() { close(resumed) }
}

func TestMirror(t *testing.T) {
	t.Parallel()
	hub := upstreamtest.New(t)
	node := startNode(t, "--hub-upstream", hub.URL, "--hub-allow", "org/*", "--hub-redirect-hosts", hub.CDNHost,
		"--hub-refresh", "100ms", "--hub-max-size", "2MiB", "--heartbeat-interval", "1s")
	runOnHub(t, hub, node, map[string]func(*mirrorShell){
		"streams-and-fetches-once":    (*mirrorShell).streams,
		"never-completes-bad-content": (*mirrorShell).badContent,
		"main-follows-until-rollback": (*mirrorShell).follows,
		"local-names-stay-local":      (*mirrorShell).localNames,
		"caches-rejections":           (*mirrorShell).rejections,
		"serves-a-partial-commit":     (*mirrorShell).partlyMirrored,
		"every-read-can-be-the-first": (*mirrorShell).firstReads,
		"a-branch-is-never-a-tag":     (*mirrorShell).branchIsNoTag,
		"conditions-precede-a-fetch":  (*mirrorShell).conditions,
		"main-is-dated-by-a-rollback": (*mirrorShell).dated,
		"loops-end":                   (*mirrorShell).loop,
	})
	runOnHub(t, hub, node, map[string]func(*mirrorShell){"reports-a-gated-model": (*mirrorShell).gated})
	assert.Empty(t, hub.Requests("of-the-client"))
}

func TestMirror_ALinkCarriesEachFetchedFile(t *testing.T) {
	t.Parallel()
	hub, c := upstreamtest.New(t), &mirrorShell{repo: "org/m"}
	c.t = t
	license := c.write(fileTree{"license": c.must("license", "issue", "--level", "enterprise")}) + "/license"
	west := startNode(t, "--license", license)
	c.node = startNode(t, "--license", license,
		"--hub-upstream", hub.URL, "--hub-allow", "org/*", "--hub-redirect-hosts", hub.CDNHost)
	c.environ = []string{"TIERCEL_SERVER=" + c.node}
	c.await(func() bool { return c.run("link", "add", "dr", "--endpoints", "http://"+west).status == 0 })
	files := fileTree{"a": "has a SHA-1", "w.bin": "has a SHA-256", "unused": "x"}
	commit, reader := hub.Commit(c.repo, "main", files), *c
	reader.node = west
	for _, path := range []string{"a", "w.bin"} {
		require.Equal(t, files[path], c.load(commit, path))
		c.await(func() bool { return reader.load(commit, path) == files[path] })
	}
	c.must("put", c.write(files), "/models/imported/m", "--release", commit) // an admin can still import
}

func (c *mirrorShell) streams() {
	content, id := c.weights(1 << 20)
	commit := c.hub.Commit(c.repo, "main", fileTree{"w.bin": content, "a/b/c": "small", "empty": ""})
	resume, file := c.stall(id, content), c.repo+"/resolve/main/w.bin"
	head := c.request("HEAD", file, "")
	assert.Equal(c.t, commit, head.Header.Get("X-Repo-Commit"))
	assert.EqualValues(c.t, len(content), head.ContentLength)
	assert.Regexp(c.t, `^\[{"type":"directory","path":"a/b"[^{]*$`, c.text("GET", "api/models/"+c.repo+"/tree/main/a"))
	assert.Equal(c.t, "small", c.load("main", "a/b/c")+c.load("main", "empty"))
	assert.Contains(c.t, c.load("main", "a/b"), "has no")
	whole, rest := c.request("GET", file, ""), c.request("GET", file, "bytes=20000-")
	// The stored parts have 128 KiB, and one byte of the reserve follows while the upstream stalls.
	start := make([]byte, 124<<10+1)
	_, err := io.ReadFull(whole.Body, start)
	require.NoError(c.t, err)
	areas := pusher{t: c.t, node: "http://" + c.node}.stagings()
	areas = slices.DeleteFunc(areas, func(area string) bool { return model.Destination(area) != c.dir+"/" })
	require.Len(c.t, areas, 1)
	assert.True(c.t, model.InPrivateStaging(areas[0]), "no writer can replace a verified file")
	resume()
	for from, resp := range map[int]*http.Response{len(start): whole, 20000: rest} {
		got, err := io.ReadAll(resp.Body)
		require.NoError(c.t, err)
		assert.True(c.t, content[from:] == string(got))
	}
	c.awaitOutput("upstream-main", "release", "ls", c.dir)
	c.hub.Handle(c.repo, func(w http.ResponseWriter, _ *http.Request) { w.WriteHeader(http.StatusBadGateway) })
	assert.True(c.t, content == c.load("main", "w.bin") && content == c.load(commit, "w.bin"))
	assert.Len(c.t, c.hub.Requests(id), 1)
	assert.Contains(c.t, c.text("POST", "api/models/"+c.repo+"/commit/main"), "read-only")
	c.awaitOutput("publish: main of "+c.hub.URL+" is "+commit, "audit", "--limit", "0")
	c.awaitOutput(`"anybody"`, "audit", "--kind", "change", "--action", "mirror in "+c.dir+"/; publish "+commit)
}

// conditions sends conditional requests for a file that has not been fetched yet.
func (c *mirrorShell) conditions() {
	content, id := c.weights(1 << 20)
	file := c.repo + "/resolve/" + c.hub.Commit(c.repo, "main", fileTree{"w.bin": content}) + "/w.bin"
	etag := c.request("HEAD", file, "").Header.Get("X-Linked-Etag")
	status := func(method, header, value string) int {
		req, err := http.NewRequestWithContext(c.t.Context(), method, "http://"+c.node+"/hub/"+file, nil)
		require.NoError(c.t, err)
		req.Header.Set(header, value)
		resp, err := http.DefaultClient.Do(req)
		require.NoError(c.t, err)
		defer resp.Body.Close()
		return resp.StatusCode
	}
	assert.Equal(c.t, http.StatusOK, status("HEAD", "If-Match", etag))
	assert.Equal(c.t, http.StatusOK, status("HEAD", "If-None-Match", `"other"`))
	for _, method := range []string{"HEAD", "GET"} {
		assert.Equal(c.t, http.StatusPreconditionFailed, status(method, "If-Match", `"other"`), method)
		assert.Equal(c.t, http.StatusNotModified, status(method, "If-None-Match", etag), method)
	}
	assert.Empty(c.t, c.hub.Requests(id))
}

// branchIsNoTag reads an upstream branch in each spelling. A tag of that name follows.
func (c *mirrorShell) branchIsNoTag() {
	answer := func(path, format string, args ...any) {
		c.hub.Handle(c.repo+path, func(w http.ResponseWriter, _ *http.Request) { fmt.Fprintf(w, format, args...) })
	}
	branch := c.hub.Commit(c.repo, "v2", fileTree{"f": "planted"})
	c.hub.Commit(c.repo, "main", fileTree{"f": "main"})
	c.hub.Commit(c.repo, "v3", fileTree{"f": "planted"})
	c.hub.Handle(c.repo+"/revision/refs/tags/v2", http.NotFound)
	assert.NotContains(c.t, c.load("refs%2Ftags%2Fv2", "f"), "planted")
	assert.Equal(c.t, "plantedplanted", c.load("v2", "f")+c.load("v3", "f"))
	assert.NotContains(c.t, c.load("refs%2Ftags%2Fv2", "f"), "planted")

	tag := c.hub.Commit(c.repo, "other", fileTree{"f": "genuine"})
	answer("/revision/refs/tags/v3", `{"sha":%q}`, tag)
	assert.Equal(c.t, "genuine", c.load("refs%2Ftags%2Fv3", "f"))
	answer("/revision/refs/heads/v2", `{"sha":%q}`, tag)
	assert.Equal(c.t, "genuine", c.load("refs%2Fheads%2Fv2", "f"), "the stored v2 may have been a tag")
	assert.Equal(c.t, "main", c.load("main", "f"))
	c.hub.Commit(c.repo, "latest", fileTree{"f": "a tag"})
	assert.Equal(c.t, "a tag", c.load("latest", "f"))
	answer("/refs", `{"branches":[{"name":"v2","targetCommit":%q}],"tags":[{"name":"v3","targetCommit":%q}]}`,
		branch, tag)
	var refs string
	c.await(func() bool { // the upstream's refs are left out if they are slow
		refs = c.text("GET", "api/models/"+c.repo+"/refs")
		return strings.Contains(refs, `"refs/tags/v3","targetCommit":"`+tag)
	})
	assert.Contains(c.t, refs, "refs/heads/v2")
	assert.NotContains(c.t, refs, "refs/tags/v2")
}

func (c *mirrorShell) firstReads() {
	content, id := c.weights(1000)
	tree := fileTree{"README.md": "---\nlicense: mit\n---\n", "a/w.bin": content, "model.safetensors": content}
	for i, read := range []struct{ path, want string }{
		{"", `"license":"mit"`}, {"?blobs=true", id}, {"/refs", "refs/heads/main"}, {"/refs", "refs/tags/v1"},
		{"/commits/main", "Mirror of"}, {"/auth-check", `"sha"`}, {"/tree/v1?recursive=true&expand=true", "lastCommit"},
	} {
		repo := c.repo + strconv.Itoa(i)
		c.hub.Commit(repo, "main", tree)
		c.hub.Commit(repo, "v1", tree)
		c.await(func() bool { // the card and the upstream's tags are left out if they are slow
			text := c.text("GET", "api/models/"+repo+read.path)
			assert.NotContains(c.t, text, `"error"`)
			assert.NotContains(c.t, text, model.MirrorListing)
			return strings.Contains(text, read.want)
		})
	}
	c.hub.Commit(c.repo, "main", tree)
	resp, err := http.PostForm("http://"+c.node+"/hub/api/models/"+c.repo+"/paths-info/main",
		url.Values{"paths": {"a", "a/w.bin", "b"}})
	require.NoError(c.t, err)
	defer resp.Body.Close()
	body, _ := io.ReadAll(resp.Body)
	assert.Regexp(c.t, `"directory".*`+id, string(body))
	assert.Empty(c.t, append(c.hub.Requests(id), c.hub.Requests("model.safetensors")...))
}

func (c *mirrorShell) partlyMirrored() {
	commit := c.hub.Commit(c.repo, "main", fileTree{"fetched": "1", "other": "2"})
	assert.Equal(c.t, "1", c.load("main", "fetched"))
	c.awaitOutput("fetched", "ls", c.dir)
	assert.Contains(c.t, c.must("release", "ls", c.dir), "1 of 2")
	address := c.dir + "@" + commit + "/"
	assert.Equal(c.t, "1", c.must("get", "--trust-server", address+"fetched", "-"))
	for _, args := range [][]string{
		{"get", "--trust-server", address + "other", "-"}, {"get", c.dir + "/other", "-"}, {"ls", address},
		{"get", "--trust-server", address, c.t.TempDir()},
	} {
		assert.Contains(c.t, c.run(args...).stderr, "partly mirrored", args)
	}
	assert.NotContains(c.t, c.run("get", c.dir+"/typo", "-").stderr, "partly mirrored")
	for _, args := range [][]string{{"release", "publish", c.dir, "v1"}, {"release", "tag", c.dir, commit, "v1"}} {
		assert.Contains(c.t, c.run(args...).stderr, "read-only", args)
	}
	p, duplicate := pusher{t: c.t, node: "http://" + c.node, name: "own"}, "/hub/api/models/"+c.repo+"/duplicate"
	assert.Contains(c.t, p.do(400, "POST", duplicate, `{"repository":"acme/own"}`), "partly mirrored")
	assert.Equal(c.t, "2", c.load("main", "other"))
	c.awaitOutput("other", "ls", address)
	p.do(200, "POST", duplicate, `{"repository":"acme/own"}`)
	assert.Equal(c.t, "2", p.read(200, "main", "other"))
	p.read(404, "main", model.MirrorListing)
	c.must("release", "rm", c.dir, commit)
	assert.Equal(c.t, "1", c.load("main", "fetched"))
}

func (c *mirrorShell) badContent() {
	content, id := c.weights(1 << 20)
	commit := c.hub.Commit(c.repo, "main", fileTree{"w.bin": content})
	resume, file := c.stall(id, "X"+content[1:]), c.repo+"/resolve/main/w.bin"
	responses := []*http.Response{c.request("GET", file, ""), c.request("GET", file, "bytes=0-9999")}
	resume()
	for _, resp := range responses {
		_, err := io.ReadAll(resp.Body)
		assert.ErrorIs(c.t, err, io.ErrUnexpectedEOF)
	}
	c.hub.Handle(id, nil)
	assert.Equal(c.t, 500, c.request("GET", file, "bytes=9999-").StatusCode, "a client cannot append good content")
	assert.Contains(c.t, c.run("get", "--trust-server", c.dir+"@"+commit+"/w.bin", "-").stderr, "partly")
}

func (c *mirrorShell) follows() {
	content, id := c.weights(1000)
	commit := func(revision, v string) string {
		return c.hub.Commit(c.repo, revision, fileTree{"w.bin": content, "v": v})
	}
	pin, first := commit("main", "old"), commit("main", "1")
	assert.Equal(c.t, "old", c.load(pin, "v"))
	c.awaitOutput(pin, "release", "ls", c.dir)
	assert.Equal(c.t, "1"+content, c.load("main", "v")+c.load("main", "w.bin"))
	c.awaitOutput("w.bin", "ls", c.dir)
	commit("stable", "tagged")
	assert.Equal(c.t, "tagged", c.load("stable", "v"))
	c.awaitOutput("stable", "release", "ls", c.dir)
	assert.Equal(c.t, "1", c.load("main", "v"))

	commit("main", "2")
	c.await(func() bool { return c.load("main", "v") == "2" && c.load("upstream-main", "v") == "2" })
	c.must("release", "activate", c.dir, first)
	commit("main", "3")
	checks := len(c.hub.Requests(c.repo))
	c.await(func() bool {
		return !assert.Equal(c.t, "1", c.load("main", "v")) || len(c.hub.Requests(c.repo)) > checks+2
	})
	c.must("release", "activate", c.dir, "upstream-main")
	c.await(func() bool { return c.load("main", "v") == "3" })
	assert.Len(c.t, c.hub.Requests(id), 1)
}

func (c *mirrorShell) localNames() {
	pin := c.hub.Commit(c.repo, "main", fileTree{"v": "upstream"})
	c.publish("v1", fileTree{"v": "local"})
	assert.Equal(c.t, "local", c.load("main", "v"))
	assert.Contains(c.t, c.load(pin, "v"), "no release")
	c.must("release", "rm", c.dir, "v1")
	assert.Contains(c.t, c.load("main", "v"), "no release")
	c.must("rm", c.dir+"/v")
	assert.Contains(c.t, c.load("main", "v"), "no directory")
	assert.Empty(c.t, c.hub.Requests(c.repo))
	assert.Equal(c.t, 404, c.request("GET", "api/models/unlisted/m", "").StatusCode)
	assert.Empty(c.t, c.hub.Requests("unlisted"))
}

func (c *mirrorShell) rejections() {
	content, id := c.weights(3 << 20)
	pin := c.hub.Commit(c.repo, "main", fileTree{"w.bin": content})
	code := func(path string) string { return c.request("GET", "api/models/"+path, "").Header.Get("X-Error-Code") }
	for range 3 {
		assert.Equal(c.t, "RepoNotFound", code(c.repo+"-typo"))
		assert.Equal(c.t, "RevisionNotFound", code(c.repo+"/revision/typo"))
		assert.Contains(c.t, c.load(pin, "w.bin"), "--hub-max-size")
	}
	assert.Len(c.t, c.hub.Requests(c.repo), 5)
	assert.Empty(c.t, c.hub.Requests(id))
}

func (c *mirrorShell) loop() {
	back := httputil.NewSingleHostReverseProxy(&url.URL{Scheme: "http", Host: c.node, Path: "/hub"})
	c.hub.Handle(c.repo, back.ServeHTTP)
	assert.Contains(c.t, c.load("main", "v"), "not found upstream")
	assert.Len(c.t, c.hub.Requests(c.repo), 1)
}

func (c *mirrorShell) gated() {
	content, id := c.weights(1 << 20)
	commit := c.hub.Commit(c.repo, "main", fileTree{"w.bin": content})
	c.hub.Handle(id, func(w http.ResponseWriter, _ *http.Request) { w.WriteHeader(http.StatusForbidden) })
	assert.Equal(c.t, http.StatusForbidden, c.request("GET", c.repo+"/resolve/main/w.bin", "").StatusCode)
	c.awaitOutput(c.repo+"@"+commit+"/w.bin could not be mirrored", "status")
}
