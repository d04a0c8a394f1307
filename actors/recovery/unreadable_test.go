package recovery

import (
	"syscall"
	"testing"

	"github.com/stretchr/testify/require"
	"go.etcd.io/raft/v3/raftpb"
	"google.golang.org/protobuf/proto"

	"tiercel/cluster/upgrade"
	"tiercel/store/datadir"
	"tiercel/store/snapshot"
	"tiercel/store/vfs"
	"tiercel/store/wal"
)

func TestAsWorker_KeepsALogThatItMayNotOpen(t *testing.T) {
	for name, match := range map[string]string{"snapshot": "*.snap", "log": "log/*"} {
		t.Run(name, func(t *testing.T) {
			fs := vfs.NewMemFS(1)
			dir, err := datadir.Open(fs, entropy(7), false)
			require.NoError(t, err)
			require.NoError(t, dir.UpdateNode(func(n *datadir.NodeFile) {
				n.ClusterID, n.Generation, n.HeldLog = "c-0123456789abcdef", 1, true
			}))
			conf, err := proto.Marshal(&raftpb.ConfState{Voters: []uint64{dir.Identity().RaftID}})
			require.NoError(t, err)
			out, err := snapshot.Create(fs, snapshot.Meta{Index: 5, Term: 1, Conf: conf, ClusterVersion: upgrade.Newest})
			require.NoError(t, err)
			require.NoError(t, out.Finish())
			log, _, err := wal.Open(fs, wal.Options{})
			require.NoError(t, err)
			require.NoError(t, log.Reset(5, 1))
			require.NoError(t, log.Close())
			require.NoError(t, dir.Close())

			denied := vfs.NewFaultFS(fs, 1, vfs.FaultRule{Op: vfs.FaultOpen, Match: match, Err: syscall.EACCES})
			_, err = AsWorker(Options{Dirs: []Dir{{Name: "/srv/a", FS: denied}}, Random: entropy(8), Apply: true})
			require.NotZero(t, denied.Hits())
			left, _ := snapshot.List(fs)
			require.Error(t, err, "an intact log was set aside; snapshots left: %v", left)
		})
	}
}
