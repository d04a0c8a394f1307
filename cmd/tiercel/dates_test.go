package main

import (
	"encoding/json"
	"io"
	"net/http"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/aws/aws-sdk-go-v2/service/s3"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"tiercel/httpapi/api"
	"tiercel/httpapi/request"
)

// datedShell reads the file "w" of a directory that is also a repository of the hub.
type datedShell struct{ releaseShell }

// datedReply is a response with its content and its two dates.
type datedReply struct {
	status                 int
	content, date, written string
}

// send makes a request. header has names and values in turn.
func (c *datedShell) send(method, url, body string, header ...string) datedReply {
	req, err := http.NewRequestWithContext(c.t.Context(), method, url, strings.NewReader(body))
	require.NoError(c.t, err)
	for i := 0; i < len(header); i += 2 {
		req.Header.Set(header[i], header[i+1])
	}
	resp, err := http.DefaultClient.Do(req)
	require.NoError(c.t, err)
	defer resp.Body.Close()
	content, err := io.ReadAll(resp.Body)
	require.NoError(c.t, err)
	h := resp.Header
	return datedReply{resp.StatusCode, string(content), h.Get("Last-Modified"), h.Get("X-Storage-Written-At")}
}

func (c *datedShell) apiURL(path string) string { return "http://" + c.node + request.BasePath + path }

func (c *datedShell) call(method, path, body string) string {
	reply := c.send(method, c.apiURL(path), body, "Content-Type", "application/json")
	require.Less(c.t, reply.status, 300, reply.content)
	return reply.content
}

// put writes a file, and returns its version.
func (c *datedShell) put(path, content string) string {
	var receipt struct{ Version json.Number }
	require.NoError(c.t, json.Unmarshal([]byte(c.call("PUT", "/files"+path, content)), &receipt))
	return receipt.Version.String()
}

// routes returns the URLs of the file by their protocols, and its S3 key or "". An empty ref means the plain file.
func (c *datedShell) routes(ref string) (urls map[string]string, key string) {
	repo := strings.TrimPrefix(c.dir, "/models/")
	urls = map[string]string{"rest": c.apiURL("/files" + c.dir + "/w")}
	if ref == "" {
		key = repo + "/w"
		link := decoded[api.ShareLink](c.t, c.call("POST", "/share-links", `{"path":"`+c.dir+`/w"}`))
		urls["share"] = "http://" + c.node + link.URL
	} else {
		urls["rest"] += "?release=" + ref
		revision := strings.Replace(ref, "latest", "main", 1)
		urls["hub"] = "http://" + c.node + "/hub/" + repo + "/resolve/" + revision + "/w"
		if ref == "latest" { // it is no S3 address
			return urls, ""
		}
		key = repo + "@" + ref + "/w"
	}
	b := c.bucket()
	signed, err := s3.NewPresignClient(b.Client).PresignGetObject(c.t.Context(),
		&s3.GetObjectInput{Bucket: b.name, Key: &key})
	require.NoError(c.t, err)
	urls["s3"] = signed.URL
	return urls, key
}

// showsChange checks all date conditions on all routes, after a change has replaced the content "bad!" with "good".
func (c *datedShell) showsChange(ref string, change func()) {
	t := c.t
	urls, key := c.routes(ref)
	seen := map[string]string{}
	for route, url := range urls {
		reply := c.send("GET", url, "")
		require.Equal(t, "bad!", reply.content, route)
		seen[route] = reply.date
	}
	change()
	for route, url := range urls {
		old := seen[route]
		assert.Equal(t, "good", c.send("GET", url, "", "If-Modified-Since", old).content, route)
		assert.Equal(t, "good", c.send("GET", url, "", "If-Range", old, "Range", "bytes=2-").content, route)
		assert.Equal(t, 412, c.send("GET", url, "", "If-Unmodified-Since", old).status, route)
		if route != "s3" { // its URL is signed for GET
			assert.Equal(t, 200, c.send("HEAD", url, "", "If-Modified-Since", old).status, route)
		}
		seen[route] = c.confirmedDate(url)
		assert.True(t, c.parse(seen[route]).After(c.parse(old)), "%s: %s, and then %s", route, old, seen[route])
		assert.False(t, c.parse(seen[route]).After(time.Now()), route)
		assert.Equal(t, "od", c.send("GET", url, "", "If-Range", seen[route], "Range", "bytes=2-").content, route)
	}
	if key != "" {
		c.agreesInS3(key, c.parse(seen["s3"]))
	}
	if ref == "" {
		before := c.parse(seen["rest"]).Add(-time.Second).Format(http.TimeFormat)
		assert.Equal(t, 412, c.send("PUT", urls["rest"], "x", "If-Unmodified-Since", before).status)
		assert.Less(t, c.send("DELETE", urls["rest"], "", "If-Unmodified-Since", seen["rest"]).status, 300)
	}
}

// confirmedDate waits until a URL answers its own date with 304. That takes a moment after changes in one second.
func (c *datedShell) confirmedDate(url string) (date string) {
	require.Eventually(c.t, func() bool {
		date = c.send("GET", url, "").date
		return c.send("GET", url, "", "If-Modified-Since", date).status == http.StatusNotModified
	}, time.Minute, 100*time.Millisecond, "%s never confirms its date", url)
	return date
}

func (c *datedShell) parse(date string) time.Time {
	at, err := http.ParseTime(date)
	require.NoError(c.t, err)
	return at
}

// agreesInS3 checks that the listing and the conditions of a copy use the date of a key.
func (c *datedShell) agreesInS3(key string, date time.Time) {
	b := c.bucket()
	page, err := b.pages(key, "", "").NextPage(c.t.Context())
	require.NoError(c.t, err)
	// A listing does not show the advanced date of a name that has changed twice in a second.
	assert.WithinRange(c.t, *page.Contents[0].LastModified, date.Add(-2*time.Second), date)
	in := &s3.CopyObjectInput{
		Bucket: b.name, Key: new("copies/" + strings.ReplaceAll(key, "@", "-")), CopySource: new(*b.name + "/" + key),
		CopySourceIfModifiedSince: &date,
	}
	_, err = b.CopyObject(c.t.Context(), in)
	assert.ErrorContains(c.t, err, "PreconditionFailed")
	in.CopySourceIfModifiedSince = new(date.Add(-time.Second))
	_, err = b.CopyObject(c.t.Context(), in)
	assert.NoError(c.t, err)
}

// pathChange returns a test in which "good" is written first, at the path and next to it, and then "bad!" replaces it.
func pathChange(versioned bool, change func(c *datedShell, badVersion string)) func(*datedShell) {
	return func(c *datedShell) {
		if versioned {
			c.must("versioning", "enable", c.dir)
		}
		c.put(c.dir+"-old/w", "good")
		c.put(c.dir+"/w", "good")
		bad := c.put(c.dir+"/w", "bad!")
		c.showsChange("", func() { change(c, bad) })
	}
}

// refChange returns a test in which all refs but "good" mean the release "bad", until some commands change one.
func refChange(ref string, commands ...string) func(*datedShell) {
	return func(c *datedShell) {
		id := c.publish("good", fileTree{"w": "good"}).Release.ID
		c.publish("bad", fileTree{"w": "bad!"})
		c.must("release", "tag", c.dir, "bad", "prod")
		c.must("release", "branch", c.dir, "bad", "dev")
		fixed := map[string]string{}
		for _, unchanged := range []string{id, "good"} {
			urls, _ := c.routes(unchanged)
			for _, url := range urls {
				fixed[url] = c.send("GET", url, "").date
			}
		}
		c.showsChange(ref, func() {
			for _, command := range commands {
				c.must(strings.Fields(strings.Replace("release "+command, "DIR", c.dir, 1))...)
			}
		})
		for url, date := range fixed {
			assert.Equal(c.t, 304, c.send("GET", url, "", "If-Modified-Since", date).status, url)
		}
	}
}

func TestDates_ShowEveryChangeOnEveryRoute(t *testing.T) {
	t.Parallel()
	ready := startNodeWith(t, "--s3", "127.0.0.1:0")
	transfer := func(route, suffix string) func(*datedShell, string) {
		return func(c *datedShell, _ string) {
			c.call("POST", route, `{"from":"`+c.dir+"-old/"+suffix+`","to":"`+c.dir+"/"+suffix+`","overwrite":true}`)
		}
	}
	var all sync.WaitGroup
	for name, test := range map[string]func(*datedShell){
		"put":    pathChange(false, func(c *datedShell, _ string) { c.put(c.dir+"/w", "good") }),
		"move":   pathChange(false, transfer("/move", "w")),
		"rename": pathChange(false, transfer("/move", "")),
		"copy":   pathChange(false, transfer("/copy", "w")),
		"delete-and-move": pathChange(false, func(c *datedShell, _ string) {
			c.call("DELETE", "/files"+c.dir+"/w", "")
			transfer("/move", "w")(c, "")
		}),
		"delete-version": pathChange(true, func(c *datedShell, bad string) {
			c.call("DELETE", "/files"+c.dir+"/w?version="+bad, "")
		}),
		"activate-plain": refChange("", "activate DIR good"),
		"activate":       refChange("latest", "activate DIR good"),
		"move-tag":       refChange("prod", "tag DIR good prod --move"),
		"move-branch":    refChange("dev", "unbranch DIR dev", "branch DIR good dev"),
		"reuse-name": refChange("bad",
			"activate DIR good", "untag DIR prod", "unbranch DIR dev", "rm DIR bad", "publish DIR bad"),
	} {
		all.Go(func() {
			t.Run(name, func(t *testing.T) {
				sh := shell{t: t, environ: []string{"TIERCEL_SERVER=" + ready["http"]}}
				test(&datedShell{releaseShell{sh, ready["http"], "/models/org/" + name, ready["s3"]}})
			})
		})
	}
	all.Wait()
}

func TestDates_AHeadStillHasTheTimeOfTheListing(t *testing.T) {
	t.Parallel()
	c := &datedShell{releaseShell{shell: shell{t: t}, node: startNode(t)}}
	c.put("/a", "1")
	c.put("/b", "2")
	c.call("POST", "/move", `{"from":"/a","to":"/b","overwrite":true}`) // its date is later than that of "2"
	listed := decoded[struct {
		Files []struct {
			At time.Time `json:"modified_at"`
		}
	}](t, c.call("GET", "/files?prefix=/b", ""))
	assert.Equal(t, listed.Files[0].At.UTC().Format(http.TimeFormat), c.send("HEAD", c.apiURL("/files/b"), "").written)
}

// dated checks that a mirrored main shows a rollback to a commit that was fetched earlier.
func (c *mirrorShell) dated() {
	good := c.hub.Commit(c.repo, "main", fileTree{"w": "good"})
	assert.Equal(c.t, "good", c.load("main", "w"))
	c.awaitOutput(good, "release", "ls", c.dir)
	c.hub.Commit(c.repo, "main", fileTree{"w": "bad!"})
	d := &datedShell{c.releaseShell}
	url := "http://" + c.node + "/hub/" + c.repo + "/resolve/main/w"
	var bad datedReply
	c.await(func() bool {
		bad = d.send("GET", url, "")
		return bad.content == "bad!" && bad.date != ""
	})
	c.must("release", "activate", c.dir, good)
	assert.Equal(c.t, "good", d.send("GET", url, "", "If-Modified-Since", bad.date).content)
	assert.True(c.t, d.parse(d.confirmedDate(url)).After(d.parse(bad.date)))
}
