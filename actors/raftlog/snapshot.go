package raftlog

import (
	"maps"
	"slices"
	"time"

	"go.etcd.io/raft/v3"
	"go.etcd.io/raft/v3/raftpb"
	"go.etcd.io/raft/v3/tracker"
	"google.golang.org/protobuf/proto"

	"tiercel/actors/runtime"
	"tiercel/cluster/model"
	"tiercel/messages"
)

// truncated is the outcome of deleting old segments of the log.
type truncated struct{ err error }

// maybeSnapshot makes the catalog take a snapshot if the log has grown enough, or if a follower needs a newer one. It
// hurries a running snapshot if a follower waits, or if the log that a restart must apply grows too long.
func (l *Log) maybeSnapshot(ctx *runtime.Context) {
	// bytesSinceSnap counts from the beginning of the running snapshot, if there is one.
	urgent := l.storage.wanted || l.bytesSinceSnap >= l.snapshotEvery()/hurryDivisor
	if l.snapshotting && !l.snapshotHurried && urgent {
		l.snapshotHurried = true
		ctx.Send(ctx.Runtime().Local(messages.CatalogPath), &messages.HurrySnapshot{})
	}
	if l.snapshotting || !l.attached || l.node == nil || (l.bytesSinceSnap < l.snapshotEvery() && !l.storage.wanted) {
		return
	}
	// Without newer entries, a snapshot would equal the newest one. That helps only if its file may be damaged.
	if l.applied <= l.storage.newest.GetIndex() && !l.snapshotSuspect {
		return
	}
	l.snapshotting = true
	l.snapshotHurried = false
	l.storage.wanted = false
	l.snapshotSuspect = false
	l.bytesSinceSnap = 0
	l.snapshotAt = ctx.Now()
	ctx.Request(ctx.Runtime().Local(messages.CatalogPath), &messages.TakeSnapshot{})
}

// replaceSnapshot asks for a snapshot in place of the newest one, even if no entry was applied since. The follower that
// needs it may be part of the only majority, and then nothing is committed until it has one.
func (l *Log) replaceSnapshot(ctx *runtime.Context, why string, args ...any) {
	if !l.snapshotSuspect && !l.snapshotting {
		ctx.Log().Warn(why+"; another one is taken", args...)
		l.storage.wanted = true
		l.snapshotSuspect = true
	}
}

// On a disk that is short of space, a snapshot follows a part of the usual distance, or a pause that grows with the
// catalog. That keeps the log short, and frees the space of deleted rows.
const (
	trimDivisor       = 8
	trimPause         = 10 * time.Second
	trimBytesPerPause = 32 << 20
)

// onTrim takes a snapshot early, so that the log can be truncated. The leader also passes the request to the archive.
func (l *Log) onTrim(ctx *runtime.Context, m *messages.TrimMetadata) {
	rested := ctx.Now().Sub(l.snapshotAt) >= trimPause*time.Duration(1+m.CatalogBytes/trimBytesPerPause)
	// A snapshot that cannot fit would only take the last space from the log.
	if !l.snapshotting && m.FreeBytes > m.CatalogBytes &&
		(l.bytesSinceSnap >= l.snapshotEvery()/trimDivisor || (rested && l.bytesSinceSnap > 0)) {
		l.storage.wanted = true
		l.maybeSnapshot(ctx)
	}
	if l.leading {
		ctx.Send(ctx.Runtime().Local(messages.ArchivePath), m)
	}
}

// hurryDivisor divides the distance between two snapshots. A snapshot is paced until the log has grown by that much.
const hurryDivisor = 2

// rowsPerInterval is the largest catalog that gets a snapshot after each SnapshotEveryBytes of log.
const rowsPerInterval = 2_000_000

// snapshotEvery returns the bytes of log between two snapshots. A snapshot writes the whole catalog, so the distance
// grows with the catalog. Otherwise each write would cost more, the more files there are.
func (l *Log) snapshotEvery() int64 {
	return l.cfg.SnapshotEveryBytes * int64(1+l.snapshotRows/rowsPerInterval)
}

// onSnapshotTaken truncates the log below the previous snapshot, not below the new one. If the new one becomes
// unreadable, the previous one and the log still have everything.
func (l *Log) onSnapshotTaken(ctx *runtime.Context, m *messages.SnapshotTaken) {
	l.snapshotting = false
	if l.node == nil {
		return // this actor was restarted since; the catalog reports its position again
	}
	l.tellWaiters(ctx, m)
	l.snapshotWaiters = nil
	conf := &raftpb.ConfState{}
	err := m.Error.Err("snapshot")
	if err == nil {
		err = messages.DecodeStored(m.ConfState, conf)
	}
	if err != nil {
		ctx.Log().Error("the catalog could not take a snapshot; the log stays as it is, and another one will be taken",
			"error", err)
		return
	}
	l.snapshotRows = m.Rows
	if m.Index <= l.snapshotIndex {
		return // a replacement, so the previous snapshot still needs its entries
	}
	below := l.retainForFollowers(ctx, l.snapshotIndex)
	l.snapshotIndex = m.Index
	// storage.newest is the snapshot that Raft offers to followers. A newer one may have come from the leader.
	if m.Index > l.storage.newest.GetIndex() {
		l.storage.newest = &raftpb.SnapshotMetadata{ConfState: conf, Index: &m.Index, Term: &m.Term}
	}
	// There is no previous snapshot, or a follower needs the whole log.
	if below == 0 {
		return
	}
	wal := l.wal
	ctx.Offload(func() any { return &truncated{err: wal.TruncateBefore(below)} })
}

func (l *Log) onTruncated(ctx *runtime.Context, m *truncated) {
	if m.err != nil {
		ctx.Log().Error("old log segments could not be removed; they take space until the next try", "error", m.err)
	}
}

// beginInstall makes the catalog fetch the snapshot that a message of the leader refers to. It returns false if Raft
// can handle the message immediately. Only one snapshot is fetched at a time; the leader repeats later ones. There is
// no time limit: the catalog reports a download that stalls.
func (l *Log) beginInstall(ctx *runtime.Context, m *raftpb.Message) bool {
	meta := m.GetSnapshot().GetMetadata()
	// Raft installs nothing from a deposed leader, and nothing that is committed here already.
	if m.GetTerm() < l.term || meta.GetIndex() <= l.committed {
		return false
	}
	if l.incomingSnapshot != nil {
		return true
	}
	conf, err := proto.Marshal(meta.GetConfState())
	if err != nil {
		return true
	}
	l.incomingSnapshot = m
	ctx.Request(ctx.Runtime().Local(messages.CatalogPath), &messages.InstallSnapshot{
		Node: string(l.peers.nodes[m.GetFrom()]), Index: meta.GetIndex(), Term: meta.GetTerm(), ConfState: conf,
	})
	return true
}

// onSnapshotInstalled records that the catalog has the leader's snapshot, or tells the leader that this failed.
func (l *Log) onSnapshotInstalled(ctx *runtime.Context, m *messages.SnapshotInstalled) {
	if l.incomingSnapshot == nil || l.incomingSnapshot.GetSnapshot().GetMetadata().GetIndex() != m.Index {
		return
	}
	if err := m.Error.Err("install snapshot"); err != nil {
		// The catalog has found that the cluster's log lacks entries that are committed here. Replaced records that,
		// and reports whether the leader can spare this node. If not, the leader sends the snapshot again.
		if m.ReplacedFrom != 0 && l.history.Replaced(l.incomingSnapshot.GetFrom()) {
			l.giveUp(ctx, string(l.peers.nodes[l.incomingSnapshot.GetFrom()]), err.Error(), m.ReplacedFrom)
			return
		}
		l.installFailed(ctx, err)
		return
	}
	// The catalog is now ahead of the log. l.committed follows when Raft has accepted the snapshot and it is stored.
	if m.Index >= l.applied {
		l.applied = m.Index
		l.setTermStarts(m.TermStarts)
	}
	l.delivered = max(l.delivered, m.Index)
	l.snapshotIndex = m.Index
	l.incomingInstalled = true
	l.advanceAll(ctx)
}

// finishInstall gives Raft the snapshot that the catalog has installed. It waits for the pending Ready, whose changes
// of the voters would otherwise be applied to the newer voters of the snapshot.
func (l *Log) finishInstall() {
	if !l.incomingInstalled || l.ready != nil {
		return
	}
	in := l.incomingSnapshot
	l.incomingSnapshot = nil
	l.incomingInstalled = false
	// Raft refuses the message if the leader has changed meanwhile. Then the catalog is ahead of this log, by committed
	// entries.
	l.stepRaft(in)
}

func (l *Log) installFailed(ctx *runtime.Context, err error) {
	in := l.incomingSnapshot
	// Nothing is being fetched, or the catalog has the snapshot already and only Raft has yet to get it.
	if in == nil || l.incomingInstalled {
		return
	}
	l.incomingSnapshot = nil
	ctx.Log().Warn("a snapshot of the master could not be installed; requesting another", "error", err)
	ctx.Send(ctx.Runtime().Peer(l.peers.nodes[in.GetFrom()], messages.LogPath), &messages.SnapshotRefused{
		From: l.cfg.RaftID, Index: in.GetSnapshot().GetMetadata().GetIndex(), Error: messages.FromError(err),
	})
}

// onSnapshotRefused lets Raft offer a snapshot again. A damaged one is replaced: a node that continues with its index
// never reads its own snapshot. Other errors, such as a failed read, may be the follower's. They count only if this
// leader has not committed anything yet, and so may have no majority without that follower.
func (l *Log) onSnapshotRefused(ctx *runtime.Context, m *messages.SnapshotRefused) {
	if l.node == nil {
		return
	}
	switch err := m.Error.Err("install snapshot"); {
	// Without an error, the follower only wants the offer repeated (compareSnapshot). An older snapshot is not offered
	// again anyway.
	case err == nil || m.Index != l.storage.newest.GetIndex():
	case model.CodeOf(err) == model.CodeCorrupt:
		l.replaceSnapshot(ctx, "a follower found the newest snapshot damaged", "error", err)
	case l.leading && l.ownTermIndex == 0:
		l.replaceSnapshot(ctx, "a follower could not install the newest snapshot", "error", err)
	}
	delete(l.peers.fetching, m.From)
	l.reportSnapshot(m.From, raft.SnapshotFailure)
}

func (l *Log) reportSnapshot(to uint64, status raft.SnapshotStatus) {
	delete(l.peers.snapshotSentAt, to)
	l.node.ReportSnapshot(to, status)
}

// watchSnapshots makes Raft probe the followers that have not confirmed a snapshot in time.
func (l *Log) watchSnapshots(ctx *runtime.Context) {
	if len(l.peers.snapshotSentAt) == 0 {
		return
	}
	waiting := make(map[uint64]bool)
	l.node.WithProgress(func(id uint64, _ raft.ProgressType, p tracker.Progress) {
		waiting[id] = p.State == tracker.StateSnapshot
	})
	for _, id := range slices.Sorted(maps.Keys(l.peers.snapshotSentAt)) {
		switch {
		case !waiting[id]:
			delete(l.peers.snapshotSentAt, id)
		case ctx.Now().Sub(l.peers.snapshotSentAt[id]) > snapshotTimeout.Get(ctx):
			l.reportSnapshot(id, raft.SnapshotFailure)
		}
	}
}
