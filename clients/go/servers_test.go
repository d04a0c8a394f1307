package tiercel

import (
	"net"
	"net/http"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"tiercel/clients/go/clienttest"
	"tiercel/cluster/model"
)

// nobody is an address at which nothing listens.
func nobody(t *testing.T) string {
	l, err := net.Listen("tcp", "127.0.0.1:0")
	require.NoError(t, err)
	require.NoError(t, l.Close())
	return "http://" + l.Addr().String()
}

func TestServers_AnotherIsAskedWhenOneFails(t *testing.T) {
	for name, fault := range map[string]clienttest.Fault{
		"it has no master":   {Status: 503, Code: "no_master"},
		"it breaks off":      {ResetFirst: true},
		"it breaks in midst": {CutAfter: 1_000_000},
		"it hangs":           {Stall: true},
	} {
		first, second := clienttest.New(t), clienttest.New(t)
		first.Store("/x", large)
		second.Store("/x", large)
		first.Fault = func(*http.Request) clienttest.Fault { return fault }
		c, err := New(Options{Server: first.URL + "," + second.URL, Timeout: 20 * time.Second, BackOff: time.Hour})
		require.NoError(t, err)
		t.Cleanup(c.Close)
		sink := &memorySink{}
		_, err = c.Get(t.Context(), "/x", sink, Resume{}, nil)
		require.NoError(t, err, name)
		assert.True(t, sink.String() == large, name)
		assert.Equal(t, 1, first.Count("GET"), name)
		_, err = c.Put(t.Context(), "/y", BytesSource([]byte("1")), PutOptions{})
		require.NoError(t, err, name)
		assert.Equal(t, "1", second.Files()["/y"], "%s: the one that answers stays in use", name)
	}
}

func TestServers_AMoveGoesElsewhereOnlyIfItWasCertainlyNotDone(t *testing.T) {
	first, second := clienttest.New(t), clienttest.New(t)
	second.Store("/x", "1")
	c, err := New(Options{Server: nobody(t) + ", " + second.URL, BackOff: time.Hour})
	require.NoError(t, err)
	t.Cleanup(c.Close)
	require.NoError(t, c.Move(t.Context(), "/x", "/y", false))

	c, err = New(Options{Server: first.URL + "," + second.URL, BackOff: time.Hour})
	require.NoError(t, err)
	t.Cleanup(c.Close)
	failing(first, http.MethodPost, clienttest.Fault{ResetAfter: true})
	assert.Equal(t, model.CodeOutcomeUnknown, model.CodeOf(c.Move(t.Context(), "/y", "/z", false)))
	assert.Zero(t, second.Count("POST /api/v1/storage/move")-1)
}

func TestServers_ThatNobodyAnswersIsSaidAtOnceAndOfAll(t *testing.T) {
	a, b := nobody(t), nobody(t)
	c, err := New(Options{Server: a + "," + b, BackOff: time.Hour})
	require.NoError(t, err)
	t.Cleanup(c.Close)
	_, err = c.Status(t.Context())
	assert.ErrorContains(t, err, "none of "+a+", "+b+" can be reached")
	assert.True(t, Unreachable(err))
}
