package admin

import (
	"cmp"
	"strconv"
	"time"

	"tiercel/cluster/model"
	"tiercel/httpapi/api"
	"tiercel/httpapi/files"
	"tiercel/httpapi/request"
	"tiercel/messages"
)

// debtTimeout is how long the status waits for each optional part, such as the master's replication figures. It also
// limits releaseUnused.
const debtTimeout = time.Second

// learnDebt replaces the estimate from the catalog rows with the master's figures, if they arrive in time. It also
// adds what the cluster survives, which depends on them.
func learnDebt(c *request.Call, a *api.ClusterStatus, r *messages.ClusterStatusReply) {
	// Only the master has the figures. Without one the estimate stays, and asking would only delay the status.
	if a.Replication == nil || r.Unchecked || a.State == "no_master" {
		return
	}
	ctx := c.Within(debtTimeout)
	reply, err := request.Ask[*messages.DescribeReplicationReply](ctx, c.Env.Gateway, &messages.DescribeReplication{})
	if err != nil {
		AddSurvival(a, r, nil)
		return
	}
	AddSurvival(a, r, reply)
	d := &api.StatusReplication{
		DebtBytes: noDebt(), OldestDebtSeconds: new(float64), PendingOperations: int64(reply.PendingOperations),
	}
	for _, t := range reply.Tiers {
		d.DebtBytes[strconv.Itoa(int(t.Tier))] = int64(t.DebtBytes)
		*d.OldestDebtSeconds = max(*d.OldestDebtSeconds, t.OldestDebtSeconds)
	}
	a.Replication = d
}

func noDebt() map[string]int64 { return map[string]int64{"1": 0, "2": 0, "3": 0} }

// debtOfTotals estimates the redundancy debt from the catalog: copies that are missing or not verified.
func debtOfTotals(r *messages.ClusterStatusReply) *api.StatusReplication {
	d := &api.StatusReplication{DebtBytes: noDebt(), PendingOperations: r.VolumeTotals.GetUnverifiedCopies()}
	for _, c := range r.VolumeTotals.GetClasses() {
		wanted := copiesOf(r.Cluster, model.Tier(c.Tier))
		if scheme := model.Scheme(c.Erasure); scheme.Coded() {
			wanted = uint32(scheme.Fragments())
		}
		if c.VerifiedCopies < wanted && c.LiveBytes > 0 {
			// LiveBytes are those of one member: a whole copy, or one fragment of a coded volume.
			d.DebtBytes[strconv.Itoa(int(c.Tier))] += c.LiveBytes * int64(wanted-c.VerifiedCopies)
		}
	}
	return d
}

// copiesOf returns the copies of a tier, from its row or else from the replication factor.
func copiesOf(cluster *messages.ClusterRow, tier model.Tier) uint32 {
	return cmp.Or(tierRow(cluster, tier).GetCopies(), files.CopiesWanted(tier, cluster.GetReplicationFactor()))
}

// tierRow is the row of a tier, nil when there is none.
func tierRow(cluster *messages.ClusterRow, tier model.Tier) *messages.TierRow {
	for _, row := range cluster.GetTiers() {
		if row.GetTier() == uint32(tier) {
			return row
		}
	}
	return nil
}

// ShowReplication answers GET /cluster/replication.
func ShowReplication(c *request.Call) error {
	reply, err := lookUp[*messages.DescribeReplicationReply](c, &messages.DescribeReplication{})
	if err != nil {
		return err
	}
	out := api.Replication{PendingOperations: int64(reply.PendingOperations), Tiers: []api.TierReplication{}}
	for _, t := range reply.Tiers {
		a := api.TierReplication{
			Tier: int(t.Tier), Name: model.Tier(t.Tier).Name(), DebtBytes: int64(t.DebtBytes),
			OldestDebtSeconds: t.OldestDebtSeconds,
			Volumes: api.VolumeCounts{
				Open: int64(t.Open), Sealed: int64(t.Sealed), Retiring: int64(t.Retiring),
				Degraded: int64(t.Degraded), Stranded: int64(t.Stranded), Lost: int64(t.Lost),
			},
			Followers: followersOf(t.Followers),
		}
		out.Tiers = append(out.Tiers, a)
	}
	return c.AnswerValue(out)
}

// followersOf sums the lag of each worker's disks.
func followersOf(lags []*messages.FollowerLag) []api.Follower {
	followers := []api.Follower{}
	index := map[string]int{}
	for _, lag := range lags {
		node := messages.NodeOf(lag.Disk)
		if _, listed := index[node]; !listed {
			index[node] = len(followers)
			followers = append(followers, api.Follower{WorkerID: node})
		}
		f := &followers[index[node]]
		f.LagBytes += int64(lag.LagBytes)
		f.LagMs = max(f.LagMs, lag.LagMs)
	}
	return followers
}
