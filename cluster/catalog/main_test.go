package catalog_test

import (
	"fmt"
	"os"
	"testing"

	"tiercel/cluster/catalog"
	"tiercel/messages"
	"tiercel/messages/commandlog"
	"tiercel/store/kv"
)

// TestMain records the commands of all tests for the comparison with the previous release. The test of a changed rule
// therefore also checks that its old form is intact.
func TestMain(m *testing.M) {
	os.Exit(commandlog.Record("catalog", m.Run, func(r *commandlog.Recorder) {
		catalog.OnApply = func(rows kv.Index, _ *messages.ClusterRow, index uint64, cmd *messages.Command) {
			r.Append(fmt.Sprintf("%p", rows), index, cmd) // a catalog that restarts keeps its rows
		}
	}))
}
