package main

import (
	"encoding/binary"
	"encoding/json"
	"io/fs"
	"net/http"
	"net/http/httptest"
	"net/http/httputil"
	"net/url"
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	tiercel "tiercel/clients/go"
	"tiercel/cmd/tiercel/internal/cli"
	"tiercel/cmd/tiercel/internal/transfer"
)

// startNode runs a real node in this process, and returns its address.
func startNode(t *testing.T, flags ...string) string { return startNodeWith(t, flags...)["http"] }

// startNodeWith returns the fields of the line that the node prints when it is ready.
func startNodeWith(t *testing.T, flags ...string) map[string]string {
	var stdout, stderr lockedBuffer
	a, dir, ended := &cli.App{Stdout: &stdout, Stderr: &stderr}, filepath.Join(t.TempDir(), "data"), make(chan int)
	go func() {
		ended <- a.Run(t.Context(), rootCommand(),
			append([]string{"server", "--data-dir", dir, "--http", "127.0.0.1:0", "--rpc", "127.0.0.1:0"}, flags...))
	}()
	t.Cleanup(func() { <-ended })
	require.Eventually(t, func() bool { return strings.Contains(stdout.String(), "\n") }, 3*time.Minute,
		10*time.Millisecond)
	fields := map[string]string{}
	for field := range strings.FieldsSeq(stdout.String()) {
		name, value, _ := strings.Cut(field, "=")
		fields[name] = value
	}
	return fields
}

// releaseShell works on one directory of a real node.
type releaseShell struct {
	shell
	node, dir, s3 string
}

// through returns the address of a proxy that rejects a request unless allow returns true.
func (c *releaseShell) through(allow func(*http.Request) bool) string {
	proxy := httputil.NewSingleHostReverseProxy(&url.URL{Scheme: "http", Host: c.node})
	s := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if allow(r) {
			proxy.ServeHTTP(w, r)
		} else {
			w.WriteHeader(http.StatusForbidden)
		}
	}))
	c.t.Cleanup(s.Close)
	return s.URL
}

// fileTree has the contents of files by their relative paths.
type fileTree map[string]string

func (c *releaseShell) write(files fileTree) string {
	dir := c.t.TempDir()
	for name, content := range files {
		require.NoError(c.t, os.MkdirAll(filepath.Dir(filepath.Join(dir, name)), 0o777))
		require.NoError(c.t, os.WriteFile(filepath.Join(dir, name), []byte(content), 0o666))
	}
	return dir
}

func (c *releaseShell) read(dir string) fileTree {
	files := fileTree{}
	require.NoError(c.t, fs.WalkDir(os.DirFS(dir), ".", func(name string, e fs.DirEntry, err error) error {
		if err != nil || e.IsDir() {
			return err
		}
		content, err := os.ReadFile(filepath.Join(dir, name))
		files[name] = string(content)
		return err
	}))
	return files
}

func (c *releaseShell) publish(name string, files fileTree) (sum transfer.Summary) {
	out := c.must("put", c.write(files), c.dir, "--release", name, "--output", "json")
	require.NoError(c.t, json.Unmarshal([]byte(out), &sum))
	return sum
}

func (c *releaseShell) fetch(name string) fileTree {
	dir := c.t.TempDir()
	c.must("get", c.dir, dir, "--release", name)
	return c.read(dir)
}

func TestRelease(t *testing.T) {
	ready := startNodeWith(t, "--s3", "127.0.0.1:0")
	node := ready["http"]
	for name, test := range map[string]func(*releaseShell){
		"s3-reads-an-address":              (*releaseShell).s3Address,
		"commands-read-an-address":         (*releaseShell).address,
		"put-checks-before-it-uploads":     (*releaseShell).checksFirst,
		"a-failed-publish-keeps-the-files": (*releaseShell).failedPublish,
		"get-verifies-the-id":              (*releaseShell).verifiesID,
		"concurrent-puts-stay-correct":     (*releaseShell).concurrentPuts,
		"put-publishes-on-a-branch":        (*releaseShell).putOnBranch,
		"only-changed-files-are-sent":      (*releaseShell).onlyChanged,
		"a-failed-put-leaves-nothing":      (*releaseShell).failedPut,
		"a-download-outlives-its-release":  (*releaseShell).outlives,
		"a-local-directory-is-never-a-mix": (*releaseShell).neverAMix,
		"a-first-release-deletes-no-files": (*releaseShell).firstRelease,
		"python-shares-a-local-directory":  (*releaseShell).pythonState,
		"commands-manage-releases":         (*releaseShell).manage,
	} {
		t.Run(name, func(t *testing.T) {
			test(&releaseShell{
				shell{t: t, environ: []string{"TIERCEL_SERVER=" + node}}, node, "/" + name + "/llm", ready["s3"],
			})
		})
	}
}

// withCRC appends the CRC-32C of content. All results have the same CRC-32C.
func withCRC(content string) string {
	return string(binary.LittleEndian.AppendUint32([]byte(content), tiercel.UpdateChecksum(0, []byte(content))))
}

func (c *releaseShell) onlyChanged() {
	first := fileTree{"same": "same", "d/chunk": withCRC("one")}
	second := fileTree{"same": "same", "d/chunk": withCRC("two"), "new": ""}
	id := c.publish("first", first).Release.ID
	assert.Contains(c.t, c.must("put", c.write(first), c.dir, "--release", "first"), "\nid: "+id+"\n")
	collision := c.run("put", c.write(fileTree{"same": "same", "d/chunk": withCRC("two")}), c.dir, "--release", "first")
	assert.Contains(c.t, collision.stderr, "exists with other content")
	sum := c.publish("second", second)
	assert.Equal(c.t, []any{int64(2), int64(1), "first"}, []any{sum.Files, sum.Unchanged, sum.ReusedFrom})
	assert.Equal(c.t, first, c.fetch("first"))
	assert.Equal(c.t, second, c.fetch("latest"))

	c.stdin = "stored without a hash"
	c.must("put", "-", c.dir+"/piped")
	c.must("release", "publish", c.dir, "third")
	assert.Zero(c.t, c.publish("fourth", fileTree{"piped": c.stdin}).Files)
}

func (c *releaseShell) failedPut() {
	source := c.write(fileTree{"small": "x", "large": strings.Repeat("x", 33<<20)})
	server := c.through(func(r *http.Request) bool { return !strings.HasSuffix(r.URL.Path, "/complete") })
	out := c.run("put", source, c.dir, "--release", "a", "--jobs", "1", "--server", server)
	assert.NotZero(c.t, out.status)
	assert.Contains(c.t, out.stderr, "was not published")
	assert.Empty(c.t, c.must("ls", "-r", strings.TrimSuffix(c.dir, "llm")))
	assert.Contains(c.t, c.must("uploads"), "no uploads")

	require.NoError(c.t, os.Symlink("small", filepath.Join(source, "link")))
	assert.Contains(c.t, c.run("put", source, c.dir, "--release", "a").stderr, "--follow")
}

func (c *releaseShell) outlives() {
	old := fileTree{"a": "old", "b": "old"}
	c.publish("old", old)
	next, dir := c.write(fileTree{"a": "new", "b": "new"}), c.t.TempDir()
	replace := sync.OnceFunc(func() {
		assert.Zero(c.t, c.run("put", next, c.dir, "--release", "new").status)
		assert.Zero(c.t, c.run("release", "rm", c.dir, "old").status)
	})
	c.must("get", c.dir, dir, "--release", "latest", "--server", c.through(func(r *http.Request) bool {
		if strings.HasSuffix(r.URL.Path, "/llm/b") {
			replace()
		}
		return true
	}))
	assert.Equal(c.t, old, c.read(dir))
	assert.Contains(c.t, c.run("ls", c.dir, "--release", "old").stderr, "not_found")
}

func (c *releaseShell) neverAMix() {
	old, next := fileTree{"a": "old", "b": "old", "c/d": "old"}, fileTree{"a": "new", "b": "new", "c": "new"}
	c.publish("next", next)
	dir := c.write(old)
	assert.Contains(c.t, c.run("get", c.dir, dir, "--release", "next").stderr, "--delete")
	assert.Equal(c.t, old, c.read(dir))

	failing := c.through(func(r *http.Request) bool { return !strings.HasSuffix(r.URL.Path, "/llm/b") })
	assert.NotZero(c.t, c.run("get", c.dir, dir, "--release", "next", "--delete", "--server", failing).status)
	assert.Subset(c.t, c.read(dir), old)

	assert.Contains(c.t, c.must("get", c.dir, dir, "--release", "next", "--delete"), "fetched 1 file,")
	assert.Equal(c.t, next, c.read(dir))
}

func (c *releaseShell) firstRelease() {
	files, parent := fileTree{"a": "1"}, strings.TrimSuffix(c.dir, "llm")
	source := c.write(files) + "/"
	c.must("put", source, c.dir)
	assert.Contains(c.t, c.run("put", source, parent, "--release", "v1").stderr, "such as "+c.dir+"/a")
	assert.Equal(c.t, c.dir+"/a\n", c.must("ls", "-r", parent))
	c.publish("v1", files)
}

func (c *releaseShell) pythonState() {
	downloaded := fileTree{"a": "1", ".tiercel/files": "{}", ".tiercel/lock": ""}
	c.publish("one", downloaded)
	assert.Equal(c.t, fileTree{"a": "1"}, c.fetch("one"))
	dir := c.write(downloaded)
	c.must("get", c.dir, dir, "--release", "one")
	assert.Equal(c.t, downloaded, c.read(dir))
	c.publish("two", fileTree{"a": "2"})
	c.must("get", c.dir, dir, "--release", "two")
	assert.Equal(c.t, fileTree{"a": "2", ".tiercel/files": "{}", ".tiercel/lock": ""}, c.read(dir))
}

func (c *releaseShell) manage() {
	c.publish("one", fileTree{"a": "1", "b": "1"})
	c.must("put", c.write(fileTree{"a": "22", "c": "2"}), c.dir+".tmp")
	assert.Contains(c.t, c.must("mv", c.dir+".tmp/", c.dir+".next/"), "moved 2 files")
	publish := []string{"release", "publish", c.dir, "two", "--from", c.dir + ".next"}
	assert.Contains(c.t, c.run(append(publish, "--if-current", "")...).stderr, "precondition_failed")
	assert.Contains(c.t, c.run(append(publish, "--expect-files", "3")...).stderr, "precondition_failed")
	c.must(append(publish, "--if-current", "one", "--expect-files", "2")...)
	assert.Equal(c.t, "CHANGE SIZE PATH\nchanged 2 B a\nremoved 1 B b\nadded 1 B c",
		lines(c.must("release", "diff", c.dir, "one")))
	c.must("release", "activate", c.dir, "one")
	c.must("release", "keep", c.dir, "two")
	assert.Regexp(c.t, `\ntwo .* keep .*\none .* current .*\n`, c.must("release", "ls", c.dir))
	assert.Equal(c.t, c.dir+"/a\n"+c.dir+"/c\n", c.must("ls", c.dir, "--release", "two"))
	assert.Equal(c.t, "22", c.must("get", c.dir+"/a", "-", "--release", "two"))
	assert.Contains(c.t, c.must("__complete", "release", "rm", c.dir, ""), "two\t2 files")
	assert.Equal(c.t, cli.ExitUsage, c.run("ls", c.dir, "--release", "").status)
	id := regexp.MustCompile(`[0-9a-f]{40}`).FindString(c.must("release", "ls", c.dir, "--output", "json"))
	assert.Contains(c.t, c.must("release", "rm", c.dir, id), "deleted two")
}
