package drill

import (
	"path/filepath"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"
)

// awaitExclusion waits until n rejects a removed node. A node that returns earlier is
// stopped by the reply to its greeting, as without TLS.
func awaitExclusion(n *managedNode) {
	n.await("the exclusion", func() bool { return strings.Contains(n.log.String(), "connections of a removed node") })
}

// requireFenced takes over, and checks that the old master stays stopped once it has met the standby.
func requireFenced(old, standby *managedNode) {
	old.kill()
	standby.offline("takeover", "--yes")
	standby.restart().ready()
	awaitExclusion(standby)
	old.restart().await("the old master exits", func() bool { return !old.comesUp() })
	standby.kill()
	old.restart().exits("Restart this node with --join")
	standby.restart().ready()
}

func requireQuarantined(n *managedNode) {
	kept, err := filepath.Glob(n.path("quarantine/superseded-*/node.yaml"))
	require.NoError(n.t, err)
	require.Len(n.t, kept, 1)
}

func TestTakeOver_UnderTLSTheOldMasterIsFencedAndRejoins(t *testing.T) {
	t.Run("managed", func(t *testing.T) {
		t.Parallel()
		nodes := managedCluster(t, 2)
		old, standby := nodes[0], nodes[1]
		requireFenced(old, standby)
		old.start("--join", standby.rpc).exits("join-token create")
		old.start(standby.invite()...).ready().hasFile()
		requireQuarantined(old)
	})
	t.Run("own CA", func(t *testing.T) {
		t.Parallel()
		old, standby, dir := newManagedNode(t), newManagedNode(t), t.TempDir()
		old.must("certs", "init-ca", "--dir", dir)
		old.must("certs", "node", "any", "--dir", dir, "--names", "127.0.0.1")
		flags := []string{"--tls-ca", dir + "/ca.crt", "--tls-cert", dir + "/any.crt", "--tls-key", dir + "/any.key"}
		client := []string{"--server", "https://" + old.http, "--tls-ca", dir + "/ca.crt"}
		old.start(append(flags, "--license", enterprise(t))...).ready()
		standby.start(append(flags, "--join", old.rpc)...).ready()
		old.await("the standby has the log, and the master knows its address", func() bool {
			return strings.Contains(old.must(append(client, "workers")...), "learner") &&
				strings.Contains(string(old.file("node.yaml")), standby.rpc)
		})
		old.soon(append(client, "put", dir+"/ca.crt", "/models/kept")...)
		requireFenced(old, standby)
		old.start(append(flags, "--join", standby.rpc)...).ready()
		require.Contains(t, old.soon(append(client, "get", "/models/kept", "-")...), "CERTIFICATE")
		requireQuarantined(old)
	})
}

func TestManaged_ARemovedVoterStaysOutAndARecoveryFencesTheOthers(t *testing.T) {
	nodes := managedCluster(t, 3)
	first, stale, removed := nodes[0], nodes[1], nodes[2]
	removed.kill()
	first.soon("workers", "remove", removed.host, "--force")
	awaitExclusion(first)
	removed.restart().exits("permanently removed")

	first.awaitJournal()
	stale.kill()
	first.offline("recover", "--discard-log", "--yes")
	first.restart().ready()
	awaitExclusion(first)
	for range 2 { // the second time, no peer tells them
		stale.restart().exits("has continued without this node")
		removed.restart().exits("has continued without this node")
		first.kill()
	}
}
