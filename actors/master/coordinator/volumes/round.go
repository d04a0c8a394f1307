package volumes

import (
	"cmp"
	"maps"
	"slices"
	"time"

	"tiercel/actors/runtime"
	"tiercel/cluster/license"
	"tiercel/cluster/model"
	"tiercel/cluster/placement"
	rules "tiercel/cluster/volumes"
	"tiercel/messages"
)

// round is one round of the work: the open volumes of the catalog, and the reports of the disks.
type round struct {
	number   uint64
	since    time.Time // of its newest progress
	status   *messages.ClusterStatusReply
	rows     []*messages.VolumeRow
	expected map[string]bool                              // disks whose answer is waited for
	reports  map[string]map[uint64]*messages.VolumeReport // by disk and volume
	// disks that were not asked: they have no open volume, and were reported lately
	skipped  map[string]bool
	answered map[string]bool // nodes of which a disk has answered
	// collected is set when the round stops taking reports and waits for the scores.
	collected *messages.VolumeRound
}

// ended is a step that has ended.
type ended struct {
	round uint64 // number of the round in which it ended
	kind  rules.Kind
}

// reportValidTicks is the number of ticks for which a capacity report proves that its worker is alive. One report
// is due each tick.
const reportValidTicks = 2

type roundDue struct{ number uint64 }

// suspect reports a failed disk to the placement actor. by is the disk that complained; empty: this master.
func (k *Keeper) suspect(ctx *runtime.Context, disk, by, reason string) {
	row := k.DiskRow(disk)
	if row == nil || row.State == messages.WorkerState_LEFT {
		return
	}
	if by == disk { // its node works
		k.doubtDisk(ctx, disk)
	} else {
		k.Doubt(ctx, disk)
	}
	ctx.Send(ctx.Runtime().Local(messages.PlacementPath),
		&messages.SuspectDisk{Disk: disk, Address: row.Address, By: by, Reason: reason})
}

// Reconcile starts a round. If one is in progress, another follows it.
func (k *Keeper) Reconcile(ctx *runtime.Context) {
	// A round that waits for disks ends by its own timers. One whose reply from the catalog or from placement is
	// overdue is abandoned.
	if k.round != nil && (len(k.round.expected) > 0 || k.withinTimeout(ctx, k.round.since)) {
		k.anotherRound = true
		return
	}
	k.number++
	clear(k.finished)
	k.round = &round{number: k.number, since: ctx.Now(), answered: make(map[string]bool)}
	ctx.Request(ctx.Runtime().Local(messages.CatalogPath),
		messages.StatusLookup(k.number, &messages.ClusterStatus{}))
}

// withinTimeout reports whether an action that last made progress at since may still get its reply.
func (k *Keeper) withinTimeout(ctx *runtime.Context, since time.Time) bool {
	return !since.IsZero() && ctx.Now().Sub(since) < actionTimeout.Get(ctx)
}

// requestReports requests reports from the disks that hold an open volume, have not been reported lately, or whose node
// may have failed. A new master therefore asks all disks. During a shortage it asks those of unhealthy workers, too,
// because only a new report may readmit them. It never asks a missing disk.
func (k *Keeper) requestReports(ctx *runtime.Context) {
	k.round.expected = make(map[string]bool)
	k.round.reports = make(map[string]map[uint64]*messages.VolumeReport)
	k.round.skipped = make(map[string]bool)
	held := make(map[string][]uint64)
	asked := 0
	for _, row := range k.round.rows {
		for _, m := range row.Members {
			held[m.Disk] = append(held[m.Disk], row.Id)
			k.replicaGens[replicaKey{row.Id, m.Disk}] = m.ReplicaGen
		}
	}
	for disk, row := range k.Reporters() {
		recent := k.reportedRecently(ctx, disk)
		if row.State == messages.WorkerState_LEFT || (recent && k.Space[disk].Report.Missing) {
			continue
		}
		healthy := row.State == messages.WorkerState_HEALTHY
		// A skipped disk counts as reached, by its recent capacity report. k.short means that a tier has too few
		// workers.
		if (healthy || !k.short) && held[disk] == nil && recent && !k.nodeInDoubt(disk) {
			k.round.skipped[disk] = true
			continue
		}
		// The round waits only briefly for a failing disk, or for one that is not healthy in the log and is new to this
		// master.
		if (k.contacts[disk] == nil && !healthy) || k.Failing(disk) {
			k.doubtDisk(ctx, disk)
		}
		// A silent disk is asked, so that it can return, but the round does not wait for it.
		if !k.contact(disk).silent {
			k.round.expected[disk] = true
		}
		asked++
		k.requestReport(ctx, disk, held[disk])
	}
	if asked == 0 {
		k.requestScores(ctx)
		return
	}
	k.round.since = ctx.Now()
	k.askedAt[k.number%uint64(len(k.askedAt))] = ctx.Now()
	ctx.After(reportLinger.Get(ctx), lingerDue{k.number})
	ctx.After(scoresTimeout.Get(ctx), roundDue{k.number})
}

func (k *Keeper) requestReport(ctx *runtime.Context, disk string, volumes []uint64) {
	if volumes == nil {
		volumes = []uint64{0} // no volume has this id: only the capacity is wanted
	}
	ctx.Request(runtime.DiskActor(ctx.Runtime(), disk),
		&messages.ReportVolumes{Header: k.header(k.round.number), Volumes: volumes})
}

// askDoubted asks the skipped disks whose node has come into doubt during the round, and reports whether there are any.
// Otherwise the volumes of a dead node would be replaced on its other disks.
func (k *Keeper) askDoubted(ctx *runtime.Context) (asked bool) {
	for _, disk := range k.Disks {
		if k.round.skipped[disk] && k.nodeInDoubt(disk) {
			delete(k.round.skipped, disk)
			k.round.expected[disk] = true
			asked = true
			k.requestReport(ctx, disk, nil)
		}
	}
	if asked {
		ctx.After(reportLinger.Get(ctx), lingerDue{k.number})
		ctx.After(scoresTimeout.Get(ctx), roundDue{k.number})
	}
	return asked
}

// reportedRecently reports whether a disk was reported within the last reportValidTicks ticks.
func (k *Keeper) reportedRecently(ctx *runtime.Context, disk string) bool {
	s := k.Space[disk]
	return s != nil && ctx.Now().Sub(s.At) < reportValidTicks*k.cfg.ReconcileTick
}

func (k *Keeper) onReport(ctx *runtime.Context, m *messages.ReportVolumesReply) {
	if m.Error != nil {
		ctx.Log().Warn("a disk did not report", "disk", m.Disk, "error", m.Error.Message)
		k.doubtDisk(ctx, m.Disk)
		return
	}
	k.responded(ctx, m.Disk, m.Header.GetRequest())
	// A new master may not have the worker's regular report yet. An existing entry stays, because it counts granted
	// bytes.
	if m.Capacity != nil && k.Space[m.Disk] == nil {
		k.Space[m.Disk] = &placement.Space{Report: m.Capacity, At: ctx.Now()}
	}
	// The reply counts only while its round collects: after the catalog has answered, and before the scores are
	// requested.
	if k.round == nil || k.round.reports == nil || k.round.collected != nil || m.Header.GetRequest() != k.round.number {
		return
	}
	reports := make(map[uint64]*messages.VolumeReport, len(m.Volumes))
	for _, r := range m.Volumes {
		reports[r.Volume] = r
	}
	k.round.reports[m.Disk] = reports
	k.round.answered[messages.NodeOf(m.Disk)] = true
	delete(k.round.expected, m.Disk)
	if len(k.round.expected) == 0 {
		k.requestScores(ctx)
	}
}

// requestScores ends the collection of reports, and passes them to the placement actor.
func (k *Keeper) requestScores(ctx *runtime.Context) {
	r := k.round
	// collected is already set if this call repeats a request for scores that got no reply.
	if r.collected == nil && k.askDoubted(ctx) {
		return
	}
	r.collected = &messages.VolumeRound{Status: r.status, Reached: make(map[string]*messages.DiskView, len(k.Disks))}
	for disk := range k.Reporters() {
		if s := cmp.Or(k.Space[disk], &placement.Space{}); r.reports[disk] != nil || r.skipped[disk] {
			r.collected.Reached[disk] = &messages.DiskView{Report: s.Report, GrantedBytes: s.Granted}
		}
	}
	ctx.Request(ctx.Runtime().Local(messages.PlacementPath),
		&messages.ScoreDisks{Request: r.number, Round: r.collected})
	ctx.After(scoresTimeout.Get(ctx), roundDue{r.number})
}

// finishRound compares the reports with the catalog and carries out the actions that follow.
func (k *Keeper) finishRound(ctx *runtime.Context, scores *messages.ScoreDisksReply) {
	r := k.round
	if r == nil || r.number != scores.Request || r.collected == nil {
		return
	}
	k.round = nil
	k.Scores = scores.Disks
	disks := make([]rules.Disk, len(k.Disks))
	for i, disk := range k.Disks {
		disks[i].Disk = placement.DiskOf(disk, k.DiskRows[i], scores.Disks[disk], k.Cluster)
		disks[i].Reports = r.reports[disk]
		disks[i].CutFrom = k.Cuts[messages.NodeOf(disk)]
		if !disks[i].Reached { // an unreadable disk is closed, and will not answer
			disks[i].State = max(disks[i].State, k.DiskRows[i].ReadState(disk))
		}
	}
	placement.AssignGroups(len(disks), func(i int) *placement.Disk { return &disks[i].Disk })
	k.expireUses(ctx, r)
	entries := k.entries(ctx)
	k.firstPlan = cmp.Or(k.firstPlan, ctx.Now())
	usable, actions, short := rules.Plan(rules.Input{
		Rows: r.rows, Disks: disks, Fresh: k.fresh, Opening: k.opening(ctx, r), PerTier: k.cfg.PerTier,
		ReplicationFactor: int(k.Cluster.GetReplicationFactor()), Tiers: k.Cluster.GetTiers(),
		Pending: k.pendingVolumes(ctx, r, false), PendingLarge: k.pendingVolumes(ctx, r, true),
		Demand: k.measureLoad(ctx, r, entries), DemandUnknown: ctx.Now().Sub(k.firstPlan) < demandHold.Get(ctx),
		Entries: entries, Closing: k.closing, Single: license.SingleCopyTiers(k.Cluster),
		Workers: license.CountWorkers(k.Rows), Ranking: placement.RankingOf(scores.Rankings),
		JobNeedsRoom: slices.ContainsFunc(r.status.GetJobs(), rules.NeedsRoom), Owed: k.owed,
		SingleHost: k.Cluster.GetSingleHost(),
	})
	before := k.lastRound
	k.short = len(short) > 0
	k.lastRound = r
	k.Newest = r.collected
	// The plan may rest on reports from before a step began, so a volume with a step gets no grants.
	usable = slices.DeleteFunc(usable, func(u rules.Usable) bool { return k.steps[u.Volume] != nil })
	k.host.SetUsable(usable, short)
	for i := range actions {
		k.act(ctx, &actions[i])
	}
	k.reclaim(ctx, r, before)
	k.sealIdle(ctx, r, usable)
	k.reportLag(ctx, r)
	k.host.RoundEnded(ctx)
	if k.anotherRound {
		k.anotherRound = false
		k.Reconcile(ctx)
	}
}

// opening returns the volumes that are being opened, or were opened after this round had its reports. The reports do
// not show these as writable, and the plan must not take that for a failure.
func (k *Keeper) opening(ctx *runtime.Context, r *round) map[uint64]bool {
	out := make(map[uint64]bool)
	for volume, step := range k.steps {
		if step.action.Kind != rules.Seal && k.withinTimeout(ctx, step.since) {
			out[volume] = true
		}
	}
	for volume, e := range k.finished {
		if e.round == r.number && e.kind != rules.Seal {
			out[volume] = true
		}
	}
	return out
}

// creation is a volume that is being created, or was created after the current round had read the catalog.
type creation struct {
	since    time.Time
	replicas []string
	large    bool
	widest   bool
	archive  bool
	scheme   model.Scheme
	volume   uint64 // its id; 0: it is not created yet
	round    uint64 // number of the round in which it was created
}

// pendingVolumes returns the members of each volume that is being created, or was created after this round had read the
// catalog.
func (k *Keeper) pendingVolumes(ctx *runtime.Context, r *round, large bool) map[rules.Class][][]string {
	out := make(map[rules.Class][][]string)
	for _, tier := range model.Tiers {
		creating := k.creating[tier]
		for _, number := range slices.Sorted(maps.Keys(creating)) {
			v := creating[number]
			seen := slices.ContainsFunc(r.rows, func(row *messages.VolumeRow) bool { return row.Id == v.volume })
			// A created volume stops being pending when a round has its row, or has read the catalog after its
			// creation. If such a round lacks the row, the volume is no longer open.
			if (v.volume != 0 && (seen || v.round != r.number)) || !k.withinTimeout(ctx, v.since) {
				delete(creating, number)
				continue
			}
			if v.large == large {
				class := rules.Class{Tier: tier, Scheme: v.scheme, Widest: v.widest, Archive: v.archive}
				out[class] = append(out[class], v.replicas)
			}
		}
	}
	return out
}

// replicaKey identifies a copy.
type replicaKey struct {
	volume uint64
	disk   string
}
