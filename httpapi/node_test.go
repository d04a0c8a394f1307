package httpapi

import (
	"context"
	"testing"

	"github.com/stretchr/testify/assert"
)

// catchingUp is a node that holds a catalog and has not caught up.
type catchingUp struct{ Node }

func (catchingUp) ReadsAlone() bool                       { return true }
func (catchingUp) Started(context.Context) (bool, string) { return false, "3 copies" }

func TestProbes_WithoutAMasterANodeIsReadyOnlyForReads(t *testing.T) {
	w := inMemory(t, Config{Node: catchingUp{}})
	w.gw.notReady = "a master is being elected"
	assert.Equal(t, 200, w.do("GET", "http://tiercel/readyz", nil).status, "reads work")
	assert.Equal(t, 503, w.do("GET", "http://tiercel/readyz?writes=true", nil).status)
	r := w.do("GET", "http://tiercel/startedz", nil)
	assert.Contains(t, wantError(t, r, 503, "unavailable").Error.Message, "3 copies")
}

func TestProbes_ANodeThatStopsIsNotReadyAndSendsClientsAway(t *testing.T) {
	w := inMemory(t, Config{Node: catchingUp{}})
	w.server.BeginShutdown()
	assert.Equal(t, 503, w.do("GET", "http://tiercel/readyz", nil).status, "it stops")
	r, closed := w.exchange("GET /healthz HTTP/1.1\r\nHost: h\r\n\r\n", true)
	assert.Equal(t, 200, r.status)
	assert.True(t, closed)
}

func TestProbes_ANodeThatCannotCheckCredentialsIsNotReady(t *testing.T) {
	w := inMemory(t, Config{TokensReady: func() error { return assert.AnError }})
	assert.Equal(t, 503, w.do("GET", "http://tiercel/readyz", nil).status)
}
