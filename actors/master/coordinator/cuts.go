package coordinator

import (
	"google.golang.org/protobuf/proto"

	"tiercel/cluster/model"
	"tiercel/messages"
)

// avoidCuts returns a request whose items also avoid the volumes whose primary is cut from the sender's address.
func (c *Coordinator) avoidCuts(m *messages.Begin, address string) *messages.Begin {
	if len(c.Cuts) == 0 {
		return m
	}
	for i, node := range c.Nodes {
		if c.Rows[i].Address != address || len(c.Cuts[node]) == 0 {
			continue
		}
		m = proto.CloneOf(m)
		for _, item := range m.Items {
			for _, o := range c.usable[model.Tier(item.Tier)] {
				if c.Cuts.Between(node, c.usableByID[o.Volume].primaryNode()) {
					item.Avoid = append(item.Avoid, o.Volume)
				}
			}
		}
	}
	return m
}
