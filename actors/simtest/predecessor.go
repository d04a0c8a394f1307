package simtest

import "tiercel/store/datadir"

// namePredecessor replaces the predecessor's id in node.yaml with the name by which the cluster knows that node.
func (h *host) namePredecessor() error {
	id := h.data.Dir.Identity().Predecessor
	for _, former := range h.story.hosts {
		if id != "" && former.fileID == id {
			return h.data.Dir.UpdateNode(func(n *datadir.NodeFile) { n.Predecessor = former.name })
		}
	}
	return nil
}
