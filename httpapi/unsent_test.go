package httpapi

import (
	"net"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	"github.com/valyala/fasthttp"

	"tiercel/httpapi/fixtures"
	"tiercel/httpapi/pipeline"
)

func TestAdmission_AResponseHoldsMemoryUntilItIsRead(t *testing.T) {
	body := make([]byte, 32<<20) // more than the buffers of a socket
	w := inMemory(t, Config{BatchMemory: 64 << 20})
	ln, err := net.Listen("tcp", "127.0.0.1:0")
	require.NoError(t, err)
	w.dial = func() (net.Conn, error) { return net.Dial("tcp", ln.Addr().String()) }
	go w.server.ServeProtocol(ln, "other", otherProtocol(func(ctx *fasthttp.RequestCtx, r pipeline.Request) {
		if string(ctx.Path()) == "/signed" {
			assert.NoError(t, r.Admit(pipeline.Caller{Who: fixtures.Tokens["acme-rw"], Tenant: "acme"}))
		}
		ctx.Response.SetBodyRaw(body)
	}))
	get := func(target string) string { return withToken("GET", target, "") + "\r\n" }
	isFree := func() bool { return w.server.env.Batches.Held.Load() == 0 }
	assert.Equal(t, 413, w.raw(get("/anonymous")).status, "it exceeds the memory for anonymous requests")

	unread, br := w.send(get("/signed"), false)
	_, err = br.Peek(1)
	require.NoError(t, err)
	assert.Equal(t, 429, w.raw(get("/signed")).status, "an unread response is free")
	require.NoError(t, unread.Close())
	require.Eventually(t, isFree, longEnough, time.Millisecond, "after a disconnect")

	_, br = w.send(get("/signed"), false)
	assert.Len(t, readReply(t, br, "GET").body, len(body))
	require.Eventually(t, isFree, longEnough, time.Millisecond, "while the connection stays open")
}
