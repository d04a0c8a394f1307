package volumes

import (
	"maps"
	"slices"
	"time"

	"tiercel/actors/runtime"
	"tiercel/cluster/model"
	"tiercel/cluster/placement"
	rules "tiercel/cluster/volumes"
)

// Write describes a grant.
type Write struct {
	Volume   uint64
	Pool     rules.Pool // of the volume
	Replicas []string
	Entry    string // the node that has the content; "" for a small write
	Bytes    uint64 // for each member
	Internal bool   // it is of a job, of compaction or of the archive
}

// flight is the load of the writes in flight to one volume.
type flight struct {
	pool     rules.Pool
	replicas []string
	writes   int
	bytes    int64
	local    int64 // the part of bytes that was on the primary's host already
}

// addLoad counts a granted write.
func (k *Keeper) addLoad(ctx *runtime.Context, now time.Time, w *Write) {
	f := k.flights[w.Volume]
	local := k.Traffic.Local(w.Entry, w.Replicas[0], int64(w.Bytes))
	k.flights[w.Volume] = flight{w.Pool, w.Replicas, f.writes + 1, f.bytes + int64(w.Bytes), f.local + local}
	k.Traffic.Add(w.Replicas, int64(w.Bytes), local)
	meter := k.meters[w.Pool]
	if meter == nil {
		meter = &rules.Meter{}
		k.meters[w.Pool] = meter
		k.pools = append(k.pools, w.Pool)
	}
	meter.Add(1, now)
	// The demand of clients has just risen, so that more disks should become primaries. That can change the plan only
	// if there are more disks than nodes.
	if !w.Internal && meter.Begin(now, demandHold.Get(ctx)) && len(k.Disks) > len(k.Nodes) {
		k.Reconcile(ctx)
	}
}

// removeLoad ends some writes to a volume. They count as of average size, so that no bytes are left after the last one.
func (k *Keeper) removeLoad(now time.Time, volume uint64, writes int) {
	f, found := k.flights[volume]
	if !found {
		return
	}
	bytes := f.bytes * int64(writes) / int64(f.writes)
	local := f.local * int64(writes) / int64(f.writes)
	k.Traffic.Add(f.replicas, -bytes, -local)
	// Such a write is acknowledged without its followers, which may still have to receive it.
	if f.pool.Tier == model.TierImportant && !f.pool.Scheme.Coded() {
		for _, follower := range f.replicas[1:] {
			k.Traffic.AddBacklog(follower, bytes)
		}
	}
	k.meters[f.pool].Add(-writes, now)
	k.flights[volume] = flight{f.pool, f.replicas, f.writes - writes, f.bytes - bytes, f.local - local}
	if f.writes == writes {
		delete(k.flights, volume)
	}
}

// measureLoad forgets the writes whose lease has expired, recounts the others for the present disks, and returns the
// demand as in rules.Input.
func (k *Keeper) measureLoad(
	ctx *runtime.Context, r *round, entries map[rules.Class][]string,
) map[rules.Pool]rules.Demand {
	now := ctx.Now()
	hold := demandHold.Get(ctx)
	k.Traffic = placement.NewTraffic(k.Disks, k.DiskRows)
	for _, volume := range slices.Sorted(maps.Keys(k.flights)) {
		f := k.flights[volume]
		k.Traffic.Add(f.replicas, f.bytes, f.local)
		// The entry in uses, the lease, expires when neither a grant nor a gateway's report renews it. The commits of
		// these writes are no longer expected.
		if _, leased := k.uses[volume]; !leased {
			k.removeLoad(now, volume, f.writes)
		}
	}
	k.Traffic.AddLags(lagOf(r, uint32(model.TierImportant)))
	demand := make(map[rules.Pool]rules.Demand)
	for _, pool := range k.pools {
		d := k.meters[pool].Demand(now, hold)
		for _, entry := range entries[pool.Class] {
			// Entries are the nodes through which large writes have entered recently. A route can last much longer than
			// its use.
			if pool.Large && now.Sub(k.routes[rules.Route{Class: pool.Class, Entry: entry}]) < hold {
				d.Entries = append(d.Entries, entry)
			}
		}
		demand[pool] = d
	}
	return demand
}
