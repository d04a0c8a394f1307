package replication

import (
	"cmp"
	"slices"

	"tiercel/cluster/placement"
	"tiercel/messages"
)

// placement.Pick sorts all disks that it gets. In a large cluster that is too slow to do for every copy, so Pick gets
// only the disks that can win.

const (
	// pickAmong is the number of disks that Pick may get without a shortlist.
	pickAmong = 32
	// perClass is how many disks a shortlist has of those that spread the copies equally, and are all busy or all idle.
	perClass = 4
	// sortEvery is the number of shortlists after which the disks are sorted again, by their planned free space.
	sortEvery = 32

	noTarget = "no disk can take a further copy"
)

// targets has the disks that may receive copies of one tier, the best first.
type targets struct {
	disks    []target
	uses     int    // shortlists since they were sorted
	refusals string // for the first copy without a target
}

type target struct {
	*Disk
	lastResort        bool
	score             float64
	writable, forJobs int64 // bytes, when the disks were sorted
}

func (p *planner) targetsFor(v *volume) *targets {
	if t := p.targets[v.tier]; t != nil && t.uses < sortEvery {
		return t
	}
	t := &targets{disks: make([]target, 0, len(p.in.Disks))}
	for i := range p.in.Disks {
		d := &p.in.Disks[i]
		if !inService(d) || d.Low || d.Failing != "" {
			continue
		}
		s, free := p.in.Ranking[v.tier][d.ID], p.free[d.ID]
		t.disks = append(t.disks, target{
			Disk: d, lastResort: d.Watermark != "" || d.Maintenance || d.Slow != "",
			score:    s.GetScore() - (float64(d.Free)-free)*s.GetCostPerByte(),
			writable: int64(p.writable(d)), forJobs: int64(free) - d.ClientBytes,
		})
	}
	slices.SortFunc(t.disks, func(a, b target) int {
		return cmp.Or(one(a.lastResort)-one(b.lastResort), cmp.Compare(b.score, a.score), cmp.Compare(a.ID, b.ID))
	})
	p.targets[v.tier] = t
	return t
}

// inService reports whether a disk works, stays, and has reported to this master.
func inService(d *Disk) bool {
	return d.State == messages.WorkerState_HEALTHY && canHold(d) && d.Reached && d.Known && d.Suspect == ""
}

// shortlist returns the disks among which to choose one for a copy in addition to those on holders.
func (p *planner) shortlist(v *volume, holders []string, yields bool) (ids []string) {
	if len(p.ids) <= pickAmong {
		return p.ids
	}
	t, bytes, others, have := p.targetsFor(v), int64(v.row.SealedEnd), p.known(holders), p.spread(holders)
	most := one(have.dcs < p.domains.dcs) + one(have.racks < p.domains.racks)
	var taken [3][2]int // by gain, and by whether the disk is idle
	for i := range t.disks {
		d := &t.disks[i]
		if d.writable < bytes || yields && d.forJobs < bytes {
			continue
		}
		gain, ok := gainOf(d.Disk, others)
		if !ok || taken[gain][1] == perClass {
			continue
		}
		if n := &taken[gain][one(p.room(d.ID))]; *n < perClass {
			*n, ids = *n+1, append(ids, d.ID)
		}
		if taken[most][1] == perClass {
			break
		}
	}
	t.uses += one(len(ids) > 0)
	return ids
}

// whyNoTarget returns the blocker of a copy whose shortlist is empty.
func (p *planner) whyNoTarget(v *volume, holders []string, yields bool) string {
	t := p.targetsFor(v)
	if t.refusals == "" {
		req := placement.Request{Tier: v.tier, Bytes: v.row.SealedEnd, Copies: 1, Existing: holders}
		_, judged := placement.Pick(req, p.candidates(v, yields, p.ids, nil), p.in.Ranking)
		t.refusals = placement.Refusals(judged)
	}
	return noTarget + t.refusals
}
