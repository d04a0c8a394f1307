package replication

import "slices"

// Plan returns the steps to take now, and what is left for each job.
func Plan(in Input) Output { return plan(in, maxMoves) }

func plan(in Input, ahead int) Output {
	p := newPlanner(in)
	p.ahead = ahead
	for _, v := range p.volumes {
		p.underWay(v)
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
	p.rebalance()
	for _, v := range p.volumes {
		p.retryStalled(v)
	}
	p.openOnDraining()
	p.strandedOnDraining()
	p.openToAdapt()
	for _, d := range p.uncheckedRemovals {
		p.check(d)
	}
	out := Output{Tiers: p.debt()}
	out.Steps = slices.Concat(p.settles, p.removes, p.adds, p.checks)
	out.Jobs, out.Done = p.views()
	return out
}

type planner struct {
	in      Input
	workers map[string]*Worker
	nodes   []string // of workers, sorted
	volumes []*volume
	hosts   int                // of the workers that can hold copies
	onHost  map[string]int     // how many of those workers each host has
	listed  map[string]int     // like onHost, but with failed disks, which the catalog does not know
	free    map[string]float64 // free bytes of each worker after all running and planned copies finish
	spare   map[string]int64   // see spareByHost
	jobs    jobs
	// unfinished has the size of the copies that each worker is writing. free counts their written part twice, because
	// the worker's report includes it already.
	unfinished map[string]float64
	// incoming counts the copies that each worker receives, and total all of them. Both include copies that wait for
	// their turn.
	incoming               map[string]int
	total                  int
	ahead                  int // how many moves of a rebalance are planned ahead
	settles, removes, adds []Step
	checks                 []Step
	uncheckedRemovals      []uncheckedRemoval
}

func newPlanner(in Input) *planner {
	p := &planner{
		in: in, workers: make(map[string]*Worker, len(in.Workers)), free: make(map[string]float64),
		incoming: make(map[string]int), unfinished: make(map[string]float64), spare: spareByHost(in.Workers),
	}
	p.jobs = newJobs(in.Jobs)
	p.onHost, p.listed = make(map[string]int), make(map[string]int)
	for i := range in.Workers {
		w := &in.Workers[i]
		p.workers[w.Node], p.free[w.Node] = w, float64(w.Free)
		p.nodes = append(p.nodes, w.Node)
		if isListed(w) {
			p.listed[w.Machine()]++
		}
		if canHold(w) {
			p.onHost[w.Machine()]++
		}
	}
	slices.Sort(p.nodes)
	p.hosts = len(p.onHost)
	for c, on := range in.Settling { // sums: the order does not matter
		if w := p.workers[c.Node]; on && w != nil && present(w.State) && !w.DiskFailed { // others receive nothing
			p.incoming[c.Node]++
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

// canHold reports whether a worker can hold copies in the long run, even if it takes none now.
func canHold(w *Worker) bool { return isListed(w) && !w.DiskFailed }

// isListed reports whether a worker can hold copies according to the catalog.
func isListed(w *Worker) bool { return present(w.State) && !w.Draining }

// Limits returns how many copies one worker, and all workers together, may receive concurrently. The total of a large
// cluster leaves a quarter of the slots free, so that a plan finds a target quickly and can choose among several.
func Limits(workers []Worker) (perWorker, total int) {
	holders := 0
	for i := range workers {
		holders += one(canHold(&workers[i]))
	}
	return 2, max(32, holders*3/2)
}

// room reports whether a worker may receive another copy now.
func (p *planner) room(node string) bool {
	return (p.in.PerWorker <= 0 || p.incoming[node] < p.in.PerWorker) && (p.in.Total <= 0 || p.total < p.in.Total)
}

func (p *planner) reserve(node string) {
	p.incoming[node]++
	p.total++
}

// underWay accounts for the copies that jobs have added and that are not complete yet.
func (p *planner) underWay(v *volume) {
	for _, m := range v.pending {
		waits := p.stalled(v, m) || !v.hasSource() && !v.needsRescue()
		if m.Job == 0 || waits && !p.in.Settling[Copy{v.row.Id, m.Node}] {
			continue
		}
		p.free[m.Node] -= float64(v.row.SealedEnd)
		p.unfinished[m.Node] += float64(v.row.SealedEnd)
		if p.isRebalance(m.Job) {
			if from := p.surplus(v, append(nodesOf(v.good), m.Node), m.Node); from != "" {
				p.free[from] += float64(v.row.SealedEnd)
			}
		}
	}
}

// step returns a step for a member of a volume.
func (v *volume) step(kind Kind, node string, key JobKey, why string) Step {
	return Step{
		Kind: kind, Volume: v.row.Id, Generation: v.row.Generation, Node: node, Tier: v.tier, Job: key,
		Bytes: v.row.SealedEnd, Why: why, Fragment: v.fragment,
	}
}
