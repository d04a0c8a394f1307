package volumes

import (
	"slices"
	"time"

	"tiercel/actors/master/propose"
	"tiercel/actors/runtime"
	rules "tiercel/cluster/volumes"
	"tiercel/messages"
)

// step is one volume being opened or sealed.
type step struct {
	action  rules.Action
	since   time.Time // of its newest progress
	waiting []string  // members that have not answered
	primary bool      // opening: the followers are open, and the primary has its order
	fenced  []*messages.FenceVolumeReply
	logging bool // sealing: the command was proposed

	followers []string // sealing: those that are fenced after the primary
}

// stepRequest marks the request number of a step's orders, whose other bits are the volume. Rounds use their number.
const stepRequest = 1 << 63

type stepDue struct{ volume uint64 }

// act starts an action, unless a step for the same volume is in progress.
func (k *Keeper) act(ctx *runtime.Context, a *rules.Action) {
	switch a.Kind {
	case rules.Create:
		k.create(ctx, a)
		return
	case rules.Readmit:
		if slices.ContainsFunc(a.Replicas, func(disk string) bool { return k.last.skipped[disk] }) {
			k.again = true // the next round asks them
			return
		}
		m := &messages.ReadmitWorkers{}
		for _, disk := range a.Replicas {
			m.Nodes = append(m.Nodes, messages.NodeOf(disk))
		}
		ctx.Send(ctx.Runtime().Local(messages.MembershipPath), m)
		return
	}
	if k.finished[a.Volume].round == k.number {
		return // this round saw the volume as it was before that step
	}
	if s := k.steps[a.Volume]; s != nil {
		if k.underWay(ctx, s.since) {
			return
		}
		delete(k.steps, a.Volume)
	}
	if a.Planned && !a.Urgent && k.postpone(a) {
		return
	}
	s := &step{action: *a, since: ctx.Now()}
	k.steps[a.Volume] = s
	switch a.Kind {
	case rules.Open:
		delete(k.fresh, a.Volume)
		k.open(ctx, s)
	case rules.Reopen:
		k.reopen(ctx, a)
	case rules.Seal:
		k.seal(ctx, s)
	}
}

func (k *Keeper) create(ctx *runtime.Context, a *rules.Action) {
	tier := a.Tier
	if k.creating[tier] == nil {
		k.creating[tier] = make(map[uint64]*creation)
	}
	number := ctx.Rand()
	v := &creation{
		since: ctx.Now(), replicas: a.Replicas, large: a.Large, widest: a.Widest, archive: a.Archive, scheme: a.Scheme,
	}
	k.creating[tier][number] = v
	cmd := &messages.CreateVolume{
		Tier: uint32(tier), Members: a.Replicas, Decision: a.Cause, Large: a.Large, Erasure: uint32(a.Scheme),
		Widest: a.Widest, Archive: a.Archive, SharesHosts: a.SharesHosts,
	}
	k.host.Propose(ctx, &messages.Command{Kind: &messages.Command_CreateVolume{CreateVolume: cmd}},
		func(ctx *runtime.Context, o *messages.CommitOutcome) {
			if !propose.TookEffect(ctx, "create volume", o) {
				delete(k.creating[tier], number)
				return
			}
			v.volume, v.round = o.Result.Id, k.number
			k.fresh[o.Result.Id] = true
			k.Reconcile(ctx)
		})
}

// open orders the followers to open the volume, then the primary, which needs them as soon as it takes writes.
func (k *Keeper) open(ctx *runtime.Context, s *step) {
	s.waiting = slices.Clone(s.action.Replicas[1:])
	for _, disk := range s.waiting {
		k.openOn(ctx, s, disk)
	}
	if len(s.waiting) == 0 {
		k.openPrimary(ctx, s)
	}
	ctx.After(openTimeout.Get(ctx), stepDue{s.action.Volume})
}

func (k *Keeper) openPrimary(ctx *runtime.Context, s *step) {
	s.primary, s.waiting, s.since = true, s.action.Replicas[:1], ctx.Now()
	k.openOn(ctx, s, s.action.Replicas[0])
}

func (k *Keeper) openOn(ctx *runtime.Context, s *step, disk string) {
	a := &s.action
	m := &messages.OpenVolume{
		Header: k.header(stepRequest | a.Volume), Volume: a.Volume, Tier: uint32(a.Tier), Generation: a.Generation,
		Start: a.Start, Members: a.Replicas, Erasure: uint32(a.Scheme),
	}
	m.ReplicaGen = k.replicaGens[replicaKey{a.Volume, disk}]
	ctx.Request(runtime.DiskActor(ctx.Runtime(), disk), m)
}

func (k *Keeper) reopen(ctx *runtime.Context, a *rules.Action) {
	volume := a.Volume
	cmd := &messages.ReopenVolume{Volume: volume, Generation: a.Generation, RecoveredEnd: a.Recovered}
	k.host.Propose(ctx, &messages.Command{Kind: &messages.Command_ReopenVolume{ReopenVolume: cmd}},
		func(ctx *runtime.Context, o *messages.CommitOutcome) {
			// If a member has no file, the next round may create one at this generation.
			k.fresh[volume] = !o.Dropped && o.Result.GetCode() == ""
			k.finishLoggedStep(ctx, volume, o)
		})
}

func (k *Keeper) onVolumeOpened(ctx *runtime.Context, m *messages.OpenVolumeReply) {
	s := k.steps[m.Volume]
	if s == nil || s.action.Kind != rules.Open || s.action.Generation != m.Generation && m.Error == nil {
		return
	}
	if m.Error != nil {
		ctx.Log().Error("a volume could not be opened", "volume", m.Volume, "disk", m.Disk, "code", m.Error.Code,
			"error", m.Error.Message)
		k.suspect(ctx, m.Disk, "", "it could not open a volume")
		k.opened(ctx, m.Volume) // the next round sees which members have opened it
		return
	}
	s.waiting = slices.DeleteFunc(slices.Clone(s.waiting), func(n string) bool { return n == m.Disk })
	switch {
	case len(s.waiting) > 0:
	case !s.primary:
		k.openPrimary(ctx, s)
	default:
		k.opened(ctx, m.Volume)
	}
}

func (k *Keeper) opened(ctx *runtime.Context, volume uint64) {
	k.end(volume)
	k.Reconcile(ctx)
}

// seal fences the reachable members. If there are none, it logs the seal immediately.
func (k *Keeper) seal(ctx *runtime.Context, s *step) {
	a := &s.action
	ctx.Log().Info("a volume is being sealed", "volume", a.Volume, "cause", a.Cause)
	k.host.Withdraw(a.Volume)
	s.waiting = slices.Clone(a.Reachable)
	if len(s.waiting) == 0 {
		k.logSeal(ctx, s)
		return
	}
	first := s.waiting
	if a.Planned { // a primary would take a fenced follower for a failed one
		first, s.followers = s.waiting[:1], s.waiting[1:]
	}
	k.fence(ctx, a, first)
	ctx.After(fenceTimeout.Get(ctx), stepDue{a.Volume})
}

// fenceFollowers continues a planned seal after the primary has stopped or timed out.
func (k *Keeper) fenceFollowers(ctx *runtime.Context, s *step) {
	if len(s.followers) > 0 {
		k.fence(ctx, &s.action, s.followers)
		s.followers, s.since = nil, ctx.Now()
	}
}

func (k *Keeper) fence(ctx *runtime.Context, a *rules.Action, disks []string) {
	for _, disk := range disks {
		ctx.Request(runtime.DiskActor(ctx.Runtime(), disk), &messages.FenceVolume{
			Header: k.header(stepRequest | a.Volume), Volume: a.Volume, Generation: a.Generation,
		})
	}
}

func (k *Keeper) onFenced(ctx *runtime.Context, m *messages.FenceVolumeReply) {
	s := k.steps[m.Volume]
	if s == nil || s.action.Kind != rules.Seal || s.action.Generation != m.Generation || s.logging {
		return
	}
	if m.Error != nil {
		ctx.Log().Error("a copy could not be fenced", "volume", m.Volume, "disk", m.Disk, "error", m.Error.Message)
	} else if !slices.ContainsFunc(s.fenced, func(f *messages.FenceVolumeReply) bool { return f.Disk == m.Disk }) {
		s.fenced = append(s.fenced, m)
	}
	k.fenceFollowers(ctx, s)
	s.waiting = slices.DeleteFunc(slices.Clone(s.waiting), func(n string) bool { return n == m.Disk })
	if len(s.waiting) == 0 {
		k.logSeal(ctx, s)
	}
}

// onStepDue continues without the members that did not answer, or gives the step up.
func (k *Keeper) onStepDue(ctx *runtime.Context, m stepDue) {
	s := k.steps[m.volume]
	if s == nil || s.logging || len(s.waiting) == 0 {
		return
	}
	age := ctx.Now().Sub(s.since) - k.slack(ctx, s.waiting...)
	enough := len(s.fenced) >= s.action.Scheme.Data()
	switch {
	case s.action.Kind == rules.Open && age >= openTimeout.Get(ctx):
		for _, disk := range s.waiting {
			k.suspect(ctx, disk, "", "it did not open a volume in time")
		}
		k.opened(ctx, m.volume)
	case s.action.Kind == rules.Seal && (enough && age >= fenceTimeout.Get(ctx) || age >= fenceGiveUp.Get(ctx)):
		if !enough {
			delete(k.steps, m.volume) // the next round tries again with the members that answer then
			k.Reconcile(ctx)
			return
		}
		k.logSeal(ctx, s)
	case len(s.followers) > 0 && age >= fenceTimeout.Get(ctx):
		k.fenceFollowers(ctx, s)
		fallthrough
	default:
		ctx.After(fenceTimeout.Get(ctx)/4, stepDue{m.volume})
	}
}

// logSeal proposes the seal with the members that were fenced.
func (k *Keeper) logSeal(ctx *runtime.Context, s *step) {
	s.logging = true
	seal := rules.SealCommand(&s.action, s.fenced)
	k.host.Propose(ctx, &messages.Command{Kind: &messages.Command_SealVolume{SealVolume: seal}},
		func(ctx *runtime.Context, o *messages.CommitOutcome) {
			k.finishLoggedStep(ctx, seal.Volume, o)
		})
}

func (k *Keeper) onVolumeStopped(ctx *runtime.Context, m *messages.VolumeStopped) {
	k.host.Withdraw(m.Volume)
	if s := k.steps[m.Volume]; s != nil {
		k.fenceFollowers(ctx, s) // now, so that all members compute their digests at the same time
	}
	if s := k.steps[m.Volume]; s != nil && s.action.Kind == rules.Seal || slices.Contains(k.sealed, m.Volume) {
		return // expected: a primary whose follower was fenced first takes that for a failure
	}
	k.suspect(ctx, m.Suspect, m.Disk, m.Cause)
	k.Reconcile(ctx)
}

// rememberedSeals is how many seals are remembered, for the reports of their members that come late.
const rememberedSeals = 256

// end ends a step. It records the step for the current round, whose reports may predate it.
func (k *Keeper) end(volume uint64) {
	step := k.steps[volume]
	delete(k.steps, volume)
	if step != nil && step.action.Kind == rules.Seal {
		k.sealed = append(k.sealed[max(0, len(k.sealed)+1-rememberedSeals):], volume)
	}
	if k.round != nil && step != nil {
		k.finished[volume] = ended{round: k.round.number, kind: step.action.Kind}
	}
}

// finishLoggedStep ends a step that was logged. If the command took effect, another round starts immediately. If it was
// rejected, an immediate retry would change nothing.
func (k *Keeper) finishLoggedStep(ctx *runtime.Context, volume uint64, o *messages.CommitOutcome) {
	k.end(volume)
	if propose.TookEffect(ctx, "change volume", o) {
		k.Reconcile(ctx)
	}
}
