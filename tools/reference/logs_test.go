package reference

import (
	"testing"

	"github.com/stretchr/testify/require"
	"google.golang.org/protobuf/proto"

	"tiercel/cluster/upgrade"
	"tiercel/messages"
	"tiercel/messages/commandlog"
	"tiercel/tools/reference/replay"
)

// maxGap limits the entries of Raft that are put between two recorded commands. Some tests skip millions of indexes.
const maxGap = 100

// forRelease turns a recorded log into one of a cluster that still has the version of the previous release.
//
// Most tests run at the newest cluster version. At the old one, some of their commands get other results than the test
// saw. That is harmless, because both catalogs must agree on every log. It is also the purpose: the commands that show
// a new rule are those on which its old form must not have changed.
func forRelease(t *testing.T, recorded []commandlog.Entry) (entries []replay.Entry) {
	add := func(index uint64, cmd *messages.Command) {
		data, err := proto.MarshalOptions{Deterministic: true}.Marshal(cmd)
		require.NoError(t, err)
		entries = append(entries, replay.Entry{Index: index, Command: data})
	}
	var last uint64
	for _, e := range recorded {
		for index := last + 1; index < min(e.Index, last+maxGap); index++ {
			entries = append(entries, replay.Entry{Index: index}) // it also collects garbage
		}
		last = e.Index
		cmd := &messages.Command{}
		if proto.Unmarshal(e.Command, cmd) != nil {
			continue // no voter gets as far as applying it
		}
		lowerVersions(cmd)
		if cmd, err := upgrade.Fit(upgrade.Added, cmd, ClusterVersion); err == nil { // as the master does
			add(e.Index, cmd)
		}
	}
	// Old and new voters must also agree on whether the upgrade may be finalized.
	add(last+1, &messages.Command{Kind: &messages.Command_RaiseVersion{
		RaiseVersion: &messages.RaiseVersion{Version: upgrade.Newest},
	}})
	return entries
}

// lowerVersions keeps a cluster at the version of the previous release.
func lowerVersions(cmd *messages.Command) {
	switch kind := cmd.Kind.(type) {
	case *messages.Command_Bootstrap:
		if kind.Bootstrap.ClusterVersion > 0 {
			kind.Bootstrap.ClusterVersion = ClusterVersion
		}
	case *messages.Command_RaiseVersion:
		kind.RaiseVersion.Version = min(kind.RaiseVersion.Version, ClusterVersion)
	case *messages.Command_Restore: // a backup of the test's own cluster must stay restorable
		if kind.Restore.ClusterVersion == upgrade.Newest {
			kind.Restore.ClusterVersion = ClusterVersion
		}
	}
}
