package tiercel

import (
	"crypto/x509"
	"net/http"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"tiercel/clients/go/clienttest"
	"tiercel/cluster/model"
)

func newClient(t *testing.T, s *clienttest.Server, timeout time.Duration) *Client {
	t.Helper()
	c, err := New(Options{Server: s.URL, Timeout: timeout, BackOff: time.Millisecond})
	require.NoError(t, err)
	t.Cleanup(c.Close)
	return c
}

// failing injects the given faults into the requests of one method, in order, then none.
func failing(s *clienttest.Server, method string, faults ...clienttest.Fault) {
	s.Fault = func(r *http.Request) clienttest.Fault {
		if r.Method != method || len(faults) == 0 {
			return clienttest.Fault{}
		}
		f := faults[0]
		faults = faults[1:]
		return f
	}
}

var large = strings.Repeat("0123456789abcdef", 200_000) // 3.2 MB: sent as a stream

func TestNew_RefusesWhatIsNoAddress(t *testing.T) {
	for _, server := range []string{
		"", "http://", "ftp://x", "http://x/path", "http://u@x", "http://x?y", "http://a b",
	} {
		_, err := New(Options{Server: server})
		assert.Error(t, err, server)
	}
	_, err := New(Options{Server: "https://a:1, b:1", Authorities: x509.NewCertPool()})
	assert.ErrorContains(t, err, "https://b:1")
	_, err = New(Options{Server: "localhost:8880", Tenant: "Bad Tenant"})
	assert.Error(t, err)
	c, err := New(Options{Server: "localhost:8880"})
	require.NoError(t, err)
	assert.Equal(t, "http://localhost:8880", c.Server())
}

func TestTenant_TravelsWithEveryCall(t *testing.T) {
	s := clienttest.New(t)
	c, err := New(Options{Server: s.URL, Tenant: "acme"})
	require.NoError(t, err)
	_, err = c.Put(t.Context(), "/x", BytesSource([]byte("1")), PutOptions{})
	require.NoError(t, err)
	assert.Empty(t, s.Files())
	_, err = c.Head(t.Context(), "/x")
	assert.NoError(t, err)
	_, err = newClient(t, s, time.Minute).Head(t.Context(), "/x")
	assert.Equal(t, model.CodeNotFound, model.CodeOf(err))
}
