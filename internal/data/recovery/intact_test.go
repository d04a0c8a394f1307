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

func TestAsWorker_KeepsAnIntactLog(t *testing.T) {
	for name, c := range map[string]struct {
		version         uint32
		denied, refusal string
	}{
		"readable":           {upgrade.Newest, "nothing", "start it as it is"},
		"of a newer program": {upgrade.Newest + 1, "nothing", "the log of /srv/a .* Upgrade this program"},
		"snapshot forbidden": {upgrade.Newest, "*.snap", "the log of /srv/a .* permission denied.* as the user"},
		"log forbidden":      {upgrade.Newest, "log/*", "the log of /srv/a .* permission denied.* as the user"},
	} {
		t.Run(name, func(t *testing.T) {
			fs := vfs.NewMemFS(1)
			dir, err := datadir.Open(fs, entropy(7), false)
			require.NoError(t, err)
			require.NoError(t, dir.UpdateNode(func(n *datadir.NodeFile) {
				n.ClusterID, n.Generation, n.HeldLog = "c-0123456789abcdef", 1, true
			}))
			conf, err := proto.Marshal(&raftpb.ConfState{Voters: []uint64{dir.Identity().RaftID}})
			require.NoError(t, err)
			out, err := snapshot.Create(fs, snapshot.Meta{Index: 5, Term: 1, Conf: conf, ClusterVersion: c.version})
			require.NoError(t, err)
			require.NoError(t, out.Finish())
			log, _, err := wal.Open(fs, wal.Options{})
			require.NoError(t, err)
			require.NoError(t, log.Reset(5, 1))
			require.NoError(t, log.Close())
			require.NoError(t, dir.Close())

			denied := vfs.NewFaultFS(fs, 1, vfs.FaultRule{Op: vfs.FaultOpen, Match: c.denied, Err: syscall.EACCES})
			_, err = AsWorker(Options{Dirs: []Dir{{Name: "/srv/a", FS: denied}}, Random: entropy(8), Apply: true})
			require.Regexp(t, c.refusal, err)
		})
	}
}
