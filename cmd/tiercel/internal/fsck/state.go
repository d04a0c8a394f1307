package fsck

import (
	"errors"
	"fmt"
	"strings"

	"go.etcd.io/raft/v3/raftpb"

	"tiercel/cluster/catalog"
	"tiercel/cluster/model"
	"tiercel/internal/data/recovery"
	"tiercel/messages"
	"tiercel/store/datadir"
	"tiercel/store/kv"
	"tiercel/store/snapshot"
	"tiercel/store/wal"
)

// replayBytes bounds how much of the log is held at a time.
const replayBytes = 4 << 20

// loadCatalog takes the newest intact snapshot and replays the log on it, as a start does. It needs both: a snapshot
// alone may refer to data that has since been replaced or compacted.
func (c *check) loadCatalog() error {
	if lost, err := datadir.LostLog(c.fs, c.node); err != nil || lost != "" {
		c.lost(lost)
		return err
	}
	indexes, err := snapshot.List(c.fs)
	if err != nil {
		return err
	}
	if c.report.HoldsLog, err = c.holdsLog(indexes); err != nil || !c.report.HoldsLog {
		return err
	}
	var meta snapshot.Meta
	for i := len(indexes) - 1; i >= 0; i-- {
		index := indexes[i]
		if c.catalog != nil {
			// The older one is what a start falls back on: it must be intact too.
			if _, err := snapshot.Verify(c.fs, index); err != nil {
				c.damaged(KindSnapshot, err)
			}
			continue
		}
		if meta, err = c.loadSnapshot(index); err != nil {
			c.damaged(KindSnapshot, err)
		}
	}
	switch {
	case len(indexes) == 0:
		// A start died before it had made anything: there is nothing to lose.
		c.index = kv.NewIndex()
		c.catalog = catalog.New(c.index)
		return nil
	case c.catalog == nil:
		return nil
	}
	c.report.Snapshot, c.report.Applied = meta.Index, meta.Index
	c.o.Step("replaying the log")
	c.replay(meta)
	return nil
}

// lost reports a missing log or snapshot, unless what is empty.
func (c *check) lost(what string) {
	if what == "" {
		return
	}
	kind := KindLog
	if strings.HasPrefix(what, "snapshots/") {
		kind = KindSnapshot
	}
	c.report.HoldsLog = true
	c.report.add(Problem{Kind: kind, Message: what + ". " + datadir.LostLogHelp(c.fs, c.node)})
}

// holdsLog reports whether the node has a copy of the log. A worker that joined and never received a log or snapshot
// has only volumes.
func (c *check) holdsLog(snapshots []uint64) (bool, error) {
	if c.node.HeldLog || !c.node.Joined || len(snapshots) > 0 {
		return true, nil
	}
	w, rec, err := wal.Open(c.fs, wal.Options{ReadOnly: true, Verify: true})
	if err != nil {
		c.damaged(KindLog, err)
		return true, nil
	}
	if rec.Last > 0 {
		c.report.add(Problem{
			Kind: KindSnapshot, Message: "there is none in snapshots/, though log/ is not empty. " + wal.DamagedHelp,
		})
	}
	return rec.Last > 0, w.Close()
}

func (c *check) damaged(kind Kind, err error) {
	c.report.add(Problem{Kind: kind, Message: message(err)})
}

// message is err for a person: without operation and code.
func message(err error) string {
	var e *model.Error
	if errors.As(err, &e) {
		return e.Message
	}
	return err.Error()
}

func (c *check) loadSnapshot(index uint64) (snapshot.Meta, error) {
	ix := c.scratch.NewIndex()
	meta, err := snapshot.Load(c.fs, index, func(pairs []kv.Pair) error {
		ix.Load(pairs)
		return nil
	})
	if err != nil {
		return meta, err
	}
	cat := catalog.New(ix)
	if err := cat.Resume(meta.Index, meta.StateHash); err != nil {
		return meta, err
	}
	c.index, c.catalog = ix, cat
	return meta, nil
}

// replay applies the log entries after the snapshot. An error is reported as a log problem, and the check continues
// with the state reached.
func (c *check) replay(meta snapshot.Meta) {
	w, rec, err := wal.Open(c.fs, wal.Options{Verify: true})
	if err != nil {
		c.damaged(KindLog, err)
		return
	}
	defer w.Close() // nothing was appended, and the overlay is thrown away
	r := c.report
	r.LogFirst, r.LogLast, r.LogCommitted, r.LogTornBytes = rec.First, rec.Last, rec.State.Commit, rec.Torn
	if rec.Last == 0 && (meta.Index <= snapshot.FirstIndex || c.node.Joined && !c.node.HeldLog) {
		return // a start died before it had begun its log, or installed its first snapshot
	}
	if datadir.ReadLogMark(c.fs, c.node) > rec.Last { // an error unless the snapshot or other members have the rest
		if _, err := recovery.ReadLog(op, c.fs, c.node, true); err != nil {
			c.damaged(KindLog, err)
			return
		}
	}
	if rec.First > meta.Index+1 || rec.Last < meta.Index {
		r.add(Problem{Kind: KindLog, Message: fmt.Sprintf(
			"it holds entries %d to %d but the newest intact snapshot is at %d: a piece is missing. "+wal.DamagedHelp,
			rec.First, rec.Last, meta.Index)})
		return
	}
	if err := c.applyEntries(w, meta, rec); err != nil {
		c.damaged(KindLog, err)
	}
	r.Applied = c.catalog.Applied()
}

func (c *check) applyEntries(w *wal.Log, meta snapshot.Meta, rec *wal.Recovery) error {
	end, err := c.lastToApply(meta, rec)
	if err != nil {
		return err
	}
	for at := meta.Index + 1; at <= end; {
		entries, err := w.Entries(at, end+1, replayBytes)
		if err != nil {
			return err
		}
		c.catalog.Begin()
		for i := range entries {
			if err := c.applyOne(&entries[i]); err != nil {
				c.catalog.End()
				return err
			}
		}
		c.catalog.End()
		at += uint64(len(entries))
	}
	return c.noteRemovals(w, end+1, rec.Last)
}

// noteRemovals records which of this node's copies the entries first to last remove. They are beyond the stored commit
// index, but the master may have committed them and had the copies deleted.
func (c *check) noteRemovals(w *wal.Log, first, last uint64) error {
	c.removed = map[uint64]bool{}
	for at := first; at <= last; {
		entries, err := w.Entries(at, last+1, replayBytes)
		if err != nil {
			return err
		}
		for _, e := range entries {
			cmd, err := (&messages.LogEntry{Index: e.Index, Kind: uint32(e.Kind), Data: e.Data}).Command()
			if err != nil {
				return err
			}
			if drop := cmd.GetDropVolume(); drop != nil {
				c.removed[drop.Volume] = true
			}
			for _, member := range cmd.GetChangeMembers().GetRemove() {
				if messages.NodeOf(member.GetDisk()) == string(c.node.NodeID) {
					c.removed[cmd.GetChangeMembers().Volume] = true
				}
			}
		}
		c.newest, at = append(c.newest, entries...), at+uint64(len(entries))
	}
	return nil
}

// confirmRemovals reports each missing copy whose removal the catalog rejects. It applies the newest entries, so it
// must be the last step of a check.
func (c *check) confirmRemovals() {
	if len(c.removed) == 0 {
		return
	}
	c.catalog.Begin()
	for i := range c.newest {
		if err := c.applyOne(&c.newest[i]); err != nil {
			c.damaged(KindLog, err)
			break
		}
	}
	c.catalog.End()
	c.eachDisk((*diskCheck).reportUnremoved)
}

func (c *diskCheck) reportUnremoved() {
	for _, row := range c.catalog.Volumes() {
		_, exists := c.states[model.VolumeID(row.Id)]
		if c.removed[row.Id] && !exists && row.MemberOn(c.disk.DiskID) != nil {
			c.noteBehind(row)
			c.reportMissing(row)
		}
	}
}

// lastToApply is the last entry that is certainly committed. The stored commit
// index lags behind; for a lone voter all that is durable is committed.
func (c *check) lastToApply(meta snapshot.Meta, rec *wal.Recovery) (uint64, error) {
	conf := &raftpb.ConfState{}
	if err := messages.DecodeStored(meta.Conf, conf); err != nil {
		return 0, model.Errorf(model.CodeCorrupt, op, "the voters in snapshot %d cannot be read: %w", meta.Index, err)
	}
	if len(conf.GetVoters()) == 1 && conf.GetVoters()[0] == c.node.RaftID && len(conf.GetVotersOutgoing()) == 0 {
		return rec.Last, nil
	}
	return max(rec.State.Commit, meta.Index), nil
}

func (c *check) applyOne(e *wal.Entry) error {
	cmd, err := (&messages.LogEntry{Index: e.Index, Kind: uint32(e.Kind), Data: e.Data}).Command()
	if err != nil {
		return err
	}
	if cmd == nil {
		return c.catalog.Advance(e.Index)
	}
	_, err = c.catalog.Apply(e.Index, cmd)
	return err
}
