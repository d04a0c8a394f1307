package upstream

import (
	"fmt"
	"io"
	"net/http"
	"net/netip"
	"net/url"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"tiercel/cluster/mirroring"
	"tiercel/cluster/model"
	"tiercel/internal/data/upstream/upstreamtest"
)

var repo = mirroring.Repo{Kind: "models", Name: "o/n"}

func clientOf(t *testing.T, hub *upstreamtest.Hub, redirectHosts ...string) Client {
	token := filepath.Join(t.TempDir(), "token")
	require.NoError(t, os.WriteFile(token, []byte("secret\n"), 0o600))
	u, err := ParseURL(hub.URL + "/")
	require.NoError(t, err)
	return New(Config{URL: u, TokenFile: token, RedirectHosts: redirectHosts})
}

// fetch commits one file, and downloads and verifies it.
func fetch(t *testing.T, hub *upstreamtest.Hub, c Client, path string) error {
	commit := hub.Commit("o/n", "main", map[string]string{path: "hello\n"})
	files, err := c.Files(t.Context(), repo, commit, 1)
	require.NoError(t, err)
	content, verifier := c.Open(t.Context(), repo, commit, files[0], 0), files[0].NewVerifier()
	defer content.Close()
	if _, err = io.Copy(verifier, content); err == nil {
		_, err = verifier.Verify()
	}
	return err
}

func TestDownload_VerifiesBothHashesAndKeepsTheTokenOnTheUpstream(t *testing.T) {
	hub := upstreamtest.New(t)
	c := clientOf(t, hub, hub.CDNHost)
	require.NoError(t, fetch(t, hub, c, "d/a b#?%.txt"))
	require.NoError(t, fetch(t, hub, c, "a.bin"))
	assert.Equal(t, []string{ // the hashes are those of git hash-object and sha256sum
		"/api/resolve-cache/objects/ce013625030ba8dba906f756967f9e9ca394464a [] [Bearer secret]",
		"/objects/5891b5b522d5df086d0ff0b110fbd9d21bb4fc7163af34d08286a2e846f6be03 [] []",
	}, hub.Requests("/objects/"))
	hub.Handle("/objects/", func(w http.ResponseWriter, _ *http.Request) { fmt.Fprint(w, "HELLO\n") })
	assert.Equal(t, ReasonMismatch, model.ReasonOf(fetch(t, hub, c, "a.txt")))
	assert.Equal(t, ReasonMismatch, model.ReasonOf(fetch(t, hub, c, "a.bin")))
}

func TestDownload_ResumesAfterABrokenConnection(t *testing.T) {
	hub := upstreamtest.New(t)
	hub.Handle("/objects/", func(w http.ResponseWriter, _ *http.Request) {
		hub.Handle("/objects/", nil)
		w.Header().Set("Content-Length", "6")
		fmt.Fprint(w, "he")
	})
	require.NoError(t, fetch(t, hub, clientOf(t, hub, hub.CDNHost), "a.bin"))
	assert.Contains(t, hub.Requests("/objects/")[1], "bytes=2-")
}

func TestRedirects_DoNotReachInternalAddresses(t *testing.T) {
	hub := upstreamtest.New(t)
	c := clientOf(t, hub)
	c.http.Transport.(*transport).trusted.Proxy = func(r *http.Request) (*url.URL, error) {
		if r.URL.Host == "proxied.example" {
			return url.Parse(hub.URL)
		}
		return nil, nil
	}
	byName := strings.Replace(hub.CDNHost, "127.0.0.1", "localhost", 1)
	for _, host := range []string{hub.CDNHost, byName, "proxied.example"} {
		hub.Handle("/resolve/", http.RedirectHandler("http://"+host+"/private", http.StatusFound).ServeHTTP)
		assert.ErrorContains(t, fetch(t, hub, c, "a"), "--hub-redirect-hosts", host)
	}
	assert.Empty(t, hub.Requests("/private"))

	hub.Handle("/resolve/", nil)
	hub.Handle("/objects/", http.RedirectHandler(hub.URL+"/private", http.StatusFound).ServeHTTP)
	assert.Error(t, fetch(t, hub, clientOf(t, hub, hub.CDNHost), "a.bin"))
	assert.Empty(t, hub.Requests("/private"), "a CDN cannot direct requests at the upstream")

	for address := range strings.FieldsSeq(`0.0.0.0 10.0.0.1 169.254.169.254 100.100.100.200 :: ::1 ::ffff:10.0.0.1
		fd00:ec2::254 fe80::1%eth0 64:ff9b::a00:1 2002:a00:1::`) {
		assert.False(t, isPublic(netip.MustParseAddr(address)), address)
	}
	assert.True(t, isPublic(netip.MustParseAddr("18.2.3.4")) && isPublic(netip.MustParseAddr("2600:9000::1")))
}

func TestFiles_RejectsHostileListings(t *testing.T) {
	hub := upstreamtest.New(t)
	c := clientOf(t, hub)
	list := func(next string, entries ...string) error {
		hub.Handle("/tree/", func(w http.ResponseWriter, _ *http.Request) {
			if next != "" {
				w.Header().Set("Link", "<"+next+`>; rel="next"`)
			}
			fmt.Fprint(w, "["+strings.Join(entries, ",")+"]")
		})
		_, err := c.Files(t.Context(), repo, "c", 3)
		return err
	}
	file := func(path string, size int64) string {
		return fmt.Sprintf(`{"type":"file","path":%q,"size":%d,"oid":"%040d"}`, path, size, 0)
	}
	require.NoError(t, list("", file("a", 0), file("a-b/c", 1)))
	long := strings.Repeat("a", 999)
	for _, path := range []string{"", "../a", "/a", "a/", "a//b", `..\a`, "a\n", ".git/x", ".@/a", long} {
		assert.ErrorContains(t, list("", file(path, 1)), "cannot be a file", path)
	}
	assert.ErrorContains(t, list("", file("a", -1)), "has -1 bytes")
	assert.ErrorContains(t, list("", file("a", 1<<62)), "bytes")
	assert.ErrorContains(t, list("", `{"type":"file","path":"a","oid":"../../x"}`), "no valid hash")
	assert.ErrorContains(t, list("", file("a", 1), file("a", 2)), "twice")
	assert.ErrorContains(t, list("", file("a", 1), file("a-", 1), file("a/b", 1)), "twice")
	assert.ErrorContains(t, list("", file("a", 1), file("b", 1), file("c", 1), file("d", 1)), "more than 3")
	assert.ErrorContains(t, list("?endless"), "more than 3")
	assert.ErrorContains(t, list("http://"+hub.CDNHost+"/x"), "next page")
}

func TestFiles_RequestsAllPagesFromAProxyThatKeepsTheLinksOfItsHub(t *testing.T) {
	hub := upstreamtest.New(t)
	list := func(lastCursor string) ([]File, error) {
		hub.Handle("/tree/", func(w http.ResponseWriter, r *http.Request) {
			cursor := r.URL.Query().Get("cursor")
			if cursor != lastCursor {
				w.Header().Set("Link", "<https://hub.invalid"+r.URL.Path+`?cursor=2>; rel="next"`)
			}
			fmt.Fprintf(w, `[{"type":"file","path":"a%s","oid":"%040d"}]`, cursor, 0)
		})
		return clientOf(t, hub).Files(t.Context(), repo, "c", 100)
	}
	files, err := list("2")
	require.NoError(t, err)
	assert.Len(t, files, 2)
	_, err = list("never")
	assert.ErrorContains(t, err, "repeats a page")
}

func TestFiles_RejectsAnIncompleteListing(t *testing.T) {
	hub := upstreamtest.New(t)
	c := clientOf(t, hub)
	hub.Handle("/revision/", func(w http.ResponseWriter, _ *http.Request) {
		fmt.Fprint(w, `{"siblings":[{"rfilename":"a"},{"rfilename":"d/b"}]}`)
	})
	_, err := c.Files(t.Context(), repo, hub.Commit("o/n", "main", map[string]string{"a": "", "d/b": ""}), 100)
	require.NoError(t, err)
	_, err = c.Files(t.Context(), repo, hub.Commit("o/n", "main", map[string]string{"a": ""}), 100)
	assert.ErrorContains(t, err, "lists 1 of 2 files")
}
