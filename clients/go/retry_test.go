package tiercel

import (
	"context"
	"net"
	"net/http"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"tiercel/clients/go/clienttest"
	"tiercel/cluster/model"
)

func TestRetries_EndAfterTheTimeout(t *testing.T) {
	s := clienttest.New(t)
	s.Fault = func(*http.Request) clienttest.Fault { return clienttest.Fault{Status: 503, Code: "no_master"} }
	_, err := newClient(t, s, 50*time.Millisecond).Put(t.Context(), "/x", BytesSource(nil), PutOptions{})
	assert.Equal(t, model.CodeNoMaster, model.CodeOf(err))
	assert.Contains(t, Message(err), "gave up after")
	assert.Greater(t, s.Count("PUT"), 1)
}

func TestRetries_HonourRetryAfter(t *testing.T) {
	s := clienttest.New(t)
	failing(s, http.MethodPut, clienttest.Fault{Status: 503, Code: "unavailable", RetryAfter: "1"})
	var waited time.Duration
	ctx, cancel := context.WithCancel(t.Context())
	c, err := New(Options{Server: s.URL, BackOff: time.Millisecond, OnRetry: func(_ error, wait time.Duration) {
		waited = wait
		cancel()
	}})
	require.NoError(t, err)
	_, err = c.Put(ctx, "/x", BytesSource(nil), PutOptions{})
	require.Error(t, err)
	assert.Equal(t, time.Second, waited)

	failing(s, http.MethodPut, clienttest.Fault{Status: 503, Code: "unavailable", RetryAfter: "3600"})
	_, err = newClient(t, s, time.Minute).Put(t.Context(), "/x", BytesSource(nil), PutOptions{})
	assert.Equal(t, model.CodeUnavailable, model.CodeOf(err), "waiting beyond the timeout is giving up now")
}

func TestCalls_EndWhenTheServerGoesSilent(t *testing.T) {
	s := clienttest.New(t)
	s.Fault = func(*http.Request) clienttest.Fault { return clienttest.Fault{Stall: true} }
	c := newClient(t, s, 30*time.Millisecond)
	_, err := c.Put(t.Context(), "/x", BytesSource([]byte(large)), PutOptions{})
	assert.Equal(t, model.CodeDeadlineExceeded, model.CodeOf(err))
	_, err = c.Get(t.Context(), "/x", &memorySink{}, Resume{}, nil)
	assert.Equal(t, model.CodeDeadlineExceeded, model.CodeOf(err))
	_, err = c.Head(t.Context(), "/x")
	assert.Equal(t, model.CodeDeadlineExceeded, model.CodeOf(err))
}

func TestCalls_EndWhenInterrupted(t *testing.T) {
	s := clienttest.New(t)
	ctx, cancel := context.WithCancel(t.Context())
	s.Fault = func(*http.Request) clienttest.Fault { return clienttest.Fault{Before: cancel, Stall: true} }
	_, err := newClient(t, s, time.Minute).Put(ctx, "/x", BytesSource(nil), PutOptions{})
	require.Error(t, err)
	assert.Contains(t, Message(err), "interrupted")
}

func TestFirstContact_WithNobodyThereFailsAtOnce(t *testing.T) {
	l, err := net.Listen("tcp", "127.0.0.1:0")
	require.NoError(t, err)
	address := l.Addr().String()
	require.NoError(t, l.Close())
	c, err := New(Options{Server: address, OnRetry: func(error, time.Duration) { t.Error("retried") }})
	require.NoError(t, err)
	_, err = c.Status(t.Context())
	require.Error(t, err)
	assert.True(t, Unreachable(err))
	assert.Contains(t, Message(err), "nothing listens at http://"+address)

	c.everConnected.Store(true) // the server has been there before: it may be restarting
	c.timeout, c.backOff, c.onRetry = 20*time.Millisecond, time.Millisecond, func(error, time.Duration) {}
	_, err = c.Status(t.Context())
	assert.Contains(t, Message(err), "gave up after")
	assert.True(t, Unreachable(err))
}

func TestFirstContact_WaitsForAServerThatDiedBeforeItsAnswer(t *testing.T) {
	l, err := net.Listen("tcp", "127.0.0.1:0")
	require.NoError(t, err)
	go func() {
		if conn, err := l.Accept(); err == nil {
			_, _ = conn.Read(make([]byte, 1))
			_, _ = l.Close(), conn.Close()
		}
	}()
	ctx, cancel := context.WithCancel(t.Context())
	defer cancel()
	retries := 0
	count := func(error, time.Duration) {
		retries++
		if retries == 2 {
			cancel()
		}
	}
	c, err := New(Options{Server: l.Addr().String(), Timeout: time.Hour, BackOff: time.Millisecond, OnRetry: count})
	require.NoError(t, err)
	_, err = c.Status(ctx)
	assert.GreaterOrEqual(t, retries, 2, "after the broken connection, and after the refused one: %v", err)
}

func TestDeadline_DuringARetryDoesNotReportTheEarlierRejection(t *testing.T) {
	c := newClient(t, clienttest.New(t), time.Minute)
	ctx, expire := context.WithCancelCause(t.Context())
	attempts := 0
	err := c.repeat(ctx, "move", false, func(time.Duration) (bool, error) {
		attempts++
		if attempts == 1 {
			return false, &failure{err: model.Errorf(model.CodeNoMaster, "move", "rejected"), retryable: true}
		}
		expire(context.DeadlineExceeded) // while the server may be moving the file
		return false, c.contextFailure("move", context.Cause(ctx))
	})
	assert.Equal(t, model.CodeDeadlineExceeded, model.CodeOf(err), "no_master would say that nothing was moved")
}
