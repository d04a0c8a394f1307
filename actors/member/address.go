package member

import (
	"fmt"
	"slices"
	"time"

	"tiercel/actors/runtime"
	"tiercel/cluster/bootstrap"
	"tiercel/cluster/model"
	"tiercel/cluster/warning"
	"tiercel/messages"
	"tiercel/store/datadir"
)

// addressCheck finds out whether another cluster expects one of its nodes at this node's address. That happens when a
// node without --join starts on an empty directory, and creates a second cluster.
//
// A request for another node starts the check. The caller's roster must list a node at this address, and its cluster
// must not have removed that node. The state of this node's own cluster then decides whether it stops or warns.
type addressCheck struct {
	caller    string // its address
	cluster   string // of the caller
	node      string // that the caller expects here
	confirmed time.Time
}

const (
	// addressRequest numbers the requests of the check. Requests for the roster have odd numbers.
	addressRequest = 2
	// callerTimeout is how long the caller may wait for its master. If it has none, its roster counts.
	callerTimeout = time.Second
	recheckAfter  = time.Minute
	// warnFor is how long the warning outlasts the last confirmation.
	warnFor = 5 * time.Minute
)

// checkAddress greets the latest node that has sent a request for another node to this address.
func (m *Member) checkAddress(ctx *runtime.Context) {
	if c := &m.addressCheck; !c.confirmed.IsZero() {
		switch since := ctx.Now().Sub(c.confirmed); {
		case since < recheckAfter:
			return
		case since > warnFor:
			c.confirmed = time.Time{}
			m.cfg.Warn(nil)
		}
	}
	// The runtime drops a request that names another node, and remembers its sender. With a port that the system has
	// chosen, such a request is a coincidence and shows no mistake.
	if caller := ctx.TakeMisdirected(); caller != "" && !m.cfg.RandomPort {
		g := m.newGreeting(ctx)
		g.Header.Request = addressRequest
		// Request the roster from its beginning. This node's position is an index of another cluster's log.
		g.Roster = 0
		ctx.Request(ctx.Runtime().PeerAt(caller, messages.MemberPath), g)
	}
}

// onCallerRoster asks a caller of another cluster about the node that its roster has at this address.
func (m *Member) onCallerRoster(ctx *runtime.Context, r *messages.GreetReply) {
	// Boot echoes the greeting, so another value means a reply to an earlier process. A caller of this node's own
	// cluster only has an outdated address, which is no conflict.
	if r.Boot != m.cfg.Boot || !m.fromOtherCluster(r) {
		return
	}
	for _, p := range slices.Backward(r.Peers) { // newest first
		if p.Address == ctx.Runtime().Address() {
			m.addressCheck.caller = r.Address
			m.addressCheck.cluster = r.ClusterId
			m.addressCheck.node = p.Node
			ctx.Request(ctx.Runtime().PeerAt(r.Address, messages.GatewayPath), &messages.ListWorkers{
				Header: &messages.Header{Request: addressRequest, BudgetMs: callerTimeout.Milliseconds()}, Node: p.Node,
			})
			return
		}
	}
}

// onExpectedWorker ends the check if the expected node was removed, which the rosters of running nodes do not show. Any
// other error, such as a timeout because the caller has no master, leaves the roster as the evidence. The check then
// continues with the status of this node's own cluster, without volume rows (onOwnStatus).
func (m *Member) onExpectedWorker(ctx *runtime.Context, r *messages.ListWorkersReply) {
	left := func(w *messages.WorkerInfo) bool { return w.Row.GetState() == messages.WorkerState_LEFT }
	if r.Error.GetCode() == string(model.CodeNotFound) || slices.ContainsFunc(r.Workers, left) {
		m.addressCheck.node = ""
	}
	if m.addressCheck.node != "" {
		ctx.Request(ctx.Runtime().Local(messages.GatewayPath), &messages.ClusterStatus{
			Header: &messages.Header{Request: addressRequest}, Select: &messages.VolumeSelection{},
		})
	}
}

// onOwnStatus warns of the conflict, or stops a node that created its cluster by mistake. The stop is recorded in
// node.yaml, so that the node does not serve for a moment after each restart.
func (m *Member) onOwnStatus(ctx *runtime.Context, s *messages.ClusterStatusReply) {
	c := &m.addressCheck
	id := m.cfg.Identity()
	address := ctx.Runtime().Address()
	if c.node == "" || s.Error != nil || s.Cluster == nil {
		return // the next misdirected request starts the check again
	}
	// Only a node that is alone in a cluster that it has created itself, and that is new or has no files, counts as a
	// mistake. Otherwise any caller could stop an established cluster.
	self := bootstrap.Node{
		Joins: len(m.cfg.Join) > 0, Generation: id.Generation, Workers: len(s.Workers),
		HasData: slices.ContainsFunc(s.Totals, func(t *messages.TenantRow) bool { return t.Files+t.UsedBytes > 0 }),
		Starts:  id.Incarnation, Uptime: ctx.Now().Sub(m.roundStartedAt),
	}
	conflict := fmt.Sprintf("another cluster (%s, with a node at %s) expects its node %s at this address, %s",
		c.cluster, c.caller, c.node, address)
	c.node = ""
	c.confirmed = ctx.Now()
	if !self.ByMistake() {
		ctx.Log().Warn("this node's address is in use in another cluster", "reason", conflict)
		m.cfg.Warn(warning.AddressConflict.Newf("%s: %s. The two clusters share no files. If this node runs on the "+
			"wrong data directory, copy out its files and restart it on the right one. Otherwise remove that worker "+
			"from the other cluster, or give this node another --rpc", id.NodeID, conflict))
		return
	}
	// onStaleNoted halts the node after the write.
	update := m.cfg.UpdateNode
	ctx.Offload(func() any {
		err := update(func(n *datadir.NodeFile) { n.RefusedAddress = address })
		return &staleNoted{createdByMistakeError(conflict), err}
	})
}

func createdByMistakeError(conflict string) error {
	return model.Errorf(model.CodeConflict, "start", "%s. This node started on an empty data directory without "+
		"--join, and created a second cluster. Mount its disk or correct --data-dir. If the disk is lost, start on an "+
		"empty directory with --join. To use this directory, or copy out files that were written to it, start with "+
		"another --rpc and --http", conflict)
}
