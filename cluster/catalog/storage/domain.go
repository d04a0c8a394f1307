package storage

import (
	"tiercel/cluster/durability"
	"tiercel/cluster/model"
	"tiercel/messages"
)

// NoteSingleHost derives ClusterRow.SingleHost. It runs after every command, so that no command which changes workers,
// disks or settings has to remember it.
func (c *State) NoteSingleHost() {
	if single := c.isSingleHost(); single != c.ClusterRow.GetSingleHost() {
		row := c.NextCluster()
		row.SingleHost = single
		c.SetCluster(row)
	}
}

func (c *State) isSingleHost() bool {
	return c.Since(model.Version02) && durability.IsSingleHost(c.ClusterRow.GetSettings(), c.WorkerByNode)
}

// noteSharing updates VolumeRow.SharesHosts after a volume has got other members.
func (c *State) noteSharing(row *messages.VolumeRow) {
	row.SharesHosts = durability.DomainOf(c.ClusterRow, row) == durability.Disk && durability.Crowded(row, c.Locate)
}
