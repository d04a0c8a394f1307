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

// A rebalance moves copies from full disks to empty ones. It compares used shares, from 0 to 1, so that disks of
// different sizes fill equally. This file plans only the first half of a move, which adds a member. When that member is
// verified, a later plan finds one copy too many and removes the old one (removeSurplus).
//
// A move must not lower what its volume survives, and a rebalance must end. Most conditions here serve the latter: they
// reject a move that a later plan would reverse.

const (
	// defaultSpread applies if the settings have no value; see startThreshold.
	defaultSpread = 0.10
	// maxMoves limits the moves that are planned ahead, so that a plan is quick.
	maxMoves = 500
	// maxDryMoves does so for a dry run, whose moves an operator sees.
	maxDryMoves = 10_000
	// maxFruitless is about how many copies a plan examines without finding a move for them. It also keeps plans quick.
	maxFruitless = 8192
	// copyOverheadBytes is about what a copy takes in addition to its volume file: its metadata file.
	copyOverheadBytes = 12 << 10
)

var rebalanceKey = JobKey{Kind: messages.JobKind_REBALANCE}

// startThreshold returns the difference between the used shares of the fullest and the emptiest disk at which a
// rebalance starts automatically.
func startThreshold(s *messages.Settings) float64 {
	if s.GetRebalanceSpread() <= 0 {
		return defaultSpread
	}
	return s.RebalanceSpread
}

// tolerance returns the difference in used share below which two disks count as balanced. It is half of startThreshold,
// so that a few writes after a rebalance do not start the next one.
func (p *planner) tolerance() float64 { return startThreshold(p.in.Settings) / 2 }

// footprint returns the bytes that a copy takes on its disk. Without the overhead, several small volumes would seem to
// change nothing, and could together reverse an imbalance, again and again.
func (v *volume) footprint() float64 { return float64(v.row.SealedEnd + copyOverheadBytes) }

// used returns the used share that a disk will have when all running and planned steps are done.
func (p *planner) used(disk string) float64 {
	if d := p.disks[disk]; d != nil {
		return usedShare(p.free[disk], d.Total)
	}
	return 0
}

// leastUsed returns a lower bound of a disk's used share. The result of used can be too high, because the written part
// of an incoming copy is counted both by the disk's report and by the plan. A disk loses a copy only if it is too full
// by the lower bound. Otherwise each copy that it receives could cause a move in the other direction.
func (p *planner) leastUsed(disk string) float64 {
	if d := p.disks[disk]; d != nil {
		return usedShare(p.free[disk]+p.unfinished[disk], d.Total)
	}
	return 0
}

// WantsRebalance reports whether a rebalance should start automatically, and why.
func WantsRebalance(in Input) (wanted bool, cause string) {
	if !in.Settings.GetAutoRebalance() || in.Brake {
		return false, ""
	}
	p := newPlanner(in)
	if p.jobs.active[rebalanceKey] != nil || p.suppressed(rebalanceKey) {
		return false, ""
	}
	for _, v := range p.volumes {
		p.countUnfinished(v)
	}

	disks := p.disksToBalance()
	if len(disks) == 0 {
		return false, ""
	}
	fullest := disks[0]
	emptiest := disks[len(disks)-1]
	if p.used(fullest)-p.used(emptiest) < startThreshold(in.Settings) || !p.haveCurrentReports(fullest, emptiest) {
		return false, ""
	}

	// If no move is possible, the job would end immediately and then start again. It does not matter that the disks
	// are busy with other copies now.
	p.ignoreCopyLimits()
	if _, found := p.nextMove(p.newMoveSearch()); !found {
		return false, ""
	}
	return true, p.describeImbalance(fullest, emptiest)
}

// rebalance plans the steps of the active rebalance. It plans moves ahead, so that the job can show how much is left,
// and turns those that can start now into steps.
func (p *planner) rebalance() {
	job := p.jobs.active[rebalanceKey]
	if job == nil {
		return
	}
	// The moves are chosen as if no disk were busy. The limits then decide only which of them start now.
	perDisk := p.in.PerDisk
	total := p.in.Total
	p.ignoreCopyLimits()
	moves := p.planMoves()
	p.in.PerDisk = perDisk
	p.in.Total = total

	for _, m := range moves {
		// A move that cannot start now still counts as work, or the job would end too early.
		p.noteWork(rebalanceKey, job.Cause, m.volume.row.Id, m.volume.row.SealedEnd)
		if p.brakeHolds(rebalanceKey) || !p.isRunning(rebalanceKey) {
			continue
		}
		if !p.hasFreeSlot(m.to) || !p.haveCurrentReports(m.from, m.to) {
			continue
		}
		p.takeSlot(m.to)
		step := m.volume.step(AddReplica, m.to, rebalanceKey, m.why)
		step.From = m.from
		p.emit(&p.adds, step)
	}
}

// ignoreCopyLimits lifts the limits on concurrent copies, so that busy disks are targets of moves, too.
func (p *planner) ignoreCopyLimits() {
	p.in.PerDisk = 0
	p.in.Total = 0
}

// haveCurrentReports reports whether the free space that two disks have reported includes their latest changes of
// copies. With an older report, a rebalance would repeat a move that has already had its effect, and then move back.
func (p *planner) haveCurrentReports(a, b string) bool {
	return !p.disks[a].Outdated && !p.disks[b].Outdated
}

func (p *planner) describeImbalance(fuller, emptier string) string {
	return fmt.Sprintf("disk %s is %.0f%% full, disk %s %.0f%%",
		fuller, 100*p.used(fuller), emptier, 100*p.used(emptier))
}

// disksToBalance returns the disks between which copies may be moved, the fullest first. A disk that is slow or in
// maintenance neither gets nor loses copies, and does not count as the fullest or the emptiest.
func (p *planner) disksToBalance() (disks []string) {
	for _, disk := range p.ids {
		d := p.disks[disk]
		if inService(d) && d.Slow == "" && !d.Maintenance && d.Total > 0 {
			disks = append(disks, disk)
		}
	}
	slices.SortFunc(disks, p.fullestFirst)
	return disks
}

func (p *planner) fullestFirst(a, b string) int {
	return cmp.Or(cmp.Compare(p.used(b), p.used(a)), strings.Compare(a, b))
}

// move is a copy that would be better on another disk.
type move struct {
	volume   *volume
	from, to string // disks
	why      string
}

// moveSearch is the state of one plan's search for moves. The search examines each copy at most once.
type moveSearch struct {
	disks       []string            // the result of disksToBalance, kept in order while moves are planned
	disksByType map[string][]string // the same disks by their type, in the same order

	// candidates has, for each disk, the movable volumes that have not been examined yet. Most volumes are not in
	// Input.Rows, so candidatesOn completes the list only for the disks that are too full, and marks them in loaded.
	candidates map[string][]*messages.VolumeRow
	loaded     map[string]bool
	moved      map[uint64]bool // the volumes that have a move; the catalog accepts one change of a volume at a time

	fruitless        map[string]int // for each disk, the copies that were examined and cannot move
	fruitlessPerDisk int            // the limit of fruitless: each full disk's share of maxFruitless
}

func (p *planner) newMoveSearch() *moveSearch {
	s := &moveSearch{
		disks:       p.disksToBalance(),
		disksByType: make(map[string][]string),
		candidates:  make(map[string][]*messages.VolumeRow),
		loaded:      make(map[string]bool),
		moved:       make(map[uint64]bool),
		fruitless:   make(map[string]int),
	}
	fullDisks := 0
	for _, disk := range s.disks {
		diskType := p.disks[disk].DiskType
		s.disksByType[diskType] = append(s.disksByType[diskType], disk)
		if p.isTooFull(s, disk) {
			fullDisks++
		}
	}
	// Each full disk gets a share, so that one whose copies cannot move does not end the search for the others.
	s.fruitlessPerDisk = 1 + maxFruitless/(1+fullDisks)

	for _, v := range p.volumes {
		if !v.isMovable() {
			continue
		}
		for _, m := range v.good {
			s.candidates[m.Disk] = append(s.candidates[m.Disk], v.row)
		}
	}
	return s
}

// isMovable reports whether a rebalance may move a volume: it needs no other change, and compaction is not emptying it.
func (v *volume) isMovable() bool {
	return v.row.State == messages.VolumeState_SEALED && v.isComplete()
}

// isComplete reports whether each fragment of a volume has exactly the wanted members, all of them good, and this plan
// changes none of them.
func (v *volume) isComplete() bool {
	return !v.changing() && len(v.row.Members) == v.wanted*len(v.all) &&
		v.count(func(fragment *volume) bool { return len(fragment.good) == fragment.wanted }) == len(v.all)
}

// isTooFull reports whether a disk is so much fuller than the emptiest one that it should lose copies.
func (p *planner) isTooFull(s *moveSearch, disk string) bool {
	emptiest := s.disks[len(s.disks)-1]
	return p.used(disk)-p.used(emptiest) >= p.tolerance()
}

// planMoves returns moves until no further one would help, or there are p.maxMovesAhead. Each move is chosen as if the
// earlier ones were done. Successive plans do not cycle either, because each move lowers the sum of size × used share²
// over all disks.
func (p *planner) planMoves() (moves []move) {
	s := p.newMoveSearch()
	for len(moves) < p.maxMovesAhead {
		m, found := p.nextMove(s)
		if !found {
			break
		}
		bytes := m.volume.footprint()
		p.addFree(s, m.from, bytes)
		p.addFree(s, m.to, -bytes)
		s.moved[m.volume.row.Id] = true
		moves = append(moves, m)
	}
	return moves
}

// addFree changes the planned free space of a disk, and moves the disk to its new position in the sorted lists of s.
func (p *planner) addFree(s *moveSearch, disk string, bytes float64) {
	p.free[disk] += bytes
	for _, list := range [...][]string{s.disks, s.disksByType[p.disks[disk].DiskType]} {
		// others shares its array with list, so the lists in s change in place.
		from := slices.Index(list, disk)
		others := slices.Delete(list, from, from+1)
		to, _ := slices.BinarySearchFunc(others, disk, p.fullestFirst)
		copy(list[to+1:], others[to:])
		list[to] = disk
	}
}

// nextMove returns the first move that improves the balance, trying the fullest disk and its largest volume first.
func (p *planner) nextMove(s *moveSearch) (_ move, found bool) {
	for _, from := range s.disks {
		if s.loaded[from] && len(s.candidates[from]) == 0 {
			continue // the search is done with this disk
		}
		if !p.isTooFull(s, from) {
			break // the remaining disks are emptier still
		}
		for _, row := range p.candidatesOn(s, from) {
			if s.fruitless[from] >= s.fruitlessPerDisk {
				s.candidates[from] = nil
				break
			}
			s.candidates[from] = s.candidates[from][1:] // the next call continues after row
			if s.moved[row.Id] {
				continue
			}
			v := p.fragmentsOf(row)[row.MemberOn(from).Fragment] // a replicated volume has only fragment 0
			if to := p.moveTarget(s, v, from); to != "" {
				return move{volume: v, from: from, to: to, why: p.describeImbalance(from, to)}, true
			}
			s.fruitless[from]++
		}
	}
	return move{}, false
}

// candidatesOn returns the movable volumes of a disk that have not been examined yet, the largest first.
func (p *planner) candidatesOn(s *moveSearch, disk string) []*messages.VolumeRow {
	if !s.loaded[disk] {
		s.loaded[disk] = true
		s.candidates[disk] = append(s.candidates[disk], p.in.stableOn(disk)...)
		slices.SortFunc(s.candidates[disk], func(a, b *messages.VolumeRow) int {
			return cmp.Or(cmp.Compare(b.SealedEnd, a.SealedEnd), cmp.Compare(a.Id, b.Id))
		})
	}
	return s.candidates[disk]
}

// moveTarget returns a better disk for the copy on from, or "" if it should stay. The disk may be on the same host.
func (p *planner) moveTarget(s *moveSearch, v *volume, from string) string {
	members := disksOf(v.good)
	staying := without(members, from)
	targets := p.possibleTargets(s, v, from, p.known(v.withOthers(staying)))
	if len(targets) == 0 {
		return ""
	}
	to, _, _ := p.choose(v, messages.JobKind_REBALANCE, staying, targets)
	if to == "" || slices.Contains(members, to) {
		return ""
	}
	// The catalog does not record the source of a move: removeSurplus later chooses the copy to remove by its own rule.
	// If that is not the copy on from, the move would not relieve this disk.
	if p.leastNeeded(v, append(members, to), to) != from {
		return ""
	}
	return to
}

// possibleTargets returns disks to which moving the copy on from improves the balance, without spreading the volume
// less widely over hosts, racks and datacenters. others are the disks of its other members.
func (p *planner) possibleTargets(s *moveSearch, v *volume, from string, others []*placement.Disk) (disks []string) {
	goal, _ := p.goal(v) // how its members should be spread over hosts, racks and datacenters
	// The members of a volume stay in one group of disks, which makes it less likely that simultaneous failures hit all
	// of them. But groups have equally many disks, not equally much space. So a copy may leave its group to relieve a
	// disk that is nearly full: above the first of these thresholds that is set.
	nearlyFull := cmp.Or(p.in.Settings.GetWarnUsedShare(), p.in.Settings.GetFullUsedShare(), 1)
	mayLeaveGroup := p.leastUsed(from) > nearlyFull
	maxUsed := p.leastUsed(from) - p.tolerance() // improvesBalance would reject any fuller target

	// Only the emptiest pickAmong disks are tried, to save time. That limit is for each type of disk, so that empty
	// disks of an unsuitable type do not hide the others.
	for _, diskType := range slices.Sorted(maps.Keys(s.disksByType)) {
		list := s.disksByType[diskType]
		firstEmptyEnough := sort.Search(len(list), func(i int) bool { return p.used(list[i]) <= maxUsed })
		tried := 0
		for _, disk := range slices.Backward(list[firstEmptyEnough:]) {
			if !p.spreadsAsWell(goal, from, disk, others, mayLeaveGroup) {
				continue
			}
			if p.improvesBalance(v, from, disk) && p.typeSuitsAsWell(v, from, disk) {
				disks = append(disks, disk)
			}
			tried++
			if tried == pickAmong {
				break
			}
		}
	}
	return disks
}

// improvesBalance reports whether a move brings the used shares of two disks clearly closer together.
func (p *planner) improvesBalance(v *volume, from, to string) bool {
	gap := p.leastUsed(from) - p.used(to)
	if gap < p.tolerance() {
		return false
	}

	// Neither disk may reach the level at which the other one began. The move would only swap their roles.
	bytes := float64(v.row.SealedEnd)
	sourceFalls := bytes / float64(p.disks[from].Total)
	targetRises := bytes / float64(p.disks[to].Total)
	if sourceFalls >= gap || targetRises >= gap {
		return false
	}

	// The target may end up fuller than the source. That reversed gap must be smaller than the present one by the
	// tolerance, or rounding or a few writes would make the next plan move the copy back.
	withOverhead := 1 + copyOverheadBytes/max(bytes, 1) // the factor from the volume's length to its footprint
	reversedGap := (sourceFalls+targetRises)*withOverhead - gap
	return reversedGap <= gap-p.tolerance()
}

// typeSuitsAsWell reports whether the type of the disk to suits the volume's tier at least as well as that of from.
// Volumes of tier 3 may move to any type.
func (p *planner) typeSuitsAsWell(v *volume, from, to string) bool {
	scores := p.in.Ranking[v.tier] // DiskType is the term of the score: from 0 to 1, and higher is better
	return v.tier == model.TierRebuildable || scores[to].GetDiskType() >= scores[from].GetDiskType()
}
