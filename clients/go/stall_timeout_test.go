package tiercel

import (
	"context"
	"fmt"
	"io"
	"net/http"
	"net/http/httptest"
	"net/http/httptrace"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"tiercel/cluster/model"
)

// slowCluster is a transport to nodes that answer after a delay, on the clock of synctest.
type slowCluster struct {
	delay  time.Duration
	cutOff int // so many of the next requests get no connection
	frozen int // so many of the next requests get no answer
	sent   int
	ready  bool // the nodes pass probes
}

func (s *slowCluster) RoundTrip(r *http.Request) (*http.Response, error) {
	if r.URL.Path == "/readyz" {
		if !s.ready {
			return nil, io.EOF
		}
		return httptest.NewRecorder().Result(), nil
	}
	delay := s.delay
	if s.cutOff > 0 || s.frozen > 0 {
		delay = time.Hour
	}
	if trace := httptrace.ContextClientTrace(r.Context()); trace != nil && s.cutOff <= 0 {
		trace.GotConn(httptrace.GotConnInfo{})
	}
	s.cutOff, s.frozen, s.sent = s.cutOff-1, s.frozen-1, s.sent+1
	size, _ := io.Copy(io.Discard, r.Body)
	if !sleep(r.Context(), delay) {
		return nil, context.Cause(r.Context())
	}
	w := httptest.NewRecorder()
	fmt.Fprintf(w, `{"size_bytes":%d,"checksum_crc32c":%q}`, size, r.Header.Get("X-Checksum-Crc32c"))
	return w.Result(), nil
}

// connect returns a function that stores one part through one client of so many nodes.
func (s *slowCluster) connect(t *testing.T, nodes int) func() error {
	c, err := New(Options{Server: strings.Repeat(",node:1", nodes)[1:]})
	require.NoError(t, err)
	t.Cleanup(c.Close)
	c.http.Transport = s
	u := &Upload{c: c, o: PutOptions{Progress: func(int64) {}}, parts: map[int]part{}}
	return func() error { return u.PutPart(t.Context(), 1, BytesSource([]byte("part"))) }
}

func TestStallTimeout_OnlyTheFirstPartIsRepeatedOnASlowCluster(t *testing.T) {
	for _, nodes := range []int{2, 3, 5, 12} {
		for repeats, delay := range []time.Duration{time.Second, 6 * time.Second, 12 * time.Second, 35 * time.Second} {
			t.Run(fmt.Sprint(nodes, " nodes, ", delay), func(t *testing.T) {
				synctest.Test(t, func(t *testing.T) {
					s := &slowCluster{delay: delay}
					put := s.connect(t, nodes)
					for range 5 {
						require.NoError(t, put())
					}
					assert.Equal(t, 5+repeats, s.sent, "parts sent")
				})
			})
		}
	}
}

func TestStallTimeout_AnUploadWaitsWhileItsNodeIsReady(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := &slowCluster{delay: 50 * time.Second, ready: true}
		put := s.connect(t, 3)
		require.NoError(t, put())
		assert.Equal(t, 1, s.sent, "backpressure causes no resend")

		began := time.Now()
		s.delay, s.frozen = 0, 1
		require.NoError(t, put())
		assert.Equal(t, DefaultTimeout, time.Since(began), "a ready node that never responds is left, too")
	})
}

func TestStallTimeout_FailingNodesAreStillLeftSoon(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := &slowCluster{delay: 6 * time.Second}
		put := s.connect(t, 12)
		require.NoError(t, put())
		s.delay = 0
		require.NoError(t, put())

		began := time.Now()
		s.frozen = 1
		require.NoError(t, put())
		assert.Equal(t, firstStallTimeout, time.Since(began), "the slow time is forgotten")

		began, s.cutOff = time.Now(), 6
		require.NoError(t, put())
		assert.Equal(t, 6*firstStallTimeout, time.Since(began), "a node that is cut off is no sign of overload")

		began, s.frozen = time.Now(), 100
		assert.Equal(t, model.CodeDeadlineExceeded, model.CodeOf(put()))
		assert.Less(t, time.Since(began), 3*DefaultTimeout)
	})
}
