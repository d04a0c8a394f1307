package simtest

import (
	"fmt"
	"slices"
	"time"

	"github.com/stretchr/testify/require"

	"tiercel/cluster/model"
	"tiercel/internal/data/edge"
	"tiercel/messages"
)

// drawLoss returns one to three failure domains.
func (w *rackWorld) drawLoss() (lose []string) {
	random := w.world.Rand()
	for range [...]int{1, 1, 1, 2, 2, 3}[random.IntN(6)] {
		d, level := w.a.drawDisk(w.workingDisks()), [...]int{0, 0, 0, 1, 1, 1, 2, 2, 3}[random.IntN(9)]
		lose = append(lose, w.domain(d, level))
	}
	return lose
}

// cause destroys failure domains. A node does not outlive its data directory.
func (w *rackWorld) cause(lose []string) {
	for _, d := range w.a.currentDisks() {
		for level := range anyLoss {
			switch {
			case !slices.Contains(lose, w.domain(d, level)):
			case d.path == "":
				w.stop(d.host)
			case level == 0:
				d.destroy()
			}
		}
	}
}

// checkWhatIf asks about a loss, causes it, and compares the answer with what happens.
func (w *rackWorld) checkWhatIf(lose []string) {
	var answer *messages.WhatIfReply
	var all census
	w.eventually(time.Minute, func() string { // a move in flight would outdate the answer
		if problem := w.unverified(); problem != "" {
			return problem
		}
		before := fmt.Sprint(all)
		w.insist(func(n *siteNode) (err error) {
			answer, err = n.edge.WhatIf(n.ctx, lose)
			return err
		})
		if all = w.takeCensus(); fmt.Sprint(all) != before {
			return "files or votes keep moving"
		}
		return ""
	})
	w.t.Logf("at %v: what if %v: %q", w.now(), lose, answer.Reasons)
	w.cause(lose)
	unreadable := w.checkUnreadable(answer, all)
	if w.survives(share.readable, all[theLog]...)[hostLevel] < 0 {
		w.a.count("quorum lost")
		for _, effect := range append(answer.Tiers, answer.Total) {
			require.False(w.t, effect.Writable, "what-if promises writes without a quorum: %v", all[theLog])
		}
		return
	}
	w.watch(time.Second)
	soon := w.takeCensus() // moves whose records were durable before the loss have committed
	w.watch(2 * time.Second)
	w.until("the remaining nodes serve", w.a.serving)
	paths := all.paths()
	results := w.concurrently(len(paths)+len(rackDirs), func(n *siteNode, i int) error {
		if i < len(paths) && unreadable[paths[i]] { // a job may have left its content in the cache
			return w.loadWith(n, edge.New(n.config), paths[i])
		}
		if i < len(paths) {
			return w.load(n, paths[i])
		}
		dir := rackDirs[i-len(paths)]
		err := w.store(n, dir, 1000)
		if w.cramped && model.CodeOf(err) == model.CodeClusterFull {
			n.Sleep(n.ctx, 10*time.Second) // a full disk takes writes only when the master has detected the loss
			err = w.store(n, dir, 1000)
		}
		return err
	})
	after := w.takeCensus()
	for i, path := range paths {
		if unreadable[path] && w.survives(share.readable, after[path]...)[hostLevel] >= 0 {
			w.a.count("file rescued by a move in flight")
			continue
		}
		sameVolume := func(a, b shareSet) bool { return a.volume.Id == b.volume.Id }
		if !slices.EqualFunc(all[path], soon[path], sameVolume) &&
			w.survives(share.readable, after[path]...)[hostLevel] < 0 {
			w.a.count("file taken to a lost disk by a move in flight")
			continue
		}
		require.Equal(w.t, unreadable[path], results[i] != nil, "read of %s: %v: %v", path, results[i], all[path])
	}
	for t, err := range results[len(paths):] {
		require.Equal(w.t, answer.Tiers[t].Writable, err == nil, "write to tier %d: %v", t+1, err)
	}
	stopped := slices.ContainsFunc(results[len(paths):], func(err error) bool { return err != nil })
	require.Equal(w.t, !stopped, answer.Total.Writable)
	w.a.count("loss tried by clients")
	w.checkRepair(answer, all)
}

// unverified describes a replica that missed the seal of its volume and has not been verified since, or returns "".
// What-if cannot know whether it is complete, and does not count it.
func (w *rackWorld) unverified() string {
	for _, row := range w.newest().catalog.Volumes() {
		for _, m := range row.Members {
			if row.LiveBytes > 0 && !m.Verified && !m.Fenced && !m.Damaged && m.Job == 0 &&
				w.a.diskOf(m.Disk).works() && row.Tier == 2 && !row.Scheme().Coded() {
				return fmt.Sprint("a replica is not verified: ", row)
			}
		}
	}
	return ""
}

// checkUnreadable compares the files of an answer with the content of the remaining disks. It returns the unreadable
// ones.
func (w *rackWorld) checkUnreadable(answer *messages.WhatIfReply, all census) map[string]bool {
	unreadable := map[string]bool{}
	for tier, effect := range append([]*messages.LossEffect{answer.Total}, answer.Tiers...) {
		var paths []string
		var bytes uint64
		for _, path := range all.paths() {
			row, _ := w.newest().catalog.Stat(clientTenant, path)
			if (tier == 0 || int(row.Tier) == tier) && w.survives(share.readable, all[path]...)[hostLevel] < 0 {
				paths, bytes, unreadable[path] = append(paths, path), bytes+row.SizeBytes, true
			}
		}
		for _, sample := range effect.Samples {
			require.Contains(w.t, paths, sample.Path, "what-if names a readable file: %v", all[sample.Path])
		}
		require.Len(w.t, paths, int(effect.UnreadableFiles), "what-if miscounts the files of tier %d", tier)
		require.Equal(w.t, bytes, effect.UnreadableBytes, "what-if miscounts the bytes of tier %d", tier)
		require.Equal(w.t, len(paths) > 0, len(effect.Samples) > 0, "what-if has no samples of tier %d", tier)
		if tier > 0 {
			w.a.fired[fmt.Sprint("unreadable file of tier ", tier)] += len(paths)
		}
	}
	return unreadable
}

// checkRepair checks the forecast of the repair, and waits for one that is said to fit. The volumes also hold dead
// records and the archive, so the files give only a lower bound of its bytes.
func (w *rackWorld) checkRepair(answer *messages.WhatIfReply, all census) {
	var bytes uint64
	for _, path := range all.paths() {
		for _, record := range all[path] {
			left := record.only(share.readable).pieces()
			if left < record.layout.need || left >= min(record.pieces(), record.layout.shares) {
				continue
			}
			if w.fits(record.layout) {
				bytes += uint64(record.layout.shares-left) * record.extent.RecordBytes
			} else {
				require.False(w.t, answer.Total.RepairFits, "too few hosts remain for %v: %v", record, answer)
			}
		}
	}
	require.GreaterOrEqual(w.t, answer.Total.RepairBytes, bytes, "what-if understates the repair")
	if answer.Total.RepairFits {
		w.a.count("repair fits")
		w.checkAtRest()
		return
	}
	w.a.count("repair does not fit")
	require.True(w.t, w.cramped || slices.ContainsFunc(w.layouts, func(l layout) bool { return !w.fits(l) }),
		"what-if says that the repair does not fit, but hosts and space are enough")
}
