package simtest

import (
	"cmp"
	"os"
	"testing"

	rules "tiercel/cluster/catalog"
	"tiercel/messages"
	"tiercel/messages/commandlog"
	"tiercel/store/kv"
)

// TestMain records the log of each simulated cluster for the comparison with the previous release.
func TestMain(m *testing.M) {
	os.Exit(commandlog.Record("simulator", m.Run, func(r *commandlog.Recorder) {
		rules.OnApply = func(_ kv.Index, cluster *messages.ClusterRow, index uint64, cmd *messages.Command) {
			if id := cmp.Or(cluster.GetClusterId(), cmd.GetBootstrap().GetClusterId()); id != "" {
				r.AppendOnce(id, index, cmd)
			}
		}
	}))
}
