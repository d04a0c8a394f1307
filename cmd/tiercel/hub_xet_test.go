package main

import (
	"encoding/json"
	"os"
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
)

// aRecordedXetUploadIsCommitted replays the requests of hf_xet.
func aRecordedXetUploadIsCommitted(t *testing.T, p pusher) {
	const (
		recording  = "../../internal/data/xet/wire/testdata/bg4-lz4"
		xorbURL    = "/v1/xorbs/default/d379c12c82e11257317d6e5381bcb952822629a08868b6960acdff5b698d976b"
		firstChunk = "/v1/chunks/default/2e39f13c248013b27e22913ba2893a654120ed0ad8eb7ecbf3f05b9d708634fc"
	)
	xorb, err := os.ReadFile(recording + ".xorb")
	require.NoError(t, err)
	shard, err := os.ReadFile(recording + ".shard")
	require.NoError(t, err)
	zeros := strings.Repeat("\x00", 2<<20) + "end"
	begin := func(c pusher) (pusher, string) {
		var session struct{ CasURL, AccessToken string }
		require.NoError(t, json.Unmarshal([]byte(c.do(200, "GET", "xet-write-token/main", "")), &session))
		c.token = session.AccessToken
		return c, strings.TrimPrefix(session.CasURL, c.node)
	}
	p.admin.must("encoding", "set", "/models/", "--encrypt", "--compress", "--tenant", p.name)
	// The order matters. The server records chunks only for a file that it assembles, and it does not assemble one that
	// the user can already read in the current release.
	for _, push := range []struct {
		user    pusher
		offered int
	}{{p, 200}, {p.as("blind", "write,publish"), 404}} {
		user := push.user
		c, url := begin(user)
		c.do(404, "GET", url+firstChunk, "")
		c.do(400, "POST", url+xorbURL, string(xorb[:len(xorb)-1]))
		c.do(200, "POST", url+xorbURL, string(xorb))
		assert.Contains(t, c.do(200, "POST", url+"/v2/shards", string(shard)), `{"type":"result"}`)
		assert.JSONEq(t, `{"result":1}`, c.do(200, "POST", url+"/v1/shards", string(shard)))
		user.commit(200, "", largeLine("zeros", zeros))
		assert.True(t, p.read(200, "main", "zeros") == zeros)

		next, nextURL := begin(user)
		c.do(401, "GET", nextURL+firstChunk, "")
		next.do(push.offered, "GET", nextURL+firstChunk, "")
		assert.Contains(t, next.do(200, "POST", nextURL+"/v2/shards", string(shard[:100])), `"retryable":false`)
	}
}
