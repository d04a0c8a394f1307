package member

import (
	"fmt"
	"slices"
	"time"

	"tiercel/actors/runtime"
	"tiercel/cluster/model"
	"tiercel/messages"
)

// admission is how long this node has waited to be admitted to a cluster, and when it logs the next warning about that.
type admission struct {
	since, warnAt time.Time
	clusterSeen   bool      // a node that belongs to a cluster has answered
	denied        time.Time // when the cluster's licence first refused this node
	// clusterNodes are the peers known from the cluster's replies. Other peers have only greeted this node, and may
	// belong to another cluster.
	clusterNodes []string
	nextNode     int // index of the node that greetClusterNodes greets next
}

// recordClusterNodes records the sender of a reply and the peers in it, if the sender belongs to a cluster.
func (m *Member) recordClusterNodes(r *messages.GreetReply) {
	if m.phase == serving || r.ClusterId == "" {
		return
	}
	m.admission.clusterSeen = true
	record := func(node string) {
		if p := m.peers[node]; p != nil && !p.inCluster {
			p.inCluster = true
			m.admission.clusterNodes = append(m.admission.clusterNodes, node)
		}
	}
	record(r.Node)
	for _, p := range r.Peers {
		record(p.Node)
	}
}

// greetClusterNodes asks a few nodes, in turn, for the current master if admission is overdue. The nodes of --join and
// the master that they reported may be lost.
func (m *Member) greetClusterNodes(ctx *runtime.Context) {
	a := &m.admission
	if a.since.IsZero() || ctx.Now().Sub(a.since) < greetTimeout {
		return
	}
	for range min(greetsPerTick, len(a.clusterNodes)) {
		node := a.clusterNodes[a.nextNode%len(a.clusterNodes)]
		a.nextNode++
		// Address it by id: a node of another cluster may have its address now, and this node must not join that one.
		ctx.Request(ctx.Runtime().Peer(model.NodeID(node), messages.MemberPath), m.newGreeting(ctx))
	}
}

// warnAfter is the time before the first warning. The time doubles with each one.
const warnAfter = 5 * time.Second

// warnWaiting announces what this node waits for, and logs it at growing intervals.
func (m *Member) warnWaiting(ctx *runtime.Context, now time.Time) {
	w := &m.admission
	reason := m.waitsFor(ctx.Runtime().Address())
	if m.cfg.Announced != nil {
		m.cfg.Announced(false, reason)
	}
	if w.since.IsZero() {
		w.since = now
		w.warnAt = now.Add(warnAfter)
	}
	if now.Before(w.warnAt) {
		return
	}
	waited := now.Sub(w.since).Round(time.Second)
	// The next warning comes after as long again as this node has waited.
	w.warnAt = now.Add(waited)
	ctx.Log().Warn("this node waits to be admitted to a cluster", "reason", reason, "waited", waited)
}

// waitsFor returns why this node is in no cluster yet, and what to do.
func (m *Member) waitsFor(own string) string {
	const runInit = "if this is a new cluster, run 'tiercel cluster init' once, when all nodes of --join run"
	if m.admission.clusterSeen {
		return "this node waits to join its cluster: other nodes answer, but the master does not. " +
			"Check that there is a master, and that it can connect to " + own
	}
	if len(m.answered) > 0 {
		return "this node waits for a cluster, and so do all nodes that have answered; " + runInit
	}
	if len(m.contacts) == 0 {
		return "this node waits for a cluster, and --join names no other node; " + runInit
	}
	reason := fmt.Sprintf("this node waits for a cluster, and no node answers. "+
		"Check that nodes run at %v, and that they can connect to %s", m.contacts, own)
	// A node that finds itself in --join may be one of a new cluster. Any other was started to join an existing one,
	// and the advice could make its operator create a second cluster.
	if slices.Contains(m.cfg.Join, own) {
		reason += "; " + runInit + ". If the cluster exists and its CA was replaced, this node needs a join token"
	}
	return reason
}

// licenseTimeout is how long a master may need after its start to install its --license.
const licenseTimeout = 10 * time.Second

// awaitsLicense reports whether a refusal may pass by itself. The nodes of one --join list have the same --license, and
// a single node that grows into a cluster answers them a moment before it has installed that.
func (m *Member) awaitsLicense(ctx *runtime.Context, refusal error) bool {
	// Only a node with a licence that finds itself in its own --join list can expect that. For all others the refusal
	// is final.
	listed := slices.Contains(m.cfg.Join, ctx.Runtime().Address())
	if model.CodeOf(refusal) != model.CodeLicenseDenied || m.phase != joining || m.cfg.License == nil || !listed {
		return false
	}
	if m.admission.denied.IsZero() {
		m.admission.denied = ctx.Now()
	}
	return ctx.Now().Sub(m.admission.denied) < licenseTimeout
}
