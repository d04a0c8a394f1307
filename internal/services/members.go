package services

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"go.etcd.io/raft/v3/raftpb"

	"tiercel/cluster/model"
	"tiercel/internal/env"
	"tiercel/messages"
)

// Voters returns the nodes that vote, according to a status.
// During a change of the configuration, that includes the outgoing voters. It returns nil if the configuration cannot
// be decoded.
func Voters(status *messages.ClusterStatusReply) (nodes []string) {
	var conf raftpb.ConfState
	if messages.FromPeer.Decode(status.ConfState, &conf) != nil {
		return nil
	}
	for i, w := range status.Workers {
		if slices.Contains(conf.Voters, w.RaftId) || slices.Contains(conf.VotersOutgoing, w.RaftId) {
			nodes = append(nodes, status.WorkerNodes[i])
		}
	}
	return nodes
}

// Removed returns the nodes that have left permanently. It omits a voter, which may have to commit its own removal.
func Removed(status *messages.ClusterStatusReply) (nodes []string) {
	voters := Voters(status)
	for i, w := range status.Workers {
		if w.State == messages.WorkerState_LEFT && !slices.Contains(voters, status.WorkerNodes[i]) {
			nodes = append(nodes, status.WorkerNodes[i])
		}
	}
	return nodes
}

const (
	confirmTimeout = 8 * time.Second
	attemptTimeout = 2 * time.Second
	confirmRetry   = 100 * time.Millisecond
	maxConfirms    = 256 // in flight
)

// Confirm repeats call for each reachable member until it succeeds. After some seconds it returns the remaining errors.
func Confirm(
	ctx context.Context, e env.Env, status *messages.ClusterStatusReply, call func(context.Context, model.NodeID) error,
) error {
	ctx, cancel := e.Timeout(ctx, confirmTimeout)
	defer cancel()
	problems := make([]error, len(status.Workers))
	env.Each(e, len(problems), maxConfirms, func(i int) {
		// The status never changes here, so this skips the members that are unreachable, decommissioned or removed. For
		// the others, only a return ends the loop.
		for status.Workers[i].State < messages.WorkerState_UNREACHABLE {
			attempt, cancel := e.Timeout(ctx, attemptTimeout)
			err := call(attempt, model.NodeID(status.WorkerNodes[i]))
			cancel()
			if err == nil {
				return
			}
			if !e.Sleep(ctx, confirmRetry) {
				problems[i] = fmt.Errorf("%s: %w", status.WorkerNodes[i], err)
				return
			}
		}
	})
	return errors.Join(problems...)
}
