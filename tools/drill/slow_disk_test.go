//go:build disks

package drill

import (
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"tiercel/httpapi/api"
	"tiercel/tools/procs"
)

// slowly runs the load for the given span, during which the disk responds only intermittently.
func (d *disk) slowly(load *procs.Load, span time.Duration) {
	for began := time.Now(); time.Since(began) < span; {
		d.hangs(func() { load.For(250 * time.Millisecond) })
	}
}

func TestDisk_OneThatIsSlowIsNamedAndWritesGoOnWithoutIt(t *testing.T) {
	const span = 2 * time.Second
	dir := t.TempDir()
	d := ext4(t, dir, 3)
	cluster := clusterOnMounts(t, dir, 4, "--disk-type", "ssd") // three others for three copies
	load := procs.StartLoad(cluster, 8, nextSeed(t))
	count := func(wait func()) uint64 {
		before := load.Acknowledged.Load()
		wait()
		return uint64(load.Acknowledged.Load() - before)
	}
	load.For(span)
	healthy := count(func() { load.For(span) })
	named := func() bool {
		d.slowly(load, time.Second)
		var status struct {
			Warnings []api.Warning
		}
		if err := cluster.Get(cluster.Nodes[0], "/cluster/status", &status); err != nil {
			return false
		}
		for _, w := range status.Warnings {
			if strings.Contains(w.Text, "is much slower than the others") {
				return true
			}
		}
		return false
	}
	require.True(t, procs.Until(procs.Timeout, named), "%s", cluster.Logs(40))
	// Nothing but the disk slows the writes down for long, so another try helps where the machine does.
	without := uint64(0)
	assert.True(t, procs.Until(procs.Timeout, func() bool {
		without = count(func() { d.slowly(load, span) })
		return without > healthy/4
	}), "%d writes in %v, %d before", without, span, healthy)
	t.Logf("%d writes in %v, %d while a disk is slow", healthy, span, without)
	requireConverged(t, cluster, load)
}
