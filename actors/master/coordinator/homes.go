package coordinator

import (
	"slices"

	"tiercel/actors/runtime"
	"tiercel/cluster/model"
	"tiercel/cluster/placement"
	rules "tiercel/cluster/volumes"
	"tiercel/messages"
)

// fileOf returns the file of an item, and whether the item may be one of several parts of it. That is true for the
// parts of a multipart upload, and for the large writes of gateways.
func fileOf(session uint64, item *messages.BeginItem) (placement.File, bool) {
	if part := item.Part; part != nil {
		return placement.File{Tenant: item.Tenant, Bucket: part.Bucket, Upload: part.Name}, true
	}
	return placement.File{Session: session, Write: item.Write}, item.LargeFrom != "" && session != 0 && item.Write != 0
}

// atHome returns the volumes on the disk that has the other parts of an item's file, if the item gets only one copy.
// It returns open if the item has failed before, or if that disk has no volume with room. In the latter case it also
// returns the disk.
func (c *Coordinator) atHome(
	session uint64, item *messages.BeginItem, open []placement.Open,
) (fit []placement.Open, withoutVolume string) {
	if len(item.Avoid) > 0 || len(open) == 0 {
		return open, ""
	}
	// Home is set for a record with one copy that a job moves: the disk on which it should stay.
	home := item.Home
	if file, inParts := fileOf(session, item); inParts {
		home = c.homes.Of(file)
	}
	replicated := func(o placement.Open) bool { return len(c.usableByID[o.Volume].replicas) > 1 }
	// A home matters only with one copy: a file that is spread over several disks is then lost with any of them.
	if home == "" || slices.ContainsFunc(open, replicated) {
		return open, ""
	}
	elsewhere := func(o placement.Open) bool {
		// A reserve volume takes writes only while the others of its tier cannot.
		return o.Reserve || !slices.Equal(c.usableByID[o.Volume].replicas, []string{home})
	}
	if there := slices.DeleteFunc(slices.Clone(open), elsewhere); len(there) > 0 {
		return there, ""
	}
	// The parts of a multipart upload may enter through several nodes, whose routes lead to different disks.
	if there := slices.DeleteFunc(c.fitting(item, model.Replicated, false), elsewhere); len(there) > 0 {
		return there, ""
	}
	return open, home
}

// smallestPart is the size below which a moved record is probably a whole file, and not worth a volume on its disk.
const smallestPart = 1 << 20

// awaitHome has a volume opened on a disk, which may be "", and reports whether an item should wait for it. The volume
// of the earlier parts may have become full, which is certain for a file that is larger than a volume.
func (c *Coordinator) awaitHome(ctx *runtime.Context, item *messages.BeginItem, disk string) bool {
	if disk == "" || (item.Home != "" && item.Bytes < smallestPart) {
		return false
	}
	return c.awaitRoute(ctx, item, rules.HomeRoute(model.Tier(item.Tier), disk))
}

// noteHome records where an item with one copy went.
func (c *Coordinator) noteHome(session uint64, item *messages.BeginItem, replicas []string) {
	if file, inParts := fileOf(session, item); inParts && len(replicas) == 1 {
		c.homes.Set(file, replicas[0])
	}
}
