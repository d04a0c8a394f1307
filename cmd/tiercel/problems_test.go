package main

import (
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"

	"tiercel/clients/go/clienttest"
	"tiercel/cmd/tiercel/internal/cli"
)

func firstLines(text string, n int) string {
	lines := strings.SplitN(text, "\n", n+1)
	return strings.Join(lines[:min(n, len(lines))], "\n")
}

func TestStatus_BeginsWithWhatIsWrongAndWhatToDo(t *testing.T) {
	for _, c := range []struct{ status, want string }{
		{`{"state":"healthy","cluster_id":"c-1"}`, "state      healthy\ncluster    c-1"},
		{`{"state":"degraded","warnings":[{"severity":"warning","text":"no heartbeat from n-1, n-2; start them"},` +
			`{"severity":"warning","text":"more is wrong"}]}`,
			"warning: no heartbeat from n-1, n-2\n  to do: start them\nwarning: " +
				"more is wrong"},
		{`{"state":"no_master","warnings":[{"severity":"warning","text":` +
			`"there is no master: this node hears 1 of the 3 voters; start the others: n-1"}]}`,
			"warning: there is no master: this node hears 1 of the 3 voters\n  to do: start the others: n-1"},
		{`{"state":"no_master","warnings":[{"severity":"warning","text":"a node is starting"}]}`,
			"warning: there is no master: a node is starting\n  to do: " + wait},
		{`{"state":"no_master"}`, "critical: there is no master\n  to do: " + wait},
		{`{"state":"degraded"}`, "warning: not all workers are healthy\n  fix: tiercel workers"},
		{`{"state":"read_only","warnings":[{"severity":"critical","text":"all is full; delete files","command":"df"}]}`,
			"critical: all is full\n  to do: delete files\n  fix: df"},
	} {
		cl := newShell(t)
		cl.server.Say("GET /cluster/status", said(c.status))
		assert.Equal(t, c.want, firstLines(cl.run("status").stdout, strings.Count(c.want, "\n")+1))
	}
}

func TestStatus_FailsAfterPrintingIfThereIsNoMaster(t *testing.T) {
	for state, want := range map[string]int{
		"healthy": cli.ExitDone, "degraded": cli.ExitDone, "read_only": cli.ExitDone, "no_master": cli.ExitFailed,
	} {
		for _, output := range []string{"table", "json"} {
			c := newShell(t)
			c.server.Say("GET /cluster/status", said(`{"state":"`+state+`"}`))
			o := c.run("status", "--output", output)
			assert.Equal(t, want, o.status, "exit status for %s as %s", state, output)
			assert.Contains(t, o.stdout, state)
		}
	}
}

func TestWorkers_SaysWhoIsDownWhereAndSinceWhen(t *testing.T) {
	c := newShell(t)
	c.server.Say("GET /cluster/workers", said(`{"workers":[{"worker_id":"n-1","state":"healthy","total_bytes":1},
	 {"worker_id":"n-2","state":"decommissioned","missed_heartbeats":20,"name":"east-2","address":"10.0.0.2:1","silent_since":"2026-01-01T00:00:00Z"}]}`))
	out := c.must("workers")
	assert.Equal(t, "1 of 2 workers is down: east-2 (10.0.0.2:1), since 2026-01-01T00:00:00Z\n  to do: "+
		"start the workers that are down; 'tiercel workers rm WORKER' removes one that is permanently lost",
		firstLines(out, 2))
	assert.Regexp(t, `east-2 +decommissioned \(unplanned\), no heartbeat for [0-9]+h`, out)
}

func TestWorkers_WithoutAMasterEachNodeIsAsked(t *testing.T) {
	alive := httptest.NewServer(http.HandlerFunc(func(_ http.ResponseWriter, r *http.Request) {
		assert.Equal(t, "/healthz", r.URL.Path)
		assert.Empty(t, r.Header.Get("Authorization"))
	}))
	defer alive.Close()
	dead := httptest.NewServer(http.NotFoundHandler())
	dead.Close()
	c := newShell(t)
	c.server.Say("GET /cluster/workers", said(`{"unchecked":true,"workers":[{"worker_id":"n-1","state":"healthy","http_address":"`+alive.URL+`"},
	 {"worker_id":"n-2","state":"healthy","name":"east-2","address":"10.0.0.2:1","http_address":"`+dead.URL+`"}]}`))
	out := c.must("workers", "--token", "secret")
	assert.Equal(t, "there is no master; 1 of 2 workers is down: east-2 (10.0.0.2:1)\n  to do: "+
		"start the workers that are down; 'tiercel status' says how many are needed", firstLines(out, 2))
	assert.Regexp(t, `n-1 +answers`, out)
	assert.Regexp(t, `east-2 +does not answer`, out)
}

func TestJobs_ThoseThatAreDoneAreShownWhenAskedFor(t *testing.T) {
	c := newShell(t)
	const done = `{"job_id":"7","kind":"adapt","state":"done"}`
	c.server.Say("GET /cluster/jobs", said(`{"jobs":[`+done+`]}`),
		said(`{"jobs":[`+aJob("running", "1")+`,`+
			done+`,{"job_id":"6","kind":"scrub","state":"done","blockers":["a copy is damaged"]}]}`))
	assert.Equal(t, "no jobs are in progress, and none has failed\n1 job done; --all includes finished jobs\n",
		c.must("jobs"))
	out := c.must("jobs")
	assert.Equal(t,
		"scrub 6: it has ended, and leaves: a copy is damaged\n  to do: see 'tiercel jobs 6'", firstLines(out, 2))
	assert.Contains(t, out, "9    drain")
	assert.NotContains(t, out, "adapt")
	assert.Contains(t, c.must("jobs", "--all"), "adapt")
	assert.Contains(t, c.must("jobs", "--output", "json"), "adapt")
}

func TestServers_SeveralCanBeNamed(t *testing.T) {
	c := newShell(t)
	c.environ = []string{"TIERCEL_SERVER=127.0.0.1:1," + c.server.URL}
	o := c.run("status")
	assert.Equal(t, cli.ExitDone, o.status)
	assert.Contains(t, o.stderr, "nothing listens at http://127.0.0.1:1")
	assert.Contains(t, o.stderr, "; trying another node\n")
	c.server.Fault = func(*http.Request) clienttest.Fault {
		return clienttest.Fault{Status: 421, Code: "invalid_argument"}
	}
	assert.Equal(t, cli.ExitFailed, c.run("status").status)
}

const wait = "a failover takes a few seconds; if it takes longer, start the voters that are down " +
	"('tiercel workers' lists them)"
