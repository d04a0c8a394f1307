package sim

// failNow is a message that makes the receiving actor panic. To its supervisor this looks like a bug in the actor.
type failNow struct{}

// Fail makes the actor at path panic on its next turn. Nothing happens when the
// node is down or has no such actor.
func (n *Node) Fail(path string) {
	if n.proc != nil {
		n.proc.system.Root.Send(n.proc.Local(path), failNow{})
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
