package sim

import "time"

// failNow is a message that makes the receiving actor panic. To its supervisor this looks like a bug in the actor.
type failNow struct{}

// Fail makes the actor at path panic on its next turn. Nothing happens when the
// node is down or has no such actor.
func (n *Node) Fail(path string) {
	if n.proc != nil {
		n.proc.system.Root.Send(n.proc.Local(path), failNow{})
	}
}

// Stall keeps the actor at path from handling messages for d, as a blocking call would. It ends with the process.
func (n *Node) Stall(path string, d time.Duration) {
	if p := n.proc; p != nil {
		if p.stalledUntil == nil {
			p.stalledUntil = make(map[string]time.Duration)
		}
		p.stalledUntil[path] = max(p.stalledUntil[path], n.world.now+d)
		n.world.record(p, path, "stall", "", nil)
	}
}

// Actors returns the paths of the running actors in byte order, or nil while the node is down.
func (n *Node) Actors() (paths []string) {
	if n.proc != nil {
		for _, a := range n.proc.Tree().Describe() {
			paths = append(paths, a.Path)
		}
	}
	return paths
}
