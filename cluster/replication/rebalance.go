package replication

import (
	"cmp"
	"fmt"
	"slices"
	"strings"

	"tiercel/cluster/model"
	"tiercel/messages"
)

const (
	// defaultSpread is the difference between the used shares of the fullest and the emptiest worker that starts a
	// rebalance.
	defaultSpread = 0.10
	// maxMoves limits the moves that are planned ahead, so that a plan is quick. maxDryMoves does so for a dry run.
	maxMoves, maxDryMoves = 500, 10_000
)

var rebalanceKey = JobKey{Kind: messages.JobKind_REBALANCE}

func threshold(s *messages.Settings) float64 {
	if s.GetRebalanceSpread() <= 0 {
		return defaultSpread
	}
	return s.RebalanceSpread
}

// WantsRebalance reports whether a rebalance should start by itself, and why.
func WantsRebalance(in Input) (bool, string) {
	if !in.Settings.GetAutoRebalance() || in.Brake {
		return false, ""
	}
	p := newPlanner(in)
	if p.jobs.active[rebalanceKey] != nil || p.suppressed(rebalanceKey) {
		return false, ""
	}
	for _, v := range p.volumes {
		p.underWay(v)
	}
	full, empty := p.extremes()
	between := p.used(full) - p.used(empty)
	if full == "" || between < threshold(in.Settings) || p.disks[full].Outdated || p.disks[empty].Outdated {
		return false, ""
	}
	p.in.PerDisk, p.in.Total = 0, 0 // a move helps even if all workers are busy now
	if _, helps := p.nextMove(newHolders(p.volumes)); !helps {
		return false, ""
	}
	return true, fmt.Sprintf("worker %s is %.0f%% full, worker %s %.0f%%", full, 100*p.used(full), empty,
		100*p.used(empty))
}

// balanced returns the workers between which volumes may be moved, the fullest first.
func (p *planner) balanced() (disks []string) {
	for _, disk := range p.nodes {
		d := p.disks[disk]
		if d.State == messages.WorkerState_HEALTHY && !d.Draining && d.Reached && d.Known && d.Suspect == "" &&
			d.Slow == "" && !d.Maintenance && !d.DiskFailed && d.Total > 0 {
			disks = append(disks, disk)
		}
	}
	slices.SortFunc(disks, func(a, b string) int {
		return cmp.Or(cmp.Compare(p.used(b), p.used(a)), strings.Compare(a, b))
	})
	return disks
}

func (p *planner) extremes() (full, empty string) {
	if disks := p.balanced(); len(disks) > 0 {
		return disks[0], disks[len(disks)-1]
	}
	return "", ""
}

// rebalance plans moves for the running rebalance. It plans all of them ahead, to know what is left, and turns those
// that can start now into steps.
func (p *planner) rebalance() {
	j := p.jobs.active[rebalanceKey]
	if j == nil {
		return
	}
	perWorker, total := p.in.PerDisk, p.in.Total
	p.in.PerDisk, p.in.Total = 0, 0
	moves := p.allMoves()
	p.in.PerDisk, p.in.Total = perWorker, total
	for _, m := range moves {
		p.noteWork(rebalanceKey, j.Cause, m.v.row.Id, m.v.row.SealedEnd)
		if p.brakeHolds(rebalanceKey) || !p.runs(rebalanceKey) || !p.room(m.to) || p.disks[m.from].Outdated ||
			p.disks[m.to].Outdated {
			continue
		}
		p.reserve(m.to)
		m.v.added = m.to
		s := m.v.step(AddReplica, m.to, rebalanceKey, m.why)
		s.From = m.from
		p.emit(&p.adds, s)
	}
}

// move is a copy that would be better on another worker.
type move struct {
	v             *volume
	from, to, why string
}

// allMoves plans ahead until no further move would help. This ends, because each move lowers the sum of size × used
// share² over all workers.
func (p *planner) allMoves() (moves []move) {
	held := newHolders(p.volumes)
	for len(moves) < p.ahead {
		m, ok := p.nextMove(held)
		if !ok {
			break
		}
		bytes := float64(m.v.row.SealedEnd)
		p.free[m.from] += bytes
		p.free[m.to] -= bytes
		held.moved[m.v.row.Id] = true
		moves = append(moves, m)
	}
	return moves
}

// holders has the stable volumes of each node, those that were moved, and the copies that no move would improve. It is
// valid for one plan.
type holders struct {
	byNode   map[string][]*volume
	complete map[string]bool // byNode also has the node's volumes at rest, and is sorted
	moved    map[uint64]bool
	fixed    map[Copy]bool
}

func newHolders(volumes []*volume) *holders {
	h := &holders{
		byNode: make(map[string][]*volume), complete: make(map[string]bool), moved: make(map[uint64]bool),
		fixed: make(map[Copy]bool),
	}
	for _, v := range volumes {
		if !v.isStable() {
			continue
		}
		for _, m := range v.good {
			h.byNode[m.Disk] = append(h.byNode[m.Disk], v)
		}
	}
	return h
}

// movableOn returns the stable volumes of a node, the largest first.
func (p *planner) movableOn(h *holders, disk string) []*volume {
	if !h.complete[disk] {
		h.complete[disk] = true
		for _, row := range p.in.restingOn(disk) {
			h.byNode[disk] = append(h.byNode[disk], p.fragmentsOf(row)[row.MemberOn(disk).Fragment])
		}
		slices.SortFunc(h.byNode[disk], func(a, b *volume) int {
			return cmp.Or(cmp.Compare(b.row.SealedEnd, a.row.SealedEnd), cmp.Compare(a.row.Id, b.row.Id))
		})
	}
	return h.byNode[disk]
}

// isStable reports whether a volume needs no other change.
func (v *volume) isStable() bool {
	return v.row.State == messages.VolumeState_SEALED && !v.changing() &&
		len(v.row.Members) == v.wanted*len(v.all) &&
		v.count(func(f *volume) bool { return len(f.good) == f.wanted }) == len(v.all)
}

// nextMove returns the first move that improves the balance, trying the fullest worker and its largest volume first.
func (p *planner) nextMove(held *holders) (move, bool) {
	disks := p.balanced()
	for _, from := range disks {
		emptiest := disks[len(disks)-1]
		if p.used(from)-p.used(emptiest) < threshold(p.in.Settings)/2 {
			break
		}
		for _, v := range p.movableOn(held, from) {
			if held.moved[v.row.Id] || held.fixed[Copy{v.row.Id, from}] {
				continue
			}
			if to := p.betterFor(v, from, disks); to != "" {
				return move{v: v, from: from, to: to, why: fmt.Sprintf("worker %s is %.0f%% full, worker %s %.0f%%",
					from, 100*p.used(from), to, 100*p.used(to))}, true
			}
			held.fixed[Copy{v.row.Id, from}] = true
		}
	}
	return move{}, false
}

// betterFor returns a better worker for the copy on from, or "" if it should stay.
func (p *planner) betterFor(v *volume, from string, disks []string) string {
	helpful := make(map[string]bool)
	for _, disk := range slices.Backward(disks) {
		if p.leastUsed(from)-p.used(disk) < threshold(p.in.Settings)/2 {
			break // the remaining nodes are fuller still
		}
		if disk != from && p.improvesBalance(v, from, disk) {
			helpful[disk] = true
		}
	}
	if len(helpful) == 0 {
		return ""
	}
	members := nodesOf(v.good)
	rest := without(members, from)
	to, _, _ := p.choose(v, messages.JobKind_REBALANCE, rest, func(d *Disk) bool { return helpful[d.ID] })
	if to == "" || slices.Contains(members, to) ||
		p.spread(v.withOthers(append(rest, to))).compare(p.spread(v.withOthers(members))) < 0 {
		return ""
	}
	if p.surplus(v, append(members, to), to) != from {
		return "" // afterwards another copy would be given up, and nothing would be gained
	}
	return to
}

// improvesBalance reports whether a move brings the used shares of two workers closer together, and the new disk
// suits the tier as well as the old one.
func (p *planner) improvesBalance(v *volume, from, to string) bool {
	a, b, bytes := p.disks[from], p.disks[to], float64(v.row.SealedEnd)
	before := p.leastUsed(from) - p.used(to)
	margin := threshold(p.in.Settings) / 2
	if before < margin {
		return false
	}
	down, up := bytes/float64(a.Total), bytes/float64(b.Total)
	// If the move overshoots, the difference must shrink by the margin, or rounding or a few writes would reverse it.
	if down >= before || up >= before || down+up-before > before-margin {
		return false
	}
	if v.tier == model.TierRebuildable {
		return true
	}
	scores := p.in.Ranking[v.tier]
	return scores[to].GetDiskType() >= scores[from].GetDiskType()
}
