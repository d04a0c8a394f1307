package tiercel

import (
	"net"
	"net/http"
	"strings"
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

func TestServers_TheTokenGoesOnlyWhereTheClusterIs(t *testing.T) {
	addresses := []string{
		"http://10.0.0.2:1", "https://10.0.0.2:1", "https://10.0.0.1:1", "https://127.0.0.1:9", "https://[::1]:9",
		"https://localhost:9", "ftp://x", "", "https://10.0.0.3:1/path",
	}
	s, err := parseServers("https://10.0.0.1:1")
	require.NoError(t, err)
	s.add(s.all[0], addresses)
	assert.Equal(t, "https://10.0.0.1:1, https://10.0.0.2:1", s.names())
	assert.False(t, s.forget(s.all[0]), "named by the user")
	assert.True(t, s.forget(s.all[1]))
	assert.Equal(t, "https://10.0.0.1:1", s.names())
}

func TestServers_TheOthersAreLearnedFromTheFirst(t *testing.T) {
	first, second := clienttest.New(t), clienttest.New(t)
	first.Store("/x", large)
	second.Store("/x", large)
	first.Say("GET /cluster/workers",
		clienttest.Answer{
			Body: `{"workers":[{"state":"healthy","http_address":"` + second.URL +
				`"},{"state":"decommissioned","http_address":"` + nobody(t) + `"}]}`,
		})
	c, err := New(Options{Server: first.URL, Learn: true, BackOff: time.Hour})
	require.NoError(t, err)
	t.Cleanup(c.Close)
	_, err = c.Head(t.Context(), "/x")
	require.NoError(t, err)
	require.Eventually(t, func() bool { return c.servers.count() == 2 }, time.Minute, time.Millisecond)
	first.Listener.Close()
	first.CloseClientConnections()
	_, err = c.Head(t.Context(), "/x")
	require.NoError(t, err)
	assert.True(t, strings.HasSuffix(second.URL, c.servers.now().Host))
}
