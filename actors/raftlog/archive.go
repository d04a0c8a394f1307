package raftlog

import (
	"cmp"
	"errors"
	"slices"

	"github.com/asynkron/protoactor-go/actor"
	"google.golang.org/protobuf/proto"

	"tiercel/actors/runtime"
	"tiercel/cluster/model"
	"tiercel/messages"
	"tiercel/store/wal"
)

// maxReadBytes limits one reply to ReadLog, which never leaves this node.
const maxReadBytes = 4 << 20

// logRead is a reply to ReadLog whose entries were read from disk.
type logRead struct {
	to    *actor.PID
	reply *messages.ReadLogReply
}

// onReadLog reads applied entries from the write-ahead log.
func (l *Log) onReadLog(ctx *runtime.Context, m *messages.ReadLog) {
	applied := min(l.applied, l.committed) // an installed snapshot puts the catalog ahead of the log
	reply := &messages.ReadLogReply{Header: messages.ReplyHeader(m.Header), Applied: applied}
	if l.node == nil || m.From > applied {
		ctx.Reply(reply) // there are none yet
		return
	}
	to := ctx.Sender()
	w := l.wal
	end := applied + 1
	most := int(min(m.Bytes, maxReadBytes))
	ctx.Offload(func() any {
		entries, err := w.Entries(m.From, end, most)
		if errors.Is(err, wal.ErrCompacted) {
			err = model.Errorf(model.CodeNotFound, "read log", "entry %d is in a snapshot already", m.From)
		}
		reply.Error = messages.FromError(err)
		reply.Entries = toMessages(entries)
		return &logRead{to: to, reply: reply}
	})
}

// onWantSnapshot makes the catalog take a snapshot. All actors that have asked for one are told together when it is
// there.
func (l *Log) onWantSnapshot(ctx *runtime.Context, m *messages.WantSnapshot) {
	// No snapshot can cover an index that is not committed. Without this check, each repetition of such a request could
	// start another snapshot.
	if l.node == nil || m.Index > l.committed { // the index may come from a client
		return // the sender repeats its request
	}
	// An index of 0 stands for everything that is applied now. The 1 keeps a node without any snapshot from replying.
	if newest := l.storage.newest; newest.GetIndex() >= cmp.Or(m.Index, l.applied, 1) {
		ctx.Reply(&messages.SnapshotTaken{Index: newest.GetIndex(), Term: newest.GetTerm()})
		return
	}
	if !slices.ContainsFunc(l.snapshotWaiters, ctx.Sender().Equal) {
		l.snapshotWaiters = append(l.snapshotWaiters, ctx.Sender())
	}
	// A snapshot in progress may have started too early for this request. In that case the sender retries.
	if !l.snapshotting {
		// wanted makes maybeSnapshot start one although the log has not grown enough.
		l.storage.wanted = true
		l.maybeSnapshot(ctx)
	}
}

// tellWaiters passes a snapshot's progress or outcome on to all actors that wait for it.
func (l *Log) tellWaiters(ctx *runtime.Context, m proto.Message) {
	for _, to := range l.snapshotWaiters {
		ctx.Send(to, m)
	}
}
