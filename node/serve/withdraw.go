package serve

import (
	"context"
	"time"

	"tiercel/actors"
	"tiercel/cluster/model"
	"tiercel/messages"
)

// handOverTimeout limits the duration of a leadership transfer. After it, the other voters elect a master as after a
// crash.
const handOverTimeout = 5 * time.Second

// withdraw prepares a clean stop: the node reports that it is not ready, transfers leadership, and keeps serving until
// --shutdown-delay has passed.
func (s *serving) withdraw() {
	s.http.BeginShutdown()
	end := s.env.Now().Add(s.cfg.ShutdownDelay)
	s.handOver()
	if s.cfg.ShutdownDelay > 0 {
		s.env.Sleep(s.base, end.Sub(s.env.Now()))
		s.handOver() // this node may have become the leader in the meantime
	}
}

// handOver transfers leadership to the best candidate if this node is the leader, and waits for the transfer to finish.
func (s *serving) handOver() {
	ctx, cancel := s.env.Timeout(context.Background(), handOverTimeout)
	defer cancel()
	// Without a connection to another node, there is nobody to take over.
	if !s.describeLog(ctx).GetLeading() || s.node.Stats().LinksUp == 0 {
		return
	}
	reply, err := s.client.Ask(ctx, &messages.DescribeMaster{})
	master, _ := reply.(*messages.DescribeMasterReply)
	// Repeat the offer until another node leads, because a candidate may first have to catch up. If no candidate runs,
	// there is nothing to wait for.
	done := err == nil && s.poll(ctx, func() bool {
		// The leader is 0 during the election. The transfer is finished only when this node knows the new one.
		if log := s.describeLog(ctx); log.GetLeader() != 0 && log.Leader != log.RaftId {
			s.log.Info("leadership transferred")
			return true
		}
		return !s.offerLead(ctx, master.GetCandidates())
	})
	if !done {
		s.log.Warn("leadership transfer timed out; the other nodes will elect a master")
	}
}

// offerLead starts a transfer to the first candidate that has caught up. It returns false if no candidate runs.
func (s *serving) offerLead(ctx context.Context, candidates []*messages.Candidate) (anyRuns bool) {
	for _, c := range candidates {
		// Refusal says why a voter cannot be the master now. The candidates are in order of preference.
		if c.Refusal != "" || !s.node.Connected(model.NodeID(c.Node)) {
			continue
		}
		anyRuns = true
		transfer := &messages.TransferLeadership{RaftId: c.RaftId}
		// The log refuses a candidate that has not caught up, and the next one is tried. No reply also ends the loop;
		// the caller repeats the offer.
		if askActor[*messages.TransferLeadershipReply](ctx, s, actors.Log(s.node), transfer).GetError() == nil {
			break
		}
	}
	return anyRuns
}
