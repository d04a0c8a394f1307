package master

import (
	"cmp"
	"fmt"
	"log/slog"
	"os"
	goruntime "runtime"
	"time"

	"tiercel/cluster/catalog"
	"tiercel/cluster/upgrade"
	"tiercel/messages"
	"tiercel/store/kv"
	"tiercel/store/kv/lsm"
)

// RunRestart stores an index with that many volumes in a temporary directory. It returns how long a voter takes to open
// it, and the heap that its catalog then needs, in bytes.
func RunRestart(o Options, volumes int) (took time.Duration, heap uint64, err error) {
	path, err := os.MkdirTemp("", "tiercel-bench-")
	if err != nil {
		return 0, 0, err
	}
	defer os.RemoveAll(path)
	dir := lsm.NewDir(lsm.Options{Path: path, CacheBytes: 256 << 20, Tables: catalog.LargeTables, Log: slog.Default()})
	defer dir.Close()
	err = dir.Attach().Create(func(ix kv.Stored) error {
		c := catalog.New(ix)
		// The index stores the catalog's summary with its rows, and Open passes it back for Reopen.
		ix.Persist(c.Summary)
		bootstrap := &messages.Bootstrap{ClusterId: "c-1", ReplicationFactor: 2, ClusterVersion: upgrade.Newest}
		first := &messages.Command{Kind: &messages.Command_Bootstrap{Bootstrap: bootstrap}}
		if _, err := c.Apply(1, first); err != nil {
			return err
		}
		for i := 0; i < volumes; {
			var rows []*messages.VolumeRow
			for ; i < volumes && len(rows) < 10_000; i++ {
				node := func(n int) string { return fmt.Sprintf("n-%016x", (i+n)%o.Workers) }
				rows = append(rows, sealedVolume(o.DeadShare, node(0), node(1), node(2)))
			}
			c.Preload(rows)
		}
		// Flush starts the flush, and returns a function that waits for it.
		return ix.Flush()()
	})
	// Close the index, so that the measured Open has to read it from disk.
	closeErr := dir.Close()
	if err = cmp.Or(err, closeErr); err != nil {
		return 0, 0, err
	}
	goruntime.GC()
	began := time.Now()
	err = dir.Attach().Open(func(ix kv.Stored, summary []byte) error {
		c := catalog.Reopen(ix, upgrade.Newest, summary)
		took = time.Since(began)
		var stats goruntime.MemStats
		goruntime.GC()
		goruntime.ReadMemStats(&stats)
		if heap = stats.HeapAlloc; c.Err() == nil && len(c.Volumes()) != volumes {
			return fmt.Errorf("%d of %d volumes were loaded", len(c.Volumes()), volumes)
		}
		return c.Err()
	})
	return took, heap, err
}
