package recovery

import (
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

func TestAsWorker_KeepsAnIntactLogAlsoOfANewerProgram(t *testing.T) {
	for refusal, version := range map[string]uint32{
		"start it as it is": upgrade.Newest, "use a newer one": upgrade.Newest + 1,
	} {
		t.Run(refusal, func(t *testing.T) {
			fs := vfs.NewMemFS(1)
			dir, err := datadir.Open(fs, entropy(7), false)
			require.NoError(t, err)
			require.NoError(t, dir.UpdateNode(func(n *datadir.NodeFile) {
				n.ClusterID, n.Generation, n.HeldLog = "c-0123456789abcdef", 1, true
			}))
			conf, err := proto.Marshal(&raftpb.ConfState{Voters: []uint64{dir.Identity().RaftID}})
			require.NoError(t, err)
			out, err := snapshot.Create(fs, snapshot.Meta{Index: 5, Term: 1, Conf: conf, ClusterVersion: version})
			require.NoError(t, err)
			require.NoError(t, out.Finish())
			log, _, err := wal.Open(fs, wal.Options{})
			require.NoError(t, err)
			require.NoError(t, log.Reset(5, 1))
			require.NoError(t, log.Close())
			require.NoError(t, dir.Close())

			_, err = AsWorker(Options{Dirs: []Dir{{Name: "/srv/a", FS: fs}}, Random: entropy(8), Apply: true})
			require.ErrorContains(t, err, refusal)
		})
	}
}
