package tiercel

import (
	"context"
	"fmt"
	"net/http"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"tiercel/clients/go/clienttest"
	"tiercel/cluster/model"
)

// impatient is a client that retries soon, and gives up after some seconds.
func impatient(t *testing.T, s *clienttest.Server) *Client {
	t.Helper()
	c, err := New(Options{Server: s.URL, BackOff: time.Millisecond, Timeout: 10 * time.Second})
	require.NoError(t, err)
	t.Cleanup(c.Close)
	return c
}

func TestWriter_StoresEveryFileWithFewRequests(t *testing.T) {
	s := clienttest.New(t)
	w := impatient(t, s).Writer(t.Context(), WriterOptions{Prefix: "/v/", BatchFiles: 100, MaxInFlight: 1000})
	want := map[string]string{}
	for i := range 1000 {
		path, content := fmt.Sprintf("%03d", i), strings.Repeat("x", i%50)
		want["/v/"+path] = content
		require.NoError(t, w.Add(path, []byte(content)))
	}
	large := strings.Repeat("y", maxRecordBytes+1)
	want["/v/large"] = large
	require.NoError(t, w.Add("/large", []byte(large)))
	require.NoError(t, w.Close())
	assert.Equal(t, want, s.Files())
	assert.Less(t, s.Count("POST "), 100)
	assert.ErrorContains(t, w.Add("late", nil), "the writer is closed")
}

func TestWriter_TheLastVersionOfAPathStays(t *testing.T) {
	s := clienttest.New(t)
	w := impatient(t, s).Writer(t.Context(), WriterOptions{BatchFiles: 2})
	for i := range 50 {
		require.NoError(t, w.Add("a", fmt.Append(nil, i)))
		require.NoError(t, w.Add(fmt.Sprint("b", i), nil))
	}
	require.NoError(t, w.Flush())
	assert.Equal(t, "49", s.Files()["/a"])
}

func TestWriter_SendsAgainWhatMayBeStoredLater(t *testing.T) {
	s := clienttest.New(t)
	faults := []clienttest.Fault{
		{ResetFirst: true}, {ResetAfter: true}, {Status: 503, Code: "no_master"}, {FlipBit: true},
		{Refuse: func(path string) string { return map[string]string{"/b": "insufficient_replicas"}[path] }},
	}
	var n atomic.Int32
	s.Fault = func(*http.Request) clienttest.Fault {
		if i := int(n.Add(1)) - 1; i < len(faults) {
			return faults[i]
		}
		return clienttest.Fault{}
	}
	w := impatient(t, s).Writer(t.Context(), WriterOptions{})
	for _, path := range []string{"a", "b", "c"} {
		require.NoError(t, w.Add(path, []byte(path)))
	}
	require.NoError(t, w.Close())
	assert.Equal(t, map[string]string{"/a": "a", "/b": "b", "/c": "c"}, s.Files())
	assert.Equal(t, len(faults)+1, s.Count("POST "))
}

func TestWriter_NamesTheFilesThatAreRefused(t *testing.T) {
	s := clienttest.New(t)
	s.Fault = func(*http.Request) clienttest.Fault {
		return clienttest.Fault{Refuse: func(path string) string {
			return map[string]string{"/b": "quota_exceeded"}[path]
		}}
	}
	w := impatient(t, s).Writer(t.Context(), WriterOptions{})
	for _, path := range []string{"a", "b", "c"} {
		require.NoError(t, w.Add(path, []byte(path)))
	}
	err := w.Close()
	var failed *WriteError
	require.ErrorAs(t, err, &failed)
	assert.Equal(t, int64(2), failed.Stored)
	require.Len(t, failed.Failed, 1)
	assert.Equal(t, "b", failed.Failed[0].Path)
	assert.Equal(t, model.CodeQuotaExceeded, model.CodeOf(err))
	assert.ErrorContains(t, err, "2 files were stored and 1 were not acknowledged; the first is b: ")
}

func TestWriter_GivesUpWhereNothingCanBeStored(t *testing.T) {
	s := clienttest.New(t)
	s.Fault = func(*http.Request) clienttest.Fault { return clienttest.Fault{Status: 403, Code: "permission_denied"} }
	w := impatient(t, s).Writer(t.Context(), WriterOptions{BatchFiles: 1, MaxInFlight: 1})
	var err error
	for i := 0; err == nil; i++ {
		err = w.Add(fmt.Sprint(i), []byte("x"))
	}
	assert.Equal(t, model.CodePermissionDenied, model.CodeOf(err))
	assert.Equal(t, model.CodePermissionDenied, model.CodeOf(w.Close()))
	assert.Empty(t, s.Files())
}

func TestWriter_EndsWithItsContext(t *testing.T) {
	s := clienttest.New(t)
	s.Fault = func(*http.Request) clienttest.Fault { return clienttest.Fault{Stall: true} }
	ctx, cancel := context.WithCancel(t.Context())
	w := impatient(t, s).Writer(ctx, WriterOptions{})
	require.NoError(t, w.Add("a", nil))
	cancel()
	assert.Error(t, w.Close())
}

func TestGather_YieldsOnePairForEachPathInOrder(t *testing.T) {
	s := clienttest.New(t)
	var paths, want []string
	for i := range 2500 {
		paths, want = append(paths, fmt.Sprintf("/f/%d", i)), append(want, strings.Repeat("z", i%700))
		s.Store(paths[i], want[i])
	}
	paths, want = append(paths, "/gone", "no path", "/f/1"), append(want, "not_found", "invalid_argument", "z")
	var n atomic.Int32
	s.Fault = func(*http.Request) clienttest.Fault {
		switch n.Add(1) {
		case 1:
			return clienttest.Fault{CutAfter: 300_000}
		case 2:
			return clienttest.Fault{Refuse: func(path string) string {
				return map[string]string{"/f/900": "unavailable"}[path]
			}}
		}
		return clienttest.Fault{}
	}
	var got []string
	for content, err := range impatient(t, s).Gather(t.Context(), paths) {
		if err != nil {
			content = []byte(model.CodeOf(err))
		}
		got = append(got, string(content))
	}
	assert.Equal(t, want, got)
	assert.LessOrEqual(t, s.Count("POST "), 7)
}

func TestGather_EndsWhereItsReaderDoes(t *testing.T) {
	s := clienttest.New(t)
	s.Store("/a", "a")
	for content, err := range impatient(t, s).Gather(t.Context(), []string{"/a", "/a", "/b"}) {
		require.NoError(t, err)
		assert.Equal(t, "a", string(content))
		break
	}
}

func TestGather_WithoutAServerSaysSoForEachPath(t *testing.T) {
	c, err := New(Options{Server: nobody(t)})
	require.NoError(t, err)
	t.Cleanup(c.Close)
	n := 0
	for _, err := range c.Gather(t.Context(), make([]string, 3)) { // not even paths
		assert.Equal(t, model.CodeInvalidArgument, model.CodeOf(err))
		n++
	}
	for _, err := range c.Gather(t.Context(), []string{"/a", "/b"}) {
		assert.True(t, Unreachable(err))
		n++
	}
	assert.Equal(t, 5, n)
}
