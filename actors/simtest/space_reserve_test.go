package simtest

import (
	"encoding/hex"
	"fmt"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"tiercel/cluster/model"
	"tiercel/messages"
)

// fillWithMetadata stores files of a size with 4 KiB of metadata until one is rejected, and returns their paths.
// With copies, all files share the content of the first one.
func (w *spaceWorld) fillWithMetadata(size int, copies bool) (paths []string) {
	w.t.Helper()
	for range w.disk.capacity >> 10 {
		path, value := fmt.Sprint("/models/meta-", len(w.model.files)), make([]byte, 2<<10)
		randomReader{w.a.random}.Read(value)
		p, meta := w.newPayload(size), map[string]string{"a": hex.EncodeToString(value)}
		r := w.storing("put", w.model.file(path), p)
		r.send = func(n *siteNode) (*messages.CommandResult, error) {
			return n.putBytes(model.PutRequest{Path: path, Meta: meta}, p.body)
		}
		if copies && len(paths) > 0 {
			r = w.copy(paths[0], path)
		}
		if err := w.do(r); err != nil {
			require.Equal(w.t, model.CodeClusterFull, model.CodeOf(err), "metadata has used up the reserve: %v", err)
			for _, h := range w.a.hosts {
				_, free, _ := h.node.FS().Usage()
				free = min(free, int64(w.disk.capacity)-h.data.Volumes.Bytes())
				require.Greater(w.t, free, int64(w.disk.reserve/3), "metadata has used up the reserve")
			}
			return paths
		}
		paths = append(paths, path)
		w.run(200 * time.Millisecond)
	}
	w.t.Fatal("metadata is never rejected")
	return nil
}

// removeAll deletes files, and waits until the volumes of each node take less than a fifth of the usable space.
func (w *spaceWorld) removeAll(paths []string) {
	w.t.Helper()
	for _, path := range paths {
		w.must(w.remove(path))
	}
	w.eventually(2*time.Minute, func() string {
		for _, h := range w.a.hosts {
			if h.data == nil || uint64(h.data.Volumes.Bytes()) > w.disk.usable()/5 {
				return fmt.Sprintf("%s frees no space; volumes %s", h.name, describeVolumes(w.a.newestCatalog()))
			}
		}
		return ""
	})
}

// takeFreeSpace acts as another program that fills a disk to the last byte.
func (w *spaceWorld) takeFreeSpace(h *host) {
	total, free, err := h.node.FS().Usage()
	require.NoError(w.t, err)
	w.a.troubled = true
	h.node.FS().SetCapacity(total - free)
}

func TestSpace_MetadataNeverWedgesADisk(t *testing.T) {
	capped := wholeDisk
	capped.whole = false
	for name, c := range map[string]struct {
		disk           diskSize
		nodes, size    int
		filled, copies bool
	}{
		"empty files on a full disk":      {disk: wholeDisk, filled: true},
		"empty files on three full disks": {disk: wholeDisk, nodes: 3, filled: true},
		"empty files at the capacity":     {disk: capped, filled: true},
		"only empty files":                {disk: wholeDisk},
		"only tiny files":                 {disk: wholeDisk, size: 8},
		"only copies":                     {disk: wholeDisk, size: 8, copies: true},
	} {
		t.Run(name, func(t *testing.T) {
			w := newSpaceWorld(t, spaceParams{seed: 10, nodes: c.nodes, disk: c.disk, dirs: plainDirs()})
			var paths []string
			if c.filled {
				paths = w.fill("/models/")
			}
			paths = append(paths, w.fillWithMetadata(c.size, c.copies)...)
			w.sealAndCompact()
			w.removeAll(paths)
			w.run(30 * time.Second)
			require.Greater(t, uint64(len(w.fill("/models/")))*fillerBytes, c.disk.usable()*3/4)
		})
	}
}

func TestSpace_ANodeStartsAndDeletesOnADiskThatAnotherProgramHasFilled(t *testing.T) {
	for _, restart := range []bool{false, true} {
		t.Run(fmt.Sprint("restart ", restart), func(t *testing.T) {
			w := newSpaceWorld(t, spaceParams{seed: 11, disk: wholeDisk, dirs: plainDirs()})
			paths := w.fill("/models/")
			w.takeFreeSpace(w.a.hosts[0])
			if restart {
				w.sealAndCompact()
			}
			w.removeAll(paths)
			w.must(w.put("/models/again", fillerBytes))
		})
	}
}

func TestSpace_OneFullVoterStopsNoWriteAndRecoversUnderANewMaster(t *testing.T) {
	w := newSpaceWorld(t, spaceParams{seed: 12, nodes: 3, disk: wholeDisk, dirs: plainDirs()})
	w.run(15 * time.Second)
	var paths []string
	for i := range 20 {
		paths = append(paths, fmt.Sprint("/models/", i))
		w.must(w.put(paths[i], fillerBytes))
	}
	full := w.a.master()
	for range 10 { // it also takes what the ballast releases
		w.takeFreeSpace(full)
		w.run(time.Second)
	}
	w.eventually(time.Minute, func() string { return problemOf(w.do(w.put("/models/empty", 0))) })
	w.sealAndCompact()
	w.must(w.put("/models/more", 100))
	w.removeAll(paths)
	applied := w.a.newestCatalog().Applied()
	w.until("the voter catches up", func() bool { return full.catalog != nil && full.catalog.Applied() >= applied })
}

// The coordinator gives up a copy on the fuller disks, and repair adds it again between two reports.
func TestSpace_RepairDoesNotOverfillADisk(t *testing.T) {
	w := newSpaceWorld(t, spaceParams{
		seed: 21, nodes: 5, disk: fullAtWatermark, dirs: []*directory{{prefix: "/datasets/", tier: 1}},
	})
	w.fill("/datasets/")
	w.run(3 * time.Second)
}
