package compaction

import (
	"cmp"
	"fmt"
	"maps"
	"slices"

	"tiercel/messages"
)

// Limits of one plan.
const (
	// MaxRetiring limits how many volumes with content are emptied concurrently, for each disk and tier.
	MaxRetiring = 4
	// MaxRetiringInCluster bounds the work of one round.
	MaxRetiringInCluster = 256
	// MaxRetiringBytes bounds their live content for each disk and tier; one volume is always allowed.
	MaxRetiringBytes = 4 << 30
	// MaxDead limits how many volumes without content are retired at a time.
	MaxDead = 64
	// MaxSalvagePerRound limits how many damaged volumes retire in one round. They count for no other limit, because
	// each stays until its unreadable files are deleted.
	MaxSalvagePerRound = 16
	// DefaultDeadShare is used until the cluster has settings; nothing is merged then.
	DefaultDeadShare = 0.3
	// ShortDeadShare caps the dead share setting for volumes on a disk under HighPressure.
	ShortDeadShare = 0.05
)

const salvageCause = "it has no intact copy on a working disk; the readable records are moved"

// Choice is a sealed volume to be retired now.
type Choice struct {
	Volume, Generation uint64
	LiveBytes          uint64
	Cause              string
	Merge              bool // it is retired only because it is small
}

// Plan returns the volumes to retire now, the cheapest first. A zero dead share means never, and so does a zero size
// for merging. pressure returns the highest pressure on the disks of a volume.
func Plan(
	rows []*messages.VolumeRow, settings *messages.Settings, pressure func(*messages.VolumeRow) Pressure,
) []Choice {
	// After a recovery, a volume may have records that the catalog does not know. They would count as dead, and be lost
	// before the scan has put them under /lost+found.
	rows = slices.DeleteFunc(slices.Clone(rows), (*messages.VolumeRow).AwaitsScan)
	p := planner{
		deadShare: DeadShareOf(settings), mergeBelow: settings.GetMergeBelowBytes(), open: make(map[uint32]bool),
		pressure: pressure, loads: make(map[slot]load), purge: PurgeOf(settings),
	}
	for _, row := range rows {
		p.count(row)
	}
	for _, row := range rows {
		if row.State == messages.VolumeState_SEALED && row.LiveBytes <= 0 && p.dead < MaxDead {
			p.dead++
			p.choices = append(p.choices, choice(row, "it has no live data"))
		}
	}
	for _, row := range p.worthIt(rows) {
		p.take(row, fmt.Sprintf("%.0f %% of it is dead", 100*deadShare(row)))
	}
	p.merge(rows)
	return p.choices
}

type planner struct {
	deadShare  float64
	mergeBelow uint64
	purge      Purge
	pressure   func(*messages.VolumeRow) Pressure
	open       map[uint32]bool // tiers with an open volume to move content to
	dead       int             // retiring volumes without content
	retiring   int             // retiring volumes with content
	loads      map[slot]load
	choices    []Choice
}

// slot is what the limits apply to, so that a slow disk, or a tier or scheme without a target, delays no other.
type slot struct {
	disk string
	form form
}

// load is what retires in a slot.
type load struct{ volumes, bytes int64 }

// occupy adds a volume to the loads of its disks, or subtracts it.
func (p *planner) occupy(row *messages.VolumeRow, sign int64) {
	p.retiring += int(sign)
	for _, m := range row.Members {
		s := slot{m.Disk, formOf(row)}
		p.loads[s] = load{p.loads[s].volumes + sign, p.loads[s].bytes + sign*row.LiveBytes}
	}
}

// fits reports whether one more volume may retire within the limits.
func (p *planner) fits(row *messages.VolumeRow) bool {
	return !slices.ContainsFunc(row.Members, func(m *messages.VolumeMember) bool {
		l := p.loads[slot{m.Disk, formOf(row)}]
		return p.retiring >= MaxRetiringInCluster || l.volumes >= MaxRetiring ||
			(l.volumes > 0 && l.bytes+row.LiveBytes > MaxRetiringBytes)
	})
}

func choice(row *messages.VolumeRow, cause string) Choice {
	return Choice{Volume: row.Id, Generation: row.Generation, LiveBytes: uint64(max(row.LiveBytes, 0)), Cause: cause}
}

// count records a volume that is open or already retiring.
func (p *planner) count(row *messages.VolumeRow) {
	switch {
	case row.State == messages.VolumeState_OPEN:
		p.open[row.Tier] = true
	case row.State != messages.VolumeState_RETIRING:
	case row.LiveBytes <= 0:
		p.dead++
	// A volume that cannot be read may stay retiring for ever, so it must not use up the limits of the others.
	case readable(row):
		p.occupy(row, 1)
	}
}

// DeadShareOf returns the share of dead content at which a volume is compacted; 0 means never.
func DeadShareOf(settings *messages.Settings) float64 {
	if settings == nil {
		return DefaultDeadShare
	}
	return settings.CompactDeadShare
}

// deadShare returns the share of a volume that nothing refers to.
func deadShare(row *messages.VolumeRow) float64 {
	return float64(deadBytes(row)) / float64(max(length(row), 1))
}

// length returns the bytes of one copy of a volume.
func length(row *messages.VolumeRow) uint64 { return max(row.SealedEnd, row.CommittedEnd) }

// Damaged reports whether a volume has content that cannot be read without a damaged member. Most records of such a
// member are good, and two members are rarely bad in the same place.
func Damaged(row *messages.VolumeRow) bool { return damagedWithout(row, nil) }

func hasDamage(row *messages.VolumeRow) bool {
	return slices.ContainsFunc(row.Members, (*messages.VolumeMember).GetDamaged)
}

// damagedWithout is Damaged if the members on the disks in down cannot be used either. It is false for a volume that
// has no damaged member, however many are down.
func damagedWithout(row *messages.VolumeRow, down map[string]bool) bool {
	// Good, or possibly good once it is verified. An unverified member with a job is a copy that is still being made.
	good := func(m *messages.VolumeMember) bool { return !m.Damaged && (m.Verified || m.Job == 0) && !down[m.Disk] }
	return row.GetLiveBytes() > 0 && hasDamage(row) && row.Tolerates(good) < 0
}

// worthIt lists the volumes that have enough dead bytes or await a purge, the deadest first. A purge is an operator's
// request to remove from the disks all content that was deleted before it, however little a volume has.
func (p *planner) worthIt(rows []*messages.VolumeRow) []*messages.VolumeRow {
	var due []*messages.VolumeRow
	for _, row := range rows {
		if row.State == messages.VolumeState_SEALED && row.LiveBytes > 0 && !Damaged(row) &&
			(p.purge.Awaits(row) || p.pressure(row).worthCompacting(row, length(row), p.deadShare)) {
			due = append(due, row)
		}
	}
	slices.SortStableFunc(due, deadestFirst)
	return due
}

func deadestFirst(a, b *messages.VolumeRow) int { return cmp.Compare(deadShare(b), deadShare(a)) }

// onShortDisk reports whether any disk of a volume meets a condition, which need not be about space.
func onShortDisk(row *messages.VolumeRow, short func(disk string) bool) bool {
	return slices.ContainsFunc(row.Members, func(m *messages.VolumeMember) bool { return short(m.Disk) })
}

// take chooses a volume with content. It reports false if the volume cannot be emptied or a limit is reached.
func (p *planner) take(row *messages.VolumeRow, cause string) bool {
	if !p.canEmpty(row) || !p.fits(row) {
		return false
	}
	p.occupy(row, 1)
	p.choices = append(p.choices, choice(row, cause))
	return true
}

// canEmpty reports whether a volume can be emptied now.
func (p *planner) canEmpty(row *messages.VolumeRow) bool { return p.open[row.Tier] && readable(row) }

// readable reports whether a volume has a source to move records from. One with a lost part stays until the files in it
// are deleted.
func readable(row *messages.VolumeRow) bool {
	return len(row.Lost) == 0 && row.Tolerates((*messages.VolumeMember).Whole) >= 0
}

// small reports whether the records of a sealed volume take fewer bytes than a limit, without their parity.
func small(row *messages.VolumeRow, below uint64) bool {
	return row.SealedEnd*uint64(row.Scheme().Data()) < below
}

// merge takes small volumes of a tier and a scheme together, at least two, the smallest first.
func (p *planner) merge(rows []*messages.VolumeRow) {
	byForm := make(map[form][]*messages.VolumeRow)
	due := mergesDue(rows, p.mergeBelow)
	for _, row := range rows {
		if row.State == messages.VolumeState_SEALED && row.LiveBytes > 0 && due(row) &&
			!Damaged(row) && p.canEmpty(row) && !p.chosen(row.Id) {
			byForm[formOf(row)] = append(byForm[formOf(row)], row)
		}
	}
	for _, f := range slices.SortedFunc(maps.Keys(byForm), compareForms) {
		alike := byForm[f]
		if len(alike) < 2 {
			continue
		}
		slices.SortStableFunc(alike, func(a, b *messages.VolumeRow) int {
			return cmp.Compare(a.SealedEnd, b.SealedEnd)
		})
		var taken []*messages.VolumeRow
		for _, row := range alike {
			if p.take(row, fmt.Sprintf("it has only %d bytes and is merged with others", row.SealedEnd)) {
				p.choices[len(p.choices)-1].Merge = true
				taken = append(taken, row)
			}
		}
		// The limits have let only one volume through. That is no merge, so its choice is withdrawn.
		if len(taken) == 1 {
			p.occupy(taken[0], -1)
			p.choices = p.choices[:len(p.choices)-1]
		}
	}
}

func (p *planner) chosen(volume uint64) bool {
	return slices.ContainsFunc(p.choices, func(c Choice) bool { return c.Volume == volume })
}
