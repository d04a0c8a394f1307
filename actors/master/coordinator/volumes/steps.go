package volumes

import (
	"slices"
	"time"

	"tiercel/actors/master/propose"
	"tiercel/actors/runtime"
	rules "tiercel/cluster/volumes"
	"tiercel/messages"
)

// This file carries out the actions of a round. A volume has at most one step at a time. A step that fails or times out
// is not undone: it ends, and the next round plans again from what the disks then report.
//
// To fence a copy is to mark it durably, so that it takes no more writes in its volume generation. The disk replies
// with the length and the digest of the copy, from which the seal takes the end of the volume.

// phase says what a step is waiting for. The transitions depend on the kind of action:
//
//	Open:    openingFollowers -> openingPrimary
//	Reopen:  committing
//	Seal:    fencing -> committing
//
// The first phase of an Open or a Seal is skipped if it has no disk to ask.
type phase uint8

const (
	openingFollowers phase = iota + 1
	openingPrimary
	fencing
	committing // the command is proposed, and replies of disks no longer count
)

// step is the progress of opening, reopening or sealing one volume.
type step struct {
	action rules.Action
	phase  phase
	since  time.Time // of its newest progress, from which all timeouts count
	// waiting has the disks that have not answered in this phase. It may share its array with other lists.
	waiting []string

	// Of a seal.
	fenced   []*messages.FenceVolumeReply // at most one for each disk
	deferred []string                     // the followers that are in waiting, but get their order after the primary
}

// noteReply stops waiting for a disk.
func (s *step) noteReply(disk string) {
	s.waiting = slices.DeleteFunc(slices.Clone(s.waiting), func(other string) bool { return other == disk })
}

// stepRequest is set in the request number of a step's orders, whose other bits are the volume id. A disk's Progress
// message names only request numbers, and this bit tells those of steps from those of rounds.
const stepRequest = 1 << 63

// byMaster is passed to suspect in place of a complaining disk, if this master has noticed the failure itself.
const byMaster = ""

// checksPerFenceTimeout sets how often a step is checked after its first timer. It also applies to an Open.
const checksPerFenceTimeout = 4

// stepDue is the timer message that checks a step for a timeout.
type stepDue struct{ volume uint64 }

// act starts an action of the round that has just ended.
func (k *Keeper) act(ctx *runtime.Context, a *rules.Action) {
	switch a.Kind {
	case rules.Create:
		k.create(ctx, a)
	case rules.Readmit:
		k.readmit(ctx, a)
	case rules.Open, rules.Reopen, rules.Seal:
		k.startStep(ctx, a)
	}
}

// create proposes a new volume. A later round finds it in the catalog, and opens it.
func (k *Keeper) create(ctx *runtime.Context, a *rules.Action) {
	// Until a round has read the volume from the catalog, this entry keeps the plans from creating another for the same
	// purpose. It has a random key, because the volume has no id yet.
	tier := a.Tier
	if k.creating[tier] == nil {
		k.creating[tier] = make(map[uint64]*creation)
	}
	key := ctx.Rand()
	pending := &creation{
		since: ctx.Now(), replicas: a.Replicas, large: a.Large, widest: a.Widest, archive: a.Archive, scheme: a.Scheme,
	}
	k.creating[tier][key] = pending

	cmd := &messages.CreateVolume{
		Tier: uint32(tier), Members: a.Replicas, Decision: a.Cause, Large: a.Large, Erasure: uint32(a.Scheme),
		Widest: a.Widest, Archive: a.Archive, SharesHosts: a.SharesHosts,
	}
	k.host.Propose(ctx, &messages.Command{Kind: &messages.Command_CreateVolume{CreateVolume: cmd}},
		func(ctx *runtime.Context, o *messages.CommitOutcome) {
			if !propose.TookEffect(ctx, "create volume", o) {
				delete(k.creating[tier], key)
				return
			}
			pending.volume = o.Result.Id
			pending.round = k.number    // this round may have read the catalog before; all later ones see the volume
			k.fresh[o.Result.Id] = true // its members have no files yet, which the plan must not take for a loss
			k.Reconcile(ctx)
		})
}

// readmit asks the membership actor to make returned workers healthy, because a tier cannot write without them.
func (k *Keeper) readmit(ctx *runtime.Context, a *rules.Action) {
	// A round skips disks that have reported recently, but such a worker may have stopped again since. Only an answer
	// in this round proves that it is back. Now that the shortage is known, the next round asks these disks.
	if slices.ContainsFunc(a.Replicas, func(disk string) bool { return k.lastRound.skipped[disk] }) {
		k.anotherRound = true
		return
	}
	m := &messages.ReadmitWorkers{}
	for _, disk := range a.Replicas {
		m.Nodes = append(m.Nodes, messages.NodeOf(disk))
	}
	ctx.Send(ctx.Runtime().Local(messages.MembershipPath), m)
}

// startStep begins to open, reopen or seal a volume. If it cannot do so now, a later round plans the action again.
func (k *Keeper) startStep(ctx *runtime.Context, a *rules.Action) {
	// A step of this volume has ended during the round, so the action may rest on a row or reports from before it.
	if k.finished[a.Volume].round == k.number {
		return
	}
	if previous := k.steps[a.Volume]; previous != nil {
		if k.withinTimeout(ctx, previous.since) {
			return // that step is still in progress
		}
		delete(k.steps, a.Volume) // its reply was lost
	}
	// A volume that works is sealed only after its writes in flight have finished, so that none is sent twice, and
	// after its followers have caught up. postpone also stops further grants. An urgent seal does not wait, because its
	// writes are faster on another volume.
	if a.Planned && !a.Urgent && k.postpone(a) {
		return
	}

	s := &step{action: *a, since: ctx.Now()}
	k.steps[a.Volume] = s
	switch a.Kind {
	case rules.Open:
		delete(k.fresh, a.Volume) // from now on, a member without a file may have lost it
		k.open(ctx, s)
	case rules.Reopen:
		k.reopen(ctx, s)
	case rules.Seal:
		k.seal(ctx, s)
	}
}

// open orders the followers to open the volume. The primary comes last, because it needs them for its first write.
func (k *Keeper) open(ctx *runtime.Context, s *step) {
	s.phase = openingFollowers
	s.waiting = slices.Clone(s.action.Replicas[1:])
	for _, disk := range s.waiting {
		k.sendOpen(ctx, s, disk)
	}
	if len(s.waiting) == 0 {
		k.openPrimary(ctx, s)
	}
	ctx.After(openTimeout.Get(ctx), stepDue{s.action.Volume})
}

func (k *Keeper) openPrimary(ctx *runtime.Context, s *step) {
	s.phase = openingPrimary
	s.waiting = s.action.Replicas[:1]
	s.since = ctx.Now()
	k.sendOpen(ctx, s, s.action.Replicas[0])
}

func (k *Keeper) sendOpen(ctx *runtime.Context, s *step, disk string) {
	a := &s.action
	ctx.Request(runtime.DiskActor(ctx.Runtime(), disk), &messages.OpenVolume{
		Header: k.header(stepRequest | a.Volume), Volume: a.Volume, Tier: uint32(a.Tier), Generation: a.Generation,
		Start: a.Start, Members: a.Replicas, Erasure: uint32(a.Scheme),
		ReplicaGen: k.replicaGens[replicaKey{a.Volume, disk}],
	})
}

func (k *Keeper) onVolumeOpened(ctx *runtime.Context, m *messages.OpenVolumeReply) {
	s := k.steps[m.Volume]
	if s == nil || s.action.Kind != rules.Open {
		return
	}
	// Any error ends the step, even a late one about an earlier generation. The next round plans again.
	if m.Error != nil {
		ctx.Log().Error("a volume could not be opened", "volume", m.Volume, "disk", m.Disk, "code", m.Error.Code,
			"error", m.Error.Message)
		k.suspect(ctx, m.Disk, byMaster, "it could not open a volume") // so that the replacement avoids the disk
		k.endOpen(ctx, m.Volume)
		return
	}
	if m.Generation != s.action.Generation {
		return // a late reply to an earlier step
	}

	s.noteReply(m.Disk)
	switch {
	case len(s.waiting) > 0:
	case s.phase == openingFollowers:
		k.openPrimary(ctx, s)
	default:
		k.endOpen(ctx, m.Volume)
	}
}

// endOpen ends an Open step, whether it has succeeded or not. The volume gets grants only when the reports of the next
// round show it as writable.
func (k *Keeper) endOpen(ctx *runtime.Context, volume uint64) {
	k.endStep(volume)
	k.Reconcile(ctx)
}

// reopen raises the volume generation in the catalog. A later round opens the volume in the new generation.
func (k *Keeper) reopen(ctx *runtime.Context, s *step) {
	s.phase = committing
	volume := s.action.Volume
	cmd := &messages.ReopenVolume{Volume: volume, Generation: s.action.Generation, RecoveredEnd: s.action.Recovered}
	k.host.Propose(ctx, &messages.Command{Kind: &messages.Command_ReopenVolume{ReopenVolume: cmd}},
		func(ctx *runtime.Context, o *messages.CommitOutcome) {
			// If the command has succeeded, the new generation has no records yet. So the next plan may open it even if
			// the member has no file.
			k.fresh[volume] = !o.Dropped && o.Result.GetCode() == ""
			k.endCommittedStep(ctx, volume, o)
		})
}

// seal stops the grants of a volume and fences its reachable members. If there are none, it proposes the seal
// immediately, and the volume ends at its last commit.
func (k *Keeper) seal(ctx *runtime.Context, s *step) {
	a := &s.action
	ctx.Log().Info("a volume is being sealed", "volume", a.Volume, "cause", a.Cause)
	k.host.Withdraw(a.Volume)

	s.phase = fencing
	s.waiting = slices.Clone(a.Reachable)
	if len(s.waiting) == 0 {
		k.commitSeal(ctx, s)
		return
	}
	if a.Planned {
		// The primary still works, and would take a follower that is fenced before it for a failed one.
		s.deferred = s.waiting[1:]
		k.sendFence(ctx, a, s.waiting[:1])
	} else {
		k.sendFence(ctx, a, s.waiting)
	}
	ctx.After(fenceTimeout.Get(ctx), stepDue{a.Volume})
}

// fenceDeferred continues a planned seal after its primary has stopped, answered or timed out. It does nothing if the
// step has no deferred followers.
func (k *Keeper) fenceDeferred(ctx *runtime.Context, s *step) {
	if len(s.deferred) > 0 {
		k.sendFence(ctx, &s.action, s.deferred)
		s.deferred = nil
		s.since = ctx.Now()
	}
}

func (k *Keeper) sendFence(ctx *runtime.Context, a *rules.Action, disks []string) {
	for _, disk := range disks {
		ctx.Request(runtime.DiskActor(ctx.Runtime(), disk), &messages.FenceVolume{
			Header: k.header(stepRequest | a.Volume), Volume: a.Volume, Generation: a.Generation,
		})
	}
}

func (k *Keeper) onFenced(ctx *runtime.Context, m *messages.FenceVolumeReply) {
	s := k.steps[m.Volume]
	if s == nil || s.phase != fencing || s.action.Generation != m.Generation {
		return
	}
	// A disk may also answer the order of an earlier attempt. It must count once, or a coded volume could be sealed at
	// a length that too few fragments reach.
	isDuplicate := slices.ContainsFunc(s.fenced, func(f *messages.FenceVolumeReply) bool { return f.Disk == m.Disk })
	if m.Error != nil {
		ctx.Log().Error("a copy could not be fenced", "volume", m.Volume, "disk", m.Disk, "error", m.Error.Message)
	} else if !isDuplicate {
		s.fenced = append(s.fenced, m)
	}

	// In a planned seal, the first answer is the primary's, and the followers get their orders now. An error is an
	// answer, too: the seal continues without that copy.
	k.fenceDeferred(ctx, s)
	s.noteReply(m.Disk)
	if len(s.waiting) == 0 {
		k.commitSeal(ctx, s)
	}
}

// commitSeal proposes the seal with the members that were fenced.
func (k *Keeper) commitSeal(ctx *runtime.Context, s *step) {
	s.phase = committing
	seal := rules.SealCommand(&s.action, s.fenced)
	k.host.Propose(ctx, &messages.Command{Kind: &messages.Command_SealVolume{SealVolume: seal}},
		func(ctx *runtime.Context, o *messages.CommitOutcome) {
			k.endCommittedStep(ctx, seal.Volume, o)
		})
}

// onStepDue handles the disks that do not answer. Progress moves a step's deadline, so it checks again until the step
// has ended.
func (k *Keeper) onStepDue(ctx *runtime.Context, m stepDue) {
	s := k.steps[m.volume]
	if s == nil || s.phase == committing || len(s.waiting) == 0 {
		return
	}
	// Slow round trips to these disks, and delays of this node itself, do not count against the disks.
	idle := ctx.Now().Sub(s.since) - k.slack(ctx, s.waiting...)

	var stoppedWaiting bool
	if s.phase == fencing {
		stoppedWaiting = k.checkFenceTimeout(ctx, s, idle)
	} else {
		stoppedWaiting = k.checkOpenTimeout(ctx, s, idle)
	}
	if !stoppedWaiting {
		ctx.After(fenceTimeout.Get(ctx)/checksPerFenceTimeout, stepDue{m.volume})
	}
}

// checkOpenTimeout ends an Open step that has made no progress for too long, and reports whether it did.
func (k *Keeper) checkOpenTimeout(ctx *runtime.Context, s *step, idle time.Duration) (stoppedWaiting bool) {
	if idle < openTimeout.Get(ctx) {
		return false
	}
	for _, disk := range s.waiting {
		k.suspect(ctx, disk, byMaster, "it did not open a volume in time")
	}
	k.endOpen(ctx, s.action.Volume)
	return true
}

// checkFenceTimeout commits or abandons a seal that has made no progress for too long, and reports whether it did.
func (k *Keeper) checkFenceTimeout(ctx *runtime.Context, s *step, idle time.Duration) (stoppedWaiting bool) {
	// One replica, or k fragments, show where the volume ends. With those, the seal soon leaves the other members
	// behind, and repair completes their copies. Without them it waits much longer, and then starts over.
	hasEnough := len(s.fenced) >= s.action.Scheme.Data()
	timedOut := (hasEnough && idle >= fenceTimeout.Get(ctx)) || idle >= fenceGiveUp.Get(ctx)
	switch {
	case timedOut && hasEnough:
		k.commitSeal(ctx, s)
	case timedOut:
		delete(k.steps, s.action.Volume) // not endStep, which would remember the volume as sealed
		k.Reconcile(ctx)
	case len(s.deferred) > 0 && idle >= fenceTimeout.Get(ctx):
		k.fenceDeferred(ctx, s) // the primary does not answer, but the followers may
	}
	return timedOut
}

// onVolumeStopped handles a member's notice that its copy takes no more appends, because of a failure or of a fence.
func (k *Keeper) onVolumeStopped(ctx *runtime.Context, m *messages.VolumeStopped) {
	k.host.Withdraw(m.Volume)

	// The primary stops before it has computed its digest for the reply. If the followers are fenced now, all members
	// compute theirs at the same time.
	s := k.steps[m.Volume]
	if s != nil {
		k.fenceDeferred(ctx, s)
	}

	// A primary whose follower was fenced first blames that follower. During or after a seal, that is no failure.
	isBeingSealed := s != nil && s.action.Kind == rules.Seal
	if isBeingSealed || slices.Contains(k.sealed, m.Volume) {
		return
	}
	// m.Disk has sent the notice, and blames m.Suspect. If that is empty, no disk is suspected.
	k.suspect(ctx, m.Suspect, m.Disk, m.Cause)
	k.Reconcile(ctx)
}

// rememberedSeals limits Keeper.sealed, by which late VolumeStopped messages are recognized.
const rememberedSeals = 256

// endStep ends the step of a volume, if it has one.
func (k *Keeper) endStep(volume uint64) {
	s := k.steps[volume]
	if s == nil {
		return
	}
	delete(k.steps, volume)
	if s.action.Kind == rules.Seal {
		forgotten := max(0, len(k.sealed)+1-rememberedSeals)
		k.sealed = append(k.sealed[forgotten:], volume)
	}
	// A round in progress may have read the row or the reports before the step. It must not act on this volume.
	if k.round != nil {
		k.finished[volume] = ended{round: k.round.number, kind: s.action.Kind}
	}
}

// endCommittedStep ends a step with the outcome of its command. Another round starts immediately only if the command
// took effect. After a rejection, it would propose the same command again in a tight loop.
func (k *Keeper) endCommittedStep(ctx *runtime.Context, volume uint64, o *messages.CommitOutcome) {
	k.endStep(volume)
	if propose.TookEffect(ctx, "change volume", o) {
		k.Reconcile(ctx)
	}
}
