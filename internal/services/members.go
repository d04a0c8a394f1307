package services

import (
	"context"
	"slices"
	"time"

	"go.etcd.io/raft/v3/raftpb"
	"google.golang.org/protobuf/proto"

	"tiercel/cluster/model"
	"tiercel/internal/env"
	"tiercel/messages"
)

// Voters returns the nodes that vote, according to a status.
func Voters(status *messages.ClusterStatusReply) (nodes []string) {
	var conf raftpb.ConfState
	if proto.Unmarshal(status.ConfState, &conf) != nil {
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

// The status lists all workers, so the nodes of a large cluster read it less often.
const (
	followEvery          = 2 * time.Second
	followEveryPerWorker = 20 * time.Millisecond
)

// FollowRemovals keeps passing the removed nodes to exclude, until ctx ends. A removal is permanent, so a stale status
// does no harm.
func FollowRemovals(ctx context.Context, e env.Env, read Status, exclude func(model.NodeID)) {
	for pause := time.Duration(0); e.Sleep(ctx, pause); {
		status, err := read(ctx)
		pause = followEvery + time.Duration(len(status.GetWorkers()))*followEveryPerWorker
		if err != nil {
			continue
		}
		for _, node := range Removed(status) {
			exclude(model.NodeID(node))
		}
	}
}
