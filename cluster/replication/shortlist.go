package replication

import (
	"cmp"
	"slices"

	"tiercel/cluster/durability"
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
	hosts    int
	uses     int    // shortlists since they were sorted
	refusals string // for the first copy without a target
}

type target struct {
	*Disk
	host              int // numbered from 0
	lastResort        bool
	score             float64
	writable, forJobs int64 // bytes, when the disks were sorted
}

// targetsFor returns the targets of a volume's tier. They are cached, so their scores and sizes may lack the last
// sortEvery planned copies. Pick checks the chosen ones against the current plan.
func (p *planner) targetsFor(v *volume) *targets {
	if t := p.targets[v.tier]; t != nil && t.uses < sortEvery {
		return t
	}
	t := &targets{disks: make([]target, 0, len(p.in.Disks))}
	hosts := make(map[string]int)
	for i := range p.in.Disks {
		d := &p.in.Disks[i]
		// Low means that the disk has no room for another volume.
		if !inService(d) || d.Low || d.Failing != "" {
			continue
		}
		if _, known := hosts[d.Machine()]; !known {
			hosts[d.Machine()] = t.hosts
			t.hosts++
		}
		s := p.in.Ranking[v.tier][d.ID]
		free := p.free[d.ID]
		// The ranking knows only the reported free space, so the score is corrected by the bytes that this plan adds.
		t.disks = append(t.disks, target{
			Disk: d, host: hosts[d.Machine()], lastResort: d.Watermark != "" || d.Maintenance || d.Slow != "",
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
	t := p.targetsFor(v)
	bytes := int64(v.row.SealedEnd)
	others := p.known(holders)
	goal, _ := p.goal(v)
	// A class has the disks that are equally crowded by the other members, and equally far from their group. Pick
	// compares these two before the score, so each class contributes its best disks. Idle ones, which have a free slot,
	// are counted separately, so that choose has an alternative to a busy disk.
	type class struct{ crowding, distance, busy, idle int }
	var classes []class
	placed := placement.Locations(others)
	byHost := slices.Repeat([]int{-1}, t.hosts)
	for i := range t.disks {
		d := &t.disks[i]
		if d.writable < bytes || (yields && d.forJobs < bytes) || slices.Contains(others, &d.Disk.Disk) {
			continue
		}
		if byHost[d.host] < 0 {
			byHost[d.host] = goal.Crowding(d.Location(), placed)
		}
		own := class{crowding: byHost[d.host], distance: d.Distance(others)}
		// The disks come best first, so this one cannot win against a full class that spreads at least as well.
		outdone := func(c class) bool {
			return c.idle == perClass && c.crowding <= own.crowding && c.distance <= own.distance
		}
		if own.crowding == durability.Forbidden || slices.ContainsFunc(classes, outdone) {
			continue
		}
		at := slices.IndexFunc(classes,
			func(c class) bool { return c.crowding == own.crowding && c.distance == own.distance })
		if at < 0 {
			at = len(classes)
			classes = append(classes, own)
		}
		taken := &classes[at].busy
		if p.hasFreeSlot(d.ID) {
			taken = &classes[at].idle
		}
		if *taken < perClass {
			*taken++
			ids = append(ids, d.ID)
		}
	}
	t.uses += one(len(ids) > 0)
	return ids
}

// whyNoTarget returns the blocker of a copy whose shortlist is empty.
func (p *planner) whyNoTarget(v *volume, holders []string, yields bool) string {
	t := p.targetsFor(v)
	// Judging all disks is slow, so the reasons found for one volume also stand for the next ones of its tier.
	if t.refusals == "" {
		req := placement.Request{Tier: v.tier, Bytes: v.row.SealedEnd, Copies: 1, Existing: holders}
		req.Goal.Shape = req.Goal.By(v.domain)
		_, judged := placement.Pick(req, p.candidates(v, yields, p.ids, nil), p.in.Ranking)
		t.refusals = placement.Refusals(judged)
	}
	return noTarget + t.refusals
}
