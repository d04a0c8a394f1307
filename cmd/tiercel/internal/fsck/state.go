package fsck

import (
	"errors"
	"fmt"
	"slices"
	"strings"

	"go.etcd.io/raft/v3/raftpb"

	"tiercel/cluster/catalog"
	"tiercel/cluster/logconf"
	"tiercel/cluster/model"
	"tiercel/internal/data/recovery"
	"tiercel/messages"
	"tiercel/store/datadir"
	"tiercel/store/kv"
	"tiercel/store/snapshot"
	"tiercel/store/wal"
)

// This file rebuilds the catalog from the snapshots and the log, and reports their damage.
//
// The catalog gets only the entries that are known to be committed. But the stored commit index lags, so the node may
// already have acted on later entries, and have deleted copies of volumes that this catalog still lists. Those entries
// are therefore handled in two steps: notePendingRemovals excuses the copies that they remove, and confirmRemovals
// checks at the end that the catalog really accepts each removal.

// replayBytes limits how much of the log is read at a time.
const replayBytes = 4 << 20

// loadCatalog loads the newest intact snapshot and replays the log on it, as a start does. A snapshot alone would not
// do, because it may refer to data that has since been replaced or compacted.
//
// It leaves c.catalog nil if the node holds no log, if the log is lost, or if no snapshot is intact. It reports damage
// as problems, and returns an error only if the directory cannot be examined.
func (c *check) loadCatalog() error {
	whatIsLost, err := datadir.LostLog(c.fs, c.node)
	if whatIsLost != "" {
		c.reportLostLog(whatIsLost)
	}
	if err != nil || whatIsLost != "" {
		return err
	}

	snapshots, err := snapshot.List(c.fs)
	if err != nil {
		return err
	}
	c.report.HoldsLog, err = c.holdsLog(snapshots)
	if err != nil || !c.report.HoldsLog {
		return err
	}
	if len(snapshots) == 0 {
		// Either the node that creates a cluster has stopped before it wrote its first snapshot, so that nothing is
		// lost, or holdsLog has already reported a problem. The check continues with an empty catalog.
		c.index = kv.NewIndex()
		c.catalog = catalog.New(c.index)
		return nil
	}

	meta := c.checkSnapshots(snapshots)
	if c.catalog == nil {
		return nil
	}
	c.report.Snapshot = meta.Index
	c.report.Applied = meta.Index
	c.opt.Step("replaying the log")
	c.replay(meta)
	return nil
}

// reportLostLog reports that the log or its snapshots are gone. whatIsLost is the sentence of datadir.LostLog, which
// begins with the directory concerned.
func (c *check) reportLostLog(whatIsLost string) {
	kind := KindLog
	if strings.HasPrefix(whatIsLost, "snapshots/") {
		kind = KindSnapshot
	}
	c.report.HoldsLog = true // it should hold one, so a check without a catalog is incomplete
	c.report.add(Problem{Kind: kind, Message: whatIsLost + ". " + datadir.LostLogHelp(c.fs, c.node)})
}

// awaitsFirstLog reports whether node.yaml is that of a node which has joined an existing cluster, and has not stored
// a log under its present Raft id. Such a node normally has only volumes. It has a snapshot, too, if it has stopped
// just as it became a member of the log.
func (c *check) awaitsFirstLog() bool { return c.node.Joined && !c.node.HeldLog }

// holdsLog reports whether the node has, or should have, a copy of the log. snapshots are the indexes of its snapshots.
func (c *check) holdsLog(snapshots []uint64) (bool, error) {
	if !c.awaitsFirstLog() || len(snapshots) > 0 {
		return true, nil
	}
	// This looks like a plain worker. Then log/ must be empty, because a log starts from a snapshot.
	log, found, err := wal.Open(c.fs, wal.Options{ReadOnly: true, Verify: true})
	if err != nil {
		c.reportDamage(KindLog, err)
		return true, nil
	}
	hasEntries := found.Last > 0
	if hasEntries {
		c.report.add(Problem{
			Kind: KindSnapshot, Message: "there is none in snapshots/, though log/ is not empty. " + wal.DamagedHelp,
		})
	}
	return hasEntries, log.Close()
}

// checkSnapshots reports each damaged snapshot, and loads the newest intact one into c.catalog. It returns the
// description of that one, which is meaningless if c.catalog stays nil. indexes are in ascending order.
func (c *check) checkSnapshots(indexes []uint64) (loaded snapshot.Meta) {
	for _, index := range slices.Backward(indexes) {
		var err error
		if c.catalog == nil {
			loaded, err = c.loadSnapshot(index)
		} else {
			// A start falls back on an older snapshot if the newer one gets damaged, so it must be intact, too.
			_, err = snapshot.Verify(c.fs, index)
		}
		if err != nil {
			c.reportDamage(KindSnapshot, err)
		}
	}
	return loaded
}

// loadSnapshot sets c.index and c.catalog from a snapshot, if its checksums and its state hash are right.
func (c *check) loadSnapshot(logIndex uint64) (snapshot.Meta, error) {
	index := c.scratch.NewIndex()
	meta, err := snapshot.Load(c.fs, logIndex, func(pairs []kv.Pair) error {
		index.Load(pairs)
		return nil
	})
	if err != nil {
		return meta, err
	}
	cat := catalog.New(index)
	if err := cat.Resume(meta.Index, meta.StateHash); err != nil {
		return meta, err
	}
	c.index = index
	c.catalog = cat
	return meta, nil
}

// replay checks that the log continues the loaded snapshot, and applies its committed entries. It reports any error as
// a problem of the log, and the check continues with the state reached.
func (c *check) replay(loaded snapshot.Meta) {
	// The log is opened as at a start, which cuts off an unfinished append. That repair stays in the overlay.
	log, found, err := wal.Open(c.fs, wal.Options{Verify: true})
	if err != nil {
		c.reportDamage(KindLog, err)
		return
	}
	defer log.Close() // nothing was appended, and the overlay is thrown away
	c.report.LogFirst = found.First
	c.report.LogLast = found.Last
	c.report.LogCommitted = found.State.Commit
	c.report.LogTornBytes = found.Torn

	// A snapshot is written before the log that continues it. So an empty log is normal if the node stopped right after
	// its first snapshot: the empty one of a new cluster, or the one that it received as a new member of the log.
	hasOnlyFirstSnapshot := loaded.Index <= snapshot.FirstIndex || c.awaitsFirstLog()
	if found.Last == 0 && hasOnlyFirstSnapshot {
		return
	}

	// The log mark is the newest entry that the node has made durable as the only voter. A log that ends before it has
	// lost acknowledged changes, unless the snapshot or other members have them; ReadLog decides that. This check
	// precedes the next one, because its advice is more specific.
	if datadir.ReadLogMark(c.fs, c.node) > found.Last {
		const readOnly = true
		if _, err := recovery.ReadLog(op, c.fs, c.node, readOnly); err != nil {
			c.reportDamage(KindLog, err)
			return
		}
	}

	// The second test is stricter than a start, which accepts such a log and continues after the snapshot. A node that
	// stops while it installs the leader's snapshot can leave one.
	beginsAfterGap := found.First > loaded.Index+1
	endsBeforeSnapshot := found.Last < loaded.Index
	if beginsAfterGap || endsBeforeSnapshot {
		c.report.add(Problem{Kind: KindLog, Message: fmt.Sprintf(
			"it holds entries %d to %d but the newest intact snapshot is at %d: a piece is missing. "+wal.DamagedHelp,
			found.First, found.Last, loaded.Index)})
		return
	}

	if err := c.applyCommitted(log, loaded, found); err != nil {
		c.reportDamage(KindLog, err)
	}
	c.report.Applied = c.catalog.Applied()
}

// applyCommitted applies the entries after the snapshot that are known to be committed, and notes the removals in the
// remaining ones.
func (c *check) applyCommitted(log *wal.Log, loaded snapshot.Meta, found *wal.Recovery) error {
	committed, err := c.lastCommitted(log, loaded, found)
	if err != nil {
		return err
	}
	for next := loaded.Index + 1; next <= committed; {
		entries, err := log.Entries(next, committed+1, replayBytes)
		if err != nil {
			return err
		}
		if err := c.applyBatch(entries); err != nil {
			return err
		}
		next += uint64(len(entries))
	}
	return c.notePendingRemovals(log, committed+1, found.Last)
}

// lastCommitted returns the index of the last entry that counts as committed. In general that is the stored commit
// index, which lags. But if the snapshot has this node as the only voter, every durable entry counts, because the node
// is a majority by itself. That holds up to the entry that adds other voters.
func (c *check) lastCommitted(log *wal.Log, loaded snapshot.Meta, found *wal.Recovery) (uint64, error) {
	conf := &raftpb.ConfState{}
	if err := messages.DecodeStored(loaded.Conf, conf); err != nil {
		return 0, model.Errorf(model.CodeCorrupt, op, "the voters in snapshot %d cannot be read: %w", loaded.Index, err)
	}
	takeover := logconf.Takeover{At: c.node.TakenOverAt, Self: c.node.RaftID}
	conf = logconf.Start(conf, loaded.Index, takeover)
	last := loaded.Index
	for last < found.Last && c.isSoleVoter(conf) {
		entries, err := log.Entries(last+1, found.Last+1, replayBytes)
		if err != nil {
			return 0, err
		}
		for _, e := range entries {
			if !c.isSoleVoter(conf) {
				break
			}
			if conf, err = logconf.Fold(conf, e.Index, raftpb.EntryType(e.Kind), e.Data, takeover); err != nil {
				return 0, err
			}
			last = e.Index
		}
	}
	return max(found.State.Commit, last), nil
}

// isSoleVoter reports whether this node is a majority by itself. It is not while a change of voters also needs the
// outgoing ones.
func (c *check) isSoleVoter(conf *raftpb.ConfState) bool {
	return slices.Equal(conf.GetVoters(), []uint64{c.node.RaftID}) && !logconf.Joint(conf)
}

// notePendingRemovals keeps the entries first to last in c.unapplied, and records the volumes whose copies on this node
// they would remove: by dropping the volume, or by removing one of the node's disks from its members.
func (c *check) notePendingRemovals(log *wal.Log, first, last uint64) error {
	c.pendingRemovals = map[uint64]bool{}
	for next := first; next <= last; {
		entries, err := log.Entries(next, last+1, replayBytes)
		if err != nil {
			return err
		}
		for i := range entries {
			cmd, err := commandOf(&entries[i])
			if err != nil {
				return err
			}
			if drop := cmd.GetDropVolume(); drop != nil {
				c.pendingRemovals[drop.Volume] = true
			}
			change := cmd.GetChangeMembers()
			for _, member := range change.GetRemove() {
				if messages.NodeOf(member.GetDisk()) == string(c.node.NodeID) {
					c.pendingRemovals[change.Volume] = true
				}
			}
		}
		c.unapplied = append(c.unapplied, entries...)
		next += uint64(len(entries))
	}
	return nil
}

// confirmRemovals applies the remaining entries, and reports each missing copy that the catalog still lists then. A
// command in the log can be refused, and a refused removal is no reason for a copy to be gone. It changes the catalog,
// so it must be the last step of a check.
func (c *check) confirmRemovals() {
	if len(c.pendingRemovals) == 0 {
		return
	}
	if err := c.applyBatch(c.unapplied); err != nil {
		c.reportDamage(KindLog, err)
	}
	c.eachDisk((*diskCheck).reportUnremoved)
}

// reportUnremoved is the part of confirmRemovals for one disk.
func (c *diskCheck) reportUnremoved() {
	for _, row := range c.catalog.Volumes() {
		_, onDisk := c.states[model.VolumeID(row.Id)]
		stillMember := row.MemberOn(c.disk.DiskID) != nil
		if c.pendingRemovals[row.Id] && !onDisk && stillMember {
			c.noteBehind(row) // first, because reportMissing excuses a copy that has yet to receive its content
			c.reportMissing(row)
		}
	}
}

// applyBatch applies entries in one batch of the catalog, up to the first error.
func (c *check) applyBatch(entries []wal.Entry) (err error) {
	c.catalog.Begin()
	for i := range entries {
		if err = c.applyOne(&entries[i]); err != nil {
			break
		}
	}
	c.catalog.End()
	return err
}

// applyOne applies an entry as a voter would. A command that the catalog refuses is no error.
func (c *check) applyOne(entry *wal.Entry) error {
	cmd, err := commandOf(entry)
	if err != nil {
		return err
	}
	if cmd == nil {
		return c.catalog.Advance(entry.Index) // an entry of Raft itself only moves the applied index
	}
	_, err = c.catalog.Apply(entry.Index, cmd)
	return err
}

// commandOf decodes the command in an entry. It returns nil for an entry of Raft itself, such as a change of voters.
func commandOf(entry *wal.Entry) (*messages.Command, error) {
	return (&messages.LogEntry{Index: entry.Index, Kind: uint32(entry.Kind), Data: entry.Data}).Command()
}

// reportDamage adds an error to the report as a problem.
func (c *check) reportDamage(kind Kind, err error) {
	c.report.add(Problem{Kind: kind, Message: message(err)})
}

// message returns the text of an error for a person, without its operation and code.
func message(err error) string {
	if e, ok := errors.AsType[*model.Error](err); ok {
		return e.Message
	}
	return err.Error()
}
