package replication

import (
	"cmp"
	"fmt"
	"maps"
	"slices"
	"sort"
	"strings"

	"tiercel/cluster/model"
	"tiercel/cluster/placement"
	"tiercel/messages"
)

const (
	// defaultSpread is the difference between the used shares of the fullest and the emptiest disk that starts a
	// rebalance.
	defaultSpread = 0.10
	// maxMoves limits the moves that are planned ahead, so that a plan is quick. maxDryMoves does so for a dry run.
	maxMoves, maxDryMoves = 500, 10_000
	// maxFruitless is about how many copies a plan tries to move in vain. The disks that are too full share it.
	maxFruitless = 8192
	// copyOverheadBytes is about what a copy takes in addition to its volume file: its metadata file.
	copyOverheadBytes = 12 << 10
)

// footprint returns the bytes that a copy takes on its disk. Without the overhead, several small volumes would seem to
// change nothing, and could together reverse an imbalance, again and again.
func (v *volume) footprint() float64 { return float64(v.row.SealedEnd + copyOverheadBytes) }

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
	p.in.PerDisk, p.in.Total = 0, 0 // a move helps even if all disks are busy now
	if _, helps := p.nextMove(p.newHolders()); !helps {
		return false, ""
	}
	return true, fmt.Sprintf("disk %s is %.0f%% full, disk %s %.0f%%", full, 100*p.used(full), empty,
		100*p.used(empty))
}

// balanced returns the disks between which volumes may be moved, the fullest first.
func (p *planner) balanced() (disks []string) {
	for _, disk := range p.ids {
		d := p.disks[disk]
		if inService(d) && d.Slow == "" && !d.Maintenance && d.Total > 0 {
			disks = append(disks, disk)
		}
	}
	slices.SortFunc(disks, p.fuller)
	return disks
}

func (p *planner) fuller(a, b string) int {
	return cmp.Or(cmp.Compare(p.used(b), p.used(a)), strings.Compare(a, b))
}

// addFree changes the planned free space of a disk, and keeps the lists of h in order.
func (p *planner) addFree(h *holders, disk string, bytes float64) {
	p.free[disk] += bytes
	for _, list := range [...][]string{h.disks, h.byType[p.disks[disk].DiskType]} {
		from := slices.Index(list, disk)
		others := slices.Delete(list, from, from+1)
		to, _ := slices.BinarySearchFunc(others, disk, p.fuller)
		copy(list[to+1:], others[to:])
		list[to] = disk
	}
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
	perDisk, total := p.in.PerDisk, p.in.Total
	p.in.PerDisk, p.in.Total = 0, 0
	moves := p.allMoves()
	p.in.PerDisk, p.in.Total = perDisk, total
	for _, m := range moves {
		p.noteWork(rebalanceKey, j.Cause, m.v.row.Id, m.v.row.SealedEnd)
		if p.brakeHolds(rebalanceKey) || !p.runs(rebalanceKey) || !p.room(m.to) || p.disks[m.from].Outdated ||
			p.disks[m.to].Outdated {
			continue
		}
		p.reserve(m.to)
		s := m.v.step(AddReplica, m.to, rebalanceKey, m.why)
		s.From = m.from
		p.emit(&p.adds, s)
	}
}

// move is a copy that would be better on another disk.
type move struct {
	v             *volume
	from, to, why string
}

// allMoves plans ahead until no further move would help. This ends, because each move lowers the sum of size × used
// share² over all disks.
func (p *planner) allMoves() (moves []move) {
	held := p.newHolders()
	for len(moves) < p.ahead {
		m, ok := p.nextMove(held)
		if !ok {
			break
		}
		bytes := m.v.footprint()
		p.addFree(held, m.from, bytes)
		p.addFree(held, m.to, -bytes)
		held.moved[m.v.row.Id] = true
		moves = append(moves, m)
	}
	return moves
}

// holders has the stable volumes of each disk that no move has tried yet. It is valid for one plan.
type holders struct {
	disks     []string            // balanced, the fullest first
	byType    map[string][]string // likewise
	byDisk    map[string][]*messages.VolumeRow
	complete  map[string]bool // byDisk also has the disk's volumes at rest, and is sorted
	moved     map[uint64]bool
	fruitless map[string]int // how many copies of each disk no move would improve
	patience  int            // the limit of fruitless
}

func (p *planner) newHolders() *holders {
	h := &holders{
		byDisk: make(map[string][]*messages.VolumeRow), complete: make(map[string]bool), moved: make(map[uint64]bool),
		disks: p.balanced(), byType: make(map[string][]string), fruitless: make(map[string]int),
	}
	tooFull := 1
	for _, disk := range h.disks {
		h.byType[p.disks[disk].DiskType] = append(h.byType[p.disks[disk].DiskType], disk)
		tooFull += one(p.tooFull(h, disk))
	}
	h.patience = 1 + maxFruitless/tooFull
	for _, v := range p.volumes {
		if !v.isStable() {
			continue
		}
		for _, m := range v.good {
			h.byDisk[m.Disk] = append(h.byDisk[m.Disk], v.row)
		}
	}
	return h
}

// movableOn returns the stable volumes of a disk, the largest first.
func (p *planner) movableOn(h *holders, disk string) []*messages.VolumeRow {
	if !h.complete[disk] {
		h.complete[disk] = true
		h.byDisk[disk] = append(h.byDisk[disk], p.in.restingOn(disk)...)
		slices.SortFunc(h.byDisk[disk], func(a, b *messages.VolumeRow) int {
			return cmp.Or(cmp.Compare(b.SealedEnd, a.SealedEnd), cmp.Compare(a.Id, b.Id))
		})
	}
	return h.byDisk[disk]
}

// isStable reports whether a volume needs no other change.
func (v *volume) isStable() bool { return v.row.State == messages.VolumeState_SEALED && v.isComplete() }

// isComplete reports whether a volume has exactly its members, all of them good.
func (v *volume) isComplete() bool {
	return !v.changing() && len(v.row.Members) == v.wanted*len(v.all) &&
		v.count(func(f *volume) bool { return len(f.good) == f.wanted }) == len(v.all)
}

// nextMove returns the first move that improves the balance, trying the fullest disk and its largest volume first.
func (p *planner) nextMove(held *holders) (move, bool) {
	for _, from := range held.disks {
		if held.complete[from] && len(held.byDisk[from]) == 0 {
			continue
		}
		if !p.tooFull(held, from) {
			break
		}
		for _, row := range p.movableOn(held, from) {
			if held.fruitless[from] >= held.patience {
				held.byDisk[from] = nil
				break
			}
			held.byDisk[from] = held.byDisk[from][1:]
			if held.moved[row.Id] {
				continue
			}
			v := p.fragmentsOf(row)[row.MemberOn(from).Fragment]
			if to := p.betterFor(held, v, from); to != "" {
				return move{v: v, from: from, to: to, why: fmt.Sprintf("disk %s is %.0f%% full, disk %s %.0f%%",
					from, 100*p.used(from), to, 100*p.used(to))}, true
			}
			held.fruitless[from]++
		}
	}
	return move{}, false
}

// tooFull reports whether a disk is so much fuller than the emptiest one that it should lose copies.
func (p *planner) tooFull(h *holders, disk string) bool {
	return p.used(disk)-p.used(h.disks[len(h.disks)-1]) >= threshold(p.in.Settings)/2
}

// helpful returns disks to which moving a copy improves the balance, without bringing it closer to the other copies. It
// tries the emptiest pickAmong such disks of each type.
//
// Groups have equally many disks, but not equally much space. So copies may leave the group of a nearly full disk.
func (p *planner) helpful(h *holders, v *volume, from string, others []*placement.Disk) (disks []string) {
	goal, _ := p.goal(v)
	anyGroup := p.leastUsed(from) > cmp.Or(p.in.Settings.GetWarnUsedShare(), p.in.Settings.GetFullUsedShare(), 1)
	for _, diskType := range slices.Sorted(maps.Keys(h.byType)) {
		list, tried := h.byType[diskType], 0
		limit := p.leastUsed(from) - threshold(p.in.Settings)/2
		emptier := list[sort.Search(len(list), func(i int) bool { return p.used(list[i]) <= limit }):]
		for _, disk := range slices.Backward(emptier) {
			if !p.asGood(goal, from, disk, others, anyGroup) {
				continue
			}
			if p.improvesBalance(v, from, disk) {
				disks = append(disks, disk)
			}
			if tried++; tried == pickAmong {
				break
			}
		}
	}
	return disks
}

// betterFor returns a better disk for the copy on from, or "" if it should stay. It may be on the same host.
func (p *planner) betterFor(h *holders, v *volume, from string) string {
	members := disksOf(v.good)
	rest := without(members, from)
	helpful := p.helpful(h, v, from, p.known(v.withOthers(rest)))
	if len(helpful) == 0 {
		return ""
	}
	to, _, _ := p.choose(v, messages.JobKind_REBALANCE, rest, helpful)
	if to == "" || slices.Contains(members, to) {
		return ""
	}
	if p.surplus(v, append(members, to), to) != from {
		return "" // afterwards another copy would be given up, and nothing would be gained
	}
	return to
}

// improvesBalance reports whether a move brings the used shares of two disks closer together, and the new disk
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
	overshoot := (down+up)*(1+copyOverheadBytes/max(bytes, 1)) - before
	if down >= before || up >= before || overshoot > before-margin {
		return false
	}
	if v.tier == model.TierRebuildable {
		return true
	}
	scores := p.in.Ranking[v.tier]
	return scores[to].GetDiskType() >= scores[from].GetDiskType()
}
