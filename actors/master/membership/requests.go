package membership

import (
	"slices"

	"tiercel/actors/master/propose"
	"tiercel/actors/runtime"
	"tiercel/cluster/model"
	"tiercel/cluster/names"
	"tiercel/messages"
)

// onListWorkers queues the request until the catalog has been read. An answer about one worker has its volumes, too.
func (ms *Membership) onListWorkers(ctx *runtime.Context, m *messages.ListWorkers) {
	if len(ms.listRequests) >= maxWaitingRequests {
		ctx.Reply(&messages.ListWorkersReply{Header: messages.ReplyHeader(m.Header), Error: messages.FromError(
			model.Errorf(model.CodeOverloaded, "list workers", "%d such questions wait", len(ms.listRequests)))})
		return
	}
	// The lookup in flight has the volumes of the workers that earlier requests name. A new one would void it.
	covered := slices.ContainsFunc(ms.listRequests, func(w request[*messages.ListWorkers]) bool {
		return m.Node == "" || m.Node == w.m.Node
	})
	ms.listRequests = append(ms.listRequests, request[*messages.ListWorkers]{to: ctx.Sender(), m: m})
	if !covered {
		ms.readCatalog(ctx)
	}
}

func (ms *Membership) answerLists(ctx *runtime.Context) {
	asked := ms.listRequests
	ms.listRequests = nil
	if len(asked) == 0 {
		return
	}
	ranks := make(map[string]int32, len(ms.candidates))
	for _, cand := range ms.candidates {
		// A node with a refusal cannot be master, and gets no rank.
		if cand.Refusal == "" {
			ranks[cand.Node] = int32(cand.Rank)
		}
	}
	hosts := names.HostsOf(ms.nodes, ms.rows).ByNode()
	for _, w := range asked {
		r := &messages.ListWorkersReply{Header: messages.ReplyHeader(w.m.Header)}
		for i, node := range ms.nodes {
			if w.m.Node == "" || w.m.Node == node {
				info := ms.info(ctx, i, w.m.Node != "")
				info.HostName = hosts[node]
				info.Maintenance = ms.cluster.MaintenanceOf(info.Row.HostID(node))
				if rank, ok := ranks[node]; ok {
					info.CandidateRank = rank
				}
				r.Workers = append(r.Workers, info)
			}
		}
		if w.m.Node != "" && len(r.Workers) == 0 {
			r.Error = messages.FromError(model.Errorf(model.CodeNotFound, "list workers",
				"there is no worker %s", w.m.Node))
		}
		ctx.SendBulk(w.to, r)
	}
}

func (ms *Membership) info(ctx *runtime.Context, i int, withVolumes bool) *messages.WorkerInfo {
	node := ms.nodes[i]
	row := ms.rows[i]
	beat := ms.heartbeats[ms.nodes[i]]
	var last *messages.WorkerTransition
	if n := len(row.Transitions); n > 0 {
		last = row.Transitions[n-1]
	}
	disks, sum := ms.describeDisks(node, row)
	out := &messages.WorkerInfo{
		Node: node, Row: row, Capacity: sum, Disks: disks,
		// If this master has had no heartbeat from the worker, the count continues from its last logged transition. The
		// rank -1 means no candidate; answerLists sets that of the others.
		Missed: uint32(ms.tracker.Shown(node, last, ctx.Now(), ctx.WallClock())), Role: ms.role(ctx, node, row),
		CandidateRank: -1, VolumeCount: sum.GetVolumes(),
	}
	if lag := ms.lag[node]; lag != nil {
		out.LagBytes = lag.LagBytes
		out.LagMs = lag.LagMs
	}
	if seenAt := ms.tracker.LastHeartbeat(node); !seenAt.IsZero() {
		out.LastHeartbeatUnixMs = seenAt.UnixMilli()
	}
	// The worker reports its latency to several peers. The one to the master is shown.
	for _, l := range beat.GetLatency() {
		if l.Node == string(ctx.Runtime().Node()) {
			out.LatencyMs = float64(l.Micros) / 1000
		}
	}
	here := func(m *messages.VolumeMember) bool { return messages.NodeOf(m.Disk) == node }
	for _, v := range ms.volumes {
		if withVolumes && slices.ContainsFunc(v.Members, here) {
			out.Volumes = append(out.Volumes, v)
		}
	}
	return out
}

// lagByNode sums up the lag of each worker over all tiers.
func lagByNode(m *messages.DescribeReplicationReply) map[string]*messages.FollowerLag {
	out := make(map[string]*messages.FollowerLag)
	for _, t := range m.Tiers {
		for _, f := range t.Followers {
			node := messages.NodeOf(f.Disk)
			if out[node] == nil {
				out[node] = &messages.FollowerLag{Disk: node}
			}
			out[node].LagBytes += f.LagBytes
			out[node].LagMs = max(out[node].LagMs, f.LagMs)
		}
	}
	return out
}

func (ms *Membership) role(ctx *runtime.Context, node string, row *messages.WorkerRow) string {
	switch {
	case node == string(ctx.Runtime().Node()):
		return "master"
	case slices.Contains(ms.conf.Voters, row.RaftId):
		return "voter"
	case slices.Contains(ms.conf.Learners, row.RaftId):
		return "learner"
	}
	return "none"
}

// onReleaseBrake releases the storm brake: an operator knows that the missing workers will not come back.
func (ms *Membership) onReleaseBrake(ctx *runtime.Context, m *messages.ReleaseBrake) {
	to := ctx.Sender()
	header := m.Header
	if !ms.cluster.GetBrake().GetEngaged() {
		ctx.Reply(&messages.ReleaseBrakeReply{Header: messages.ReplyHeader(header)})
		return
	}
	// This keeps the workers that are already missing from engaging the brake again at the next check.
	ms.brake.Release(ctx.Now())
	ms.setBrake(ctx, &messages.StormBrake{Reason: "released by an operator"},
		func(ctx *runtime.Context, o *messages.CommitOutcome) {
			ctx.Send(to, &messages.ReleaseBrakeReply{
				Header: messages.ReplyHeader(header),
				Error:  messages.FromError(propose.Failure("release the storm brake", o)),
			})
		})
}
