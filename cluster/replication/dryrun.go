package replication

import (
	"slices"

	"tiercel/cluster/model"
	"tiercel/cluster/tier"
	"tiercel/messages"
)

// DryRun returns what jobs of one kind would move if they began now: all moves, not only those that can start
// immediately. subjects are the workers to drain, all on one host, or "" for a rebalance.
func DryRun(in Input, kind messages.JobKind, subjects ...string) (moves []Move, bytes uint64, blockers []string) {
	in.PerDisk, in.Total, in.Settling, in.Failed = 0, 0, nil, nil
	tried := func(key JobKey) bool { return key.Kind == kind && slices.Contains(subjects, key.Subject) }
	for _, subject := range subjects {
		in.Jobs = withTrialJob(in.Jobs, JobKey{Kind: kind, Subject: subject})
	}
	switch kind {
	case messages.JobKind_DRAIN:
		in = whileDraining(in, subjects)
		moves, _ = newPlanner(in).toReplicas(subjects)
	case messages.JobKind_REBALANCE:
	default:
		return nil, 0, []string{"only a drain or a rebalance has a dry run"}
	}
	out := plan(in, maxDryMoves)
	for _, s := range out.Steps {
		if s.Kind != AddReplica || !tried(s.Job) {
			continue
		}
		from := s.From
		if kind == messages.JobKind_DRAIN {
			from = s.Job.Subject
		}
		moves = append(moves, Move{
			Volume: s.Volume, Tier: s.Tier, Bytes: s.Bytes, From: from, To: s.Disk, Job: s.Job, Why: s.Why,
		})
	}
	for _, v := range out.Jobs {
		for _, why := range v.Blockers {
			if tried(v.Key) && !slices.Contains(blockers, why) {
				blockers = append(blockers, why)
			}
		}
	}
	for _, subject := range subjects { // a rebalance has no worker, and so no open volumes
		moves = append(moves, openMoves(&in, JobKey{Kind: kind, Subject: subject})...)
	}
	for _, m := range moves {
		bytes += m.Bytes
	}
	return moves, bytes, blockers
}

// whileDraining returns the input as it would be during a drain of some workers.
func whileDraining(in Input, subjects []string) Input {
	in.Rows, in.Disks = slices.Clone(in.Rows), slices.Clone(in.Disks)
	for i := range in.Disks {
		if d := &in.Disks[i]; slices.Contains(subjects, d.ID) {
			d.Draining = true
			in.Rows = append(in.Rows, in.restingOn(d.ID)...)
		}
	}
	return in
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
		holds = holds || m.Disk == leaves
		if i := slices.IndexFunc(in.Disks, func(d Disk) bool { return d.ID == m.Disk }); i >= 0 &&
			canHold(&in.Disks[i]) {
			hosts[in.Disks[i].Machine()] = true
		}
	}
	return holds && len(hosts) < tier.WantedOf(row, in.Tiers, in.ReplicationFactor) &&
		slices.ContainsFunc(in.Disks, func(d Disk) bool { return canHold(&d) && !hosts[d.Machine()] })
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
