package live_test

import (
	"io"
	"net/http"
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"tiercel/actors/runtime/live"
)

func TestInbound_AClientIsToldOfThePortForClients(t *testing.T) {
	t.Parallel()
	node := start(t, live.Config{Node: "n-1", RPC: "127.0.0.1:0", HTTP: "http://127.0.0.1:8880"})
	for _, body := range []string{"", strings.Repeat("x", 300_000)} {
		req, err := http.NewRequest(http.MethodPut, "http://"+node.Address()+"/api/v1/storage/files/x",
			strings.NewReader(body))
		require.NoError(t, err)
		resp, err := http.DefaultClient.Do(req)
		require.NoError(t, err)
		answer, err := io.ReadAll(resp.Body)
		require.NoError(t, err)
		assert.Equal(t, http.StatusMisdirectedRequest, resp.StatusCode)
		assert.JSONEq(t,
			`{"error":{"code":"invalid_argument","message":"this is the port for nodes; use http://127.0.0.1:8880"}}`,
			string(answer))
	}
}
