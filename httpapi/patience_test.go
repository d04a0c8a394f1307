package httpapi

import (
	"bufio"
	"context"
	"errors"
	"fmt"
	"io"
	"net"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"tiercel/cluster/model"
	"tiercel/httpapi/batch"
	"tiercel/httpapi/fixtures"
	"tiercel/httpapi/request"
	"tiercel/messages"
)

// sendThenRead does what many clients do (http.client of Python, Java's HttpURLConnection): it
// sends a request to its end, and reads nothing before. Its socket holds little.
func (w *world) sendThenRead(head string, body io.Reader) (reply, error) {
	w.t.Helper()
	c, err := w.dial()
	require.NoError(w.t, err)
	defer c.Close()
	if tcp, ok := c.(*net.TCPConn); ok {
		require.NoError(w.t, tcp.SetReadBuffer(64<<10))
	}
	// This covers all work for a large batch, which takes many times as long under the race detector.
	require.NoError(w.t, c.SetDeadline(time.Now().Add(15*longEnough)))
	if _, err := io.WriteString(c, head+"\r\n\r\n"); err != nil {
		return reply{}, err
	}
	if _, err := io.Copy(c, struct{ io.Reader }{body}); err != nil {
		return reply{}, err
	}
	method, _, _ := strings.Cut(head, " ")
	return nextReply(bufio.NewReader(c), method)
}

func TestRefusal_ReachesAClientThatSendsEverythingBeforeItReads(t *testing.T) {
	open := overTCP(t, Config{})
	open.gw.onItem = func(it *model.BatchItem) error { return nil }
	guarded, _ := overTLS(t, Config{Tokens: fixtures.Tokens})
	plain := overTCP(t, Config{Tokens: fixtures.Tokens})
	const put, host = "PUT " + request.FilesPrefix + "a HTTP/1.1\r\nHost: h", "\r\nHost: h"
	for _, c := range []struct {
		name, head string
		status     int
		w          *world
	}{
		{"no token", put, 401, plain},
		{"no token, under TLS", put, 401, guarded},
		{"a token that may only read", put + "\r\nAuthorization: Bearer acme-ro", 403, plain},
		{"another's tenant", put + "\r\nAuthorization: Bearer acme-rw\r\nX-Tenant-ID: other", 404, plain},
		{"a bad tier", put + "\r\nX-Storage-Tier: 9", 400, open},
		{"a form", put + "\r\nContent-Type: multipart/form-data; boundary=x", 400, open},
		{"no such route", "PUT /files/a HTTP/1.1" + host, 404, open},
		{"a wrong method", "POST " + request.FilesPrefix + "a HTTP/1.1" + host, 405, open},
		{"a header that is none", put + "\r\nbad header", 400, open},
		{"HTTP/1.0", "PUT " + request.FilesPrefix + "../a HTTP/1.0", 400, open},
		{"a JSON body that is too long", "POST " + request.BasePath + "/move HTTP/1.1" + host, 413, open},
		{"a batch that is none",
			"POST " + request.BasePath + "/batch HTTP/1.1\r\nContent-Type: " + batch.TypeTar + host, 400, open},
	} {
		t.Run(c.name, func(t *testing.T) {
			c.w.t = t
			const size = 24 << 20
			for framing, body := range map[string]io.Reader{
				fmt.Sprintf("Content-Length: %d", size): io.LimitReader(endless{}, size),
				"Transfer-Encoding: chunked": io.MultiReader(strings.NewReader("1800000\r\n"),
					io.LimitReader(endless{}, size), strings.NewReader("\r\n0\r\n\r\n")),
			} {
				r, err := c.w.sendThenRead(c.head+"\r\n"+framing, body)
				require.NoError(t, err, framing)
				assert.Equal(t, c.status, r.status, "%s %s", framing, r.body)
				assert.True(t, r.last, "a connection that is closed says so")
			}
		})
	}
}

// endless is a body of x.
type endless struct{}

func (endless) Read(p []byte) (int, error) {
	for i := range p {
		p[i] = 'x'
	}
	return len(p), nil
}

func TestBatch_OfAnyNumberOfItemsAnswersAClientThatReadsLast(t *testing.T) {
	w := overTCP(t, Config{})
	const items = 40_000 // 16 MB of answers
	w.gw.onItem = func(it *model.BatchItem) error {
		_, err := io.Copy(io.Discard, it.Body)
		return errors.Join(err, model.Errorf(model.CodeConflict, "x", "%s", strings.Repeat("refused ", 20)))
	}
	line := fixtures.Line("/a", strings.Repeat("x", 100))
	for name, c := range map[string]struct {
		body   string
		status int
		listed int
	}{
		"to its end": {strings.Repeat(line, items), 200, items},
		"with a line that is too long": {strings.Repeat(line, items/2) + string(make([]byte, 30<<20)),
			200, items/2 + 1},
	} {
		t.Run(name, func(t *testing.T) {
			w.t = t
			r, err := w.sendThenRead(
				fmt.Sprintf("POST %s/batch HTTP/1.1\r\nHost: h\r\nContent-Type: %s\r\nContent-Length: %d",
					request.BasePath,
					batch.TypeNDJSON, len(c.body)), strings.NewReader(c.body))
			require.NoError(t, err)
			require.Equal(t, c.status, r.status)
			assert.Len(t, decodeBatch(t, r).Items, c.listed)
			w.giveBack()
		})
	}
}

func TestBatch_ThatEndsEarlyAnswersAClientThatReadsLast(t *testing.T) {
	w := overTCP(t, Config{})
	var entries []any
	for i := range 6000 {
		entries = append(entries, fmt.Sprintf("%s%d", strings.Repeat("long/", 40), i), "x")
	}
	archive := fixtures.Tar(t, entries...)
	rest := int64(64 << 20) // behind the end of the archive
	r, err := w.sendThenRead(fmt.Sprintf("POST %s/batch HTTP/1.1\r\nHost: h\r\nContent-Type: %s\r\nContent-Length: %d",
		request.BasePath, batch.TypeTar, int64(len(archive))+rest),
		io.MultiReader(strings.NewReader(string(archive)), io.LimitReader(endless{}, rest)))
	require.NoError(t, err)
	wantError(t, r, 400, "invalid_argument")
	assert.Equal(t, 6000, decodeBatch(t, r).Stored, "%.500s", r.body)
	assert.True(t, r.last)
	w.giveBack()
}

// What feeds a pipe (a dump, an archive) may pause. Only while others wait for what it holds
// is that too long.
func TestSlowClient_MayPauseUnlessOthersWait(t *testing.T) {
	for _, crowded := range []bool{false, true} {
		t.Run(fmt.Sprintf("crowded=%v", crowded), func(t *testing.T) {
			t.Parallel()
			w := overTCP(t, Config{
				CrowdedStallTimeout: 50 * time.Millisecond, HeaderTimeout: time.Second,
				Crowded: func() bool { return crowded },
			})
			for _, begun := range []int{100_000, 0} { // in the midst, and before the first byte
				c, br := w.send(putHeader(200_000)+strings.Repeat("a", begun), false)
				if begun == 0 && crowded {
					continue // the first bytes are waited for in any case
				}
				<-time.After(1500 * time.Millisecond)
				_, _ = io.WriteString(c, strings.Repeat("a", 200_000-begun)) // fails when it was cut off
				r, err := nextReply(br, "PUT")
				if crowded {
					assert.True(t, err != nil || r.status == 504)
					continue
				}
				require.NoError(t, err)
				assert.Contains(t, []int{200, 201}, r.status, "%s", r.body)
			}
		})
	}
}

// A refusal that does not depend on the body comes before it.
func TestPut_WhoseConditionFailsIsRefusedBeforeItsBody(t *testing.T) {
	w := overTCP(t, Config{})
	w.stored("/there", []byte("x"))
	const large, expect = "\r\nContent-Length: 50000000000", "\r\nContent-Length: 5\r\nExpect: 100-continue"
	for _, c := range []struct {
		name, path, headers string
		status              int // 0: the body is waited for
	}{
		{"large, must not exist", "there", large + "\r\nIf-None-Match: *", 412},
		{"large, must exist", "missing", large + "\r\nIf-Match: *", 412},
		{"large, another version", "there", large + "\r\nIf-Match: \"99\"", 412},
		{"chunked, must not exist", "there", "\r\nTransfer-Encoding: chunked\r\nIf-None-Match: *", 412},
		{"expecting, must not exist", "there", expect + "\r\nIf-None-Match: *", 412},
		{"expecting, must exist", "missing", expect + "\r\nIf-Match: *", 412},
		{"expecting, holds", "there", expect + "\r\nIf-Match: *", 100},
		{"expecting, perhaps stored by the same key", "there",
			expect + "\r\nIf-None-Match: *\r\nIdempotency-Key: k", 100},
	} {
		t.Run(c.name, func(t *testing.T) {
			w.t = t
			conn, err := w.dial()
			require.NoError(t, err)
			defer conn.Close()
			require.NoError(t, conn.SetDeadline(time.Now().Add(longEnough)))
			head := "PUT " + request.FilesPrefix + c.path + " HTTP/1.1\r\nHost: h" + c.headers + "\r\n\r\n"
			if strings.HasPrefix(c.headers, large) {
				head += strings.Repeat("x", 8<<10) // of it, which the server below reads first
			}
			_, err = io.WriteString(conn, head)
			require.NoError(t, err)
			r, err := nextReply(bufio.NewReader(conn), "PUT")
			require.NoError(t, err)
			assert.Equal(t, c.status, r.status, "%s", r.body)
			if c.status == 412 {
				wantError(t, r, 412, "precondition_failed")
			}
		})
	}
	assert.Empty(t, w.gw.puts[1:], "no body was taken")
}

// Clients that stall hold all memory; one that comes later gets it from them.
func TestSlowClient_GivesUpWhatAnotherWaitsFor(t *testing.T) {
	slots := make(chan struct{}, 4)
	var waiting atomic.Int64
	w := overTCP(t, Config{
		CrowdedStallTimeout: 50 * time.Millisecond, Crowded: func() bool { return waiting.Load() > 0 },
	})
	w.gw.onPut = func(_ context.Context, req *model.PutRequest) (*messages.PutReply, error) {
		waiting.Add(1)
		slots <- struct{}{}
		waiting.Add(-1)
		defer func() { <-slots }()
		content, err := io.ReadAll(req.Body)
		if err != nil {
			return nil, err
		}
		return w.gw.store(req, content)
	}
	for range cap(slots) {
		w.send(putHeader(200_000)+strings.Repeat("a", 100_000), false)
	}
	require.Eventually(t, func() bool { return len(slots) == cap(slots) }, longEnough, time.Millisecond)
	w.put("/later", []byte("x"))
}
