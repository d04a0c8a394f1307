package main

import (
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"

	"tiercel/clients/go/clienttest"
	"tiercel/cmd/tiercel/internal/cli"
)

func TestWorkers_ThoseThatLeftAreShownWhenAskedFor(t *testing.T) {
	const list = `{"workers":[{"worker_id":"n-1","state":"healthy"},{"worker_id":"n-2","state":"left"}]}`
	c := newShell(t)
	c.server.Say("GET /cluster/workers", said(list))
	out := c.must("workers")
	assert.NotContains(t, out, "n-2")
	assert.Contains(t, out, "1 worker removed from the cluster; --all includes removed workers")
	assert.Contains(t, c.must("workers", "--all"), "n-2")
	assert.Contains(t, c.must("workers", "--output", "json"), "n-2")
}

func TestWorkersRemove_SaysWhatTheClusterCannotGiveWithoutIt(t *testing.T) {
	c := newShell(t)
	c.server.Say("GET /cluster/workers/n-1", said(`{"worker_id":"n-1","state":"healthy"}`),
		said(`{"worker_id":"n-1","state":"left"}`))
	c.server.Say("GET /cluster/status", said(`{"warnings":[{"text":"old"}]}`),
		said(`{"warnings":[{"text":"old"},{"text":"two stay"}]}`))
	c.server.Say("DELETE /cluster/workers/n-1", clienttest.Answer{Status: 204})
	assert.Equal(t, "n-1 was permanently removed from the cluster\nwarning: two stay\n",
		c.must("workers", "remove", "n-1"))
	assert.JSONEq(t, `{"worker_id":"n-1","removed":true,"already":true,"warnings":[]}`,
		c.must("workers", "remove", "n-1", "--output", "json"))
}

func TestWorkersRemove_ByForceSaysWhatIsLost(t *testing.T) {
	c := newShell(t)
	c.server.Say("DELETE /cluster/workers/n-1", clienttest.Answer{Status: 409, Body: "conflict"},
		clienttest.Answer{Status: 204}, clienttest.Answer{Status: 204})
	assert.Equal(t,
		"n-1 was permanently removed from the cluster\n"+
			"warning: forced despite this error: remove n-1: refused by the test (conflict)\n",
		c.must("workers", "remove", "n-1", "--force"))
	assert.Equal(t,
		"n-1 was permanently removed from the cluster\n", c.must("workers", "remove", "n-1", "--force"),
		"nothing blocked it")
	var deletes []string
	for _, a := range c.server.Asked {
		if strings.HasPrefix(a.Line, "DELETE") {
			deletes = append(deletes, a.Line)
		}
	}
	assert.Equal(t, []string{
		"DELETE /cluster/workers/n-1", "DELETE /cluster/workers/n-1?force=true", "DELETE /cluster/workers/n-1",
	}, deletes)
}

func TestWorkersRemove_ARefusalCountsTheFilesThatForceWouldLose(t *testing.T) {
	c := newShell(t)
	c.server.Say("DELETE /cluster/workers/n-1", clienttest.Answer{Status: 409, Body: "conflict"})
	c.server.Say("GET /cluster/what-if", said(`{"unreadable_files":3,"unreadable_bytes":2048}`))
	assert.Contains(t, c.run("workers", "remove", "n-1").stderr, "Without it, 3 files (2.0 KiB) cannot be read")
}

func TestDisksRemove_WaitsForTheDrainOfADiskThatWorks(t *testing.T) {
	for end, status := range map[string]int{"done": cli.ExitDone, "cancelled": cli.ExitFailed} {
		c := newShell(t)
		c.server.Say("DELETE /cluster/disks/n-1.a", clienttest.Answer{
			Status: 409, Body: "conflict", Details: map[string]string{"reason": "not_drained"},
		}, clienttest.Answer{Status: 204})
		c.server.Say("POST /cluster/workers/n-1.a/drain", said("{}"),
			clienttest.Answer{Status: 202, Body: aJob("running", "0")})
		c.server.Say("GET /cluster/jobs/9", said(aJob(end, "4096")))
		o := c.run("disks", "rm", "n-1.a")
		assert.Equal(t, status, o.status, o.stderr)
		last := c.server.Asked[len(c.server.Asked)-1].Line
		assert.Equal(t, end == "done", strings.HasPrefix(last, "DELETE"), last)
	}
}

func TestMaster_SaysThatAnOperatorPromotedIt(t *testing.T) {
	c := newShell(t)
	c.server.Say("GET /cluster/master", said(`{"worker_id":"n-1","epoch":"1.3","since":"then","promoted":true}`))
	assert.Contains(t, c.must("master"), "promoted   by an operator")
}

func TestPromote_EndsWhenTheWorkerLeads(t *testing.T) {
	c := newShell(t)
	c.server.Say("POST /cluster/master/promote", said(`{"worker_id":"n-2","epoch":"1.3","already":false}`),
		said(`{"worker_id":"n-2","epoch":"1.3","already":true}`))
	c.server.Say("GET /cluster/master", said(`{"worker_id":"n-1","epoch":"1.2"}`),
		said(`{"worker_id":"n-2","epoch":"1.3","since":"then"}`))
	assert.Equal(t, "n-2 leads, epoch 1.3 since then\n", c.must("master", "promote", "n-2"))
	assert.Equal(t, "n-2 is already the master\n", c.must("master", "promote", "n-2"))
}
