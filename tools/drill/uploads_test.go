package drill

import (
	"bytes"
	"crypto/rand"
	"crypto/sha256"
	"encoding/json"
	"fmt"
	"io"
	"net/http"
	"net/http/httptest"
	"net/http/httputil"
	"net/url"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	goclient "tiercel/clients/go"
	"tiercel/cluster/model"
	"tiercel/httpapi/api"
	"tiercel/tools/procs"
)

// upload begins an upload of the example file, with one part.
func (w *contract) upload() []string {
	var u api.Upload
	require.NoError(w.t, json.Unmarshal(w.must("POST", "/uploads?path=/models/example.bin", ""), &u))
	w.must("PUT", "/uploads/"+u.UploadID+"?part=1", "hello")
	return []string{"up0123456789abcdef0123456789abcdef-131", u.UploadID}
}

// uploader uses a cluster by plain requests, the Go client and the command line.
type uploader struct {
	*contract
	client *goclient.Client
}

func TestUploads(t *testing.T) {
	c := cluster(t, 3)
	run := func(name string, test func(*uploader)) {
		t.Run(name, func(t *testing.T) { test(newUploader(t, c)) })
	}
	run("only-the-described-file-is-made", (*uploader).completion)
	run("tiers-conditions-tenants-quotas", (*uploader).rules)
	run("a-repeated-batch-stores-nothing", (*uploader).repeatedBatch)
	run("a-changed-source-is-never-mixed", (*uploader).changedSource)
	run("put-resumes-after-kill-9", (*uploader).killed)
}

func newUploader(t *testing.T, c *procs.Cluster) *uploader {
	return &uploader{asAdmin(t, c), connect(t, c.Access(), "", c.Nodes[0].Server())}
}

func textSource(text string) goclient.Source { return goclient.BytesSource([]byte(text)) }

func (w *uploader) open() []api.Upload {
	var list api.UploadList
	require.NoError(w.t, json.Unmarshal(w.must("GET", "/uploads", ""), &list))
	return list.Uploads
}

func (w *uploader) completion() {
	u, err := w.client.BeginUpload(w.t.Context(), "/a", "", goclient.PutOptions{})
	require.NoError(w.t, err)
	at := "/uploads/" + u.ID()
	refuses := func(body, want string) {
		status, answer := w.do("POST", at+"/complete", "{"+body+"}")
		require.Equal(w.t, 409, status, "a wrong completion: %s: %s", body, answer)
		assert.Contains(w.t, string(answer), want)
	}
	whole := `"path":"/a","size_bytes":5`
	w.must("PUT", at+"?part=3", "too")
	w.must("PUT", at+"?part=1", "he")
	refuses(whole, "part 2 has not arrived")
	w.base = w.c.Nodes[1].Server()
	w.must("PUT", at+"?part=2", "LLO")
	crc, sha := `,"checksum_crc32c":"mnG7TA=="`, fmt.Sprintf(`,"sha256":"%x"`, sha256.Sum256([]byte("hello")))
	refuses(whole+crc, "their checksum_crc32c")
	refuses(whole+sha, "their sha256")
	refuses(`"path":"/a","size_bytes":4`, "their size_bytes")
	refuses(`"path":"/b","size_bytes":5`, "begun for another path") // the caller may have no grant on it
	w.must("PUT", at+"?part=2", "llo")
	var first, again api.Receipt
	require.NoError(w.t, json.Unmarshal(w.must("POST", at+"/complete", "{"+whole+crc+sha+"}"), &first))
	w.base = w.c.Nodes[2].Server()
	require.NoError(w.t, json.Unmarshal(w.must("POST", at+"/complete", "{"+whole+crc+sha+"}"), &again))
	assert.Equal(w.t, first.Version, again.Version)
	assert.Equal(w.t, "hello", string(w.must("GET", "/files/a", "")))
	refuses(`"path":"/a","size_bytes":8`, "their size_bytes")
	assert.Equal(w.t, model.CodeNotFound, model.CodeOf(u.PutPart(w.t.Context(), 4, textSource("late"))))
	w.must("PUT", "/files/a", "hello")
	status, _ := w.do("POST", at+"/complete", "{"+whole+"}")
	assert.Equal(w.t, 404, status, "the file of another write is no proof")
}

func (w *uploader) rules() {
	t, ctx, client := w.t, w.t.Context(), connect(w.t, w.c.Access(), "small", w.base)
	old, err := client.Put(ctx, "/vectors/a", textSource("old"), goclient.PutOptions{IfNoneMatch: "*"})
	require.NoError(t, err)
	require.NotEqual(t, 1, old.Tier.Achieved, "the path has a different tier")
	begin := func(o goclient.PutOptions) *goclient.Upload {
		u, err := client.BeginUpload(ctx, "/vectors/a", "key", o)
		require.NoError(t, err)
		return u
	}
	u := begin(goclient.PutOptions{IfNoneMatch: "*"})
	require.NoError(t, u.PutPart(ctx, 1, textSource("new")))
	_, err = u.Complete(ctx, 1)
	require.Equal(t, model.CodePreconditionFailed, model.CodeOf(err), "the condition of a completion")
	status, _ := w.do("DELETE", "/uploads/"+u.ID(), "")
	assert.Equal(t, 404, status, "the upload of another tenant")
	u = begin(goclient.PutOptions{IfMatch: old.ETag})
	parts, size := u.Stored()
	assert.EqualValues(t, 3, size)
	receipt, err := u.Complete(ctx, parts)
	require.NoError(t, err)
	assert.Equal(t, old.Tier.Achieved, receipt.Tier.Achieved)
	_, err = client.Put(ctx, "/vectors/a", textSource("stale"), goclient.PutOptions{IfMatch: old.ETag})
	assert.Equal(t, model.CodePreconditionFailed, model.CodeOf(err))

	u = begin(goclient.PutOptions{Tier: model.TierCritical})
	require.NoError(t, u.PutPart(ctx, 1, textSource(strings.Repeat("x", 600))))
	w.must("POST", "/quotas", `{"tenant":"small","limit_bytes":1000}`)
	assert.Equal(t, model.CodeQuotaExceeded, model.CodeOf(u.PutPart(ctx, 2, textSource(strings.Repeat("x", 600)))))
	assert.Contains(t, w.run("uploads", "--tenant", "small"), u.ID())
	w.run("uploads", "abort", u.ID(), "--tenant", "small")
	_, err = client.Put(ctx, "/vectors/b", textSource(strings.Repeat("x", 600)), goclient.PutOptions{})
	assert.NoError(t, err, "an abort frees the parts")
}

func (w *uploader) repeatedBatch() {
	post := func() (versions []uint64) {
		header := http.Header{"Content-Type": {"application/x-ndjson"}, "Idempotency-Key": {"batch"}}
		body := `{"path":"/b/1","data_base64":"eA=="}` + "\n" + `{"path":"/b/2","data_base64":"eA=="}`
		var answer api.BatchAnswer
		require.True(w.t, procs.Until(procs.Timeout, func() bool {
			return w.c.Do(w.c.Nodes[0], "POST", "/batch", header, body, &answer) == nil && answer.Stored == 2
		}), "%+v", answer)
		return []uint64{answer.Items[0].Receipt.Version, answer.Items[1].Receipt.Version}
	}
	first := post()
	w.must("PUT", "/files/b/1", "newer")
	assert.Equal(w.t, first, post())
	assert.Equal(w.t, "newer", string(w.must("GET", "/files/b/1", "")), "a repeated batch undid a write")
}

func (w *uploader) run(args ...string) string {
	return tiercel(w.t, w.c.Nodes[0], append(args, "--server", w.base, "--timeout", "3m")...)
}

// front returns the URL of a proxy for a node. It answers 403 if pass refuses a request, and sent returns the numbers
// of the parts that have passed since its last call.
func (w *uploader) front(pass func(*http.Request) bool) (address string, sent func() []string) {
	node, err := url.Parse(w.base)
	require.NoError(w.t, err)
	proxy := httputil.NewSingleHostReverseProxy(node)
	proxy.Transport = w.via
	var mu sync.Mutex
	var parts []string
	s := httptest.NewServer(http.HandlerFunc(func(out http.ResponseWriter, r *http.Request) {
		if strings.Contains(r.URL.Path, "/cluster/") || !pass(r) { // clients must not learn a way around it
			out.WriteHeader(http.StatusForbidden)
			return
		}
		mu.Lock()
		parts = append(parts, r.URL.Query()["part"]...)
		mu.Unlock()
		proxy.ServeHTTP(out, r)
	}))
	w.t.Cleanup(s.Close)
	return s.URL, func() (numbers []string) {
		mu.Lock()
		defer mu.Unlock()
		numbers, parts = slices.Compact(slices.Sorted(slices.Values(parts))), nil
		return numbers
	}
}

func (w *uploader) changedSource() {
	t := w.t
	f, err := os.Create(filepath.Join(t.TempDir(), "f"))
	require.NoError(t, err)
	defer f.Close()
	address, sent := w.front(func(r *http.Request) bool { return !strings.HasSuffix(r.URL.Path, "/complete") })
	try := func(content string, modified int64) []string {
		require.NoError(t, os.WriteFile(f.Name(), []byte(content), 0o600))
		require.NoError(t, os.Chtimes(f.Name(), time.Time{}, time.Unix(modified, 0)))
		client := connect(t, w.c.Access(), "", address)
		_, err := client.UploadFile(t.Context(), "/changed", f, goclient.PutOptions{})
		require.Error(t, err)
		require.Len(t, w.open(), 1)
		return sent()
	}
	assert.Len(t, try("one", 1), 1)
	assert.Empty(t, try("one", 1))
	assert.Len(t, try("two", 1), 1, "other content at the same time")
	assert.Len(t, try("two", 2), 1, "another time")
	touch := func(int64) { assert.NoError(t, os.Chtimes(f.Name(), time.Time{}, time.Unix(3, 0))) }
	_, err = w.client.UploadFile(t.Context(), "/changed", f, goclient.PutOptions{Progress: touch})
	assert.ErrorIs(t, err, goclient.ErrFileChanged)
	assert.Empty(t, w.open())
}

func (w *uploader) killed() {
	t, dir, large := w.t, w.t.TempDir(), make([]byte, 33<<20)
	rand.Read(large)
	require.NoError(t, os.WriteFile(filepath.Join(dir, "large.pdf"), large, 0o700))
	for i := range 300 {
		require.NoError(t, os.WriteFile(filepath.Join(dir, fmt.Sprint(i, ".json")), large[:i], 0o600))
	}
	master := masterOf(t, w.c)
	w.base = master.Server()
	address, _ := w.front(func(r *http.Request) bool {
		if r.URL.Query().Get("part") == "3" {
			io.Copy(io.Discard, r.Body)
			<-r.Context().Done()
		}
		return r.Context().Err() == nil
	})
	put := master.Command("put", dir, "/models/d", "--server", address, "--timeout", "3m",
		"--no-spread") // all parts must pass the proxy
	require.NoError(t, put.Start())
	t.Cleanup(func() { _ = put.Process.Kill() }) // it has ended, unless the test has failed
	require.True(t, procs.Until(procs.Timeout, func() bool {
		open, listing := w.open(), w.must("GET", "/files?prefix=/models/d/", "")
		return len(open) == 1 && open[0].SizeBytes == 32<<20 && bytes.Count(listing, []byte(".json")) == 300
	}))
	require.NoError(t, put.Process.Kill())
	require.Error(t, put.Wait())
	master.Kill()
	other := masterOf(t, w.c)
	require.NoError(t, master.Start())
	require.NoError(t, master.WaitReady(procs.Timeout))

	var sent func() []string
	w.base = other.Server()
	w.base, sent = w.front(func(*http.Request) bool { return true })
	assert.Regexp(t, `stored 1 file, .* 300 unchanged`, w.run("put", dir, "/models/d", "--no-spread"))
	assert.Equal(t, []string{"3"}, sent(), "parts of the second run")
	assert.Empty(t, w.open())
	assert.Contains(t, w.run("put", dir, "/models/d"), "301 unchanged")

	w.base = master.Server()
	back := t.TempDir()
	w.run("get", "/models/d", back)
	for name, kind := range map[string]string{"large.pdf": "application/pdf", "299.json": "application/json"} {
		describe := func(dir string) string {
			info, err := os.Stat(filepath.Join(dir, name))
			require.NoError(t, err)
			content, err := os.ReadFile(filepath.Join(dir, name))
			require.NoError(t, err)
			return fmt.Sprint(info.Mode(), info.ModTime(), sha256.Sum256(content))
		}
		assert.Equal(t, describe(dir), describe(back))
		info, err := w.client.Head(t.Context(), "/models/d/"+name)
		require.NoError(t, err)
		assert.Equal(t, kind, info.ContentType)
	}
}
