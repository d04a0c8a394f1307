package simtest

import (
	"errors"
	"fmt"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"tiercel/cluster/model"
	"tiercel/internal/data/releases"
	"tiercel/messages"
)

func plainDirs() []*directory {
	return []*directory{{prefix: "/models/", tier: 1}, {prefix: linkedDir, tier: 1}, {prefix: "/cache/", tier: 3}}
}

func (w *spaceWorld) must(r *fileRequest) {
	w.t.Helper()
	require.NoError(w.t, w.do(r))
}

// sealAndCompact restarts the master, which seals the open volumes, and gives compaction time.
func (w *spaceWorld) sealAndCompact() {
	w.t.Helper()
	w.a.troubled = true
	w.a.crash(w.a.master(), false)
	w.run(30 * time.Second)
}

func TestSpace_ABackupIsRestoredAfterCompactionHasMovedItsFiles(t *testing.T) {
	w := newSpaceWorld(t, spaceParams{seed: 1, disk: largeDisk, dirs: plainDirs(), backupKeep: 2 * time.Minute})
	for i := range 14 {
		w.must(w.put(fmt.Sprint("/models/", i), 20<<10))
	}
	w.a.must(w.backUp)
	w.run(90 * time.Second) // pinned volumes are compacted only after an overlapping backup has expired
	w.a.must(w.backUp)
	for i := range 7 {
		w.must(w.remove(fmt.Sprint("/models/", 2*i)))
	}
	w.run(time.Minute)
	require.NotZero(t, w.a.fired["backup of an emptied volume"])
	w.restore(w.backups[1])
}

func TestSpace_AFullNodeTakesWritesAgainAfterDeletes(t *testing.T) {
	for name, disk := range map[string]diskSize{"at the watermark": fullAtWatermark, "at the reserve": fullAtReserve} {
		t.Run(name, func(t *testing.T) {
			w := newSpaceWorld(t, spaceParams{seed: 2, disk: disk, dirs: plainDirs()})
			paths := w.fill("/models/")
			require.Greater(t, uint64(len(paths))*fillerBytes, disk.usable()*9/10)
			w.a.crash(w.a.master(), false) // so that no volume is open
			w.run(10 * time.Second)
			for i, path := range paths {
				if i%3 != 0 {
					w.must(w.remove(path))
				}
			}
			w.eventually(time.Minute, func() string { return w.a.excess(w.disk) })
			require.Greater(t, len(w.fill("/models/")), len(paths)/3)
			w.settle()
		})
	}
}

func TestSpace_CompactionEndsThoughItsMovesFillWholeVolumes(t *testing.T) {
	w := newSpaceWorld(t, spaceParams{seed: 8, nodes: 3, disk: fullAtReserve, dirs: plainDirs()})
	for i, path := range w.fill("/cache/") {
		if i%3 != 0 {
			w.must(w.remove(path))
		}
	}
	w.eventually(time.Minute, func() string { return w.a.excess(w.disk) })
}

func TestSpace_ADownloadOutlastsAnOverwriteAndAFailover(t *testing.T) {
	w := newSpaceWorld(t, spaceParams{seed: 3, nodes: 3, disk: largeDisk, dirs: plainDirs()})
	w.run(15 * time.Second) // leadership has moved to the best candidate
	w.must(w.put("/models/weights", 60<<10))
	var result error
	n, done := w.a.nodes[w.a.story.other(w.a.master())], false
	n.Go(func() { result, done = w.readSlowly(n, "/models/weights", 8, 10*time.Second), true })
	w.run(time.Second)
	w.must(w.put("/models/weights", 100))
	w.run(30 * time.Second)
	w.sealAndCompact()
	w.until("the download ends", func() bool { return done })
	require.NoError(t, result)
	require.NotZero(t, w.a.fired["download from an emptied volume"])
	w.settle()
}

func TestSpace_ALeasedDownloadWithoutAPinFollowsCompaction(t *testing.T) {
	const dir, path = "/models/llm/", "/models/llm/weights"
	w := newSpaceWorld(t, spaceParams{seed: 3, disk: largeDisk, dirs: plainDirs()})
	w.must(w.put(path, 10<<10))
	w.model.files = nil // it does not know releases
	w.a.must(func(n *siteNode) error {
		service := n.releases()
		old, err := service.Publish(n.ctx, releases.Publication{Directory: dir, Name: "old"})
		require.NoError(t, err)
		_, err = service.Lease(n.ctx, dir, "old", "", 600)
		require.NoError(t, err)
		_, err = n.putBytes(model.PutRequest{Path: path}, []byte("new"))
		require.NoError(t, err)
		_, err = service.Publish(n.ctx, releases.Publication{Directory: dir, Name: "new"})
		require.NoError(t, errors.Join(err, service.Delete(n.ctx, dir, "old")))
		n.Go(func() {
			n.Sleep(n.ctx, time.Second)
			for range 30 {
				_, err := n.putBytes(model.PutRequest{Path: "/models/garbage"}, make([]byte, 20<<10))
				require.NoError(t, err)
			}
		})
		return w.readUnpinned(n, releases.StoredPath(old, path), 3, 30*time.Second)
	})
	require.NotZero(t, w.a.fired["download follows moved content"])
}

func TestSpace_ADownloadWithoutAPinFollowsRenamedContentThatMoves(t *testing.T) {
	const path = "/models/weights"
	w := newSpaceWorld(t, spaceParams{seed: 3, disk: largeDisk, dirs: plainDirs(), shrinkBy: 1})
	w.must(w.put(path, model.LeastPieceBytes+1))
	var result error
	n, done := w.a.nodes[w.a.master()], false
	n.Go(func() { result, done = w.readUnpinned(n, path, 3, 30*time.Second), true })
	w.run(time.Second)
	w.must(w.move(path, path+".1"))
	w.must(w.move(path+".1", path+".2"))
	w.must(w.put(path, 100))
	w.model.files = nil // it does not know this change of tier
	w.a.must(func(n *siteNode) error {
		_, err := n.edge.Retier(n.ctx, &model.RetierRequest{Tenant: clientTenant, Path: path + ".2", Tier: 3})
		return err
	})
	w.until("the download ends", func() bool { return done })
	require.NoError(t, result)
	require.NotZero(t, w.a.fired["download follows moved content"])
}

func TestSpace_ALinkedFileArrivesThoughItIsReplacedFasterThanItIsSent(t *testing.T) {
	const busy, erased = linkedDir + "latest", linkedDir + "erased"
	w := newSpaceWorld(t, spaceParams{seed: 4, disk: largeDisk, dirs: plainDirs(), link: true})
	there := func(path string) bool { _, ok := w.b.newestCatalog().Stat(clientTenant, path); return ok }
	w.must(w.put(erased, 100))
	w.until("the small file arrives", func() bool { return there(erased) })
	w.wan.delay = 500 * time.Millisecond
	w.must(w.put(busy, 140<<10))
	w.must(w.remove(erased))
	began := w.now()
	for !there(busy) || there(erased) {
		require.Less(t, w.now()-began, 5*time.Minute, "the file or the deletion never arrives")
		w.run(8 * time.Second)
		w.must(w.put(busy, 140<<10))
	}
	require.Greater(t, w.now()-began, 10*time.Second, "compaction had time to drop what was being sent")
	w.wan.delay = time.Millisecond
	w.settle()
}

func TestSpace_RollbacksAndCopiesAreStoredOnceAlsoAfterCompaction(t *testing.T) {
	dirs := []*directory{{prefix: "/models/", tier: 1, versioned: true}, {prefix: "/datasets/", tier: 1}}
	w := newSpaceWorld(t, spaceParams{seed: 5, nodes: 3, disk: largeDisk, dirs: dirs})
	w.must(w.put("/models/weights", 2<<10))
	w.must(w.put("/models/weights", 2<<10))
	for i := range 20 {
		w.must(w.rollBack("/models/weights", i%2))
	}
	w.must(w.copy("/models/weights", "/datasets/copy"))
	for range 12 { // so that the volumes are worth compacting
		w.must(w.put("/datasets/scratch", 8<<10))
	}
	extent := func() *messages.Extent {
		return w.a.newestCatalog().Version(clientTenant, "/models/weights", 0).Extents[0]
	}
	before := extent()
	w.sealAndCompact()
	require.NotEqual(t, before.Volume, extent().Volume)
	w.settle()
}

func TestSpace_ACacheLeavesRoomForCriticalFiles(t *testing.T) {
	w := newSpaceWorld(t, spaceParams{seed: 6, disk: fullAtWatermark, dirs: plainDirs()})
	w.fill("/cache/")
	require.Equal(t, model.CodeClusterFull, model.CodeOf(w.do(w.put("/cache/more", fillerBytes))))
	w.checkMargin("/models/weights")
	w.settle()
}

func TestSpace_CriticalWritesWaitForCompactionWhileLiveDataFits(t *testing.T) {
	w := newSpaceWorld(t, spaceParams{seed: 9, disk: fullAtWatermark, dirs: plainDirs()})
	w.run(2 * noticeWithin)
	for i := range 3 * fullAtWatermark.capacity / fillerBytes {
		_ = w.do(w.put(fmt.Sprint("/models/", i%30), fillerBytes)) // checkRoom judges a rejection
	}
	w.settle()
}

func TestSpace_ACacheUnderAnEvictRuleNeverFillsTheDisk(t *testing.T) {
	dirs := []*directory{{prefix: "/cache/", tier: 3, evict: true}, {prefix: "/tmp/", tier: 3}}
	w := newSpaceWorld(t, spaceParams{seed: 7, disk: fullAtReserve, dirs: dirs})
	w.setRules()
	w.must(w.put("/tmp/without-a-rule", fillerBytes))
	for i := range 3 * fullAtReserve.capacity / fillerBytes {
		w.must(w.put(fmt.Sprint("/cache/", i), fillerBytes))
		w.run(200 * time.Millisecond)
	}
	w.settle()
	require.NotZero(t, w.a.fired["file evicted"])
}

func TestSpace_ACopyOfAnEncryptedMultipartUploadSharesItsRecords(t *testing.T) {
	mix := encodingMix{on: true, encrypt: true}
	w := newSpaceWorld(t, spaceParams{seed: 1, disk: largeDisk, dirs: plainDirs(), mix: mix})
	w.must(w.multipart("/models/a", 2, 8<<10))
	w.must(w.copy("/models/a", "/models/b"))
	w.checkStoredOnce()
}
