package volumes

import (
	"maps"
	"slices"

	"tiercel/cluster/model"
	"tiercel/cluster/placement"
	"tiercel/messages"
)

// Class groups the volumes that can take the same writes. The ordinary volumes of a tier have the class Class{Tier: t}.
type Class struct {
	Tier    model.Tier
	Scheme  model.Scheme // replicated, or k data and m parity fragments
	Widest  bool         // for moved records that would survive fewer losses in any other volume; see widest.go
	Archive bool         // for the archive of the catalog; see archive.go
}

// OnDemand reports whether the class has volumes only while it has a route.
func (c Class) OnDemand() bool { return c.Scheme.Coded() || c.Widest || c.Archive }

// Route identifies the large or coded writes that one node sends in one class.
type Route struct {
	Class
	// Entry is the node that receives the writes from clients. It is empty for the coded writes of compaction. In a
	// HomeRoute it names a disk instead, on which the parts of a file with one copy stay together.
	Entry string
}

// Kind says what an Action does.
type Kind uint8

// The kinds of Action.
const (
	Create  Kind = iota // add a volume to the catalog
	Open                // tell the members to open their files at the volume generation in the row
	Reopen              // raise the volume generation in the catalog, so that a restarted member can be opened again
	Seal                // fence the members, so that they take no more writes, and then seal the volume in the catalog
	Readmit             // make returned workers healthy now, because the tier has too few others
)

// Action is one step towards a usable set of volumes. The comments name the kinds that use a field.
type Action struct {
	Kind        Kind
	Tier        model.Tier
	Scheme      model.Scheme
	Volume      uint64   // Open, Reopen, Seal
	Generation  uint64   // Open, Reopen, Seal: the volume generation in the row
	Start       uint64   // Open: the offset at which appends begin
	Recovered   uint64   // Reopen: the length of the member's intact file, in bytes
	Replicas    []string // the disks of all members, the primary first; Readmit: the disks of the returned workers
	Reachable   []string // Seal: the members that have a copy and can be fenced
	Cause       string   // Seal, Create: the reason, for operators
	Large       bool     // Create: the volume takes only large writes
	Widest      bool     // Create: as in Class
	Archive     bool     // Create: as in Class
	SharesHosts bool     // Create: several members may be on one host; only for a widest volume
	Planned     bool     // Seal: the volume works, so its writes in flight finish first
	Urgent      bool     // Seal: it is planned, but its writes in flight are faster if they start again elsewhere
}

// causeFull is the cause of an ordinary seal, after which writes continue in the next volume.
const causeFull = "it is full"

// Usable is a volume that takes appends now.
type Usable struct {
	Volume, Generation uint64
	Tier               model.Tier
	Scheme             model.Scheme
	End                uint64   // the length of the primary's file, in bytes
	Replicas           []string // the first is the primary
	// ReplacementPending is true if a volume with more copies is being made to take its place.
	ReplacementPending bool
	// Reserve is true if it takes writes only while the others of its tier cannot.
	Reserve bool
	// Deficit says how far its disks score below the best ones. Above 0, it takes writes only while the better volumes
	// are busy.
	Deficit int
	// Headroom is true if clients may fill its disks beyond the setting disk.full_used_share.
	Headroom bool
	// Large is true if it takes only large writes. All coded volumes are large.
	Large bool
	// Widest and Archive are as in Class. Such volumes are large, too.
	Widest, Archive bool
	// Routes are those whose writes it takes. An ordinary volume has the routes that cannot get their own.
	Routes []Route
}

// Disk is a disk that may hold volumes. Its field Reached is false if it did not answer in this round. A disk without
// open volumes that has reported recently may not be asked, and then counts as reached.
type Disk struct {
	placement.Disk
	// Reports has the copies that it reported in this round, by volume.
	Reports map[uint64]*messages.VolumeReport
}

// Input is what a plan is made from: the catalog, and one round of reports from the disks.
type Input struct {
	Rows  []*messages.VolumeRow // the open volumes
	Disks []Disk
	// Workers counts the nodes that have not left, including those without a disk.
	Workers int
	// SingleHost is true if the cluster has one host, and so keeps copies on separate disks instead of separate hosts.
	SingleHost bool
	// Fresh has the volumes that this master has created or reopened in the catalog, and whose members it has not told
	// to open them yet. For such a volume, a missing file is no sign of a loss.
	Fresh map[uint64]bool
	// Opening has the volumes that were being opened during this round. Their reports may be outdated.
	Opening map[uint64]bool
	// PerTier is the least number of volumes that each tier has open.
	PerTier           int
	ReplicationFactor int
	Tiers             []*messages.TierRow
	Ranking           placement.Ranking // the scores of the disks, from the placement actor
	// Single has the tiers whose new volumes the licence limits to one copy. It is unrelated to SingleHost.
	Single map[model.Tier]bool
	// Pending and PendingLarge have the members of the ordinary and the large volumes that are being created, and so
	// are not in Rows yet.
	Pending, PendingLarge map[Class][][]string
	// Entries has, for each class, the Entry of each route that has had writes.
	Entries map[Class][]string
	// Owed has, for each widest class, the losses that its volume should survive: those of the newest record that a job
	// could not move for lack of such a volume.
	Owed map[Class]Owed
	// Demand has the recent write load; a Pool without load may be absent.
	Demand map[Pool]Demand
	// DemandUnknown is true while the master is too new to tell that a Pool has no load.
	DemandUnknown bool
	// Closing has, by volume, the causes of the planned seals that wait for writes in flight.
	Closing map[uint64]string
	// JobNeedsRoom is true while a job NeedsRoom. Volumes then leave the disks that are too full for jobs, if another
	// place is as safe. Otherwise the job would wait until clients have filled those disks.
	JobNeedsRoom bool
}

// NeedsRoom reports whether open volumes should be where a job may write. Usually that is while the job waits for
// space. A rewrite counts as long as it runs, because its wait ends with each page of files, and the volumes would move
// back and forth.
func NeedsRoom(j *messages.JobRow) bool {
	return j.State == messages.JobState_RUNNING && (j.Kind == messages.JobKind_REWRITE || j.Walk.GetAwaitsSpace())
}

// Short has the tiers that have no open volume and too few disks for one, with the reason.
type Short map[model.Tier]string

// Plan returns the volumes that take writes, and the actions that are still needed. Within each tier, the volumes for
// large writes come last. Applying the actions and planning again converges to no actions.
func Plan(in Input) (usable []Usable, actions []Action, short Short) {
	p := newPlanner(in)

	// First each volume is examined by itself: it takes writes, or must be opened or sealed. Then follow decides which
	// of the remaining volumes are well placed, and which new ones are needed.
	for _, row := range in.Rows {
		if row.State == messages.VolumeState_OPEN && len(row.Members) > 0 {
			p.examine(row)
		}
	}
	p.follow()

	// If a tier has only disks that are too full for it while any disk has a fault, the fault may be the cause. Clients
	// may then use the space that is usually kept free. Without a fault, the tier is simply full.
	someDiskHasFault := slices.ContainsFunc(in.Disks, outOfOrder)
	for i := range p.usable {
		u := &p.usable[i]
		tierIsTooFull := p.fullness[Class{Tier: u.Tier}] > withinClass
		u.Headroom = someDiskHasFault && tierIsTooFull
	}
	return p.usable, p.actions, p.short
}

// planner is the working state of one call of Plan.
type planner struct {
	in     Input
	byID   map[string]*Disk
	byNode map[string]*Disk // one disk of each node that is online

	ordinary  map[Class][]*openVolume // the volumes that are not reserved for large writes
	large     map[Class][]*openVolume
	openCount map[string]int     // for each disk, the ordinary volumes that stay open on it or are planned
	fullness  map[Class]fullness // how full the disks of each class may be
	ranking   placement.Ranking  // in.Ranking, except while volumes for extra load are planned (spread.go)
	picks     map[Pool]int       // the attempts to place a volume; see mayPick

	// The results.
	usable  []Usable
	actions []Action
	short   Short
}

// openVolume is a volume that takes writes, or soon will. Counting the latter keeps each round from creating another.
type openVolume struct {
	replicas []string // the first is the primary
	usable   *Usable  // nil while the volume is being created or opened
	full     bool     // only a volume for large writes stays open when it is full
}

func newPlanner(in Input) *planner {
	p := &planner{
		in:        in,
		byID:      make(map[string]*Disk, len(in.Disks)),
		byNode:    make(map[string]*Disk),
		ordinary:  pendingOf(in.Pending),
		large:     pendingOf(in.PendingLarge),
		openCount: make(map[string]int),
		fullness:  make(map[Class]fullness),
		ranking:   in.Ranking,
		picks:     make(map[Pool]int),
		short:     Short{},
	}
	for i := range in.Disks {
		d := &in.Disks[i]
		p.byID[d.ID] = d
		if d.Reached && !isDown(d) {
			p.byNode[messages.NodeOf(d.ID)] = d
		}
	}
	return p
}

func pendingOf(pending map[Class][][]string) map[Class][]*openVolume {
	out := make(map[Class][]*openVolume)
	for _, class := range slices.SortedFunc(maps.Keys(pending), compareClasses) {
		for _, members := range pending[class] {
			out[class] = append(out[class], &openVolume{replicas: members})
		}
	}
	return out
}

// isDown reports whether a disk is unknown (nil), or is unreachable or worse by its state. That is a stronger statement
// than that it has not answered in this round.
func isDown(d *Disk) bool { return d == nil || d.State >= messages.WorkerState_UNREACHABLE }

// examine plans what one open volume needs, regardless of the others. If the volume takes writes or soon will, examine
// adds it to p.ordinary or p.large.
func (p *planner) examine(row *messages.VolumeRow) {
	class := Class{Tier: model.Tier(row.Tier), Scheme: row.Scheme(), Widest: row.Widest, Archive: row.Archive}
	byClass := p.ordinary
	if row.Large {
		byClass = p.large
	}
	keep := func(v *openVolume) { byClass[class] = append(byClass[class], v) }

	// The reports may show the volume half open, which would look like a failure.
	if p.in.Opening[row.Id] {
		keep(&openVolume{replicas: replicasOf(row)})
		return
	}

	u, isWritable := p.writable(row)
	if !isWritable {
		action, wait := p.planUnwritable(row)
		if wait {
			return // it does not count as open, so that the tier gets another volume meanwhile
		}
		if action.Kind == Open || action.Kind == Reopen {
			keep(&openVolume{replicas: action.Replicas})
		}
		p.actions = append(p.actions, action)
		return
	}

	full := p.byID[u.Replicas[0]].Reports[row.Id].Full
	switch {
	// A seal that was postponed is planned again even if its cause has passed, because the volume gets no more grants.
	case p.in.Closing[row.Id] != "":
		p.seal(&u, p.in.Closing[row.Id])
	case len(u.Replicas) < p.minCopies(class): // for example, it was created when there were fewer workers
		p.seal(&u, "it has fewer copies than its tier needs")
	case full && !row.Large: // a volume for large writes serves its routes until its successor is open
		p.seal(&u, causeFull)
	default:
		keep(&openVolume{replicas: u.Replicas, usable: &u, full: full})
	}
}

func replicasOf(row *messages.VolumeRow) (disks []string) {
	for _, m := range row.Members {
		disks = append(disks, m.Disk)
	}
	return disks
}

// seal plans the seal of a volume that takes writes.
func (p *planner) seal(u *Usable, cause string) {
	p.actions = append(p.actions, Action{
		Kind: Seal, Cause: cause, Planned: true,
		Volume: u.Volume, Generation: u.Generation, Tier: u.Tier, Scheme: u.Scheme,
		Replicas: u.Replicas, Reachable: u.Replicas,
	})
}

// writable reports whether every member of a volume takes appends. The Usable is complete only if so.
func (p *planner) writable(row *messages.VolumeRow) (Usable, bool) {
	u := Usable{
		Volume: row.Id, Generation: row.Generation, Tier: model.Tier(row.Tier), Scheme: row.Scheme(), Large: row.Large,
		Widest: row.Widest, Archive: row.Archive,
	}
	for i, m := range row.Members {
		u.Replicas = append(u.Replicas, m.Disk)
		d := p.byID[m.Disk]
		isPrimary := i == 0
		if isDown(d) || (isPrimary && !d.Reached) {
			return u, false
		}
		// A follower's report may just be late, and the primary stops the volume if the follower really fails. But if
		// the disk is Suspect, as after a failed write, or is Failing by its own last report, waiting for that would
		// cost a write on each volume a timeout. Its missing report then makes the volume unwritable below.
		if !d.Reached && d.Suspect == "" && d.Failing == "" {
			continue
		}
		report := d.Reports[row.Id]
		if report == nil || !report.Writable || report.Damage != "" || report.Generation != row.Generation {
			return u, false
		}
		if isPrimary {
			u.End = report.End
		}
	}
	return u, true
}

// memberStates summarizes what a round has found out about the members of a volume. Each member is counted in exactly
// one of down, answered and silent.
type memberStates struct {
	down     int // see isDown
	answered int // its disk is not down, and has answered in this round, with or without a file of the volume
	silent   int // its disk has not answered, but is not down yet

	someDiskFailing bool                     // a disk that has answered reports I/O errors or hangs
	reports         []*messages.VolumeReport // of the members that have a file
	fenceable       []string                 // the disks whose file is undamaged and of the row's volume generation
}

func (p *planner) statesOf(row *messages.VolumeRow) (s memberStates) {
	for _, m := range row.Members {
		d := p.byID[m.Disk]
		switch {
		case isDown(d):
			s.down++
		case d.Reached:
			s.answered++
			s.someDiskFailing = s.someDiskFailing || d.Failing != ""
		default:
			s.silent++
		}
		// A disk that counts as down can have returned and answered. Its copy is then as good as any other.
		if d == nil || !d.Reached {
			continue
		}
		if report := d.Reports[row.Id]; report != nil {
			s.reports = append(s.reports, report)
			if report.Damage == "" && report.Generation == row.Generation {
				s.fenceable = append(s.fenceable, m.Disk)
			}
		}
	}
	return s
}

// planUnwritable returns the action for an open volume that takes no writes. If wait is true, nothing can be done now,
// and the action must be ignored.
func (p *planner) planUnwritable(row *messages.VolumeRow) (_ Action, wait bool) {
	members := p.statesOf(row)
	action := Action{
		Volume: row.Id, Generation: row.Generation, Tier: model.Tier(row.Tier), Scheme: row.Scheme(),
		Start: row.GenerationStart, Replicas: replicasOf(row), Reachable: members.fenceable,
	}
	allAnswered := members.down == 0 && members.silent == 0
	hasOneMember := len(row.Members) == 1
	hasNoFiles := len(members.reports) == 0

	switch {
	case members.someDiskFailing && allAnswered && (hasOneMember || hasNoFiles):
		// Only a volume with one member, or one without files, can get an Open or a Reopen below. A failing disk cannot
		// open it, so that would be tried again and again. The volume must be sealed, because repair saves only sealed
		// volumes.
		return asSeal(action, "its disk has failed"), false
	case p.in.Fresh[row.Id] && allAnswered && hasNoFiles:
		action.Kind = Open
		return action, !p.haveRoom(action.Replicas) // on a full disk it waits until there is space
	case members.answered < row.Scheme().Data() && members.silent > 0:
		// A seal needs one replica, or k fragments, to find out where the volume ends. Without them it ends at the last
		// commit. So wait until the silent members answer or are down.
		return action, true
	case members.answered == 0:
		return asSeal(action, "its holders are gone"), false
	case hasOneMember:
		return p.planSingleReplica(row, action, members.reports)
	}
	// After a failure, several copies may end at different offsets. They are not reconciled for further writes.
	return asSeal(action, sealCause(members)), false
}

func asSeal(a Action, cause string) Action {
	a.Kind = Seal
	a.Cause = cause
	return a
}

// sealCause says why a volume of several members takes no writes any more.
func sealCause(members memberStates) string {
	for _, r := range members.reports {
		switch {
		case r.Damage != "":
			return r.Damage
		case r.Suspect != "":
			return "the member " + r.Suspect + " failed"
		case r.Stopped: // the copy was open in this process of the worker, and has failed
			return "its disk or its actor failed"
		case r.Fenced:
			return "it was fenced and the seal was not logged"
		}
	}
	if members.down > 0 || members.silent > 0 {
		return "a member is offline"
	}
	return "a member was restarted"
}

// planSingleReplica is planUnwritable for a volume whose only member has answered. action lacks only its kind.
//
// Such a volume can take writes again after a restart, but only under a new volume generation. The restart may have
// lost the end of the file, and a commit in flight could otherwise refer to offsets that new records have taken.
func (p *planner) planSingleReplica(
	row *messages.VolumeRow, action Action, reports []*messages.VolumeReport,
) (_ Action, wait bool) {
	diskIsFull := !p.haveRoom(action.Replicas) // it can be opened again when there is space
	reopenAt := func(intactBytes uint64) (Action, bool) {
		action.Kind = Reopen
		action.Recovered = intactBytes
		return action, diskIsFull
	}

	if len(reports) == 0 {
		if row.CommittedEnd == 0 {
			return reopenAt(0) // nothing is lost, because no commit refers to the volume
		}
		// A Reopen would record the content as lost. A seal keeps it in the catalog, in case the file returns.
		return asSeal(action, "the worker has no file for it"), false
	}

	report := reports[0]
	missedReopening := report.Generation < row.Generation
	switch {
	case report.Damage != "":
		return asSeal(action, report.Damage), false
	case report.Generation > row.Generation:
		return asSeal(action, "the worker's file is of a generation the catalog does not know"), false
	case report.Stopped: // no restart: the copy was open in this process of the worker, and has failed
		return asSeal(action, "its disk or its actor failed"), false
	case report.Fenced: // a seal was begun, perhaps by an earlier master
		return asSeal(action, "it was fenced and the seal was not logged"), false
	case missedReopening && row.CommittedEnd > row.GenerationStart:
		// Records were committed in a generation that this file never had, so the disk is an outdated clone. Whatever
		// it has beyond the start of that generation is not those records.
		return reopenAt(min(report.End, row.GenerationStart))
	case missedReopening && report.End >= row.GenerationStart:
		// The generation is in the catalog, but the disk never opened it. So it has no records, and can be used.
		action.Kind = Open
		return action, diskIsFull
	default:
		// The worker has restarted. Or the file has missed a reopening and ends before the start of that generation, so
		// it cannot be opened there. If it lacks committed bytes, the catalog records their loss and seals the volume
		// instead.
		return reopenAt(report.End)
	}
}

// haveRoom reports whether all these disks can take some content, from clients or at least from compaction.
func (p *planner) haveRoom(disks []string) bool {
	for _, disk := range disks {
		if d := p.byID[disk]; d == nil || (d.Writable == 0 && d.CompactionRoom == 0) { // both are bytes
			return false
		}
	}
	return true
}
