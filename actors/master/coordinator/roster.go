package coordinator

import (
	"tiercel/cluster/roster"
	"tiercel/messages"
)

const (
	// announcedTimes is how many announcements in a row repeat the same change, in case one is lost.
	announcedTimes = 3
	// maxAnnouncedPeers bounds the changes in one announcement, which goes to every node twice a second. If there are
	// more, nodes ask other members for them.
	maxAnnouncedPeers = 200
)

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
