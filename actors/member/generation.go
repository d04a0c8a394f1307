package member

import (
	"tiercel/actors/runtime"
	"tiercel/messages"
	"tiercel/store/datadir"
)

// adopted is the result of recording a higher cluster generation in node.yaml.
type adopted struct {
	generation uint64
	holder     bool // this node has a log of the older generation
	err        error
}

// adoptIfNewer reports whether another node runs in a higher cluster generation than this one, and starts to record
// that generation. The caller must then ignore the message. A node with a log halts, because its log may have diverged
// from that of the new generation. A node that only stores volumes continues. fork is the id of the new generation.
func (m *Member) adoptIfNewer(ctx *runtime.Context, generation uint64, fork string) bool {
	if generation <= m.cfg.Identity().Generation {
		return false
	}
	// The write for this generation, or a higher one, is in flight. Messages stay ignored until it is durable.
	if m.adoptingGeneration >= generation {
		return true
	}
	m.adoptingGeneration = generation
	holds := m.cfg.HoldsLog
	update := m.cfg.UpdateNode
	ctx.Offload(func() any {
		holder, err := holds()
		if err == nil {
			err = update(func(n *datadir.NodeFile) {
				switch {
				case holder:
					// The node keeps its own generation, to which its log belongs. The record forbids the next start,
					// too.
					n.Supersede(generation, fork)
				// Offloaded writes run in any order, so one for a higher generation may have finished first.
				case generation > n.Generation:
					n.Generation = generation
					n.Fork = fork
				}
			})
		}
		return &adopted{generation: generation, holder: holder, err: err}
	})
	return true
}

func (m *Member) onAdopted(ctx *runtime.Context, a *adopted) {
	switch {
	case a.err != nil:
		ctx.Runtime().Halt(a.err)
	case a.holder:
		ctx.Runtime().Halt(m.cfg.Identity().SupersededError())
	default:
		m.adoptingGeneration = 0
		ctx.Log().Warn("the cluster was taken over by hand; this node continues in the new generation",
			"generation", a.generation)
		// The replies from the higher generation were ignored, so request them again.
		if m.phase != serving {
			m.greetAll(ctx)
		}
	}
}

// clusterOf returns the cluster id in a master's announcement, or "" if it has none.
func clusterOf(r *messages.MasterReady) string { return r.GetCluster().GetClusterId() }
