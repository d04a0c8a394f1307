package coordinator

import (
	"tiercel/cluster/roster"
	"tiercel/messages"
)

// announcedTimes is how many announcements in a row repeat the same change, in case one is lost.
const announcedTimes = 3

// enroll updates the roster from the workers' rows.
func (c *Coordinator) enroll() {
	for i, node := range c.Nodes {
		switch row := c.Rows[i]; {
		case row.State == messages.WorkerState_LEFT:
			c.roster.Drop(node)
		case !c.roster.Knows(node, max(row.ChangedAt, row.RegisteredAt)):
			c.roster.Put(roster.PeerOf(node, row))
		}
	}
}
