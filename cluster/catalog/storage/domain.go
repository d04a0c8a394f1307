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

// isSingleHost reports whether disks are the failure domain. Workers and disks that are only down still count, so that
// an outage never changes the answer.
//
// Several workers on one host do not qualify. That is usually a test in which --host was forgotten, and their disks are
// then directories on one device.
func (c *State) isSingleHost() bool {
	if !c.Since(model.Version02) || !c.ClusterRow.GetSettings().GetAcrossDisks() || c.presentWorkers() != 1 {
		return false
	}
	staying := 0
	for node, w := range c.WorkerByNode { // a sum: the order does not matter
		if w.State == messages.WorkerState_LEFT {
			continue
		}
		for _, d := range w.ContentDisks(node) {
			if d.State < messages.DiskState_DISK_REPLACED && !d.Draining {
				staying++
			}
		}
	}
	return staying > 1
}

// noteSharing updates VolumeRow.SharesHosts after a volume has got other members.
func (c *State) noteSharing(row *messages.VolumeRow) {
	row.SharesHosts = durability.DomainOf(c.ClusterRow, row) == durability.Disk && durability.Crowded(row, c.Locate)
}
