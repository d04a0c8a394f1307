package sim

import (
	"slices"

	"github.com/asynkron/protoactor-go/actor"

	"tiercel/cluster/model"
)

// watch is a local actor's watch of a remote actor.
type watch struct{ watcher, watchee string }

// watchRemote registers a watch and sends it to the other node. If that node is unreachable, the watcher gets
// Terminated after the detection delay.
func (p *process) watchRemote(to string, watcher, watchee string) {
	entry := watch{watcher, watchee}
	if !slices.Contains(p.watches[to], entry) {
		p.watches[to] = append(p.watches[to], entry)
	}
	w := p.world
	other := w.at(to)
	// A cut in either direction counts, because the Terminated would have to come back.
	if other == nil || other.proc == nil || w.link(p.node.id, other.id).cut || w.link(other.id, p.node.id).cut {
		p.detectLoss(to)
		return
	}
	req := &actor.Watch{Watcher: actor.NewPID(p.Address(), watcher)}
	p.transmit(to, &frame{target: watchee, system: req, name: "actor.Watch"})
}

// forget drops a watch that was answered.
func (p *process) forget(to string, watcher, watchee string) {
	p.watches[to] = slices.DeleteFunc(p.watches[to], func(e watch) bool { return e == watch{watcher, watchee} })
}

// detectLoss ends, after a while, all watches of the node at an address that was lost.
func (p *process) detectLoss(of string) {
	p.push(p.world.draw(p.world.options.Detect), func() {
		ended := p.watches[of]
		delete(p.watches, of)
		for _, e := range ended {
			process, ok := p.system.ProcessRegistry.GetLocal(e.watcher)
			if !ok {
				continue
			}
			process.SendSystemMessage(p.system.NewLocalPID(e.watcher), &actor.Terminated{
				Who: actor.NewPID(of, e.watchee), Why: actor.TerminatedReason_AddressTerminated,
			})
		}
	})
}

// linkLost makes both nodes detect the lost connection.
func (w *World) linkLost(a, b model.NodeID) {
	for _, r := range [...]route{{a, b}, {b, a}} {
		if n, other := w.byID[r.from], w.byID[r.to]; n != nil && n.proc != nil && other != nil {
			n.proc.detectLoss(other.address)
		}
	}
}

// nodeLost breaks every link of a node that went down. Messages in flight to it are lost. Some of the messages that it
// sent still arrive.
func (w *World) nodeLost(gone *Node) {
	for _, n := range w.nodes {
		if n == gone {
			continue
		}
		w.link(n.id, gone.id).snap(0)
		// The argument is the time until which messages in flight still arrive.
		w.link(gone.id, n.id).snap(w.now + w.draw(w.options.Network))
		if n.proc != nil {
			n.proc.detectLoss(gone.address)
		}
	}
}
