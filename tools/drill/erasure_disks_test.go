//go:build disks

package drill

import (
	"crypto/sha256"
	"fmt"
	"math/rand/v2"
	"net/http"
	"path/filepath"
	"slices"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"tiercel/tools/procs"
)

const codedFileBytes = 4 * mib

func codedPath(i int) string { return fmt.Sprint("/models/", i) }

// fits stores the file with a number, and returns false if the disks are full.
func (h *healing) fits(i int) bool {
	body := make([]byte, codedFileBytes)
	_, _ = rand.NewChaCha8([32]byte{byte(i)}).Read(body)
	status, text := request(h.t, h.c.Nodes[i/2%6], http.MethodPut, "/files"+codedPath(i), string(body))
	if status == http.StatusInsufficientStorage {
		return false
	}
	require.Equal(h.t, http.StatusCreated, status, "%s", text)
	h.sums[codedPath(i)], h.bytes = sha256.Sum256(body), h.bytes+len(body)
	return true
}

func (h *healing) deleteHalf(files int) {
	for i := 0; i < files; i += 2 {
		require.NoError(h.t, h.c.Do(h.via, http.MethodDelete, "/files"+codedPath(i), nil, "", nil))
		delete(h.sums, codedPath(i))
		h.bytes -= codedFileBytes
	}
}

func TestDisk_CodedVolumesAreCompactedWhenFullRebalancedScrubbedAndDrained(t *testing.T) {
	dir := t.TempDir()
	for n := range 7 {
		mounted(t, dir, n+1, "-t", "tmpfs", "-o", "size=336m", "tmpfs") // the reserve takes 256 MiB
	}
	c := startCluster(t, procs.Options{
		Dir: dir, Nodes: 6, OneDisk: "the drill counts on the exact room of one small file system for each host",
		Args: []string{noReadCache, "--disk-type", "ssd", "--heartbeat-interval", "1s"},
	})
	h, began := &healing{t: t, c: c, via: c.Nodes[0], sums: map[string][32]byte{}}, time.Now()
	await := func(what string, so func() bool) {
		ok := procs.Until(procs.Timeout, so)
		t.Logf("%v: %s: %d files, overhead %.2f", time.Since(began), what, len(h.sums), h.overhead(c.All()...))
		require.True(t, ok, "%+v", h.jobs(""))
	}
	h.configure(`{"rebalance":{"automatic":false},"compaction":{"merge_below_bytes":0}}`)
	tiercel(t, h.via, "encoding", "set", "/models/", "--erasure", "4+2")

	full := 0
	for h.fits(full) {
		full++
	}
	t.Logf("full with %d files, overhead %.2f", full, h.overhead(c.Nodes...))
	victim := h.victim()
	id, host := h.worker(victim).ID, fmt.Sprint("host-", victim.Number())
	require.Regexp(t, "(?s)moves to replicas.*the drain cannot finish", tiercel(t, h.via, "drain", id, "--dry-run"))
	h.deleteHalf(full)
	next := full
	await("the freed space is written again", func() bool {
		for len(h.sums) < full*8/10 && h.fits(next) {
			next++
		}
		return len(h.sums) >= full*8/10
	})
	await("less than 30 % of dead space", func() bool { return h.overhead(c.Nodes...) < 1.5/0.7 })

	late, err := c.Add()
	require.NoError(t, err)
	require.NoError(t, late.WaitReady(procs.Timeout))
	tiercel(t, h.via, "maintenance", "start", host, "--for", "10m") // it also seals the volumes, so that they can move
	victim.Kill()
	await("maintenance", func() bool { return h.worker(victim).State == "unreachable" })
	require.NoError(t, victim.Start())
	await("its end", func() bool { return h.worker(victim).State == "healthy" })
	require.Less(t, h.copied(id), uint64(mib), "no fragment was rebuilt")
	tiercel(t, h.via, "maintenance", "end", host)

	h.configure(`{"rebalance":{"automatic":true}}`)
	await("rebalance", func() bool { return len(h.jobs("rebalance")) > 0 && h.overhead(late) > 0.1 && h.quiet() })
	h.configure(`{"rebalance":{"automatic":false}}`)

	volumes := h.worker(late).VolumeList
	moved := volumes[slices.IndexFunc(volumes, func(v volumeView) bool { return v.Verified && v.Total > mib })]
	flipped := flipByte(t, late, filepath.Join(late.Dir(), "volumes", "t1", fmt.Sprint(moved.ID, ".vol")))
	tiercel(t, h.via, "scrub")
	await("scrub", func() bool {
		whole, _ := flipped.is(t)
		return whole && h.quiet()
	})

	// The damaged copy takes room that the drain needs.
	quarantined, _ := filepath.Glob(filepath.Join(late.Dir(), "quarantine", "*"))
	require.NotEmpty(t, quarantined)
	command(t, "rm", append([]string{"-r"}, quarantined...)...)
	victim.Kill()
	tiercel(t, h.via, "drain", id)
	await("the drain of the dead host", h.quiet)
	late.Kill()
	h.readAll(h.via, nil)
}
