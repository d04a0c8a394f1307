package replication

import (
	"slices"

	"tiercel/cluster/durability"
	"tiercel/cluster/model"
	"tiercel/messages"
)

// Plan returns the steps to take now, and what is left for each job.
func Plan(in Input) Output { return plan(in, maxMoves) }

func plan(in Input, ahead int) Output {
	p := newPlanner(in)
	p.maxMovesAhead = ahead
	// The passes share the slots for concurrent copies and the planned free space, and a volume gets one change of its
	// members. So their order is their priority: copies that have begun, then missing copies, then moves, and last
	// retries and checks. Removals come first, because later passes count the space that they free.
	for _, v := range p.volumes {
		p.countUnfinished(v)
	}
	for _, v := range p.volumes {
		p.remove(v)
	}
	for _, v := range p.volumes {
		p.settleAll(v)
	}
	for _, v := range p.volumes {
		p.add(v)
	}
	tiers := p.debt()
	p.respread(&tiers)
	p.narrowOpen(&tiers)
	p.rebalance()
	for _, v := range p.volumes {
		p.retryStalled(v)
	}
	p.openOnDraining()
	p.strandedOnDraining()
	p.awaitDiskDrains()
	p.openToAdapt()
	for _, d := range p.uncheckedRemovals {
		p.check(d)
	}
	out := Output{Tiers: tiers}
	out.Steps = slices.Concat(p.settles, p.removes, p.adds, p.checks)
	out.Jobs, out.Done = p.views()
	return out
}

type planner struct {
	in      Input
	disks   map[string]*Disk
	ids     []string // of disks, sorted
	volumes []*volume
	cluster *messages.ClusterRow // see Input.cluster
	holders durability.Topology  // the disks that can hold copies
	staying durability.Topology  // see stays
	free    map[string]float64   // free bytes of each disk after all running and planned copies finish
	spare   map[string]int64     // see spareByDomain
	jobs    jobs
	// unfinished has the size of the copies that each disk is writing. free counts their written part twice, because
	// the disk's report includes it already.
	unfinished map[string]float64
	// incoming counts the copies that each disk receives, and total all of them. Both include copies that wait for
	// their turn.
	incoming               map[string]int
	total                  int
	maxMovesAhead          int // how many moves of a rebalance are planned ahead
	settles, removes, adds []Step
	checks                 []Step
	uncheckedRemovals      []uncheckedRemoval

	changedAt map[string]uint64 // Disk.ChangedAt of each disk, and the newest for each worker
	targets   map[model.Tier]*targets
	choices   map[model.Tier]int // see maxChoices
}

func newPlanner(in Input) *planner {
	p := &planner{
		in: in, disks: make(map[string]*Disk, len(in.Disks)), free: make(map[string]float64),
		incoming: make(map[string]int), unfinished: make(map[string]float64),
		cluster:   in.cluster(),
		changedAt: make(map[string]uint64),
		targets:   make(map[model.Tier]*targets), choices: make(map[model.Tier]int),
	}
	p.jobs = newJobs(in.Jobs)
	for i := range in.Disks {
		d := &in.Disks[i]
		p.disks[d.ID] = d
		p.free[d.ID] = float64(d.Free)
		p.ids = append(p.ids, d.ID)
		for _, subject := range [...]string{d.ID, messages.NodeOf(d.ID)} {
			p.changedAt[subject] = max(p.changedAt[subject], d.ChangedAt)
		}
		if canHold(d) {
			p.holders.Add(d.Location())
		}
		if stays(d) {
			p.staying.Add(d.Location())
		}
	}
	slices.Sort(p.ids)
	p.spare = spareByDomain(in.Disks, p.domain())
	for c, on := range in.Settling { // sums: the order does not matter
		if d := p.disks[c.Disk]; on && d != nil && present(d.State) && !d.DiskFailed { // others receive nothing
			p.incoming[c.Disk]++
			p.total++
		}
	}
	for _, row := range in.Rows {
		if isPlannedVolume(row, in.Pins) {
			p.volumes = append(p.volumes, p.fragmentsOf(row)...)
		}
	}
	slices.SortFunc(p.volumes, urgency)
	return p
}

// canHold reports whether a disk can hold copies in the long run, even if it takes none now.
func canHold(d *Disk) bool { return present(d.State) && !d.Draining && !d.DiskFailed }

// Limits returns how many copies one disk, and all disks together, may receive concurrently. The total of a large
// cluster leaves a quarter of the slots free, so that a plan finds a target quickly and can choose among several.
func Limits(disks []Disk) (perDisk, total int) {
	holders := 0
	for i := range disks {
		holders += one(canHold(&disks[i]))
	}
	return 2, max(32, holders*3/2)
}

// hasFreeSlot reports whether a disk may receive another copy now.
func (p *planner) hasFreeSlot(disk string) bool {
	return (p.in.PerDisk <= 0 || p.incoming[disk] < p.in.PerDisk) && (p.in.Total <= 0 || p.total < p.in.Total)
}

func (p *planner) takeSlot(disk string) {
	p.incoming[disk]++
	p.total++
}

// countUnfinished reserves the space for the copies that jobs have added and that are not complete yet. A copy that has
// no usable source reserves nothing unless it is being written, because it may never be completed.
func (p *planner) countUnfinished(v *volume) {
	for _, m := range v.pending {
		waits := p.stalled(v, m) || (!v.hasSource() && !v.needsRescue())
		// A member that no job has added took the volume's writes, so the disk's report includes its space already.
		if m.Job == 0 || (waits && !p.in.Settling[Copy{v.row.Id, m.Disk}]) {
			continue
		}
		p.free[m.Disk] -= v.footprint()
		p.unfinished[m.Disk] += v.footprint()
		// The move will also remove a copy. Unless that space counts as free, further volumes would move to free it.
		if p.isRebalance(m.Job) {
			if from := p.leastNeeded(v, append(disksOf(v.good), m.Disk), m.Disk); from != "" {
				p.free[from] += v.footprint()
			}
		}
	}
}

// step returns a step for a member of a volume.
func (v *volume) step(kind Kind, disk string, key JobKey, why string) Step {
	return Step{
		Kind: kind, Volume: v.row.Id, Generation: v.row.Generation, Disk: disk, Tier: v.tier, Job: key,
		Bytes: v.row.SealedEnd, Why: why, Fragment: v.fragment,
	}
}
