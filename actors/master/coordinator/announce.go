package coordinator

import (
	"cmp"
	"math"
	"slices"
	"time"

	"github.com/asynkron/protoactor-go/actor"

	"tiercel/actors/runtime"
	"tiercel/cluster/model"
	"tiercel/cluster/network"
	"tiercel/cluster/warning"
	"tiercel/cluster/workers"
	"tiercel/messages"
)

// The master sends an announcement (messages.MasterReady) to every node once per MasterInterval, and whenever its
// readiness changes. It tells the node who is master and whether that can serve. It also spreads what every node needs
// to know of the cluster: the settings, the capacity, the faults, and the recent changes of the roster, which has the
// addresses of all nodes.

// silentFor is how long a worker may miss its reports, which are due every second, before it counts as silent.
const silentFor = 5 * time.Second

// updateReady decides whether this master can serve, and announces a change immediately.
//
// A master is ready if it can answer every write, even if the answer is an error. So a master that is ready may also
// have a reason, which says why some writes fail. Reads and deletes must work in a cluster that takes no writes.
func (c *Coordinator) updateReady(ctx *runtime.Context) {
	allFull := c.AllFull()
	ready, reason := c.readiness(ctx, allFull)
	switch {
	case allFull:
		reason = c.withPins("every disk is full " + c.FullUpTo() +
			", but reads and deletes still work; delete files or add space")
	case ready && c.metadata.full:
		reason = "the data directories of the voters have no room for metadata, but reads and deletes still work; " +
			"free space on their file systems, or delete files"
	case ready && reason == "":
		reason = c.whyWritesFail()
	}
	if ready == c.ready && reason == c.reason {
		return
	}

	// The commands of clients arrive from now on, and are charged against the room for metadata. Housekeeping measures
	// that room, but usually has not run yet.
	if ready && !c.ready {
		c.measureMetadata(ctx.Now())
	}
	c.ready = ready
	c.reason = reason
	c.announce(ctx)
}

// readiness reports whether this master can serve. reason says what it is waiting for, which for a master that is ready
// can only be the volume of a tier.
func (c *Coordinator) readiness(ctx *runtime.Context, allFull bool) (ready bool, reason string) {
	// Until the catalog has the start of this master, it may lack entries of earlier masters.
	if c.Cluster.GetTerm() != c.cfg.Term || c.Cluster.GetMaster() != string(ctx.Runtime().Node()) {
		return false, "the master's start is not in the log yet"
	}
	if allFull {
		return true, "" // no volume may ever open, and the deletes that would make room need a ready master
	}

	// Each tier needs a usable volume, or a shortage of disks that explains why it cannot have one. Just after the
	// start, a shortage may only mean that workers are still opening their disks, so it does not count yet.
	shortageMayPass := c.disksOpening && ctx.Now().Sub(c.startedAt) < disksTimeout
	for _, tier := range model.Tiers {
		awaitsVolume := len(c.usable[tier]) == 0 && (c.short[tier] == "" || shortageMayPass)
		if !awaitsVolume {
			continue
		}
		reason = "no volume of the " + tier.Name() + " tier is open yet"
		// Only a master that is not ready yet waits for this. Later, a tier may lack a volume for a moment while one is
		// replaced, and that must not stop the reads and the writes of other tiers.
		if !c.ready {
			return false, reason
		}
	}
	return true, reason
}

// whyWritesFail returns why a tier takes no writes, for lack of disks or else of space. It returns "" if all do.
func (c *Coordinator) whyWritesFail() string {
	for _, tier := range model.Tiers {
		if len(c.usable[tier]) == 0 && c.short[tier] != "" {
			return c.short[tier]
		}
	}
	if tier := c.fullTier(); tier.Valid() {
		return c.whyFull(tier)
	}
	return ""
}

// onAnnounceDue sends the periodic announcement.
func (c *Coordinator) onAnnounceDue(ctx *runtime.Context) {
	ctx.After(c.cfg.MasterInterval, announceDue{})

	// Only periodic announcements advance this window, so a change is repeated for several intervals.
	copy(c.announcedRosters[:], c.announcedRosters[1:])
	c.announcedRosters[len(c.announcedRosters)-1] = c.roster.Newest()

	c.updateNetworkStatus(ctx)
	c.announce(ctx)
}

// updateNetworkStatus derives from the nodes' reports which pairs of nodes are cut, meaning that they cannot exchange
// messages, and which links are slow.
func (c *Coordinator) updateNetworkStatus(ctx *runtime.Context) {
	hadCuts := c.networkStatus.GetCut() > 0
	c.networkStatus, c.Cuts = c.network.Evaluate(string(ctx.Runtime().Node()), c.Nodes, c.Rows, ctx.Now())
	c.networkStatus = network.WithSlowLinks(c.networkStatus, c.Scores, c.Nodes, c.Rows)

	// Repair needs the cuts to check whether a host may go into maintenance. It keeps the last status that it got, so
	// it gets one more when the cuts have healed. A status without problems is nil, and is sent as an empty message.
	if hadCuts || c.networkStatus.GetCut() > 0 {
		ctx.Send(ctx.Runtime().Local(messages.RepairPath), cmp.Or(c.networkStatus, &messages.NetworkStatus{}))
	}
}

// announce sends the announcement to the member actor of every node, this one first.
func (c *Coordinator) announce(ctx *runtime.Context) {
	rosterAfter := c.announcedRosters[0] // the changes up to here have been announced announcedTimes times
	m := c.announcement(ctx, rosterAfter, maxAnnouncedPeers.Get(ctx))

	// If there were too many changes of the roster, nodes fetch them from each other. That works only if some node has
	// them, so the master's own always gets all of them.
	forOwnNode := m
	omitsChanges := m.RosterAfter != rosterAfter
	if omitsChanges {
		forOwnNode = c.announcement(ctx, rosterAfter, math.MaxInt)
	}
	ctx.Request(ctx.Runtime().Local(messages.MemberPath), forOwnNode)

	encoded, err := ctx.Encode(m) // once, instead of for each node
	if err != nil {
		ctx.Log().Error("the master's announcement cannot be sent", "error", err)
		return
	}
	for _, peer := range c.roster.All() {
		if peer.Node != m.Node {
			ctx.Request(ctx.Runtime().Peer(model.NodeID(peer.Node), messages.MemberPath), encoded)
		}
	}
}

// onMasterQuery sends the announcement to the member actor of a node that asks for it. query.Roster is the newest
// change of the roster that the node has.
func (c *Coordinator) onMasterQuery(ctx *runtime.Context, query *messages.MasterReady) {
	from := ctx.Sender()
	if from == nil {
		return
	}
	maxPeers := maxAnnouncedPeers.Get(ctx)
	if from.Address == ctx.Self().Address {
		maxPeers = math.MaxInt // as in announce
	}
	ctx.Request(actor.NewPID(from.Address, messages.MemberPath), c.announcement(ctx, query.Roster, maxPeers))
}

// announcement returns the announcement for a node that has all changes of the roster up to the log index rosterAfter.
// It includes the later changes, or none if there are more than maxPeers.
func (c *Coordinator) announcement(ctx *runtime.Context, rosterAfter uint64, maxPeers int) *messages.MasterReady {
	m := &messages.MasterReady{
		Node: string(ctx.Runtime().Node()), EpochGeneration: c.Cluster.GetGeneration(), EpochTerm: c.cfg.Term,
		Ready: c.ready, Reason: c.reason, Cluster: c.Cluster, Address: ctx.Runtime().Address(),
		Incarnation: ctx.Runtime().Incarnation(), Space: c.space, Network: c.networkStatus,
		Capacity: c.capacity(ctx), Roster: c.roster.Newest(), MasterMs: c.masterMs(ctx),
	}
	m.Silent, m.SilentWorkers = c.silentWorkers(ctx.Now())
	// Faults has the nodes, disks and voters that do not work now. Unlike Silent, it includes the nodes that have not
	// yet reported to a new master.
	m.Faults = c.Faults(c.voters, c.standby.GetStalledVoters(), ctx.Now().Add(-silentFor))

	// The message promises that Peers has every change between RosterAfter and Roster. If those are too many, the range
	// is made empty. The node then sees that it lacks the changes before it, and asks another node for them.
	peers, completeUpTo := c.roster.After(rosterAfter, maxPeers)
	if completeUpTo < m.Roster {
		m.RosterAfter = m.Roster
	} else {
		m.RosterAfter = rosterAfter
		m.Peers = peers
	}
	return m
}

// silentWorkers returns the ids of the first workers that have not reported for silentFor, and the number of all of
// them. This shows that a worker is gone long before its missed heartbeats change its state in the catalog.
func (c *Coordinator) silentWorkers(now time.Time) (first []string, count uint32) {
	// A new master has no reports at first. To call those workers silent would make reads from them fail early.
	if now.Sub(c.startedAt) < silentFor {
		return nil, 0
	}
	var unexpected, inMaintenance []string
	for i, node := range c.Nodes {
		report := c.Space[node] // of its data directory, which has the id of the node
		hasReported := report != nil && now.Sub(report.At) < silentFor
		switch {
		case c.Rows[i].State == messages.WorkerState_LEFT || hasReported:
		case c.Cluster.InMaintenance(node, c.Rows[i]):
			inMaintenance = append(inMaintenance, node)
		default:
			unexpected = append(unexpected, node)
		}
	}
	// The list is cut off, and an unexpected silence matters more to an operator.
	silent := slices.Concat(unexpected, inMaintenance)
	return silent[:min(len(silent), workers.MaxNamed)], uint32(len(silent))
}

// unreportedWarning names the healthy workers that a new master has not heard from. It covers the time in which
// silentWorkers returns nothing, so that the status does not look healthy while a worker is gone.
func (c *Coordinator) unreportedWarning(ctx *runtime.Context) []*messages.Warning {
	if ctx.Now().Sub(c.startedAt) >= silentFor {
		return nil
	}
	var nodes []string
	for i, node := range c.Nodes {
		isOwnNode := node == string(ctx.Runtime().Node())
		if c.Rows[i].State == messages.WorkerState_HEALTHY && c.Space[node] == nil && !isOwnNode {
			nodes = append(nodes, node)
		}
	}
	if len(nodes) == 0 {
		return nil
	}
	return warning.WorkersUnreported.Each("the new master has not heard from " +
		warning.NamedOf(nodes[:min(len(nodes), workers.MaxNamed)], len(nodes)) + " yet; check again in a few seconds")
}

// capacity returns the sums over the disks of all workers. The coordinator's warnings travel in the first sum, because
// the announcement has no field for them.
func (c *Coordinator) capacity(ctx *runtime.Context) []*messages.CapacityReport {
	sums := c.Capacity()
	if len(sums) > 0 {
		warning.AddTo(sums[0], warning.ClockWrong.Each(c.wrongClocks...))
		warning.AddTo(sums[0], c.unreportedWarning(ctx))
		warning.AddTo(sums[0], c.TokenFileWarnings())
		warning.AddTo(sums[0], c.ScrubWarnings(ctx.Now()))
	}
	return sums
}
