package admin

import (
	"cmp"
	"strconv"

	"tiercel/cluster/access"
	"tiercel/cluster/license"
	"tiercel/cluster/model"
	tierrules "tiercel/cluster/tier"
	"tiercel/httpapi/api"
	"tiercel/httpapi/parse"
	"tiercel/httpapi/request"
	"tiercel/messages"
)

func newTier(status *messages.ClusterStatusReply, tier model.Tier) api.TierInfo {
	row := tierRow(status.GetCluster(), tier)
	copies := copiesOf(status.GetCluster(), tier)
	a := api.TierInfo{
		ID: int(tier), Name: tier.Name(), Copies: int(copies), MinCopies: int(minCopiesOf(status, tier)),
		DiskPreference: row.GetDiskPreference(), Defaults: []string{},
		Prefixes: append([]string{}, row.GetPrefixes()...), Suffixes: append([]string{}, row.GetSuffixes()...),
	}
	for _, u := range status.GetTiers() {
		if u.Tier == uint32(tier) {
			a.Files = &u.Files
			a.LogicalBytes = &u.LogicalBytes
		}
	}
	usual := tierTraits[tier]
	a.Replication = usual.replication
	a.Consistency = usual.consistency
	if a.DiskPreference = cmp.Or(a.DiskPreference, usual.disk); copies < 2 {
		a.Replication = "none"
	}
	for _, f := range []struct {
		name  string
		unset bool
	}{
		{"copies", row.GetCopies() == 0}, {"min_copies", row.GetMinCopies() == 0},
		{"disk_preference", row.GetDiskPreference() == ""},
	} {
		if f.unset {
			a.Defaults = append(a.Defaults, f.name)
		}
	}
	return a
}

// tierTraits names how copies are made, the default disk, and what an acknowledged write means: strong, every copy is
// durable; eventual, the primary is and followers catch up; best_effort, the primary has it.
var tierTraits = map[model.Tier]struct{ replication, disk, consistency string }{
	model.TierCritical:    {"sync", "ssd", "strong"},
	model.TierImportant:   {"async", "any", "eventual"},
	model.TierRebuildable: {"async", "hdd", "best_effort"},
}

// minCopiesOf returns how many copies a write needs.
func minCopiesOf(status *messages.ClusterStatusReply, t model.Tier) uint32 {
	cluster := status.GetCluster()
	// On a single host, copies go to separate disks, if the licence allows the tier more than one.
	onDisks := cluster.GetSingleHost() && license.Replicates(cluster, t)
	// By default tier 1 needs two copies if there are two workers, or if disks stand in for them. Total includes the
	// workers that are down, so a failure never lowers the minimum.
	return uint32(tierrules.MinCopies(cluster.GetTiers(), t, tierrules.Domains(onDisks, WorkersOf(status).Total)))
}

// ListTiers answers GET /tiers.
func ListTiers(c *request.Call) error {
	tiers, err := readTiers(c)
	if err != nil {
		return err
	}
	return c.AnswerValue(api.TierList{Tiers: tiers})
}

// ShowTier answers GET /tiers/{id}/config.
func ShowTier(c *request.Call) error {
	tier, err := tierID(c)
	if err != nil {
		return err
	}
	tiers, err := readTiers(c)
	if err != nil {
		return err
	}
	return c.AnswerValue(tiers[tier-1])
}

func readTiers(c *request.Call) (tiers []api.TierInfo, err error) {
	status, err := askMaster(c, c.Env.Gateway.Cluster)
	if err != nil {
		return nil, err
	}
	for _, t := range model.Tiers {
		a := newTier(status, t)
		if !access.Holds(c.Who, model.ActionMonitor) {
			// These are sums over all tenants.
			a.Files = nil
			a.LogicalBytes = nil
		}
		tiers = append(tiers, a)
	}
	return tiers, nil
}

func tierID(c *request.Call) (model.Tier, error) {
	text, _ := c.HTTP.UserValue("id").(string)
	if text != "1" && text != "2" && text != "3" {
		return 0, model.Errorf(model.CodeNotFound, "find tier",
			"there is no tier %q; there are 1 (critical), 2 (important) and 3 (rebuildable)", parse.Clip(text))
	}
	return model.Tier(text[0] - '0'), nil
}

// ChangeTier answers PUT /tiers/{id}/config: 200 with the tier as it is then. Fields
// that are not given stay; null sets the default.
func ChangeTier(c *request.Call) error {
	tier, err := tierID(c)
	if err != nil {
		return err
	}
	body, err := c.ReadTree()
	if err != nil {
		return err
	}
	status, reply, err := changeTier(c, tier, body)
	// Another request has changed the tier first, or the gateway has repeated this one after it took effect.
	for attempt := 1; model.CodeOf(err) == model.CodePreconditionFailed && attempt < maxTierAttempts; attempt++ {
		status, reply, err = changeTier(c, tier, body)
	}
	if err != nil {
		return err
	}
	if reply.Cluster != nil {
		status.Cluster = reply.Cluster
	}
	a := newTier(status, tier)
	a.Warnings = reply.Warnings
	if reply.Job != 0 {
		id := strconv.FormatUint(reply.Job, 10)
		a.JobID = &id
	}
	return c.AnswerValue(a)
}

// maxTierAttempts limits how often a change is applied to a tier that other requests keep changing.
const maxTierAttempts = 8

// changeTier applies the given fields to the present row of a tier. It returns precondition_failed if that row has
// changed meanwhile.
func changeTier(
	c *request.Call, tier model.Tier, given parse.Object,
) (*messages.ClusterStatusReply, *messages.ChangeClusterReply, error) {
	ctx := c.Context()
	status, err := clusterToChange(c, ctx)
	if err != nil {
		return nil, nil, err
	}
	set, err := decodeTier(given, status.GetCluster(), tier)
	if err != nil {
		return nil, nil, err
	}
	reply, err := request.Ask[*messages.ChangeClusterReply](ctx, c.Env.Gateway, &messages.ChangeTier{
		Tier: set.Tier, CopiesAsked: set.CopiesAsked, DiskAsked: set.DiskAsked, IfRow: set.IfRow,
	})
	return status, reply, err
}
