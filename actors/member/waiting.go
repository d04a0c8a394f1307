package member

import (
	"fmt"
	"slices"
	"time"

	"tiercel/actors/runtime"
	"tiercel/cluster/model"
)

// admission is how long this node has waited to be admitted to a cluster, and when it logs the next warning about that.
type admission struct {
	since, warnAt time.Time
	clusterSeen   bool      // a node that belongs to a cluster has answered
	denied        time.Time // when the cluster's licence first refused this node
}

// warnAfter is the time before the first warning. The time doubles with each one.
const warnAfter = 5 * time.Second

// warnWaiting announces what this node waits for, and logs it at growing intervals.
func (m *Member) warnWaiting(ctx *runtime.Context, now time.Time) {
	w, reason := &m.admission, m.waitsFor(ctx.Runtime().Address())
	if m.cfg.Announced != nil {
		m.cfg.Announced(false, reason)
	}
	if w.since.IsZero() {
		w.since, w.warnAt = now, now.Add(warnAfter)
	}
	if now.Before(w.warnAt) {
		return
	}
	waited := now.Sub(w.since).Round(time.Second)
	w.warnAt = now.Add(waited)
	ctx.Log().Warn("this node waits to be admitted to a cluster", "reason", reason, "waited", waited)
}

// waitsFor returns why this node is in no cluster yet, and what to do.
func (m *Member) waitsFor(own string) string {
	const runInit = "if this is a new cluster, run 'tiercel init' once, when all nodes of --join run"
	if m.admission.clusterSeen {
		return "this node waits to join its cluster: other nodes answer, but the master does not. " +
			"Check that there is a master, and that it can connect to " + own
	}
	if len(m.answered) > 0 {
		return "this node waits for a cluster, and so do all nodes that have answered; " + runInit
	}
	if len(m.greeted) == 0 {
		return "this node waits for a cluster, and --join names no other node; " + runInit
	}
	reason := fmt.Sprintf("this node waits for a cluster, and no node answers. "+
		"Check that nodes run at %v, and that they can connect to %s", m.greeted, own)
	if slices.Contains(m.cfg.Join, own) {
		reason += "; " + runInit
	}
	return reason
}

// licenseTimeout is how long a master may need after its start to install its --license.
const licenseTimeout = 10 * time.Second

// awaitsLicense reports whether a refusal may pass by itself. The nodes of one --join list have the same --license, and
// a single node that grows into a cluster answers them a moment before it has installed that.
func (m *Member) awaitsLicense(ctx *runtime.Context, refusal error) bool {
	listed := slices.Contains(m.cfg.Join, ctx.Runtime().Address())
	if model.CodeOf(refusal) != model.CodeLicenseDenied || m.phase != joining || m.cfg.License == nil || !listed {
		return false
	}
	if m.admission.denied.IsZero() {
		m.admission.denied = ctx.Now()
	}
	return ctx.Now().Sub(m.admission.denied) < licenseTimeout
}
