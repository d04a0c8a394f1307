//go:build disks

package drill

import (
	"context"
	"fmt"
	"io"
	"math/rand/v2"
	"net/http"
	"path/filepath"
	"testing"

	"github.com/stretchr/testify/require"

	"tiercel/tools/procs"
)

// The files are large enough for direct I/O, which the simulator lacks. They share pages at their ends.
func TestDisk_OneThatLosesPowerWithAllOthersKeepsLargeFiles(t *testing.T) {
	dir := t.TempDir()
	disks := []*disk{ext4(t, dir, 1), ext4(t, dir, 2), ext4(t, dir, 3)}
	cluster := clusterOnMounts(t, dir, len(disks), "--disk-type", "ssd")
	require.NoError(t, cluster.Do(cluster.Nodes[0], "PUT", "/encoding",
		http.Header{"Content-Type": {"application/json"}}, `{"prefix":"/vectors/","erasure":"2+1"}`, nil))
	var stored []procs.Receipt
	for round := range 3 {
		ctx, stop := context.WithTimeout(t.Context(), procs.Timeout)
		receipts := make(chan procs.Receipt)
		for i, prefix := range []string{"/models", "/vectors", "/sessions"} {
			go uploadLargeFiles(ctx, cluster.Nodes[i], fmt.Sprint(prefix, "/", round), receipts)
		}
		for len(stored) < 12*(round+1) {
			select {
			case r := <-receipts:
				stored = append(stored, r)
			case <-ctx.Done():
				require.Fail(t, "the uploads make no progress", cluster.Logs(20))
			}
		}
		cluster.Kill()
		stop()
		for i, d := range disks {
			d.ask(ext4Shutdown, noLogFlush)
			command(t, "umount", d.at)
			command(t, "mount", "-o", "loop", filepath.Join(dir, fmt.Sprint("disk-", i+1)), d.at)
			require.NoError(t, cluster.Nodes[i].Start())
		}
		require.NoError(t, cluster.WaitFormed(procs.Timeout))
		for i, r := range stored {
			var err error
			procs.Until(procs.Timeout, func() bool { // a node may not have opened its disk yet
				err = cluster.Nodes[i%len(disks)].Download(t.Context(), r)
				return err == nil
			})
			require.NoError(t, err)
		}
	}
}

func uploadLargeFiles(ctx context.Context, n *procs.Node, prefix string, receipts chan<- procs.Receipt) {
	for i := 0; ctx.Err() == nil; i++ {
		size := int64(2*mib + i%5*700_001)
		r, err := n.Upload(ctx, fmt.Sprint(prefix, "/", i), size, func() io.Reader {
			return io.LimitReader(rand.NewChaCha8([32]byte{byte(i)}), size)
		})
		if err == nil {
			select {
			case receipts <- r:
			case <-ctx.Done():
			}
		}
	}
}
