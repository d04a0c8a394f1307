package coordinator

import (
	"slices"

	"tiercel/cluster/model"
	"tiercel/cluster/placement"
	"tiercel/messages"
)

// fileOf returns the file of an item that may be one of several parts.
func fileOf(session uint64, item *messages.BeginItem) (placement.File, bool) {
	if part := item.Part; part != nil {
		return placement.File{Tenant: item.Tenant, Bucket: part.Bucket, Upload: part.Name}, true
	}
	return placement.File{Session: session, Write: item.Write}, item.LargeFrom != "" && session != 0 && item.Write != 0
}

// atHome returns the volumes on the disk that has the earlier parts of an item's file, if the item gets only one copy.
// It returns open if that disk has no volume with room, or if the item has failed before.
func (c *Coordinator) atHome(session uint64, item *messages.BeginItem, open []placement.Open) []placement.Open {
	if len(item.Avoid) > 0 || len(open) == 0 {
		return open
	}
	home := item.Home
	if file, inParts := fileOf(session, item); inParts {
		home = c.homes.Of(file)
	}
	replicated := func(o placement.Open) bool { return len(c.grants[o.Volume].replicas) > 1 }
	if home == "" || slices.ContainsFunc(open, replicated) {
		return open
	}
	elsewhere := func(o placement.Open) bool {
		return o.Reserve || !slices.Equal(c.grants[o.Volume].replicas, []string{home})
	}
	if there := slices.DeleteFunc(slices.Clone(open), elsewhere); len(there) > 0 {
		return there
	}
	// The parts of a multipart upload may enter through several nodes, whose routes lead to different disks.
	if there := slices.DeleteFunc(c.fitting(item, model.Replicated, false), elsewhere); len(there) > 0 {
		return there
	}
	return open
}

// noteHome records where an item with one copy went.
func (c *Coordinator) noteHome(session uint64, item *messages.BeginItem, replicas []string) {
	if file, inParts := fileOf(session, item); inParts && len(replicas) == 1 {
		c.homes.Set(file, replicas[0])
	}
}
