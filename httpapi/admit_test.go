package httpapi

import (
	"bufio"
	"bytes"
	"context"
	"fmt"
	"io"
	"net"
	"net/http"
	"os"
	"strings"
	"sync/atomic"
	"testing"
	"testing/iotest"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	"github.com/valyala/fasthttp"

	"tiercel/cluster/model"
	"tiercel/httpapi/admission"
	"tiercel/httpapi/fixtures"
	"tiercel/httpapi/pipeline"
	"tiercel/httpapi/request"
	"tiercel/messages"
)

const probe = "GET /healthz HTTP/1.1\r\nHost: h\r\n\r\n"

func withToken(method, target, token string) string {
	return fmt.Sprintf("%s %s HTTP/1.1\r\nHost: h\r\nAuthorization: Bearer %s\r\n", method, target, token)
}

// stall sends a request with half of its body, and waits until it is in flight.
func (w *world) stall(head string) (net.Conn, *bufio.Reader) {
	w.t.Helper()
	before := w.server.env.InFlight.Load()
	c, br := w.send(head+"Content-Length: 20000\r\n\r\n"+strings.Repeat("a", 10_000), false)
	require.Eventually(w.t, func() bool { return w.server.env.InFlight.Load() > before }, longEnough, time.Millisecond)
	return c, br
}

// readsBodies makes the gateway read every body, and returns a channel with one element for each that has begun.
func (w *world) readsBodies() <-chan struct{} {
	begun := make(chan struct{}, 100)
	w.gw.onPut = func(_ context.Context, req *model.PutRequest) (*messages.PutReply, error) {
		begun <- struct{}{}
		content, err := io.ReadAll(req.Body)
		if err != nil {
			return nil, err
		}
		return w.gw.store(req, content)
	}
	return begun
}

func TestAdmission_AFullUploadQueueRejectsBeforeTheBody(t *testing.T) {
	w := overTCP(t, Config{Tokens: fixtures.Tokens, ExpectPut: func(owner string, _ int64) error {
		assert.Regexp(t, "^acme\x00.", owner, "a principal of the tenant")
		return model.Errorf(model.CodeOverloaded, "admit upload", "full")
	}})
	r, _ := w.exchange("PUT "+request.FilesPrefix+"a HTTP/1.1\r\nHost: t\r\nAuthorization: Bearer acme-rw\r\n"+
		"Expect: 100-continue\r\nContent-Length: 9000000\r\n\r\n", true)
	wantError(t, r, 429, "overloaded")
	assert.NotEmpty(t, r.header.Get("Retry-After"))
}

func TestAdmission_OverloadClosesTheConnectionOfALargeUpload(t *testing.T) {
	w := overTCP(t, Config{Tokens: fixtures.Tokens, Overloaded: func(owner string) bool { return owner == "acme" }})
	for i, c := range []struct {
		token  string
		size   int
		closed bool
	}{{"acme-rw", 1 << 20, true}, {"acme-rw", 100 << 10, false}, {"umbrella", 1 << 20, false}} {
		_, replies := w.send(fmt.Sprintf("%sContent-Length: %d\r\n\r\n%s",
			withToken("PUT", fmt.Sprint(request.FilesPrefix, i), c.token), c.size, pattern(c.size)), false)
		r, err := http.ReadResponse(replies, nil)
		require.NoError(t, err)
		assert.Equal(t, 201, r.StatusCode, "%+v", c)
		assert.Equal(t, c.closed, r.Close, "%+v", c)
		require.NoError(t, r.Body.Close())
	}
}

func TestAdmission_ABusyTenantLeavesRoomForOthers(t *testing.T) {
	w := overTCP(t, Config{Tokens: fixtures.Tokens, MaxRequests: 8, MaxConnectionsPerIP: 2})
	begun := w.readsBodies()
	for range 6 {
		w.stall(withToken("PUT", request.FilesPrefix+"a", "acme-rw"))
		<-begun
	}
	wantError(t, w.get("/a", "Authorization: Bearer acme-rw"), 429, "overloaded")
	assert.Equal(t, 1.0, fixtures.ValueOf(w.server.env.Meters.Rejected.WithLabelValues("tenant_requests")))
	w.put("/a", []byte("x"), "Authorization: Bearer umbrella")
	for _, owner := range []string{"b", "c"} { // the last slots
		require.NoError(t, new(admission.Session).Admit(w.server.env.Gate, admission.Claim{Owner: owner}, nil))
	}
	assert.Equal(t, 200, w.raw(withToken("GET", request.BasePath+"/whoami", "all-admin")+"\r\n").status, "an admin")
	for _, admin := range []string{"all-admin", "acme-admin"} { // 404: the handler runs, and finds no access table
		assert.Equal(t, 404, w.raw(withToken("DELETE", request.BasePath+"/tokens/leaked", admin)+"\r\n").status, admin)
	}
	assert.Equal(t, 200, w.raw(probe).status)
	assert.Equal(t, int64(6), w.server.env.InFlight.Load(), "no upload was evicted")
}

func TestAdmission_AStalledTransferYieldsItsSlot(t *testing.T) {
	for _, method := range []string{"PUT", "GET"} {
		w := overTCP(t, Config{Tokens: fixtures.Tokens, MaxRequests: 1})
		w.put("/big", pattern(20<<20), "Authorization: Bearer acme-rw")
		head := withToken(method, request.FilesPrefix+"big", "acme-rw")
		var stalled *bufio.Reader
		if method == "PUT" {
			begun := w.readsBodies()
			_, stalled = w.stall(head)
			<-begun
		} else {
			_, stalled = w.send(head+"\r\n", false)
			_, err := stalled.ReadByte()
			require.NoError(t, err)
		}
		require.Eventually(t, func() bool {
			return w.get("/none", "Authorization: Bearer all-admin", "X-Tenant-ID: acme").status == 404
		}, longEnough, time.Millisecond, method)
		rest, _ := io.ReadAll(stalled)
		assert.Less(t, len(rest), 20<<20)
		assert.Equal(t, 1.0, fixtures.ValueOf(w.server.env.Meters.Rejected.WithLabelValues("preempted")))
	}
}

type closeCounter struct {
	io.Reader
	closed int
}

func (c *closeCounter) Close() error {
	c.closed++
	return nil
}

func TestProtocol_ResponsesShareTheBuffersOfREST(t *testing.T) {
	w, content := inMemory(t, Config{}), pattern(3<<20)
	ln, err := net.Listen("tcp", "127.0.0.1:0")
	require.NoError(t, err)
	w.dial = func() (net.Conn, error) { return net.Dial("tcp", ln.Addr().String()) }
	var largest atomic.Int64
	go w.server.ServeProtocol(ln, "other", otherProtocol(func(ctx *fasthttp.RequestCtx, r pipeline.Request) {
		length := ctx.QueryArgs().GetUintOrZero("length")
		broken := &closeCounter{Reader: iotest.ErrReader(io.ErrClosedPipe)}
		assert.ErrorIs(t, r.Send(broken, int64(length+1)), io.ErrClosedPipe)
		assert.Equal(t, 1, broken.closed)
		from := bytes.NewReader(content[:length])
		assert.NoError(t, r.Send(io.NopCloser(from), int64(length)))
		largest.Store(int64(length - from.Len()))
	}))
	for _, c := range []struct{ streams, length, ahead int }{
		{0, 0, 0}, {0, 100, 100}, {0, 3 << 20, request.PieceBytes},
		{request.MaxLargePieces, 3 << 20, request.CrowdedPieceBytes},
	} {
		w.server.env.Streams.Store(int64(c.streams))
		got := w.raw(withToken("GET", fmt.Sprint("/?length=", c.length), "") + "\r\n")
		assert.True(t, bytes.Equal(content[:c.length], got.body))
		assert.EqualValues(t, c.ahead, largest.Load())
		require.Eventually(t, func() bool { return w.server.env.Streams.Load() == int64(c.streams) }, longEnough,
			time.Millisecond)
	}
}

func TestAdmission_AStreamedResponseKeepsItsSlot(t *testing.T) {
	w := overTCP(t, Config{MaxRequests: 1})
	w.stored("/big", pattern(20<<20))
	c, br := w.send("GET "+request.FilesPrefix+"big HTTP/1.1\r\nHost: h\r\n\r\n", false)
	_, err := br.ReadByte()
	require.NoError(t, err)
	wantError(t, w.get("/none"), 429, "overloaded")
	c.Close()
	assert.Eventually(t, func() bool { return w.get("/none").status == 404 }, longEnough, time.Millisecond)
}

func TestAdmission_AnUnfinishedBodyDoesNotKeepTheSlotOfADownload(t *testing.T) {
	w := overTCP(t, Config{MaxRequests: 1})
	w.stored("/f", pattern(100_000))
	_, br := w.send("GET "+request.FilesPrefix+"f HTTP/1.1\r\nHost: h\r\nContent-Length: 20000\r\n\r\n"+
		strings.Repeat("a", 10_000), false)
	assert.Len(t, readReply(t, br, "GET").body, 100_000)
	assert.Eventually(t, func() bool { return w.get("/none").status == 404 }, longEnough, time.Millisecond)
}

func TestAdmission_IdleConnectionsMakeRoomForNewOnes(t *testing.T) {
	for _, cfg := range []Config{{MaxConnections: 2}, {MaxConnectionsPerIP: 2}} {
		w := overTCP(t, cfg)
		_, oldest := w.send("", false)
		w.send("", false)
		assert.Equal(t, 200, w.raw(probe).status)
		assert.Equal(t, 1.0, fixtures.ValueOf(w.server.env.Meters.EvictedConnections))
		_, err := oldest.ReadByte()
		assert.Equal(t, io.EOF, err)
	}
}

func TestAdmission_BusyConnectionsAreNotEvicted(t *testing.T) {
	w := overTCP(t, Config{MaxConnections: 1})
	begun := w.readsBodies()
	c, br := w.stall(withToken("PUT", request.FilesPrefix+"a", ""))
	<-begun
	r, closed := w.exchange(probe, true)
	wantError(t, r, 429, "overloaded")
	assert.Equal(t, "1", r.header.Get("Retry-After"))
	assert.True(t, closed)
	assert.Equal(t, 1.0, fixtures.ValueOf(w.server.env.Meters.RefusedConnections.WithLabelValues("total")))
	_, err := c.Write(make([]byte, 10_000))
	require.NoError(t, err)
	assert.Equal(t, 201, readReply(t, br, "PUT").status)
}

// signedProtocol serves a protocol in which /signed is authenticated, with check. It reads every body.
func signedProtocol(t *testing.T, cfg Config, check func(time.Time) error) (*world, <-chan error) {
	w, ended := inMemory(t, cfg), make(chan error, 100)
	ln, err := net.Listen("tcp", "127.0.0.1:0")
	require.NoError(t, err)
	w.dial = func() (net.Conn, error) { return net.Dial("tcp", ln.Addr().String()) }
	go w.server.ServeProtocol(ln, "other", otherProtocol(func(ctx *fasthttp.RequestCtx, r pipeline.Request) {
		var err error
		early := r.Context()
		if string(ctx.Path()) == "/signed" {
			err = r.Admit(pipeline.Caller{Who: fixtures.Tokens["acme-rw"], Tenant: "acme", Check: check})
		}
		if err == nil {
			err = r.Reserve(int64(ctx.QueryArgs().GetUintOrZero("reserve")))
		}
		if err == nil {
			_, err = io.Copy(io.Discard, r.Body())
		}
		ended <- early.Err()
		if err != nil {
			otherProtocol(nil).Reject(&ctx.Response, "", err)
		}
	}))
	return w, ended
}

func TestAdmission_AnonymousRequestsHaveASmallShareOfTheirOwn(t *testing.T) {
	w, _ := signedProtocol(t, Config{MaxRequests: 64, BatchMemory: 8 << 20}, nil)
	status := func(target string) int { return w.raw(withToken("PUT", target, "") + "\r\n").status }
	assert.Equal(t, []int{429, 200}, []int{status("/form?reserve=2000000"), status("/signed?reserve=2000000")})
	for range 6 {
		w.stall(withToken("POST", "/form", ""))
	}
	assert.Eventually(t, func() bool { return w.server.connections() == 6 }, longEnough, time.Millisecond)
	assert.Equal(t, []int{429, 200}, []int{status("/form"), status("/signed")})
	assert.Zero(t, w.server.env.Batches.Held.Load())
}

// revocable is Tokens until it is revoked.
type revocable struct{ revoked, panics atomic.Bool }

func (r *revocable) Identify(secret string, now time.Time) (*model.Principal, error) {
	if r.panics.Swap(false) {
		panic("a bug")
	}
	if r.revoked.Load() {
		secret = ""
	}
	return fixtures.Tokens.Identify(secret, now)
}

func TestRevocation_EndsAnUpload(t *testing.T) {
	tokens := new(revocable)
	w := overTCP(t, Config{Tokens: tokens, RecheckInterval: 500 * time.Millisecond})
	begun := w.readsBodies()
	c, br := w.stall(withToken("PUT", request.FilesPrefix+"a", "acme-rw"))
	<-begun
	tokens.revoked.Store(true)
	require.NoError(t, c.SetReadDeadline(time.Now().Add(longEnough)))
	r, err := nextReply(br, "PUT")
	require.NoError(t, err, "the upload continues")
	wantError(t, r, 401, "unauthenticated")
	assert.True(t, r.last)
	assert.Empty(t, w.gw.puts)
}

func TestRevocation_EndsADownloadThatIsNotRead(t *testing.T) {
	tokens := new(revocable)
	w := overTCP(t, Config{Tokens: tokens, RecheckInterval: 5 * time.Millisecond})
	w.stored("/big", pattern(20<<20))
	_, br := w.send(withToken("GET", request.FilesPrefix+"big", "all-ro")+"\r\n", false)
	_, err := br.Peek(1)
	require.NoError(t, err)
	tokens.revoked.Store(true)
	require.Eventually(t, func() bool { return w.server.env.InFlight.Load() == 0 }, longEnough, time.Millisecond)
	err = readReply(t, br, "GET").err
	assert.Error(t, err)
	assert.NotErrorIs(t, err, os.ErrDeadlineExceeded)
}

func TestRevocation_APanicEndsOnlyItsOwnRequest(t *testing.T) {
	tokens := new(revocable)
	w := overTCP(t, Config{Tokens: tokens, RecheckInterval: 5 * time.Millisecond})
	w.stored("/big", pattern(20<<20))
	for range 2 {
		_, br := w.send(withToken("GET", request.FilesPrefix+"big", "all-ro")+"\r\n", false)
		_, err := br.Peek(1)
		require.NoError(t, err)
	}
	tokens.panics.Store(true)
	require.Eventually(t, func() bool { return w.server.env.InFlight.Load() == 1 }, longEnough, time.Millisecond)
	tokens.revoked.Store(true)
	require.Eventually(t, func() bool { return w.server.env.InFlight.Load() == 0 }, longEnough, time.Millisecond)
}

// stuckLinks serves a call until its context is canceled, and reports why it has ended.
type stuckLinks struct {
	Links
	begun chan struct{}
	ended chan error
}

func (l stuckLinks) Serve(ctx context.Context, _ *messages.LinkCall) (*messages.LinkAnswer, error) {
	close(l.begun)
	<-ctx.Done()
	l.ended <- ctx.Err()
	return nil, ctx.Err()
}

func TestRevocation_EndsACallOfALink(t *testing.T) {
	tokens, links := new(revocable), stuckLinks{begun: make(chan struct{}), ended: make(chan error, 1)}
	w := overTCP(t, Config{
		Tokens: tokens, Links: links, RecheckInterval: 5 * time.Millisecond, RequestTimeout: 30 * time.Second,
	})
	call := framed(&messages.LinkCall{Ref: &messages.LinkRef{Name: "dr", Tenant: "acme"}})
	head := withToken("POST", request.BasePath+"/cluster/link-calls", "all-link")
	w.send(fmt.Sprintf("%sContent-Length: %d\r\n\r\n%s", head, len(call), call), false)
	<-links.begun
	tokens.revoked.Store(true)
	require.ErrorIs(t, <-links.ended, context.Canceled, "the call outlives its token")
	require.Eventually(t, func() bool {
		return w.server.env.InFlight.Load() == 0 && w.server.env.Batches.Held.Load() == 0
	}, longEnough, time.Millisecond, "slot and memory are given back")
}

func TestRevocation_EndsBodyAndContextOfAnotherProtocol(t *testing.T) {
	revoked := func(time.Time) error { return io.EOF }
	w, ended := signedProtocol(t, Config{RecheckInterval: 500 * time.Millisecond}, revoked)
	_, br := w.send(withToken("PUT", "/signed", "")+"Transfer-Encoding: chunked\r\n\r\n", false)
	assert.Equal(t, "unauthenticated", string(readReply(t, br, "PUT").body))
	assert.ErrorIs(t, <-ended, context.Canceled)
}

func TestHost_ANodeWithoutTokensRejectsUnknownNames(t *testing.T) {
	get := func(w *world, target, host string) reply {
		return w.raw("GET " + target + " HTTP/1.1\r\nHost: " + host + "\r\nAuthorization: Bearer all-admin\r\n\r\n")
	}
	cfg := Config{Hosts: admission.Hosts{"node.example"}}
	open := inMemory(t, cfg)
	other, _ := signedProtocol(t, cfg, nil)
	for _, target := range []string{"/", "/metrics", request.BasePath + "/whoami"} {
		assert.Contains(t, string(get(open, target, "site.example").body), "--allowed-hosts", target)
		assert.Equal(t, 200, get(open, target, "node.example:8880").status, target)
	}
	assert.Equal(t, 403, get(other, "/signed", "site.example").status)
	assert.Equal(t, 200, get(other, "/signed", "node.example").status)
	assert.Equal(t, 200, get(open, "/healthz", "site.example").status)
	assert.Equal(t, 200, get(guarded(t, cfg), request.BasePath+"/whoami", "site.example").status)
}

func TestRouter_TellsAnS3ClientThatItHasTheWrongPort(t *testing.T) {
	const signed = " HTTP/1.1\r\nHost: tiercel\r\nAuthorization: AWS4-HMAC-SHA256 Credential=a\r\n"
	for _, w := range []*world{inMemory(t, Config{}), guarded(t, Config{})} {
		for _, text := range []string{
			"GET /" + signed, "GET /metrics?list-type=2" + signed,
			"PUT /photos/a" + signed + "Content-Length: 0\r\n",
		} {
			r := w.raw(text + "\r\n")
			assert.Contains(t, []int{401, 404}, r.status, text)
			assert.Regexp(t, "<Message>.*S3 has its own port", string(r.body), text)
		}
	}
}
