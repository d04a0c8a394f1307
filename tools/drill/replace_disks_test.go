//go:build disks

package drill

import (
	"bytes"
	"context"
	"fmt"
	"io"
	"math/rand/v2"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"tiercel/httpapi/api"
	"tiercel/tools/procs"
)

// bay is a mount point for ext4 file systems on loop devices.
type bay struct {
	disk
	bytes int64
	image string
}

// insert mounts an empty file system.
func (b *bay) insert() {
	b.image += "+"
	require.NoError(b.t, os.WriteFile(b.image, nil, 0o644))
	require.NoError(b.t, os.Truncate(b.image, b.bytes))
	command(b.t, "mkfs.ext4", "-q", "-F", b.image)
	command(b.t, "mount", "-o", "loop,errors=remount-ro", b.image, b.at)
}

// device returns the mounted loop device, or "".
func (b *bay) device() string {
	out, _ := exec.Command("findmnt", "-n", "-o", "SOURCE", b.at).Output() // fails if nothing is mounted
	return strings.TrimSpace(string(out))
}

func (b *bay) eject() {
	if b.device() != "" {
		command(b.t, "umount", "-l", b.at)
	}
}

// freeze makes all writes hang until the test ends.
func (b *bay) freeze() {
	root, err := os.Open(b.at)
	require.NoError(b.t, err)
	b.ask(fifreeze, 0)
	b.t.Cleanup(func() { // before the nodes are killed, which would wait for it
		_, _, _ = syscall.Syscall(syscall.SYS_IOCTL, root.Fd(), fithaw, 0)
		_ = root.Close()
	})
}

var diskFaults = []struct {
	name   string
	inject func(*bay)
}{
	{"its file system shuts down", func(b *bay) { b.ask(ext4Shutdown, noLogFlush) }},
	{"writes hang", (*bay).freeze},
	{"it is unmounted", (*bay).eject},
	{"it turns read-only", func(b *bay) {
		trigger := filepath.Join("/sys/fs/ext4", filepath.Base(b.device()), "trigger_fs_error")
		require.NoError(b.t, os.WriteFile(trigger, []byte("drill"), 0))
	}},
	{"its device fails every request", func(b *bay) {
		device := b.device()
		require.NoError(b.t, os.Truncate(b.image, 0))
		command(b.t, "losetup", "--set-capacity", device)
	}},
}

// diskAt returns the disk at a path that is in one of the states, or nil.
func (h *healing) diskAt(path string, states ...string) *api.Disk {
	var list struct{ Workers []api.Worker }
	require.NoError(h.t, h.c.Soon(h.via, "/cluster/workers", &list))
	for _, w := range list.Workers {
		for _, d := range w.Disks {
			if d.Path == path && slices.Contains(states, d.State) {
				return &d
			}
		}
	}
	return nil
}

// transferLargeFiles overwrites files of several extents and reads them through another node, until ctx ends or a
// request fails.
func transferLargeFiles(ctx context.Context, nodes []*procs.Node) error {
	random, body := rand.NewChaCha8([32]byte{2}), make([]byte, 10*mib)
	pace := time.NewTicker(time.Second)
	defer pace.Stop()
	for i := 0; ctx.Err() == nil; i++ {
		_, _ = random.Read(body)
		path := fmt.Sprintf("/%s/large-%d", []string{"models", "sessions"}[i%2], i%6)
		r, err := nodes[i%len(nodes)].Upload(ctx, path, int64(len(body)),
			func() io.Reader { return bytes.NewReader(body) })
		if err == nil {
			err = nodes[(i+1)%len(nodes)].Download(ctx, r)
		}
		if err != nil && ctx.Err() == nil {
			return fmt.Errorf("%s: %w", path, err)
		}
		<-pace.C
	}
	return nil
}

// replace breaks a disk with the i-th fault, reads all files through a node, and mounts an empty disk in its place.
func (h *healing) replace(b *bay, i int, reader *procs.Node, load *procs.Load) {
	t, c := h.t, h.c
	fault, old, began := diskFaults[i%len(diskFaults)], h.diskAt(b.at, "healthy", "slow"), time.Now()
	require.NotNil(t, old, "%s\n%s", b.at, c.Logs(30))
	fault.inject(b)
	h.readAll(reader, nil)
	h.until("a report that "+fault.name, procs.Timeout, func() bool {
		return h.diskAt(b.at, "failed", "missing") != nil
	})
	reported := time.Since(began)
	goesOn(t, load)
	b.eject()
	entries, err := os.ReadDir(b.at)
	require.NoError(t, err)
	require.Empty(t, entries, "the bare mount point")
	b.insert()
	h.until("a healthy cluster with the new disk after "+fault.name, procs.Timeout, func() bool {
		var status struct{ State string }
		d := h.diskAt(b.at, "healthy", "slow")
		return d != nil && d.DiskID != old.DiskID && h.diskAt(b.at, "failed", "missing") == nil &&
			c.Get(h.via, "/cluster/status", &status) == nil && status.State == "healthy"
	})
	t.Logf("disk %d with %d volumes, %s: reported within %v, healthy after %v", i, old.Volumes, fault.name,
		reported, time.Since(began))
	require.Empty(t, load.Failures(), "%s", c.Logs(30))
}

// In the end no original disk is left, so every file that can be read was repaired. The disks have one type, so
// that all get content. The drill changes the cluster only through its mount points.
func TestDisk_OneThatBreaksIsReplacedByMountingAnother(t *testing.T) {
	const hosts, disksPerHost = 3, 4
	dir := t.TempDir()
	var bays []*bay
	args := make(map[int][]string)
	for i := range hosts * disksPerHost {
		at, host, slot := filepath.Join(dir, fmt.Sprintf("bay-%d", i)), 1+i%hosts, i/hosts
		b := &bay{disk: disk{t, at}, bytes: int64(1+slot) * diskBytes, image: at + ".image"}
		require.NoError(t, os.Mkdir(at, 0o755))
		b.insert()
		t.Cleanup(b.eject)
		bays, args[host] = append(bays, b), append(args[host], "--disk", at+",type=ssd")
	}
	c := startCluster(t, procs.Options{
		Dir: dir, Nodes: hosts, Args: []string{"--heartbeat-interval", "4s", noReadCache},
		ArgsOf: func(n int) []string { return args[n] },
	})
	h := &healing{t: t, c: c, via: c.Nodes[0], sums: make(map[string][32]byte)}
	h.fillIn(4, "models", "sessions")
	load := procs.StartLoadIn(c, 2, nextSeed(t), "/models", "/sessions")
	ctx, stop := context.WithCancel(t.Context())
	defer stop()
	transfers := make(chan error, 1)
	go func() { transfers <- transferLargeFiles(ctx, c.Nodes) }()

	for i, b := range bays {
		h.replace(b, i, c.Nodes[i%hosts], load)
	}
	stop()
	require.NoError(t, <-transfers, "%s", c.Logs(30))
	load.Stop()
	require.Empty(t, load.Failures())
	require.NoError(t, load.Verify())
	for _, n := range c.Nodes {
		h.readAll(n, nil)
	}
	t.Logf("%d acknowledged writes; slowest request %v: %s", load.Acknowledged.Load(), load.Slowest(),
		load.SlowestWhat())
}

// The steps are those of "One host" in docs/operations/many-disks.md. The coded files have a fragment on every disk.
func TestDisk_OneHostReplacesEachOfItsDisksAndGrowsToThreeHosts(t *testing.T) {
	dir := t.TempDir()
	var bays []*bay
	args := make(map[int][]string)
	for i := range 4 {
		at := filepath.Join(dir, fmt.Sprintf("bay-%d", i))
		b := &bay{disk: disk{t, at}, bytes: int64(2+i) * diskBytes, image: at + ".image"}
		require.NoError(t, os.Mkdir(at, 0o755))
		b.insert()
		t.Cleanup(b.eject)
		bays, args[1] = append(bays, b), append(args[1], "--disk", at+",type=ssd")
	}
	c := startCluster(t, procs.Options{
		Dir: dir, Nodes: 1, Args: []string{"--heartbeat-interval", "2s", noReadCache},
		ArgsOf: func(n int) []string { return args[n] },
	})
	first := c.Nodes[0]
	h := &healing{t: t, c: c, via: first, sums: make(map[string][32]byte)}
	tiercel(t, first, "encoding", "set", "/datasets", "--erasure", "2+2", "--per-host", "2")
	h.fillIn(3, "models", "datasets")
	require.Contains(t, tiercel(t, first, "status"), "2+2")
	require.Contains(t, tiercel(t, first, "status"), "RAID 1")
	load := procs.StartLoadIn(c, 2, nextSeed(t), "/models")
	for i, b := range bays {
		h.replace(b, i, first, load)
	}

	for range 2 {
		n, err := c.Add()
		require.NoError(t, err)
		require.NoError(t, n.WaitReady(procs.Timeout), "%s", c.Logs(30))
		goesOn(t, load)
	}
	h.until("tier 1 to survive the loss of the first host", 2*procs.Timeout, func() bool {
		var effect api.WhatIf
		err := c.Get(first, "/cluster/what-if?lose=host:host-1", &effect)
		return err == nil && effect.UnreadableFiles == 0 && effect.Writable && h.quiet()
	})
	load.Stop()
	require.Empty(t, load.Failures(), "%s", c.Logs(30))
	require.NoError(t, load.Verify())
	first.Kill()
	h.readAll(c.All()[1], nil)
}
