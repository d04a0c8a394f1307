package startup

import (
	"fmt"
	"slices"
	"time"

	"tiercel/messages"
)

// Input is what Behind looks at.
type Input struct {
	Node             string
	Incarnation      uint64
	Status           *messages.ClusterStatusReply // of the master, with the volumes on Node
	Voters, Learners []uint64                     // Raft ids, as the master has them
	Joint            bool                         // a voter change is in progress
	LogBehind        uint64                       // entries that this node has yet to apply
}

// Lag is what a node still waits for. The zero value means that it has caught up.
type Lag struct {
	Reason string
	Left   uint64 // log entries and copies; it falls while the node makes progress
}

// Behind returns what a node still waits for.
func Behind(in Input) Lag {
	rows := make(map[string]*messages.WorkerRow, len(in.Status.Workers))
	for i, node := range in.Status.WorkerNodes {
		rows[node] = in.Status.Workers[i]
	}
	own := rows[in.Node]
	// A row with a lower incarnation still describes the node before this start.
	if own.GetIncarnation() < in.Incarnation || own.GetState() != messages.WorkerState_HEALTHY {
		return Lag{Reason: "the master does not count this node as healthy yet"}
	}
	votes := slices.Contains(in.Voters, own.RaftId)
	learns := slices.Contains(in.Learners, own.RaftId)
	var copies uint64
	for _, volume := range in.Status.Volumes {
		if catchesUp(in.Node, volume, rows) {
			copies++
		}
	}
	if (votes || learns) && in.LogBehind > 0 {
		return Lag{fmt.Sprintf("the log of this node is %d entries behind", in.LogBehind), in.LogBehind + copies}
	}
	// The standby of a sole voter is a learner permanently. Any other learner is about to be promoted, or dropped from
	// the log.
	standby := len(in.Voters) == 1 && len(in.Learners) == 1
	if (learns && !standby) || (votes && in.Joint) {
		return Lag{Reason: "this node is becoming a voter"}
	}
	// Another voter at this address means that this node has come back without its log. The cluster lacks that vote
	// until it is replaced, so stopping the next node could cost the quorum.
	for _, node := range in.Status.WorkerNodes {
		if row := rows[node]; !votes && row.Address == own.Address && slices.Contains(in.Voters, row.RaftId) {
			return Lag{Reason: fmt.Sprintf("the voter %s had this node's address and is not replaced yet; "+
				"if its disk is lost, run 'tiercel workers rm %s'", node, node)}
		}
	}
	if copies > 0 {
		return Lag{fmt.Sprintf("%d copies on this node are catching up", copies), copies}
	}
	return Lag{}
}

// catchesUp reports whether a copy on a working disk of the node has missed writes, and can fetch them now. A copy
// without a source does not count, because waiting would not complete it.
func catchesUp(node string, volume *messages.VolumeRow, rows map[string]*messages.WorkerRow) bool {
	if volume.State != messages.VolumeState_SEALED || volume.LiveBytes <= 0 {
		return false
	}
	// Fenced means that the length of the copy was recorded at the seal. A copy that was long enough then has missed no
	// write, even if it is not verified yet.
	complete := func(m *messages.VolumeMember) bool {
		return m.Verified || (m.Fenced && m.FencedEnd >= volume.SealedEnd)
	}
	works := func(disk string) bool {
		w := rows[messages.NodeOf(disk)]
		return w.GetState() == messages.WorkerState_HEALTHY &&
			w.Disk(disk).GetState() == messages.DiskState_DISK_HEALTHY
	}
	source := func(m *messages.VolumeMember) bool {
		return complete(m) && !m.Damaged && works(m.Disk)
	}
	behind := func(m *messages.VolumeMember) bool { // a job adds new copies, which can take hours
		return messages.NodeOf(m.Disk) == node && works(m.Disk) && !m.Damaged && !complete(m) && m.Job == 0
	}
	// Tolerates is not negative if the sources suffice to read the volume: one replica, or k fragments.
	return slices.ContainsFunc(volume.Members, behind) && volume.Tolerates(source) >= 0
}

// StallTimeout is how long a node waits without progress. After a restart of all nodes, a paused repair or a full disk
// would otherwise keep them all out of service.
const StallTimeout = 10 * time.Minute

// Progress remembers when the lag of a node fell last.
type Progress struct {
	left uint64
	at   time.Time
}

// Stalled records a lag, and reports whether it has not fallen for StallTimeout. A Left of 0 means that the lag has no
// measure, and is no progress.
func (p *Progress) Stalled(lag Lag, now time.Time) bool {
	if p.at.IsZero() || (lag.Left != 0 && lag.Left < p.left) {
		p.at = now
	}
	if lag.Left != 0 {
		p.left = lag.Left
	}
	return now.Sub(p.at) >= StallTimeout
}
