package volumes

import (
	"maps"
	"slices"

	"tiercel/cluster/model"
	"tiercel/cluster/placement"
	"tiercel/messages"
)

// Class groups the volumes that can take the same writes.
type Class struct {
	Tier    model.Tier
	Scheme  model.Scheme
	Widest  bool // see widest.go
	Archive bool // see archive.go
}

// OnDemand reports whether the class has volumes only while it has a route.
func (t Class) OnDemand() bool { return t.Scheme.Coded() || t.Widest || t.Archive }

// Route identifies the large or coded writes that one node sends in one class.
type Route struct {
	Class
	Entry string // empty for the coded writes of compaction; see also HomeRoute
}

// Action is one step towards a usable set of volumes.
type Action struct {
	Kind        Kind
	Tier        model.Tier // Create, Open, Readmit
	Scheme      model.Scheme
	Volume      uint64
	Generation  uint64   // of the row
	Start       uint64   // Open: where appends begin
	Recovered   uint64   // Reopen: intact length of the member
	Replicas    []string // Open, Seal: all of the row; Create, Readmit: the chosen ones
	Reachable   []string // Seal: members that have a copy and can be fenced
	Cause       string   // Seal, Create
	Large       bool     // Create: for large writes
	Widest      bool     // Create: as in Class
	Archive     bool     // Create: as in Class
	SharesHosts bool     // Create: as in Owed
	Planned     bool     // Seal: the volume works, so its writes in flight finish first
	Urgent      bool     // Seal: planned, but its writes in flight are faster if they start again elsewhere
}

// Kind says what an Action does.
type Kind uint8

// The kinds of Action.
const (
	Create  Kind = iota // log CreateVolume
	Open                // tell the members to open it at the row's generation
	Reopen              // log ReopenVolume: a new generation after a restart
	Seal                // fence what is there, then log SealVolume
	Readmit             // make returned workers healthy now, because the tier has too few others
)

// causeFull is the cause of an ordinary seal, after which writes continue in the next volume.
const causeFull = "it is full"

// Usable is a volume that takes appends now.
type Usable struct {
	Volume, Generation uint64
	Tier               model.Tier
	Scheme             model.Scheme
	End                uint64
	Replicas           []string // the first is the primary
	// ReplacementPending: a volume with more copies is being made to take its place.
	ReplacementPending bool
	// Reserve: it takes writes only while the others of its tier cannot.
	Reserve bool
	// Deficit is as in placement.Open. Above 0, it takes writes only while the better volumes are busy.
	Deficit int
	// Headroom: clients may write beyond disk.full_used_share, because a disk is out of order and there is no other
	// place.
	Headroom bool
	// Large: it takes only large writes. All coded volumes are large.
	Large bool
	// Widest and Archive are as in Class. Such volumes are large, too.
	Widest, Archive bool
	// Routes are those whose writes it takes. An ordinary volume has the routes that cannot get their own.
	Routes []Route
}

// Disk is a disk that may hold volumes.
type Disk struct {
	placement.Disk
	// Reports has the copies that it reported in this round. Reached is false if it did not answer.
	Reports map[uint64]*messages.VolumeReport
}

// Input is what Plan looks at.
type Input struct {
	Rows  []*messages.VolumeRow // the open ones
	Disks []Disk
	// Workers counts the nodes that have not left, including those without a disk.
	Workers int
	// SingleHost is as in the cluster row.
	SingleHost bool
	// Fresh are the volumes whose creation, or whose present generation, this master
	// logged and for which the disks have not been asked to open a file yet.
	Fresh map[uint64]bool
	// Opening has the volumes that were being opened during this round of reports. Their reports may be outdated.
	Opening map[uint64]bool
	// PerTier is the least number of volumes that each tier has open.
	PerTier           int
	ReplicationFactor int
	Tiers             []*messages.TierRow
	Ranking           placement.Ranking // from the placement actor
	// Single has the tiers whose new volumes the licence limits to one copy.
	Single map[model.Tier]bool
	// Pending and PendingLarge are the members of volumes that are being created at this moment.
	Pending, PendingLarge map[Class][][]string
	// Entries are the nodes through which large or coded writes have arrived, as in Route.
	Entries map[Class][]string
	// Owed has, for each widest class, what the newest move that had to wait for it must survive.
	Owed map[Class]Owed
	// Demand has the lanes under load. DemandUnknown is set while a new master cannot tell that a lane has none.
	Demand        map[Lane]Demand
	DemandUnknown bool
	// Closing has the causes of the planned seals that were postponed, by volume.
	Closing map[uint64]string
	// JobNeedsRoom is true while a job NeedsRoom. Volumes then leave the disks that are too full for jobs, if another
	// place is as safe. Otherwise the job would wait until clients have filled those disks.
	JobNeedsRoom bool
}

// NeedsRoom reports whether open volumes should be where a job may write. A rewrite counts as long as it runs, because
// its wait ends with each page, and the volumes would move back and forth.
func NeedsRoom(j *messages.JobRow) bool {
	return j.State == messages.JobState_RUNNING && (j.Kind == messages.JobKind_REWRITE || j.Walk.GetAwaitsSpace())
}

// Short says why a tier has no volume and will get none now.
type Short map[model.Tier]string

// Plan returns the usable volumes, in each tier those for large writes last, and the actions still needed.
// Applying the actions and planning again converges to no actions.
func Plan(in Input) (usable []Usable, actions []Action, short Short) {
	p := planner{
		in: in, byID: make(map[string]*Disk, len(in.Disks)), load: make(map[string]int),
		open: pendingOf(in.Pending), short: Short{}, reach: make(map[Class]reach),
		large: pendingOf(in.PendingLarge), byNode: make(map[string]*Disk), ranking: in.Ranking,
		picks: make(map[Lane]int),
	}
	for i := range in.Disks {
		d := &in.Disks[i]
		p.byID[d.ID] = d
		if d.Reached && d.State < messages.WorkerState_UNREACHABLE {
			p.byNode[messages.NodeOf(d.ID)] = d
		}
	}
	for _, row := range in.Rows {
		if row.State == messages.VolumeState_OPEN && len(row.Members) > 0 {
			p.row(row)
		}
	}
	p.follow()
	failed := slices.ContainsFunc(in.Disks, outOfOrder)
	for i := range p.usable {
		p.usable[i].Headroom = failed && p.reach[Class{Tier: p.usable[i].Tier}] > withinClass
	}
	return p.usable, p.actions, p.short
}

// open is a volume that takes writes, or soon will.
type open struct {
	replicas []string
	usable   *Usable // nil: it does not take writes yet
	full     bool
}

func pendingOf(pending map[Class][][]string) map[Class][]*open {
	out := make(map[Class][]*open)
	for _, t := range slices.SortedFunc(maps.Keys(pending), compareClasses) {
		for _, members := range pending[t] {
			out[t] = append(out[t], &open{replicas: members})
		}
	}
	return out
}

type planner struct {
	in      Input
	byID    map[string]*Disk
	byNode  map[string]*Disk  // any disk of each node that is online
	load    map[string]int    // open volumes that stay, by disk
	open    map[Class][]*open // the ordinary volumes
	large   map[Class][]*open // those for large writes
	usable  []Usable
	actions []Action
	short   Short
	reach   map[Class]reach
	ranking placement.Ranking // that of the input, or of a spread
	picks   map[Lane]int      // see mayPick
}

// row judges one open volume.
func (p *planner) row(row *messages.VolumeRow) {
	t, into := Class{model.Tier(row.Tier), row.Scheme(), row.Widest, row.Archive}, p.open
	if row.Large {
		into = p.large
	}
	if p.in.Opening[row.Id] {
		into[t] = append(into[t], &open{replicas: replicasOf(row)})
		return
	}
	if u, ok := p.writable(row); ok {
		switch full := p.byID[u.Replicas[0]].Reports[row.Id].Full; {
		case p.in.Closing[row.Id] != "":
			p.seal(&u, p.in.Closing[row.Id])
		case len(u.Replicas) < p.minCopies(t): // it was made when there were fewer workers
			p.seal(&u, "it has fewer copies than its tier needs")
		case full && !row.Large:
			p.seal(&u, causeFull)
		default:
			into[t] = append(into[t], &open{replicas: u.Replicas, usable: &u, full: full})
		}
		return
	}
	a, wait := p.planUnwritable(row)
	if wait {
		return
	}
	if a.Kind == Open || a.Kind == Reopen {
		into[t] = append(into[t], &open{replicas: a.Replicas})
	}
	p.actions = append(p.actions, a)
}

func replicasOf(row *messages.VolumeRow) (disks []string) {
	for _, m := range row.Members {
		disks = append(disks, m.Disk)
	}
	return disks
}

// seal ends a volume that takes writes.
func (p *planner) seal(u *Usable, cause string) {
	p.actions = append(p.actions, sealed(Action{
		Volume: u.Volume, Generation: u.Generation, Tier: u.Tier, Replicas: u.Replicas, Reachable: u.Replicas,
		Scheme: u.Scheme, Planned: true,
	}, cause))
}

// writable reports whether every member takes appends. A follower that has not reported in this round is ignored,
// because the primary watches it, unless it is known to have failed: each of its volumes would cost a write a timeout.
func (p *planner) writable(row *messages.VolumeRow) (Usable, bool) {
	u := Usable{
		Volume: row.Id, Generation: row.Generation, Tier: model.Tier(row.Tier), Scheme: row.Scheme(), Large: row.Large,
		Widest: row.Widest, Archive: row.Archive,
	}
	for i, m := range row.Members {
		u.Replicas = append(u.Replicas, m.Disk)
		d := p.byID[m.Disk]
		if d == nil || d.State >= messages.WorkerState_UNREACHABLE || i == 0 && !d.Reached {
			return u, false
		}
		if !d.Reached && d.Suspect == "" && d.Failing == "" {
			continue
		}
		r := d.Reports[row.Id]
		if r == nil || !r.Writable || r.Damage != "" || r.Generation != row.Generation {
			return u, false
		}
		if i == 0 {
			u.End = r.End
		}
	}
	return u, true
}

// planUnwritable decides about an open volume that is not writable; wait: nothing can be
// done now.
func (p *planner) planUnwritable(row *messages.VolumeRow) (a Action, wait bool) {
	base := Action{
		Volume: row.Id, Generation: row.Generation, Tier: model.Tier(row.Tier), Scheme: row.Scheme(),
		Start: row.GenerationStart,
	}
	reached, away, failing := 0, 0, false
	var reports []*messages.VolumeReport
	for _, m := range row.Members {
		base.Replicas = append(base.Replicas, m.Disk)
		d := p.byID[m.Disk]
		switch {
		case d == nil || d.State >= messages.WorkerState_UNREACHABLE:
			away++
		case d.Reached:
			reached++
			failing = failing || d.Failing != ""
		}
		if d == nil || !d.Reached {
			continue
		}
		if r := d.Reports[row.Id]; r != nil {
			reports = append(reports, r)
			if r.Damage == "" && r.Generation == row.Generation {
				base.Reachable = append(base.Reachable, m.Disk)
			}
		}
	}
	switch {
	case failing && reached == len(row.Members) && (reached == 1 || len(reports) == 0):
		return sealed(base, "its disk has failed"), false // it cannot be opened, and repair saves only sealed volumes
	case p.in.Fresh[row.Id] && len(reports) == 0 && reached == len(row.Members):
		base.Kind = Open
		return base, !p.accepts(base.Replicas)
	case reached < row.Scheme().Data() && reached+away < len(row.Members):
		return base, true // its holders are only away; they may be back
	case reached == 0:
		return sealed(base, "its holders are gone"), false
	case len(row.Members) == 1:
		return p.planSingleReplica(row, base, reports)
	}
	return sealed(base, causeOf(base, reports, reached)), false
}

func sealed(a Action, cause string) Action {
	a.Kind, a.Cause = Seal, cause
	return a
}

// causeOf names why a volume of several members is sealed.
func causeOf(a Action, reports []*messages.VolumeReport, reached int) string {
	for _, r := range reports {
		switch {
		case r.Damage != "":
			return r.Damage
		case r.Suspect != "":
			return "the member " + r.Suspect + " failed"
		case r.Stopped:
			return "its disk or its actor failed"
		case r.Fenced:
			return "it was fenced and the seal was not logged"
		}
	}
	if reached < len(a.Replicas) {
		return "a member is offline"
	}
	return "a member was restarted"
}

// planSingleReplica decides about a volume whose only member answered.
func (p *planner) planSingleReplica(
	row *messages.VolumeRow, a Action, reports []*messages.VolumeReport,
) (Action, bool) {
	fresh, open, reopen := p.in.Fresh[row.Id], a, a
	open.Kind, reopen.Kind = Open, Reopen
	full := !p.accepts(a.Replicas) // a full disk cannot take a new generation; it waits for space
	if len(reports) == 0 {
		switch {
		case fresh:
			return open, full
		case row.CommittedEnd == 0:
			// No file refers to it. It still needs a new generation, because an append in flight carries the old one.
			return reopen, full
		}
		return sealed(a, "the worker has no file for it"), false
	}
	switch r := reports[0]; {
	case r.Damage != "":
		return sealed(a, r.Damage), false
	case r.Generation > row.Generation:
		return sealed(a, "the worker's file is of a generation the catalog does not know"), false
	case r.Stopped:
		return sealed(a, "its disk or its actor failed"), false
	case r.Fenced:
		return sealed(a, "it was fenced and the seal was not logged"), false
	case r.Generation < row.Generation && row.CommittedEnd > row.GenerationStart:
		// The disk is an outdated clone. It lacks this generation's records, whose offsets must not be reused.
		reopen.Recovered = min(r.End, row.GenerationStart)
		return reopen, full
	case r.Generation < row.Generation && r.End >= row.GenerationStart:
		// The new generation was logged and the disk never opened it, so nothing
		// was appended in it.
		return open, full
	default:
		reopen.Recovered = r.End
		return reopen, full
	}
}

func (p *planner) accepts(members []string) bool {
	for _, disk := range members {
		if d := p.byID[disk]; d == nil || d.Writable == 0 && d.CompactionRoom == 0 {
			return false
		}
	}
	return true
}
