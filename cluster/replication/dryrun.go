package replication

import (
	"slices"

	"tiercel/cluster/durability"
	"tiercel/cluster/model"
	"tiercel/cluster/tier"
	"tiercel/messages"
)

// DryRun returns what jobs of one kind would move if they began now: all moves, not only those that can start
// immediately. jobs are one or more drains on one host, or a rebalance.
func DryRun(in Input, jobs ...JobKey) (moves []Move, bytes uint64, blockers []string) {
	// Without limits, copies in flight or recent failures, a single plan has all the moves, up to maxDryMoves.
	in.PerDisk = 0
	in.Total = 0
	in.Settling = nil
	in.Failed = nil
	in.dryRun = true
	kind := jobs[0].Kind
	tried := func(key JobKey) bool { return slices.Contains(jobs, key) }
	for _, key := range jobs {
		in.Jobs = withTrialJob(in.Jobs, key)
	}
	switch kind {
	case messages.JobKind_DRAIN:
		in = whileDraining(in, jobs)
		// Coded content that too few hosts remain for is moved by compaction, so the plan below has no steps for it.
		// The second result is left to DrainWarnings.
		moves, _ = newPlanner(in).toReplicas(jobs)
	case messages.JobKind_REBALANCE:
	default:
		return nil, 0, []string{"only a drain or a rebalance has a dry run"}
	}
	out := plan(in, maxDryMoves)
	for _, s := range out.Steps {
		if s.Kind != AddReplica || !tried(s.Job) {
			continue
		}
		// Step.From is the source of the bytes. In a drain, the copy that goes away is on the job's subject instead.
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
	for _, key := range jobs { // a rebalance has no disk, and so no open volumes
		moves = append(moves, openMoves(&in, key)...)
	}
	for _, m := range moves {
		bytes += m.Bytes
	}
	return moves, bytes, blockers
}

// whileDraining returns the input as it would be during some drains.
func whileDraining(in Input, drains []JobKey) Input {
	in.Rows = slices.Clone(in.Rows)
	in.Disks = slices.Clone(in.Disks)
	for i := range in.Disks {
		d := &in.Disks[i]
		if at := slices.IndexFunc(drains, func(k JobKey) bool { return k.Covers(d.ID) }); at >= 0 {
			d.Draining = true
			d.DrainedAlone = drains[at].OneDisk
			// Rows omits the stable volumes, but those on this disk now have to move.
			in.Rows = append(in.Rows, in.stableOn(d.ID)...)
		}
	}
	return in
}

// holds reports whether the subject of a job has a member of a volume.
func (k JobKey) holds(row *messages.VolumeRow) bool {
	return slices.ContainsFunc(row.Members, func(m *messages.VolumeMember) bool { return k.Covers(m.Disk) })
}

// openMoves returns the open volumes with a copy on a disk to be drained. Each is sealed before it is moved, so the
// target is not known yet.
func openMoves(in *Input, key JobKey) (moves []Move) {
	for _, row := range in.Rows {
		if row.State != messages.VolumeState_OPEN || row.CommittedEnd == 0 || len(moves) >= maxDryMoves {
			continue
		}
		if key.holds(row) && movesElsewhere(in, row) {
			moves = append(moves, Move{
				Volume: row.Id, Tier: model.Tier(row.Tier), Bytes: row.CommittedEnd, From: key.Subject, Job: key,
				Why: "it is open: it is sealed first, and then goes where there is room",
			})
		}
	}
	return moves
}

// movesElsewhere reports whether a volume needs the copy that is drained, and there is a host for it.
func movesElsewhere(in *Input, row *messages.VolumeRow) bool {
	var others []durability.Location
	for _, m := range row.Members {
		if i := slices.IndexFunc(in.Disks, func(d Disk) bool { return d.ID == m.Disk }); i >= 0 &&
			canHold(&in.Disks[i]) {
			others = append(others, in.Disks[i].Location())
		}
	}
	goal := durability.Goal{Shape: durability.ShapeOf(row.Scheme(), 0).By(durability.DomainOf(in.cluster(), row))}
	// others has only the members that stay, because canHold is false for the disks that whileDraining has marked.
	return len(others) < tier.WantedOf(row, in.Tiers, in.ReplicationFactor) &&
		slices.ContainsFunc(in.Disks, func(d Disk) bool {
			return canHold(&d) && goal.Crowding(d.Location(), others) != durability.Forbidden
		})
}

// withTrialJob returns the jobs with a running one of this key, because only running jobs get steps. It replaces an
// active one, which may be paused. An active rebalance is left out, so that its moves do not affect the result.
func withTrialJob(jobs []*messages.JobRow, key JobKey) []*messages.JobRow {
	out := slices.DeleteFunc(slices.Clone(jobs), func(j *messages.JobRow) bool {
		return (j.Active() && j.Kind == messages.JobKind_REBALANCE) || (KeyOf(j) == key && j.Active())
	})
	id := uint64(1)
	for _, j := range jobs {
		id = max(id, j.Id+1)
	}
	return append(out, &messages.JobRow{
		Id: id, Kind: key.Kind, Subject: key.Subject, OneDisk: key.OneDisk, Tier: key.Tier,
		State: messages.JobState_RUNNING,
	})
}
