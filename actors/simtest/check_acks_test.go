package simtest

import (
	"fmt"
	"path"
	"slices"
	"testing"

	"github.com/asynkron/protoactor-go/actor"
	"github.com/stretchr/testify/require"
	"go.etcd.io/raft/v3/raftpb"
	"google.golang.org/protobuf/proto"

	"tiercel/cluster/model"
	"tiercel/messages"
	"tiercel/store/erasure"
	"tiercel/store/vfs"
	"tiercel/store/volume"
	"tiercel/store/wal"
)

// This file checks invariants 1 and 6 at each acknowledgement, against what the disk would keep in a power loss.

func (s *story) streamOf(id stream) *streamWatch {
	if s.watch.streams[id] == nil {
		s.watch.streams[id] = &streamWatch{
			map[uint64]uint32{}, map[uint64]uint32{}, map[string]uint64{}, map[string]uint64{},
		}
	}
	return s.watch.streams[id]
}

// eachRecord visits the records of a batch, and returns the offset after the last one. fragmentsOf is the scheme
// of a batch that lacks its fragments, as it does when its primary traces it, and otherwise Replicated.
func eachRecord(
	m *messages.ReplicateRecords, fragmentsOf model.Scheme, visit func(offset uint64, checksum uint32),
) uint64 {
	offset := m.Offset
	for _, it := range m.Items {
		record := volume.Record{Tenant: it.Tenant, Path: it.Path, Body: it.Body, Encoding: it.Encoding.Model()}
		common := it.Body // to all followers
		if c := it.Checksums; c != nil {
			record.Coded, common = &erasure.Checksums{BodyBytes: int(c.BodyBytes), Blocks: c.Blocks}, c.Blocks
		}
		visit(offset, crcOf(common)^crcOf([]byte(it.Path)))
		offset += volume.RecordsBytes([]volume.Record{record})
		if fragmentsOf.Coded() {
			offset += fragmentsOf.MemberBytes(uint64(it.Checksums.GetBodyBytes()))
		}
	}
	return offset
}

func (o *observer) noteShipped(m *messages.ReplicateRecords) {
	id := stream{m.Volume, m.Generation}
	w := o.story.streamOf(id)
	eachRecord(m, o.schemes[id], func(offset uint64, checksum uint32) { w.shipped[offset] = checksum })
}

// checkReplicated checks that a follower receives the records that its primary has at the same offsets.
func (o *observer) checkReplicated(self *actor.PID, m *messages.ReplicateRecords) {
	w := o.story.streamOf(stream{m.Volume, m.Generation})
	same := path.Base(self.Id) == fmt.Sprintf("%d.%d", m.Volume, m.Generation)
	end := eachRecord(m, model.Replicated, func(offset uint64, checksum uint32) {
		same = same && w.shipped[offset] == checksum
	})
	if !same || end != m.End {
		o.story.violate("%s of %s receives records at %d that its primary does not have there", self.Id, o.name,
			m.Offset)
	}
}

// checkOnDisk checks a claim that a disk's copy is durable up to end. The copy may have been dropped or trimmed
// between the disk operation and the reply.
func (o *observer) checkOnDisk(d *disk, id, end uint64) {
	state, here := d.copyOf(id)
	if state.Fenced {
		end = min(end, state.End)
	}
	if durable := d.durableEnd(id); here && !d.tampered && durable < end {
		o.story.violate("%s acknowledges volume %d up to %d, and its disk is durable up to %d", d.id(), id, end,
			durable)
	}
}

// checkPromise checks and records a member's acknowledgement of appends.
func (o *observer) checkPromise(d *disk, id stream, end uint64) {
	o.checkOnDisk(d, id.volume, end)
	w, member := o.story.streamOf(id), d.id()
	w.promised[member] = max(w.promised[member], end)
	if fence, ok := w.fenced[member]; ok && end > fence {
		o.story.violate("%s acknowledges volume %d up to %d after a fence at %d", member, id.volume, end, fence)
	}
}

func (o *observer) checkFenced(d *disk, m *messages.FenceVolumeReply) {
	o.checkOnDisk(d, m.Volume, m.Watermark)
	w := o.story.streamOf(stream{m.Volume, m.Generation})
	w.fenced[m.Disk] = max(w.fenced[m.Disk], m.Watermark)
}

// checkAppended checks a primary's reply: the members that it names, and those that the tier needs, have the record.
func (o *observer) checkAppended(d *disk, m *messages.AppendRecordsReply) {
	state, _ := d.copyOf(m.Volume)
	for _, it := range m.Items {
		e := it.Extent
		if it.Error != nil {
			continue
		}
		id, end, needed := stream{e.Volume, e.Generation}, e.Offset+e.RecordBytes, it.DurableOn
		if state.Tier == model.TierCritical || state.Fragment.Scheme.Coded() {
			needed = slices.Concat(needed, o.members[id])
		}
		if state.Tier == model.TierImportant || slices.Contains(needed, d.id()) {
			o.checkPromise(d, id, end)
		}
		w := o.story.streamOf(id)
		w.appended[e.Offset] = e.HeaderCrc32C
		for _, member := range needed {
			if w.promised[member] < end {
				o.story.violate("tier %d was acknowledged and %s is durable up to %d, before %v", state.Tier, member,
					w.promised[member], e)
			}
		}
	}
	o.story.count("acknowledgement checked")
}

// checkProposed checks that a write refers only to acknowledged records, and that compaction moves references only to
// a record that is durable on all members. The catalog judges the records of sealed volumes.
func (o *observer) checkProposed(m *messages.Propose) {
	if o.catalog == nil {
		return
	}
	for _, cmd := range m.Commands {
		for _, e := range slices.Concat(cmd.GetPutFile().GetExtents(), cmd.GetStageExtents().GetExtents()) {
			w := o.story.watch.streams[stream{e.Volume, e.Generation}]
			if cmd.Session != 0 && w != nil && w.appended[e.Offset] != e.HeaderCrc32C {
				o.story.violate("a commit refers to %v, which no primary has acknowledged", e)
			}
		}
		to := cmd.GetMoveRecord().GetTo()
		row, ok := o.catalog.Volume(to.GetVolume())
		if !ok || row.State != messages.VolumeState_OPEN || row.Generation != to.Generation {
			continue
		}
		for _, member := range row.Members {
			d := o.story.diskOf(member.Disk)
			if d != nil && !d.tampered && o.isNewest() && d.durableEnd(to.Volume) < to.Offset+to.RecordBytes {
				o.story.violate("compaction moves a record to %v, which is not durable on %s", to, d.id())
			}
		}
	}
}

// checkRaftPromises checks that a vote, and a follower's confirmation of entries, are in the log on disk.
func (o *observer) checkRaftPromises(frame *messages.RaftMessages) {
	for _, data := range frame.Messages {
		var m raftpb.Message
		if proto.Unmarshal(data, &m) != nil || m.GetReject() {
			continue
		}
		var vote, confirmed uint64
		switch position := [2]uint64{m.GetTerm(), m.GetIndex()}; {
		case m.GetType() == raftpb.MsgVote:
			vote = m.GetFrom()
		case m.GetType() == raftpb.MsgVoteResp:
			vote = m.GetTo()
		case m.GetType() == raftpb.MsgAppResp && position != o.logged:
			confirmed, o.logged = m.GetIndex(), position
		default:
			continue
		}
		log, disk, err := wal.Open(o.node.FS().Durable("log"), wal.Options{ReadOnly: true})
		if err != nil {
			o.story.violate("the log of %s would not survive a power loss: %v", o.name, err)
			return
		}
		kept := keepsConfirmation(log, m.GetTerm(), confirmed)
		_ = log.Close() // it is in memory
		if !kept || disk.State.Term < m.GetTerm() ||
			(vote != 0 && disk.State.Term == m.GetTerm() && disk.State.Vote != vote) {
			o.story.violate("%s sends %v before its log is durable: %+v", o.name, &m, *disk)
		}
	}
}

// keepsConfirmation reports whether a log has the entries that were confirmed in a term, or a later leader has replaced
// them. One sync can cover both appends. The confirmation is then like one that the network has delayed: it cannot
// commit the replaced entries, because a majority without them has elected that leader.
func keepsConfirmation(log *wal.Log, term, index uint64) bool {
	if log.Last() >= index {
		return true
	}
	lastTerm, err := log.Term(log.Last())
	return err == nil && lastTerm > term
}

func TestKeepsConfirmation_OnlyTheEntriesOfALaterLeaderExcuseAShorterLog(t *testing.T) {
	log, _, err := wal.Open(vfs.NewMemFS(1), wal.Options{})
	require.NoError(t, err)
	require.NoError(t, log.Append(&wal.HardState{Term: 5}, []wal.Entry{{Index: 1, Term: 4}, {Index: 2, Term: 4}}, true))
	require.True(t, keepsConfirmation(log, 4, 2))
	require.False(t, keepsConfirmation(log, 4, 3), "a later term alone")
	require.NoError(t, log.Append(nil, []wal.Entry{{Index: 1, Term: 5}}, true))
	require.True(t, keepsConfirmation(log, 4, 2))
	require.False(t, keepsConfirmation(log, 5, 2))
}
