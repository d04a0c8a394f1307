package main

import (
	"testing"

	"github.com/stretchr/testify/assert"

	"tiercel/cmd/tiercel/internal/cli"
)

func TestMaintenance_StartSucceedsOnlyWhenTheHostIsSafeToStop(t *testing.T) {
	const host = `{"host":"a","until":"2027-01-01T00:30:00Z",`
	c := newShell(t)
	c.server.Say("POST /cluster/hosts/a/maintenance", said(host+`"pending":["the master must move"]}`))
	c.server.Say("GET /cluster/maintenance", said(`{"hosts":[`+host+`"safe_to_stop":true}]}`))
	assert.Equal(t, "a is in maintenance until 2027-01-01T00:30:00Z: safe to stop\n",
		c.must("maintenance", "start", "a", "--for", "2h"))
	assert.JSONEq(t, `{"duration_seconds":7200}`, c.server.Asked[0].Body)

	o := c.run("maintenance", "start", "a", "--wait", "0")
	assert.Equal(t, cli.ExitFailed, o.status)
	assert.Contains(t, o.stdout, "not safe to stop yet\n  pending: the master must move")
}

func TestDrain_TakesAHostIfNoWorkerHasTheName(t *testing.T) {
	c := newShell(t)
	shared := said("invalid_argument")
	shared.Status = 400
	c.server.Say("POST /cluster/workers/a/drain", shared)
	c.server.Say("POST /cluster/hosts/a/drain", said(`{"jobs":[`+aJob("running", "0")+`]}`))
	assert.Contains(t, c.must("drain", "a"), "drain 9 of n-1: running")
}
