package coordinator

import (
	"maps"
	"slices"
	"time"

	"tiercel/actors/master/coordinator/volumes"
	"tiercel/actors/runtime"
	"tiercel/cluster/model"
	"tiercel/cluster/placement"
	rules "tiercel/cluster/volumes"
	"tiercel/messages"
)

// A grant tells a write to which volume it may send its content. If there is none, the code of the error tells the
// sender what to do. After CodeUnavailable it asks again, so that is also how a write waits: the coordinator keeps no
// queue for volumes. CodeInsufficientReplicas and CodeClusterFull report a lack of workers or of space. A gateway also
// retries the former until the write's deadline, and the latter while space is being freed. Its client then gets that
// error instead of a timeout.
//
// An item is one write of a Begin message. It comes from a gateway, or from the master itself if the gateway session is
// 0. Reserved marks the writes that may use the reserve of a disk because they free space, such as those of compaction.
// ForJob marks those of a tier move or a rewrite, which must leave room for clients. LargeFrom is set only for a large
// write, to the node through which its content enters.

// usableVolume is what a grant needs to know of a volume that takes writes.
type usableVolume struct {
	generation         uint64 // the volume generation, which the commit of the write must name
	scheme             model.Scheme
	replicas           []string // the disks of its members, the primary first
	replacementPending bool     // a volume with more copies will soon replace it
	headroom           bool     // clients may fill its disks beyond the usual limit, because another disk has failed
	widest             bool     // it takes only moved records that would survive fewer losses in any other volume
	archive            bool     // it takes only the archive of the catalog
}

func (v usableVolume) primaryNode() string { return messages.NodeOf(v.replicas[0]) }

// volumeSearch is the result of the search for the volumes that an item may use.
type volumeSearch struct {
	open []placement.Open // the volumes from which to choose
	// If open is empty, full says that there are suitable volumes but their disks have no room. unsafe says that the
	// item is moved by a job, and would survive fewer losses than now in any open volume.
	full, unsafe bool
	// homeWithoutVolume is the disk that has the other parts of the item's file, if it has no volume for the item.
	homeWithoutVolume string
}

// grant chooses a volume for an item, and charges it with the item's bytes. Otherwise the result has an error. batches
// has the volumes that earlier items of the same request have received.
func (c *Coordinator) grant(
	ctx *runtime.Context, session uint64, item *messages.BeginItem, batches batchVolumes,
) *messages.BeginGrant {
	now := ctx.Now()
	search := c.searchVolumes(session, item)
	i, found := c.choose(now, search.open, item, batches[batchOf(session, item)])
	if !found {
		return refused(item, c.whyNoVolume(ctx, now, item, search))
	}
	chosen := search.open[i]
	if err := c.checkAdmission(now, item); err != nil {
		return refused(item, err)
	}
	if err := c.awaitBetterVolume(ctx, now, item, chosen.Volume, search.homeWithoutVolume); err != nil {
		return refused(item, err)
	}

	// The write counts immediately, so that the next item sees its load and its bytes, which no report shows yet.
	tier := model.Tier(item.Tier)
	v := c.usableByID[chosen.Volume]
	if v.widest {
		c.keepWidest(ctx, item) // such a volume is sealed when nothing has asked for it for a while
	}
	c.volumes.Granted(ctx, &volumes.Write{
		Volume: chosen.Volume, Replicas: v.replicas, Bytes: v.scheme.MemberBytes(item.Bytes),
		Pool:     rules.Pool{Class: rules.Class{Tier: tier, Scheme: v.scheme}, Large: chosen.Large},
		Internal: session == 0 || item.Reserved || item.ForJob, Entry: item.LargeFrom,
	})
	c.chargeGrant(tier, chosen.Volume, item.Bytes)
	c.noteRoomFor(item)
	c.noteHome(session, item, v.replicas)
	if item.Batch != 0 {
		batches[batchOf(session, item)] = chosen.Volume
	}
	return &messages.BeginGrant{
		Item: item.Item, Volume: chosen.Volume, Generation: v.generation, Primary: v.replicas[0], Members: v.replicas,
		Erasure: uint32(v.scheme),
	}
}

func refused(item *messages.BeginItem, err error) *messages.BeginGrant {
	return &messages.BeginGrant{Item: item.Item, Error: messages.FromError(err)}
}

// tryAgain returns the error after which the sender repeats its request.
func tryAgain(format string, args ...any) error {
	return model.Errorf(model.CodeUnavailable, "begin", format, args...)
}

// searchVolumes returns the volumes that have room for an item and suit it best.
func (c *Coordinator) searchVolumes(session uint64, item *messages.BeginItem) (s volumeSearch) {
	s.open, s.full = c.candidates(item)
	// The parts of a file with one copy stay on one disk, so that the loss of a disk takes only its share of the files.
	s.open, s.homeWithoutVolume = c.atHome(session, item, s.open)
	// Keeps is what the content survives now, if a job moves it. The move must not lower that. This filter comes last,
	// because it overrides the preferences above if no preferred volume is safe enough.
	if item.Keeps != nil && len(s.open) > 0 {
		s.open, s.full = c.safeFor(item, s.open)
		s.unsafe = len(s.open) == 0 && !s.full
	}
	return s
}

// checkAdmission rejects an item whose commit could not succeed now, before its content is sent in vain.
func (c *Coordinator) checkAdmission(now time.Time, item *messages.BeginItem) error {
	hasStandby := c.standby.GetStanding()
	standbyIsOffline := hasStandby && !c.standby.GetInContact()
	if model.Tier(item.Tier) == model.TierCritical && standbyIsOffline {
		return model.Errorf(model.CodeInsufficientReplicas, "begin",
			"the standby is out of contact, and tier 1 is not acknowledged without it; "+
				"start it, or remove it from the cluster")
	}
	// Reserved writes must continue, because they are what frees the space.
	if c.metadata.full && !item.Reserved {
		const text = "the disks of the voters or of tier 1 have no room for more metadata; delete files or add space"
		return c.noRoom(c.withPins(text), c.spaceMayBeFreed(item, now))
	}
	return nil
}

// largeVolumeOpening is the text of the error with which an item waits for a volume of its route.
const largeVolumeOpening = "a volume for large writes is being opened"

// awaitBetterVolume returns an error if an item should wait, because a better volume than the chosen one is about to
// open. Each wait has a timeout, after which the item takes the chosen volume.
//
// The checks have effects: they start those timeouts, and ask the keeper for the better volume. A later check runs only
// if the item has passed the earlier ones.
func (c *Coordinator) awaitBetterVolume(
	ctx *runtime.Context, now time.Time, item *messages.BeginItem, chosen uint64, homeWithoutVolume string,
) error {
	tier := model.Tier(item.Tier)
	// The chosen volume lacks a copy that a new volume will soon have. All tiers wait while a new worker opens its
	// first disks. Only tier 1 also waits until that volume is open.
	if c.awaitDisks(now, tier, chosen) || (tier == model.TierCritical && c.awaitCopies(now, chosen)) {
		return tryAgain("a volume with more copies is being opened")
	}
	if c.awaitArchive(ctx, item) {
		return tryAgain("a volume for the archive of the catalog is being opened")
	}

	if c.awaitCodedVolume(ctx, item) {
		return tryAgain(largeVolumeOpening)
	}
	// A large write that is stored as replicas, also as a fallback from coding, should not delay the small writes in an
	// ordinary volume.
	isLargeReplicated := item.LargeFrom != "" && !c.usableByID[chosen].scheme.Coded()
	if isLargeReplicated && c.requestRoute(ctx, item, model.Replicated) {
		return tryAgain(largeVolumeOpening)
	}
	if c.awaitHome(ctx, item, homeWithoutVolume) {
		return tryAgain(largeVolumeOpening)
	}

	if c.awaitWidest(ctx, item, chosen) {
		return tryAgain("a coded volume that survives enough losses is being opened")
	}
	return nil
}

// awaitCodedVolume asks for a coded volume if an item should be erasure-coded, and reports whether it should wait for
// that. Coded volumes exist only while writes keep asking for them.
func (c *Coordinator) awaitCodedVolume(ctx *runtime.Context, item *messages.BeginItem) bool {
	return item.Erasure != 0 && c.requestRoute(ctx, item, model.Scheme(item.Erasure))
}

// whyNoVolume returns the error for an item that no open volume can take. The causes that will pass in a moment are
// checked before the lasting ones that they resemble, so that a write does not fail needlessly.
func (c *Coordinator) whyNoVolume(
	ctx *runtime.Context, now time.Time, item *messages.BeginItem, search volumeSearch,
) error {
	if c.awaitCodedVolume(ctx, item) {
		return tryAgain(largeVolumeOpening)
	}
	tier := model.Tier(item.Tier)
	switch {
	case search.unsafe:
		// The job waits while a widest volume is opened, which may also use full and slow disks.
		return c.requestWidest(ctx, item)
	case c.disksOpening && !search.full:
		return tryAgain("a worker is still opening its disks")
	case search.full && item.ForJob:
		// The remaining space is kept for clients. The job shows this error while it waits.
		return c.noRoomForJob()
	case search.full && !item.Reserved && c.OthersHaveRoom(tier, ctx.Now()):
		// Only the disks of the open volumes are full, and not the cluster. A round moves the volumes. A reserved write
		// does not wait for that, and gets cluster_full below. For compaction that ends one move, whereas a wait that
		// times out skips the rest of its volume.
		c.volumes.Reconcile(ctx)
		return tryAgain("each open volume of tier %d has a replica on a full disk; others are being opened elsewhere",
			item.Tier)
	case search.full || c.AllFull():
		return c.noRoom(c.whyFull(tier), c.spaceMayBeFreed(item, now))
	case c.AllFailing() != "": // no disk takes writes; the text names a failing one and its error
		return model.Errorf(model.CodeInsufficientReplicas, "begin",
			"no disk takes new content; that of %s", c.AllFailing())
	// The gateway retries this error like the one below. It differs only at the write's deadline: the client then gets
	// this reason instead of a timeout. Tier 1 is the only tier that needs more than one disk by default.
	case c.short[tier] != "" && tier == model.TierCritical:
		return model.Errorf(model.CodeInsufficientReplicas, "begin", "%s", c.short[tier])
	}
	return tryAgain("no volume of tier %d takes writes at the moment; one is being opened", item.Tier)
}

// onExplainPlacement finds the volume that a write would get, without charging it. The placement actor, which has the
// scores, completes the answer and sends it to the operator.
func (c *Coordinator) onExplainPlacement(ctx *runtime.Context, m *messages.ExplainPlacement) {
	explain := &messages.ExplainScores{
		Header: messages.ReplyHeader(m.Header), Request: m, Round: c.withBusy(c.volumes.Newest),
	}
	for _, o := range c.usable[model.Tier(m.Tier)] {
		explain.Usable = append(explain.Usable, o.Volume)
	}
	slices.Sort(explain.Usable)

	// The volume may depend on the node through which the write enters. That is taken to be the one that asks.
	entry := ""
	for i, row := range c.Rows {
		if row.State != messages.WorkerState_LEFT && row.Address == ctx.Sender().GetAddress() {
			entry = c.Nodes[i]
		}
	}
	item := &messages.BeginItem{Tier: m.Tier, Bytes: m.Bytes}
	if m.Bytes > placement.LargeWriteBytes {
		item.LargeFrom = entry
	} else {
		item.SmallFrom = entry
	}
	open, _ := c.candidates(item)
	i, found := c.chooseAtEntry(open, item)
	if !found {
		c.weigh(open, item)
		i, found = placement.Choose(open, nil)
	}
	if found {
		explain.Chosen = c.usableByID[open[i].Volume].replicas
	}
	ctx.Forward(ctx.Runtime().Local(messages.PlacementPath), explain)
}

// withBusy returns a copy of a round's reports that also says which disks are busy now. It returns nil for nil. The
// round itself has been sent to another actor, and so must not change.
func (c *Coordinator) withBusy(round *messages.VolumeRound) *messages.VolumeRound {
	if round == nil {
		return nil
	}
	reached := maps.Clone(round.Reached)
	for _, disk := range c.Disks {
		view := reached[disk]
		whyBusy := c.volumes.Traffic.WhyBusy(disk)
		if view != nil && whyBusy != "" {
			reached[disk] = &messages.DiskView{Report: view.Report, GrantedBytes: view.GrantedBytes, Busy: whyBusy}
		}
	}
	return &messages.VolumeRound{Status: round.Status, Reached: reached}
}

// SetUsable implements volumes.Host. It replaces the volumes that take writes with the result of a round.
func (c *Coordinator) SetUsable(usable []rules.Usable, short map[model.Tier]string) {
	c.short = short

	// Only the coordinator knows the bytes that were granted and are not committed yet, so they are carried over.
	outstanding := make(map[uint64]int64)
	for _, tier := range model.Tiers {
		for _, o := range c.usable[tier] {
			outstanding[o.Volume] = o.Outstanding
		}
	}

	clear(c.usable)
	clear(c.usableByID)
	clear(c.routes)
	clear(c.distant)
	for _, u := range usable {
		if primary := u.Replicas[0]; c.Scores[primary].GetLatencyMicros() >= distantPeers.Microseconds() {
			c.distant[messages.NodeOf(primary)] = true
		}
		for _, route := range u.Routes {
			c.routes[route] = append(c.routes[route], u.Volume)
			delete(c.unrouted, route)
		}
		c.usable[u.Tier] = append(c.usable[u.Tier], placement.Open{
			Volume: u.Volume, Outstanding: outstanding[u.Volume], End: int64(u.End), Reserve: u.Reserve, Large: u.Large,
			Deficit: u.Deficit,
		})
		c.usableByID[u.Volume] = usableVolume{
			generation: u.Generation, replicas: u.Replicas, replacementPending: u.ReplacementPending,
			headroom: u.Headroom, scheme: u.Scheme, widest: u.Widest, archive: u.Archive,
		}
	}
}

// Withdraw implements volumes.Host. It stops the grants of a volume that has failed or is about to be sealed. Its entry
// in usableByID stays until the next round, but grants find volumes only through usable.
func (c *Coordinator) Withdraw(volume uint64) {
	for _, tier := range model.Tiers {
		c.usable[tier] = slices.DeleteFunc(c.usable[tier], func(o placement.Open) bool { return o.Volume == volume })
	}
	for route, routed := range c.routes {
		c.routes[route] = slices.DeleteFunc(routed, func(v uint64) bool { return v == volume })
	}
}

// RoundEnded implements volumes.Host. It updates which workers the writes wait for, and whether this master can serve.
func (c *Coordinator) RoundEnded(ctx *runtime.Context) {
	c.findOpening(ctx)
	// Writes stop waiting for a new worker once a round has planned with it, or if it does not report in time. Reached
	// is keyed by disk, and a data directory has the id of its node.
	maps.DeleteFunc(c.joined, func(node string, joinedAt time.Time) bool {
		return c.volumes.Newest.Reached[node].GetReport() != nil || ctx.Now().Sub(joinedAt) >= copiesTimeout
	})
	c.updateReady(ctx)
}
