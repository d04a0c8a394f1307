package simtest

import (
	"github.com/asynkron/protoactor-go/actor"
	"go.etcd.io/raft/v3/raftpb"
	"google.golang.org/protobuf/proto"

	"tiercel/cluster/logconf"
	"tiercel/cluster/model"
	"tiercel/messages"
)

// This file checks that a second log has each acknowledged put of tier 1, once any other member follows the log.

func commandOf(sender *actor.PID, proposal uint64) exchange {
	return exchange{clientAddress: sender.GetAddress(), client: sender.GetId(), request: proposal}
}

func (o *observer) noteConfirmed(frame *messages.RaftMessages) {
	confirmed := o.story.watch.confirmed
	for _, data := range frame.Messages {
		var m raftpb.Message
		if proto.Unmarshal(data, &m) == nil && m.GetType() == raftpb.MsgAppResp && !m.GetReject() {
			confirmed[m.GetFrom()] = max(confirmed[m.GetFrom()], m.GetIndex())
		}
	}
}

func (o *observer) noteCritical(sender *actor.PID, m *messages.Commit) {
	if o.catalog == nil {
		return
	}
	self, followed := o.data.Dir.Identity().RaftID, false
	for id := range o.story.watch.confirmed {
		followed = followed || (id != self && logconf.Contains(o.conf(), id))
	}
	for _, cmd := range m.Commands {
		// A repeated command is judged by the members at its first arrival.
		x := commandOf(sender, cmd.Proposal)
		if _, repeated := o.critical[x]; !repeated {
			o.critical[x] = followed
		}
		o.critical[x] = o.critical[x] && model.Tier(cmd.GetPutFile().GetFile().GetTier()) == model.TierCritical
	}
}

func (o *observer) checkSecondLog(to *actor.PID, m *messages.CommitReply) {
	var reached uint64
	for id, index := range o.story.watch.confirmed {
		if id != o.data.Dir.Identity().RaftID {
			reached = max(reached, index)
		}
	}
	for _, outcome := range m.Outcomes {
		x := commandOf(to, outcome.Proposal)
		if o.critical[x] && !outcome.Dropped && outcome.Result.GetCode() == "" && !o.story.watch.singleLog {
			o.story.count("second log checked")
			if outcome.Index > reached {
				o.story.violate("%s acknowledges tier 1 at index %d, and other logs end at %d", o.name, outcome.Index,
					reached)
			}
		}
		delete(o.critical, x)
	}
}
