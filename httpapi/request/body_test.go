package request

import (
	"bytes"
	"context"
	"io"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/prometheus/client_golang/prometheus"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	"github.com/valyala/fasthttp"

	"tiercel/httpapi/admission"
	"tiercel/httpapi/backend"
	"tiercel/httpapi/connection"
	"tiercel/httpapi/fixtures"
	"tiercel/httpapi/meters"
	"tiercel/internal/data/readindex"
	"tiercel/internal/env"
	"tiercel/messages"
)

func TestBody_HoldsItsReaderToTheDeclaredLength(t *testing.T) {
	for _, c := range []struct {
		declared int64
		sent     string
		err      error
	}{
		{5, "hello", nil},
		{0, "", nil},
		{-1, "hello", nil},
		{6, "hello", io.ErrUnexpectedEOF},
		{1, "", io.ErrUnexpectedEOF},
	} {
		b := &Body{from: strings.NewReader(c.sent), size: c.declared}
		got, err := io.ReadAll(b)
		assert.Equal(t, c.err, err)
		assert.Equal(t, c.sent, string(got))
		b.Close()
		assert.Equal(t, c.err == nil, b.whole)
		assert.Equal(t, c.err == nil, b.Failure() == nil)
	}
}

func TestHostile_ALargePieceAtOnceIsNotTakenForFraming(t *testing.T) {
	limits := backend.Config{}.WithDefaults()
	own := connection.NewListener(nil, &limits, meters.New(prometheus.NewRegistry()), nil).
		Admit(&fixtures.Recorded{In: bytes.NewReader(make([]byte, 64<<20))})
	b := NewBody(own, 64<<20, own, nil)
	buf := make([]byte, 8<<20)
	for {
		_, err := b.Read(buf)
		if err == io.EOF {
			break
		}
		require.NoError(t, err)
	}
	assert.NoError(t, b.Failure())
}

func TestCall_ItsContextsShareAReadIndexUntilItReadsFromItsBodyOrWaits(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := &Call{
			Env: NewEnv(t.Context(), backend.Config{}, nil), HTTP: &fasthttp.RequestCtx{}, Start: time.Now(),
			Route: &Route{}, session: new(admission.Session),
		}
		defer c.endContexts()
		reuses := func(ctx context.Context) bool {
			stat := &messages.Stat{Header: &messages.Header{}}
			readindex.Begin(ctx, env.Live{}, stat).End(&messages.StatReply{Header: &messages.Header{EpochTerm: 1}}, "")
			return stat.Header.EpochTerm != 0
		}
		assert.False(t, reuses(c.SharedContext(&c.Env.Gets, time.Minute)))
		assert.True(t, reuses(c.Context()))

		c.HTTP.Request.SetBodyStream(strings.NewReader("ab"), 2)
		body := c.OpenBody(2)
		for range 2 {
			_, _ = body.Read(make([]byte, 1))
			assert.False(t, reuses(c.Context()), "after a read")
			assert.True(t, reuses(c.Context()))
		}
		require.NoError(t, c.EndLongWait())
		assert.False(t, reuses(c.Context()), "after a wait")
	})
}
