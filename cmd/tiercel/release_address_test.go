package main

import (
	"crypto/sha256"
	"fmt"
	"io"
	"net/http"
	"net/http/httptest"
	"net/http/httputil"
	"net/url"
	"os"
	"path/filepath"
	"strings"
	"syscall"

	"github.com/aws/aws-sdk-go-v2/credentials"
	"github.com/aws/aws-sdk-go-v2/service/s3"
	"github.com/aws/aws-sdk-go-v2/service/s3/types"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	tiercel "tiercel/clients/go"
	"tiercel/httpapi/api"
)

// releaseBucket is the parent of a releaseShell's directory, through S3.
type releaseBucket struct {
	*releaseShell
	*s3.Client
	name *string
}

func (c *releaseShell) bucket() releaseBucket {
	return releaseBucket{c, s3.New(s3.Options{
		BaseEndpoint: new("http://" + c.s3), Region: "us-east-1", UsePathStyle: true,
		Credentials: credentials.NewStaticCredentialsProvider("tiercel", "tiercel", ""),
	}), new(strings.Split(c.dir, "/")[1])}
}

// get returns the content of a key, or the text of the error.
func (b releaseBucket) get(key string) string {
	out, err := b.GetObject(b.t.Context(), &s3.GetObjectInput{Bucket: b.name, Key: &key})
	if err != nil {
		return err.Error()
	}
	defer out.Body.Close()
	content, err := io.ReadAll(out.Body)
	require.NoError(b.t, err)
	return string(content)
}

func (b releaseBucket) copy(from, to string) error {
	_, err := b.CopyObject(b.t.Context(),
		&s3.CopyObjectInput{Bucket: b.name, Key: &to, CopySource: new(*b.name + "/" + from)})
	return err
}

func (b releaseBucket) pages(prefix, delimiter, after string) *s3.ListObjectsV2Paginator {
	return s3.NewListObjectsV2Paginator(b, &s3.ListObjectsV2Input{
		Bucket: b.name, Prefix: &prefix, Delimiter: &delimiter, StartAfter: &after, MaxKeys: new(int32(1)),
	})
}

func (b releaseBucket) list(prefix, delimiter, after string) string {
	var keys []string
	for pages := b.pages(prefix, delimiter, after); pages.HasMorePages(); {
		page, err := pages.NextPage(b.t.Context())
		require.NoError(b.t, err)
		for _, o := range page.Contents {
			keys = append(keys, *o.Key)
		}
		for _, p := range page.CommonPrefixes {
			keys = append(keys, *p.Prefix)
		}
	}
	return strings.Join(keys, " ")
}

func (c *releaseShell) s3Address() {
	t, ctx, b := c.t, c.t.Context(), c.bucket()
	id := c.publish("v1", fileTree{"a": "old", "d/x": "x", "d/y": "y", "e": "e"}).Release.ID
	c.publish("v2", fileTree{"a": "new"})
	rest, err := tiercel.New(tiercel.Options{Server: c.node})
	require.NoError(t, err)
	for _, name := range []string{"@v1/a", "@v1/planted", "@" + id[:8] + "/a", "@" + strings.Repeat("0", 40) + "/a"} {
		_, err := rest.Put(ctx, c.dir+name, tiercel.BytesSource([]byte("plain")), tiercel.PutOptions{})
		require.NoError(t, err)
	}
	assert.Equal(t, "old", b.get("llm@v1/a"))
	assert.Contains(t, b.get("llm@"+id[:8]+"/a"), "needs the full id")
	assert.Contains(t, b.get("llm@v1/planted"), "NoSuchKey")
	assert.Contains(t, b.get("llm@"+strings.Repeat("0", 40)+"/a"), "NoSuchKey")
	assert.Contains(t, b.get("llm@latest/a"), "could change")
	for query, want := range map[[3]string]string{
		{"llm@v1/", "/", ""}:         "llm@v1/a llm@v1/d/ llm@v1/e",
		{"llm@v1/d", "", ""}:         "llm@v1/d/x llm@v1/d/y",
		{"llm@v1", "", "llm@v1/d/x"}: "llm@v1/d/y llm@v1/e",
		{"llm@v1", "/", ""}:          "llm@v1/",
		{"llm@v2/", "", "llm/z"}:     "llm@v2/a",
		{"llm@v2/", "", "m"}:         "",
	} {
		assert.Equal(t, want, b.list(query[0], query[1], query[2]), query)
	}

	for _, ref := range []string{"@main", "@" + id[:9]} { // a file is not below the address of its name
		put := func(suffix string) {
			_, err := rest.Put(ctx, c.dir+ref+suffix, tiercel.BytesSource([]byte("plain")), tiercel.PutOptions{})
			require.NoError(t, err)
		}
		put(".txt")
		assert.NotZero(t, c.run("get", c.dir+ref, "-").status)
		put("")
		assert.Equal(t, "plain", c.must("get", c.dir+ref, "-"))
		c.must("cp", c.dir+ref, c.dir+ref+"_copy")
		put("/planted")
		assert.Equal(t, "plain", b.get("llm"+ref))
		assert.NotZero(t, c.run("cp", "-r", c.dir+ref, c.dir+"-copy").status)
		for _, delimiter := range []string{"", "/"} {
			assert.Equal(t, fmt.Sprintf("llm%s llm%[1]s.txt llm%[1]s_copy", ref), b.list("llm"+ref, delimiter, ""))
		}
		_, err := b.pages("llm"+ref+"/", "", "").NextPage(ctx)
		assert.Error(t, err)
	}

	require.NoError(t, b.copy("llm@v1/a", "llm@v3/a"))
	assert.Contains(t, c.run("release", "publish", c.dir, "v3").stderr, "would hide")
	assert.Contains(t, c.run("release", "tag", c.dir, "v1", "v3").stderr, "would hide")
	assert.Equal(t, "old", b.get("llm@v3/a"))
	c.must("release", "tag", c.dir, "v1", "stable")
	assert.Equal(t, "old", b.get("llm@stable/a"))
	assert.ErrorContains(t, b.copy("llm@v3/a", "llm@v2/a"), "read-only")
	deleted, err := b.DeleteObjects(ctx, &s3.DeleteObjectsInput{
		Bucket: b.name, Delete: &types.Delete{Objects: []types.ObjectIdentifier{{Key: new("llm@v2/a")}}},
	})
	require.NoError(t, err)
	assert.Len(t, deleted.Errors, 1)
	assert.Equal(t, "new", b.get("llm/a"))

	pages := b.pages("llm@v1/", "", "")
	_, err = pages.NextPage(ctx)
	require.NoError(t, err)
	c.must("release", "rm", c.dir, "v1")
	_, err = pages.NextPage(ctx)
	assert.ErrorContains(t, err, "deleted or replaced")
	assert.Equal(t, "old", b.get("llm@"+id+"/a"))
}

func (c *releaseShell) address() {
	old, dir := fileTree{"a": "old", "d/x": "x"}, c.t.TempDir()
	id := c.publish("step=1", old).Release.ID
	c.publish("v2", fileTree{"a": "new"})
	at := c.dir + "@step=1"
	c.must("get", "tiercel:/"+at, dir)
	assert.Equal(c.t, old, c.read(dir))
	assert.Equal(c.t, at+"/a\n"+at+"/d/\n", c.must("ls", at))
	assert.Equal(c.t, "new", c.must("get", c.dir+"@latest/a", "-"))
	assert.Contains(c.t, c.run("put", dir, at).stderr, "read-only")
	c.must("put", dir, c.dir+"@plain")
	assert.Equal(c.t, "old", c.must("get", c.dir+"@plain/a", "-"))
	for ref, cached := range map[string]bool{id: true, "v2": false, "latest": false, id + "&receipt": false} {
		resp, err := http.Get("http://" + c.node + "/api/v1/storage/files" + c.dir + "/a?release=" + ref)
		require.NoError(c.t, err)
		resp.Body.Close()
		assert.Equal(c.t, cached, strings.Contains(resp.Header.Get("Cache-Control"), "immutable"), ref)
	}

	c.must("put", dir, c.dir+"2")
	c.must("put", dir, c.dir+"2@"+id)
	assert.Contains(c.t, c.run("release", "publish", c.dir+"2", "first").stderr, "would hide")
}

func (c *releaseShell) checksFirst() {
	c.publish("v1", fileTree{"a": "1"})
	source := c.write(fileTree{"a": "22"})
	server := c.through(func(r *http.Request) bool {
		return assert.Contains(c.t, r.URL.Path, "/releases")
	})
	put := func(args ...string) string {
		return c.run(append([]string{"put", source, c.dir, "--server", server, "--release"}, args...)...).stderr
	}
	assert.Contains(c.t, put("a b"), "the name of a release")
	assert.Contains(c.t, put("v1"), "exists")
	assert.Contains(c.t, put("v2", "--if-current", ""), "precondition_failed")
	require.NoError(c.t, syscall.Mkfifo(filepath.Join(source, "odd"), 0o600))
	assert.Contains(c.t, put("v2"), "pipe")
	for _, to := range []string{"missing", "."} {
		require.NoError(c.t, os.Remove(filepath.Join(source, "odd")))
		require.NoError(c.t, os.Symlink(to, filepath.Join(source, "odd")))
		assert.Contains(c.t, put("v2", "--follow"), "odd: ")
	}
}

func (c *releaseShell) failedPublish() {
	files := fileTree{"a": "1"}
	server := c.through(func(r *http.Request) bool { return r.Method+r.URL.Path != "POST/api/v1/storage/releases" })
	failure := c.run("put", c.write(files), c.dir, "--release", "v1", "--server", server).stderr
	_, command, found := strings.Cut(strings.ReplaceAll(failure, "'", ""), "with: tiercel ")
	require.True(c.t, found, failure)
	c.must(strings.Fields(command)[:8]...)
	assert.Equal(c.t, files, c.fetch("v1"))
}

// lying returns the address of a proxy that replaces texts, given in pairs, in queries, bodies and stated hashes.
func (c *releaseShell) lying(inRequests, inResponses []string) string {
	rewrite := func(body *io.ReadCloser, pairs []string) int64 {
		text, _ := io.ReadAll(*body)
		_ = (*body).Close()
		changed := strings.NewReplacer(pairs...).Replace(string(text))
		*body = io.NopCloser(strings.NewReader(changed))
		return int64(len(changed))
	}
	s := httptest.NewServer(&httputil.ReverseProxy{
		Rewrite: func(r *httputil.ProxyRequest) {
			r.SetURL(&url.URL{Scheme: "http", Host: c.node})
			r.Out.URL.RawQuery = strings.NewReplacer(inRequests...).Replace(r.Out.URL.RawQuery)
			if r.Out.Body != nil {
				r.Out.ContentLength = rewrite(&r.Out.Body, inRequests)
			}
		},
		ModifyResponse: func(r *http.Response) error {
			const hash = api.HeaderSHA256
			r.Header.Set(hash, strings.NewReplacer(inResponses...).Replace("=" + r.Header.Get(hash))[1:])
			rewrite(&r.Body, inResponses)
			return nil
		},
	})
	c.t.Cleanup(s.Close)
	return s.URL
}

func (c *releaseShell) verifiesID() {
	t, good, evil := c.t, withCRC("good"), withCRC("evil")
	hash := func(content string) string { return fmt.Sprintf("%x", sha256.Sum256([]byte(content))) }
	files := fileTree{"d/w": good, "d/empty": "", "other": "x"}
	id := c.publish("v1", files).Release.ID
	other := c.publish("v2", fileTree{"d/w": evil}).Release.ID
	swap := []string{id, other, id[:8], other[:8]}
	for lie, server := range map[string]string{
		"content":             c.lying(nil, []string{good, evil}),
		"content and header":  c.lying(nil, []string{good, evil, "=" + hash(good), "=" + hash(evil)}),
		"content and listing": c.lying(nil, []string{good, evil, hash(good), hash(evil)}),
		"another release":     c.lying(swap, nil),
		"the same, disguised": c.lying(swap, []string{other, id}),
	} {
		for _, args := range [][]string{
			{c.dir, "--release", id}, {c.dir, "--release", id[:8]}, {c.dir + "/d", "--release", id},
			{c.dir + "/d/w", "--release", id}, {c.dir + "@" + id}, {c.dir + "@" + id + "/d/w"},
		} {
			dir := t.TempDir()
			out := c.run(append(append([]string{"get", "--server", server}, args...), dir)...)
			assert.Regexp(t, "release states|do not have the id|cannot be verified", out.stderr, "%s: %s", lie, args)
			require.NoError(t, os.RemoveAll(filepath.Join(dir, ".tiercel-release.part")))
			assert.Empty(t, c.read(dir), "%s: %s", lie, args)
		}
		assert.Empty(t, c.run("get", c.dir+"@"+id+"/d/w", "-", "--server", server).stdout, lie)
		assert.NotZero(t, c.run("get", c.dir+"@"+id, c.write(fileTree{"d/w": evil}), "--server", server).status, lie)
	}
	assert.Equal(t, files, c.fetch(id))
	assert.Equal(t, good, c.must("get", c.dir+"@"+id+"/d/w", "-", "--server", c.lying(nil, nil)))
	assert.NotZero(t, c.run("get", c.dir+"@v1/d/w", "-", "--server", c.lying(nil, []string{good, evil})).status)

	dir := c.write(fileTree{"d/w": good,
		fmt.Sprintf(".tiercel-release.part/%.8x/d/w", sha256.Sum256([]byte(id+c.dir+"/"))): evil})
	c.must("get", c.dir+"@"+id, dir)
	assert.Equal(t, files, c.read(dir), "a leftover does not replace an intact file")

	upstream := strings.Repeat("a", 40)
	c.publish(upstream, files)
	c.must("put", dir, c.dir+"-plain@"+id)
	for _, source := range []string{c.dir + "@" + upstream, c.dir + "-plain@" + id} {
		assert.Contains(t, c.run("get", source+"/d/w", "-").stderr, "--trust-server")
		assert.Equal(t, good, c.must("get", source+"/d/w", "-", "--trust-server"))
	}
}
