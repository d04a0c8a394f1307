package drill

import (
	"errors"
	"slices"
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"tiercel/httpapi/api"
	"tiercel/tools/procs"
)

// awaitWarning waits until a node shows a warning with this code about another node.
func (f *fortress) awaitWarning(on *procs.Node, code, about string) {
	f.t.Helper()
	var status api.ClusterStatus
	matches := func(w api.Warning) bool { return w.Code == code && strings.Contains(w.Text, about) }
	require.True(f.t, procs.Until(procs.Timeout, func() bool {
		return f.Get(on, "/cluster/status", &status) == nil && slices.ContainsFunc(status.Warnings, matches)
	}), "no %s in %+v", code, status.Warnings)
}

func TestWatch_ANodeTellsOfTheOthersAlsoWithoutAQuorum(t *testing.T) {
	f := newFortress(t)
	first, second, last := f.Nodes[0], f.Nodes[1], f.Nodes[2]
	who, _, _ := f.cli(f.as(f.acme, last), "whoami")
	assert.Contains(t, who, "name     trainer\nrole     read-write\ntenant   acme\n")

	var list api.WorkerList
	require.NoError(t, f.Soon(last, "/cluster/workers", &list))
	isSecond := func(w api.Worker) bool { return w.Address == second.RPC }
	secondName := list.Workers[slices.IndexFunc(list.Workers, isSecond)].Name
	require.Equal(t, "host-2", secondName)
	f.must("certs", "node", "node-2", "--dir", f.certs, "--names", "127.0.0.1", "--days", "3", "--replace")
	f.awaitWarning(last, "certificate_expiring", secondName)

	var before, after api.EventList
	var history api.History
	require.True(t, procs.Until(procs.Timeout, func() bool {
		return errors.Join(f.Get(last, "/cluster/history", &history),
			f.Get(first, "/cluster/events", &before)) == nil &&
			len(history.Points) > 0
	}))
	first.Kill()
	second.Kill()
	f.awaitWarning(last, "no_master", secondName)
	require.NoError(t, f.Soon(last, "/cluster/events?after=0&limit=3", &after))
	assert.True(t, after.Unchecked)
	assert.Equal(t, before.Events[:3], after.Events)
	require.NoError(t, f.Soon(last, "/cluster/history", &history))
	assert.NotEmpty(t, history.Points)
}
