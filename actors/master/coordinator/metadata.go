package coordinator

import (
	"time"

	"go.etcd.io/raft/v3/raftpb"

	"tiercel/cluster/catalog/table"
	"tiercel/messages"
)

// metadata is the account of the room for metadata (docs/design.md "The reserve").
type metadata struct {
	logMembers []uint64 // Raft ids of the voters, and of the standby of a sole voter
	voters     []uint64
	full       bool
	roomBytes  int64 // at the last measurement
	spentBytes int64 // estimate for the commands since then
}

const (
	// metadataCopies is about how often a row is stored: in log, index, snapshots, journal and checkpoints.
	metadataCopies = 8
	// minMetadataBudget lets commands use up the last room, instead of approaching it ever more slowly.
	minMetadataBudget = 4 << 20
)

// setLogMembers takes the encoded configuration of the log.
func (m *metadata) setLogMembers(encoded []byte) {
	conf := &raftpb.ConfState{}
	_ = messages.DecodeStored(encoded, conf) // cannot fail: this node has encoded it
	m.logMembers = conf.Voters
	m.voters = conf.Voters
	if len(conf.Voters) == 1 {
		m.logMembers = append(m.logMembers, conf.Learners...)
	}
}

// measureMetadata starts a new budget from the newest disk reports.
func (c *Coordinator) measureMetadata(now time.Time) {
	m := &c.metadata
	m.roomBytes = c.MetadataRoom(m.logMembers, now)
	m.spentBytes = 0
	if len(m.voters) == 1 { // several learners are a majority of the members, but cannot replace the voter
		m.roomBytes = min(m.roomBytes, c.MetadataRoom(m.voters, now))
	}
	m.full = m.roomBytes <= 0
}

// spend charges a client's command to the budget. It reports false if the command must wait for the next measurement,
// because clients could fill a disk between two reports.
func (m *metadata) spend(cmd *messages.Command) bool {
	// The master's own commands are not charged. While there is no room at all, restrict applies instead.
	if cmd.Session == 0 || m.full {
		return true
	}
	// A delete never waits, because it is how room is freed.
	if m.spentBytes >= max(m.roomBytes, minMetadataBudget) && cmd.GetDeleteFile() == nil {
		return false
	}
	m.spentBytes += metadataCopies * int64(messages.SizeAtMost(cmd))
	switch cmd.GetChangeRelease().GetAction() {
	case messages.ChangeRelease_PUBLISH, messages.ChangeRelease_ACTIVATE: // they copy many rows
		m.spentBytes += table.BudgetBytes
	}
	return true
}

// restrict marks a client's command while there is no room, unless it commits content that was granted. The catalog
// decides, because only it knows whether the command adds rows, and whether it repeats one that has succeeded.
func (m *metadata) restrict(cmd *messages.Command) {
	if !m.full || cmd.Session == 0 || len(cmd.GetPutFile().GetExtents()) > 0 || cmd.GetCommitUpload() != nil {
		return
	}
	cmd.NoRoom = true
	// The catalog refuses every PutFile with NoRoom, so an empty one gets the same answer.
	if cmd.GetPutFile() != nil { // its attributes would fill the log
		cmd.IdempotencyKey = ""
		cmd.Kind = &messages.Command_PutFile{PutFile: &messages.PutFile{}}
	}
}
