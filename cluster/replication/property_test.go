package replication_test

import (
	"fmt"
	"math/rand/v2"
	"slices"
	"testing"

	"github.com/stretchr/testify/require"

	"tiercel/cluster/model"
	"tiercel/cluster/replication"
	"tiercel/cluster/tier"
	"tiercel/messages"
)

// world is a small cluster that applies what is planned, as the log and the workers
// would, in any order and not all of it.
type world struct {
	t        *testing.T
	r        *rand.Rand
	workers  []replication.Disk
	rows     []*messages.VolumeRow
	jobs     []*messages.JobRow
	tiers    []*messages.TierRow
	index    uint64
	brake    bool
	calmed   bool
	failed   map[replication.Copy]string
	rotten   map[replication.Copy]bool // verified in the row, and bad on the disk
	sound    map[replication.Copy]bool
	healed   int
	planned  replication.Output
	reported []replication.Disk // as of the latest heartbeats; nil if all changes are reported immediately
	// written has the bytes of unfinished copies that are on their disks; nil if a copy is written in one round.
	written map[replication.Copy]uint64
}

func newWorld(t *testing.T, seed uint64) *world {
	w := &world{t: t, r: rand.New(rand.NewPCG(seed, 1)), index: 100, failed: make(map[replication.Copy]string)}
	w.rotten, w.sound = make(map[replication.Copy]bool), make(map[replication.Copy]bool)
	for n := range 2 + w.r.IntN(7) {
		w.workers = append(w.workers,
			worker(fmt.Sprintf("w%d", n), free(uint64(450+w.r.IntN(550))*gib), at(fmt.Sprint(w.r.IntN(3))),
				func(x *replication.Disk) {
					if w.r.IntN(4) == 0 {
						x.Host = fmt.Sprint("h", w.r.IntN(3))
					}
					if w.r.IntN(3) == 0 {
						x.DiskType = "hdd"
					}
				}))
	}
	for id := range uint64(1 + w.r.IntN(20)) {
		row := volume(id+1, "", tierOf(uint32(1+w.r.IntN(3))), length(uint64(1+w.r.IntN(20))*gib))
		for _, n := range w.r.Perm(len(w.workers))[:1+w.r.IntN(min(3, len(w.workers)))] {
			row.Members = append(row.Members, &member{Disk: w.workers[n].ID, Verified: true, ReplicaGen: w.next()})
		}
		w.rows = append(w.rows, row)
	}
	return w
}

func (w *world) next() uint64 { w.index++; return w.index }

func (w *world) worker(node string) *replication.Disk {
	return &w.workers[slices.IndexFunc(w.workers, func(x replication.Disk) bool { return x.ID == node })]
}

func (w *world) here(node string) bool {
	s := w.worker(node).State
	return s == healthy || s == degraded
}

func (w *world) input() replication.Input {
	i := input(w.workers, w.rows...)
	if w.reported != nil {
		i.Disks = slices.Clone(w.workers)
		for n := range w.reported {
			if w.r.IntN(4) == 0 {
				w.reported[n] = w.workers[n]
			}
			i.Disks[n].Outdated = w.reported[n].Free != w.workers[n].Free
			i.Disks[n].Free = w.reported[n].Free
		}
	}
	i.Jobs, i.Tiers, i.PerDisk, i.Total = w.jobs, w.tiers, 2, 4
	i.Brake, i.Failed, i.JustVerified = w.brake, w.failed, w.sound
	if w.reported != nil || w.written != nil {
		i.Settings = &messages.Settings{RebalanceSpread: 0.01}
	}
	return i
}

// round plans and applies some of the steps, in any order; it returns whether there was
// anything to do.
func (w *world) round(all bool) bool {
	w.planned = planWithoutStable(w.input())
	out := w.planned
	busy := len(out.Steps) > 0 || len(out.Done) > 0
	for _, v := range out.Jobs {
		if v.ID == 0 {
			busy = true
			w.jobs = append(w.jobs, &messages.JobRow{
				Id: w.next(), Kind: v.Key.Kind, Subject: v.Key.Subject, Tier: v.Key.Tier,
				State: messages.JobState_RUNNING,
			})
		}
	}
	for _, id := range out.Done {
		w.job(id).State = messages.JobState_DONE
	}
	w.r.Shuffle(len(out.Steps), func(i, j int) { out.Steps[i], out.Steps[j] = out.Steps[j], out.Steps[i] })
	copies, total := map[string]int{}, 0
	for _, s := range out.Steps {
		w.requireAllowed(s)
		if s.Kind != replication.RemoveReplica {
			copies[s.Disk]++
			total++
			require.LessOrEqual(w.t, copies[s.Disk], 2, "%v", out.Steps)
			require.LessOrEqual(w.t, total, 4, "%v", out.Steps)
		}
		if all || w.r.IntN(3) > 0 {
			w.apply(s)
		}
	}
	return busy
}

// requireAllowed: a job that does not run does nothing, nor does mass repair in a storm.
func (w *world) requireAllowed(s replication.Step) {
	if s.Job == (replication.JobKey{}) {
		return
	}
	j := w.job(s.JobID)
	require.Equal(w.t, s.Job, replication.JobKey{Kind: j.Kind, Subject: j.Subject, Tier: j.Tier})
	require.Equal(w.t, messages.JobState_RUNNING, j.State, "%v", s)
	if j.Kind == repair || j.Kind == evacuation {
		require.True(w.t, !w.brake || s.Replace, "%v in a storm", s)
	}
}

func (w *world) job(id uint64) *messages.JobRow {
	return w.jobs[slices.IndexFunc(w.jobs, func(j *messages.JobRow) bool { return j.Id == id })]
}

func (w *world) apply(s replication.Step) {
	row := w.rows[s.Volume-1]
	at := slices.IndexFunc(row.Members, func(m *member) bool { return m.Disk == s.Disk })
	disk := w.worker(s.Disk)
	switch s.Kind {
	case replication.AddReplica:
		require.Equal(w.t, -1, at, "%v", s)
		require.Equal(w.t, healthy, disk.State, "%v", s)
		require.False(w.t, disk.Draining, "%v", s)
		for _, m := range row.Members {
			moved := s.Job.Kind == rebalance && m.Disk == s.From
			if !moved && w.here(m.Disk) && !w.worker(m.Disk).Draining {
				require.NotEqual(w.t, host(w.worker(m.Disk)), host(disk), "%v shares a host with %s", s, m.Disk)
			}
		}
		row.Members = append(row.Members,
			&member{Disk: s.Disk, Job: s.JobID, ReplicaGen: w.next(), Fragment: s.Fragment})
	case replication.Settle:
		m := row.Members[at]
		require.False(w.t, m.Verified, "%v", s)
		require.True(w.t, w.here(s.Disk), "%v", s)
		require.Equal(w.t, m.Damaged, s.Replace)
		copied := replication.Copy{Volume: s.Volume, Disk: s.Disk}
		if !w.calmed && w.r.IntN(5) == 0 {
			w.failed[copied] = "disk error"
		} else if w.written != nil && w.r.IntN(4) > 0 {
			part := (row.SealedEnd - w.written[copied]) / 2
			w.written[copied] += part
			w.use(disk, part)
		} else if w.source(row, m) {
			m.Verified, m.Damaged, w.sound[copied] = true, false, true
			if m.Job != 0 {
				w.use(disk, row.SealedEnd-w.written[copied])
			}
			delete(w.written, copied)
		}
	case replication.Check:
		w.check(row, row.Members[at], s)
	case replication.RemoveReplica:
		w.remove(row, at, s)
	}
}

// source reports whether a member can be made from another one.
func (w *world) source(row *messages.VolumeRow, m *member) bool {
	usable := func(o *member) bool { return o != m && w.intact(row, o) && w.here(o.Disk) }
	return row.Tolerates(usable) >= 0 ||
		slices.ContainsFunc(row.Members, func(o *member) bool { return usable(o) && o.Fragment == m.Fragment })
}

func (w *world) intact(row *messages.VolumeRow, m *member) bool {
	return m.Verified && !w.rotten[replication.Copy{Volume: row.Id, Disk: m.Disk}]
}

// check reads a copy: one that is bad is made anew, or is known to be bad.
func (w *world) check(row *messages.VolumeRow, m *member, s replication.Step) {
	read := replication.Copy{Volume: row.Id, Disk: m.Disk}
	require.True(w.t, m.Verified && w.here(m.Disk), "%v", s)
	switch {
	case !w.calmed && w.r.IntN(5) == 0:
		w.failed[read] = "disk error"
		return
	case !w.rotten[read]:
		w.sound[read] = true
	case w.source(row, m):
		w.sound[read] = true
		w.healed++
	default:
		m.Verified, m.Damaged = false, true
	}
	delete(w.rotten, read)
}

// use takes space of a disk.
func (w *world) use(disk *replication.Disk, bytes uint64) {
	disk.Free -= min(disk.Free, bytes)
	disk.Writable = disk.Free
}

// remove asserts what the log asserts (invariant 7): enough intact copies are left.
func (w *world) remove(row *messages.VolumeRow, at int, s replication.Step) {
	require.GreaterOrEqual(w.t, at, 0, "%v", s)
	gone, left, able := row.Members[at], 0, map[string]bool{}
	for _, m := range row.Members {
		if m != gone && m.Verified && w.here(m.Disk) && (m.Fragment == gone.Fragment || !replication.Filled(gone)) {
			left++
		}
	}
	for i := range w.workers {
		if x := &w.workers[i]; x.ID != s.Disk && w.here(x.ID) && !x.Draining {
			able[x.Machine()] = true
		}
	}
	require.GreaterOrEqual(w.t, left, 1, "%v gives up the last copy of %v", s, row)
	if gone.Verified && !row.Scheme().Coded() {
		wanted := tier.Wanted(w.tiers, model.Tier(row.Tier), 2)
		require.GreaterOrEqual(w.t, left, min(wanted, len(able)), "%v leaves too few copies of %v", s, row)
	}
	require.NotEqual(w.t, unreachable, w.worker(s.Disk).State, "%v gives up a copy that may come back", s)
	row.Members = slices.Delete(row.Members, at, at+1)
	delete(w.rotten, replication.Copy{Volume: row.Id, Disk: s.Disk})
	delete(w.sound, replication.Copy{Volume: row.Id, Disk: s.Disk})
	if gone.Verified && w.here(s.Disk) {
		disk := w.worker(s.Disk)
		disk.Free = min(disk.Total, disk.Free+row.SealedEnd)
		disk.Writable = disk.Free
	}
}

func TestPlan_WhateverHappensItConvergesAndLosesNothing(t *testing.T) {
	healed := 0
	for seed := range uint64(360) {
		t.Run(fmt.Sprint("seed ", seed), func(t *testing.T) {
			w := newWorld(t, seed)
			for range 60 {
				if w.r.IntN(3) == 0 {
					w.happen()
				}
				w.round(false)
				for _, row := range w.rows {
					require.GreaterOrEqual(t, w.holders(row), 1, "volume %d", row.Id)
				}
			}
			w.calm()
			healed += w.healed
			w.settles(t)
			w.requireWhole(t)
		})
	}
	require.Greater(t, healed, 30, "bad copies that nobody knew of, found before another one went")
}

// settles runs until nothing is left to do.
func (w *world) settles(t *testing.T) {
	for range 500 {
		if !w.round(true) {
			return
		}
	}
	require.Fail(t, "it does not converge", "%+v", w.planned.Steps)
}

// requireWhole checks that every volume with a readable source has exactly as many replicas as the hosts allow, each on
// a separate host, and that no leaving worker holds a replica.
func (w *world) requireWhole(t *testing.T) {
	hosts := map[string]bool{}
	for i := range w.workers {
		if x := &w.workers[i]; w.here(x.ID) && !x.Draining {
			hosts[host(x)] = true
		}
	}
	for _, row := range w.rows {
		wanted := min(tier.Wanted(w.tiers, model.Tier(row.Tier), 2), len(hosts))
		if row.State == messages.VolumeState_RETIRING {
			wanted = min(wanted, 1) // it is not made whole, only kept
		}
		source := 0
		on := map[string]bool{}
		for _, m := range row.Members {
			x := w.worker(m.Disk)
			if !m.Verified || !w.here(m.Disk) {
				continue
			}
			source++
			if !x.Draining {
				on[host(x)] = true
			}
		}
		if source == 0 || wanted == 0 {
			continue // stranded, or nobody may hold anything
		}
		if row.State == messages.VolumeState_SEALED {
			require.Len(t, on, wanted, "volume %v", row)
		}
		require.GreaterOrEqual(t, len(on), wanted, "volume %v\n%+v\n%+v", row, w.workers, w.planned)
	}
}

func TestPlan_ARebalanceEndsAndBringsTheDisksCloser(t *testing.T) {
	moved := 0
	for seed := range uint64(300) {
		w := newWorld(t, seed)
		w.calm()
		w.settles(t)
		before := w.spread()
		if seed%2 == 1 { // what the disks have left is known later than where the copies are
			w.reported = slices.Clone(w.workers)
		}
		w.jobs = append(w.jobs, running(w.next(), rebalance, ""))
		id, moves := w.index, 0
		for range 2000 {
			w.round(w.r.IntN(2) == 0)
			for _, s := range w.planned.Steps {
				if s.Kind == replication.AddReplica {
					moves++
				}
			}
			if w.job(id).State != messages.JobState_RUNNING {
				break
			}
		}
		require.Equal(t, messages.JobState_DONE, w.job(id).State, "seed %d: %+v", seed, w.planned)
		require.LessOrEqual(t, moves, 3*len(w.rows), "seed %d: copies are moved to and fro", seed)
		moved += moves
		require.LessOrEqual(t, w.spread(), before+1e-9, "seed %d", seed)
		w.settles(t)
		w.requireWhole(t)
	}
	require.Greater(t, moved, 100, "some of them must have something to move")
}

func (w *world) spread() float64 {
	least, most := 1.0, 0.0
	for i := range w.workers {
		used := 1 - float64(w.workers[i].Free)/float64(w.workers[i].Total)
		least, most = min(least, used), max(most, used)
	}
	return most - least
}
