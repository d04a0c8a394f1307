package actors

import (
	"errors"
	"io"
	"slices"
	"time"

	"go.etcd.io/raft/v3/raftpb"

	"tiercel/cluster/logconf"
	"tiercel/cluster/model"
	"tiercel/internal/data/recovery"
	"tiercel/messages"
	"tiercel/store/datadir"
	"tiercel/store/vfs"
)

// Takeover is the result or the plan of a manual takeover.
type Takeover struct {
	Node       model.NodeID
	ClusterID  model.ClusterID
	Generation uint64 // the new one
	Fork       string // empty in a plan
	At         uint64 // the log continues after this entry
	Committed  uint64 // entries up to here are known to be committed
	Voted      bool   // this node was a voter, not a standby
	// Superseded are the Raft ids of the members that are permanently excluded.
	Superseded []uint64
	// OtherStandbys counts those of them that may have confirmed a write which this node lacks.
	OtherStandbys int
	// Left counts the data that only the superseded nodes hold. If it is nil, LeftUnknown says why counting failed.
	Left        *recovery.Left
	LeftUnknown string
	// LastWritten is when the newest entry here was proposed; zero: not known.
	LastWritten time.Time
}

// TakeoverMode says what the operator has confirmed.
type TakeoverMode int

const (
	// TakeoverPlan changes nothing.
	TakeoverPlan TakeoverMode = iota
	// TakeoverApply confirms that the other voters are lost. It is refused if the log names other standbys.
	TakeoverApply
	// TakeoverLongestLog also confirms that no surviving standby has a longer log.
	TakeoverLongestLog
)

// TakeOver makes the stopped node of a data directory the only voter of its cluster, one generation higher, based on
// its own log (docs/design.md "Voters"). It is for a cluster whose other voters are permanently lost. If one of them
// still runs, the cluster splits in two.
//
// Errors are model.Error: unavailable when the directory is in use, corrupt when it is
// damaged, conflict when there is nothing to take over or this node may not.
func TakeOver(fs vfs.FS, open recovery.OpenPath, random io.Reader, mode TakeoverMode) (_ *Takeover, err error) {
	dir, err := datadir.Open(fs, random, false)
	if err != nil {
		return nil, err
	}
	defer func() { err = errors.Join(err, dir.Close()) }()
	id := dir.Identity()
	t := &Takeover{Node: id.NodeID, ClusterID: id.ClusterID, Generation: id.Generation + 1}
	if err := t.read(dir, open, mode != TakeoverPlan); err != nil {
		return nil, err
	}
	if mode == TakeoverPlan {
		return t, nil
	}
	if t.OtherStandbys > 0 && mode != TakeoverLongestLog {
		return nil, model.Errorf(model.CodeConflict, "take over",
			"the cluster has %d standbys, and another one may have acknowledged writes that this one lacks. This log "+
				"ends at %d. Run `tiercel takeover` without --yes on every surviving node, then with --yes "+
				"--longest-log on the one whose log is longest", t.OtherStandbys+1, t.At)
	}
	if t.Fork, err = recovery.NewFork("take over", datadir.ForkOfTakeover, random); err != nil {
		return nil, err
	}
	// This update is the commit point; no entry is appended. From the next start, the log and the catalog take this
	// node for the only voter after the entry TakenOverAt (logconf.Takeover).
	return t, dir.UpdateNode(func(n *datadir.NodeFile) {
		n.Generation = t.Generation
		n.Fork = t.Fork
		n.TakenOverAt = t.At
		n.Superseded = t.Superseded
	})
}

// read finds the end of the directory's log and the log's members at that point. If apply is set it also makes the log
// durable; otherwise it changes nothing.
func (t *Takeover) read(dir *datadir.Dir, open recovery.OpenPath, apply bool) error {
	const op = "take over"
	node := dir.Identity()
	switch {
	case node.ClusterID == "":
		return model.Errorf(model.CodeConflict, op,
			"this node has not joined a cluster yet; there is nothing to take over")
	// The node has met a higher generation: another node has already taken over, or the cluster was recovered.
	case node.SupersededBy != 0:
		return model.Errorf(model.CodeConflict, op, "%s", node.SupersededError().Message)
	}
	end, err := recovery.ReadLog(op, dir.FS, node, !apply)
	if err != nil {
		return err
	}
	t.At = end.Last
	t.Committed = end.Committed
	t.LastWritten = end.LastWritten
	if err := t.checkAllowed(end.Conf, node); err != nil {
		return err
	}
	// Best effort: a failure to count the loss must not block the takeover.
	disks, err := recovery.OpenDisks(dir, open)
	if err == nil {
		defer disks.Close()
		t.Left, err = recovery.LeftBehind(op, dir.FS, disks.Open, node.RaftID, t.Superseded)
	}
	if err != nil {
		t.LeftUnknown = err.Error()
	} else if slices.Contains(t.Left.Removed, node.RaftID) {
		return model.Errorf(model.CodeConflict, op,
			"this node was permanently removed from its cluster, so it cannot take over. Run `tiercel doctor` with "+
				"this directory and those of the other nodes")
	}
	return nil
}

func (t *Takeover) checkAllowed(conf *raftpb.ConfState, node datadir.NodeFile) error {
	const op = "take over"
	self := node.RaftID
	// The log can still list a node that the master has since removed from it. GaveUpLog then records the removal.
	if !logconf.Contains(conf, self) || node.GaveUpLog == datadir.RemovedFromLog {
		return model.Errorf(model.CodeConflict, op,
			"this node no longer follows the log of its cluster; take over on the standby or on a voter. "+
				"If none has a log, run `tiercel doctor`")
	}
	t.Voted = logconf.Voter(conf, self)
	t.Superseded = logconf.Others(conf, self)
	t.OtherStandbys = logconf.OtherStandbys(conf, self)
	if t.Voted && len(t.Superseded) == 0 {
		return model.Errorf(model.CodeConflict, op,
			"this node is the only voter of its cluster; start it, there is nothing to take over")
	}
	return nil
}

// Generation implements live.Fence.
func (d *Data) Generation() *messages.Superseded {
	id := d.Dir.Identity()
	return &messages.Superseded{ClusterId: string(id.ClusterID), Generation: id.Generation, Fork: id.Fork}
}

// Supersede implements live.Fence. On a node that holds a log, it durably records the newer generation, and returns the
// error with which the node exits. Any other node has no log that could diverge, and gets nil.
func (d *Data) Supersede(by *messages.Superseded) error {
	if holder, err := d.holdsLog(); err != nil || !holder {
		return err
	}
	if err := d.Dir.UpdateNode(func(n *datadir.NodeFile) { n.Supersede(by.Generation, by.Fork) }); err != nil {
		return err
	}
	return d.Dir.Identity().SupersededError()
}
