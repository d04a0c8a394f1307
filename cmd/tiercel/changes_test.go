package main

import (
	"fmt"
	"net/http"
	"path/filepath"
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"tiercel/httpapi/api"
)

// Each case has its own tenant on one real node.
func TestChanges_FollowTheRightsOfTheirConsumer(t *testing.T) {
	tokens := filepath.Join(t.TempDir(), "tokens")
	token := (&shell{t: t}).must("token", "create", "--file", tokens, "--name", "root", "--role", "admin", "--cluster")
	node := "http://" + startNode(t, "--auth-tokens", tokens, "--s3", "off")
	environ := []string{"TIERCEL_SERVER=" + node, "TIERCEL_TOKEN=" + strings.TrimSpace(token)}
	for name, test := range map[string]func(*testing.T, pusher){
		"listing": aChangeShowsWhatAListingDoes, "parts": aConsumerSeesOnlyWhatItMayList,
		"revocation": aRevocationEndsAWait, "removal": aRemovedFeedEndsAWait, "dates": aDateNeedsTheRightToRead,
	} {
		t.Run(name, func(t *testing.T) {
			owner := pusher{t: t, admin: &shell{t: t, environ: environ}, node: node, name: name}.
				as("owner", "read,write,delete,configure")
			assert.Contains(t, owner.do(404, "GET", changesURL, ""), "no_feed")
			owner.succeed("PUT", "/feeds", `{"prefix":"/models"}`)
			test(t, owner)
		})
	}
}

const changesURL = "/api/v1/storage/changes?prefix=/models/"

func (p pusher) changes(query string) api.Changes {
	return decoded[api.Changes](p.t, p.do(200, "GET", changesURL+query, ""))
}

// awaitChanges sends a request that waits, and returns its response later.
func (p pusher) awaitChanges() <-chan string {
	cursor := p.changes("").Cursor
	response := make(chan string, 1)
	go func() {
		defer close(response)
		text, _ := p.try("GET", "/changes?prefix=/models/&wait=1m&after="+cursor, "")
		response <- text
	}()
	return response
}

func aChangeShowsWhatAListingDoes(t *testing.T, owner pusher) {
	response := owner.awaitChanges()
	owner.succeed("PUT", "/files/models/empty", "")
	page := decoded[api.Changes](t, <-response)
	require.Len(t, page.Changes, 1)
	c := page.Changes[0]
	assert.Contains(t, owner.succeed("GET", "/files", ""), fmt.Sprintf(
		`{"path":%q,"size_bytes":%d,"tier":%d,"version":%d,"etag":%q,`,
		c.Path, *c.SizeBytes, c.Tier, c.Version, c.ETag))

	owner.succeed("POST", "/copy", `{"from":"/models/empty","to":"/models/copy"}`)
	owner.succeed("POST", "/retier", `{"path":"/models/copy","tier":3}`)
	owner.succeed("DELETE", "/files/models/copy", "")
	var got []string
	for page.More = true; page.More; {
		page = owner.changes("&limit=1&after=" + page.Cursor)
		got = append(got, page.Changes[0].Type+" "+page.Changes[0].Cause)
	}
	assert.Equal(t, []string{"put copy", "attributes tier", "delete delete"}, got)
}

func aConsumerSeesOnlyWhatItMayList(t *testing.T, owner pusher) {
	reader := owner
	reader.token = strings.TrimSpace(
		owner.admin.must("access", "token", "create", "reader", "--tenant", owner.name, "--grant", "read:/models/a"))
	response := reader.awaitChanges()
	for _, path := range []string{"/models/ab", "/models/b/x", "/models/a/x"} {
		owner.succeed("PUT", "/files"+path, "x")
	}
	page := decoded[api.Changes](t, <-response)
	require.Len(t, page.Changes, 1)
	assert.Equal(t, "/models/a/x", page.Changes[0].Path)
	reader.do(403, "GET", changesURL+"b/&after="+page.Cursor, "")
	reader.do(403, "DELETE", "/api/v1/storage/feeds?prefix=/models/", "")

	stranger := owner
	stranger.name = "stranger"
	stranger.as("reader", "read").do(410, "GET", changesURL+"&after="+page.Cursor, "")
}

func aRevocationEndsAWait(t *testing.T, owner pusher) {
	response := owner.as("reader", "read").awaitChanges()
	owner.admin.must("access", "token", "revoke", "reader", "--tenant", owner.name)
	assert.Contains(t, <-response, "unauthenticated")
}

func aRemovedFeedEndsAWait(t *testing.T, owner pusher) {
	response := owner.awaitChanges()
	owner.succeed("DELETE", "/feeds?prefix=/models/", "")
	assert.Contains(t, <-response, "cursor_expired")
}

func aDateNeedsTheRightToRead(t *testing.T, owner pusher) {
	owner.succeed("PUT", "/files/models/a", "a")
	for status, p := range map[int]pusher{412: owner, 403: owner.as("writer", "write,delete")} {
		for _, method := range []string{"PUT", "DELETE"} {
			req, err := http.NewRequestWithContext(t.Context(), method, p.node+"/api/v1/storage/files/models/a", nil)
			require.NoError(t, err)
			req.Header.Set("Authorization", "Bearer "+p.token)
			req.Header.Set("If-Unmodified-Since", "Sat, 01 Jan 2000 00:00:00 GMT")
			response, err := http.DefaultClient.Do(req)
			require.NoError(t, err)
			require.NoError(t, response.Body.Close())
			assert.Equal(t, status, response.StatusCode, method)
		}
	}
}
