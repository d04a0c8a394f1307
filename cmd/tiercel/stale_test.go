package main

import (
	"net/http"
	"testing"

	"github.com/stretchr/testify/assert"

	"tiercel/clients/go/clienttest"
	"tiercel/cmd/tiercel/internal/cli"
)

func TestUncheckedReads_NeedAllowStale(t *testing.T) {
	c := newShell(t)
	c.stdin = "old"
	c.must("put", "-", "/d/f")
	c.server.Fault = func(*http.Request) clienttest.Fault { return clienttest.Fault{Unchecked: true} }
	for _, args := range [][]string{{"get", "/d/f", "-"}, {"ls", "/d/"}} {
		o := c.run(append(args, "--timeout", "1s")...)
		assert.Equal(t, cli.ExitFailed, o.status, args)
		assert.Empty(t, o.stdout)
		assert.Contains(t, o.stderr, "accept stale data with --allow-stale")

		o = c.run(append(args, "--allow-stale", "--quiet")...)
		assert.Equal(t, cli.ExitDone, o.status, args)
		assert.NotEmpty(t, o.stdout)
		assert.Equal(t, "tiercel: warning: "+c.server.URL+" has no master, so its data may be out of date\n", o.stderr)
	}
}

func TestWritesWithoutAMaster_DoNotAdviseAllowStale(t *testing.T) {
	c := newShell(t)
	c.stdin = "old"
	c.must("put", "-", "/d/f")
	c.server.Fault = func(*http.Request) clienttest.Fault { return clienttest.Fault{Unchecked: true} }
	for _, args := range [][]string{{"put", "-", "/d/g"}, {"rm", "-r", "/d/"}, {"cp", "-r", "/d/", "/e/"}} {
		o := c.run(append(args, "--timeout", "1s")...)
		assert.Equal(t, cli.ExitFailed, o.status, args)
		assert.Contains(t, o.stderr, "writes need a master, and 'tiercel status' says why", args)
		assert.NotContains(t, o.stderr, "--allow-stale", args)
	}
}
