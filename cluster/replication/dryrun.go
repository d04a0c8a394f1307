package replication

import (
	"slices"

	"tiercel/cluster/model"
	"tiercel/cluster/tier"
	"tiercel/messages"
)

// DryRun returns what a rebalance, or the drain of the worker subject, would move if it began now: all moves, not only
// those that can start immediately.
func DryRun(in Input, kind messages.JobKind, subject string) (moves []Move, bytes uint64, blockers []string) {
	in.PerWorker, in.Total, in.Settling, in.Failed = 0, 0, nil, nil
	key := JobKey{Kind: kind, Subject: subject}
	in.Jobs = withTrialJob(in.Jobs, key)
	switch kind {
	case messages.JobKind_DRAIN:
		in.Rows = slices.Concat(in.Rows, in.restingOn(subject))
		in.Workers = slices.Clone(in.Workers)
		for i := range in.Workers {
			if in.Workers[i].Node == subject {
				in.Workers[i].Draining = true
			}
		}
	case messages.JobKind_REBALANCE:
	default:
		return nil, 0, []string{"only a drain or a rebalance has a dry run"}
	}
	out := plan(in, maxDryMoves)
	for _, s := range out.Steps {
		if s.Kind != AddReplica || s.Job != key {
			continue
		}
		from := s.From
		if kind == messages.JobKind_DRAIN {
			from = subject
		}
		moves = append(moves, Move{
			Volume: s.Volume, Tier: s.Tier, Bytes: s.Bytes, From: from, To: s.Node, Job: key, Why: s.Why,
		})
		bytes += s.Bytes
	}
	for _, v := range out.Jobs {
		if v.Key == key {
			blockers = v.Blockers
		}
	}
	if kind == messages.JobKind_DRAIN {
		for _, m := range openMoves(&in, key) {
			moves = append(moves, m)
			bytes += m.Bytes
		}
	}
	return moves, bytes, blockers
}

// openMoves returns the open volumes with a copy on a worker to be drained. Each is sealed before it is moved, so the
// target is not known yet.
func openMoves(in *Input, key JobKey) (moves []Move) {
	for _, row := range in.Rows {
		if row.State != messages.VolumeState_OPEN || row.CommittedEnd == 0 || len(moves) >= maxDryMoves {
			continue
		}
		if movesElsewhere(in, row, key.Subject) {
			moves = append(moves, Move{
				Volume: row.Id, Tier: model.Tier(row.Tier), Bytes: row.CommittedEnd, From: key.Subject, Job: key,
				Why: "it is open: it is sealed first, and then goes where there is room",
			})
		}
	}
	return moves
}

// movesElsewhere reports whether a volume has a copy on a worker to be drained, needs that copy, and has another host
// for it.
func movesElsewhere(in *Input, row *messages.VolumeRow, leaves string) bool {
	holds, hosts := false, make(map[string]bool)
	for _, m := range row.Members {
		holds = holds || m.Node == leaves
		if i := slices.IndexFunc(in.Workers, func(w Worker) bool { return w.Node == m.Node }); i >= 0 &&
			canHold(&in.Workers[i]) {
			hosts[in.Workers[i].Machine()] = true
		}
	}
	return holds && len(hosts) < tier.WantedOf(row, in.Tiers, in.ReplicationFactor) &&
		slices.ContainsFunc(in.Workers, func(w Worker) bool { return canHold(&w) && !hosts[w.Machine()] })
}

// withTrialJob returns the jobs with a running one of this key.
func withTrialJob(jobs []*messages.JobRow, key JobKey) []*messages.JobRow {
	out := slices.DeleteFunc(slices.Clone(jobs), func(j *messages.JobRow) bool {
		return j.Active() && j.Kind == messages.JobKind_REBALANCE || KeyOf(j) == key && j.Active()
	})
	id := uint64(1)
	for _, j := range jobs {
		id = max(id, j.Id+1)
	}
	return append(out, &messages.JobRow{
		Id: id, Kind: key.Kind, Subject: key.Subject, Tier: key.Tier, State: messages.JobState_RUNNING,
	})
}
