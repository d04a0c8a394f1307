package routes

import (
	"bufio"
	"io"
	"net/http"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
)

// listen opens a stream of the events of a new bucket, and reads its first keep-alive.
func (r *rig) listen(ping string) (connection, *bufio.Reader) {
	r.must(request{service: "s3", line: "PUT /pail"})
	q := request{service: "s3", line: "GET /pail?events=s3%3AObjectCreated%3A%2A&prefix=&suffix=&ping=" + ping}
	c := r.open(q, r.head(q)+"\r\n")
	r.t.Cleanup(func() { _ = c.Close() })
	resp, err := http.ReadResponse(bufio.NewReader(c), nil)
	require.NoError(r.t, err)
	require.Equal(r.t, http.StatusOK, resp.StatusCode)
	lines := bufio.NewReader(resp.Body)
	first, err := lines.ReadString('\n')
	require.NoError(r.t, err)
	require.JSONEq(r.t, `{"Records":null}`, first)
	return c, lines
}

func TestListen_GetsEachEventImmediatelyAndIsCutByAShutdown(t *testing.T) {
	t.Parallel()
	r := newRig(t, options{})
	_, lines := r.listen("30")
	r.put("/pail/over-rest", "content")
	line, err := lines.ReadString('\n')
	require.NoError(t, err)
	etag := r.must(request{service: "s3", line: "HEAD /pail/over-rest"}).header.Get("ETag")
	assert.Contains(t, line, `"key":"over-rest","size":7,"eTag":`+etag)

	require.NoError(t, r.server.Shutdown(t.Context()))
	rest, err := io.ReadAll(lines)
	assert.Contains(t, string(rest), "shutting down")
	assert.ErrorIs(t, err, io.ErrUnexpectedEOF, "clients take a regular end for no loss")
}

func TestListen_ReleasesItsSlotWhenTheClientHasLeft(t *testing.T) {
	t.Parallel()
	r := newRig(t, options{})
	c, _ := r.listen("1")
	require.NotZero(t, r.server.InUse().Requests)
	require.NoError(t, c.Close())
	r.awaitIdle()
}
