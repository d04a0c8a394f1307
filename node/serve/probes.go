package serve

import (
	"cmp"
	"context"
	"errors"
	"sync"
	"time"

	"go.etcd.io/raft/v3/raftpb"

	"tiercel/actors"
	"tiercel/cluster/startup"
	"tiercel/messages"
)

// ReadsAlone implements httpapi.Node. It reports whether the node can serve reads without a master. That needs a local
// catalog, and contact with a master since the start.
func (s *serving) ReadsAlone() bool {
	id := s.data.Dir.Identity()
	// A node has a catalog if it is a member of the log, or has created the cluster.
	return s.wasReady.Load() && (id.HeldLog || !id.Joined)
}

// hasServed reports whether the node has had a master, and has tried to open all its disks. It stays true.
func (s *serving) hasServed() bool { return s.wasReady.Load() && s.data.Worker.Started() }

// tokensReady returns why this node cannot identify the cluster's clients at the moment.
func (s *serving) tokensReady() error {
	switch {
	case s.secrets.managed != nil:
		return errors.Join(s.secrets.managed.Ready(), s.identity.Ready())
	// The node is open, but may still be asking whether its cluster has credentials.
	case s.mayOpen != nil:
		return s.checkDecided()
	case s.cfg.Authenticates():
		return s.identity.Ready()
	}
	return nil
}

// lagEvery limits how often /startedz, which needs no token, causes a request to the master.
const lagEvery = 500 * time.Millisecond

// catchUp is how far this node has caught up since its start.
type catchUp struct {
	mu       sync.Mutex
	done     bool
	lag      startup.Lag
	lagAt    time.Time
	target   uint64 // the log index that the master had applied at the first check
	progress startup.Progress
}

// Started implements httpapi.Node. Once it is true it stays true.
func (s *serving) Started(ctx context.Context) (bool, string) {
	if !s.hasServed() {
		_, reason := s.isReady()
		return false, reason
	}
	if s.undecided() {
		return false, "the node is asking whether its cluster has credentials"
	}
	if len(s.cfg.Buckets) > 0 && !s.hasBuckets.Load() {
		return false, "the node is creating its buckets"
	}
	c := &s.catchUp
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.done || s.env.Now().Sub(c.lagAt) < lagEvery {
		return c.done, c.lag.Reason
	}
	c.lag = s.lag(ctx)
	c.lagAt = s.env.Now()
	c.done = c.lag.Reason == ""
	// A node whose lag has stopped falling counts as started. After a restart of all nodes, a paused repair or a full
	// disk would otherwise keep them all out of service.
	if !c.done && c.progress.Stalled(c.lag, c.lagAt) {
		c.done = true
		s.log.Warn("this node makes no progress in catching up, and counts as started", "reason", c.lag.Reason)
	}
	return c.done, c.lag.Reason
}

// lag compares this node with the master's catalog.
func (s *serving) lag(ctx context.Context) startup.Lag {
	status, err := s.client.Status(ctx, string(s.data.Dir.Identity().NodeID))
	conf := &raftpb.ConfState{}
	// An Unchecked status was not confirmed by a master, and may be as old as this node's own state.
	if err != nil || status.Unchecked || messages.FromPeer.Decode(status.ConfState, conf) != nil {
		return startup.Lag{Reason: "no master answers"}
	}
	c := &s.catchUp
	id := s.data.Dir.Identity()
	// The target stays fixed, or a node of a busy cluster might never reach it.
	c.target = cmp.Or(c.target, status.Applied)
	return startup.Behind(startup.Input{
		Node: string(id.NodeID), Incarnation: id.Incarnation, Status: status, Voters: conf.Voters,
		Learners: conf.Learners, Joint: len(conf.VotersOutgoing) > 0,
		// The min keeps the difference from wrapping around once the node has passed the target.
		LogBehind: c.target - min(c.target, s.describeLog(ctx).GetApplied()),
	})
}

// describeLog returns the state of this node's log, or nil.
func (s *serving) describeLog(ctx context.Context) *messages.DescribeLogReply {
	return askActor[*messages.DescribeLogReply](ctx, s, actors.Log(s.node), &messages.DescribeLog{})
}
