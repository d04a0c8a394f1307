package volumes

import (
	"maps"
	"slices"

	"tiercel/actors/runtime"
	"tiercel/cluster/model"
	"tiercel/messages"
)

// reportLag sends to actors/master/repair and actors/master/membership how far followers are behind, by tier and disk.
func (k *Keeper) reportLag(ctx *runtime.Context, r *round) {
	m := &messages.DescribeReplicationReply{Header: &messages.Header{}}
	for _, t := range model.Tiers {
		m.Tiers = append(m.Tiers, &messages.TierReplication{Tier: uint32(t), Followers: lagOf(r, uint32(t))})
	}
	ctx.Send(ctx.Runtime().Local(messages.RepairPath), m)
	ctx.Send(ctx.Runtime().Local(messages.MembershipPath), m)
}

// lagOf sums up the lag of each follower, as reported by the primaries of a tier.
func lagOf(r *round, tier uint32) []*messages.FollowerLag {
	sums := make(map[string]*messages.FollowerLag)
	for _, row := range r.rows {
		if row.Tier != tier || len(row.Members) == 0 {
			continue
		}
		for _, f := range r.reports[row.Members[0].Disk][row.Id].GetFollowers() {
			if sums[f.Disk] == nil {
				sums[f.Disk] = &messages.FollowerLag{Disk: f.Disk}
			}
			sums[f.Disk].LagBytes += f.LagBytes
			sums[f.Disk].LagMs = max(sums[f.Disk].LagMs, f.LagMs)
		}
	}
	var out []*messages.FollowerLag
	for _, disk := range slices.Sorted(maps.Keys(sums)) {
		out = append(out, sums[disk])
	}
	return out
}
