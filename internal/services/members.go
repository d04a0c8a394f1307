package services

import (
	"slices"

	"go.etcd.io/raft/v3/raftpb"
	"google.golang.org/protobuf/proto"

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
