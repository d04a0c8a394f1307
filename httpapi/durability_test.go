package httpapi

import (
	"context"
	"encoding/json"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"tiercel/httpapi/admin"
	"tiercel/httpapi/api"
	"tiercel/messages"
)

// WhatIf returns the names that it was given as its reasons.
func (g *fakeGateway) WhatIf(_ context.Context, lose []string) (*messages.WhatIfReply, error) {
	if err := g.note("what-if"); err != nil {
		return nil, err
	}
	effect := &messages.LossEffect{
		UnreadableBytes: 10, UnreadableFiles: 3, RepairBytes: 20, RepairFits: true, RepairSeconds: 1.5,
		Samples: []*messages.HeldFile{
			{Tenant: "default", Path: "/secret"}, {Tenant: "acme", Path: "/m/secret"},
			{Tenant: "acme", Path: "/.s3/releases/m/.@/files/ab12/secret"},
		},
	}
	return &messages.WhatIfReply{Total: effect, Tiers: []*messages.LossEffect{effect}, Reasons: lose}, nil
}

func TestWhatIf_TakesSeveralNamesAndShowsPathsOnlyToAnAdmin(t *testing.T) {
	w := guarded(t, Config{})
	ask := func(query, token string) reply {
		return w.do("GET", clusterURL+"/what-if?"+query, nil, "Authorization: Bearer "+token)
	}
	const effect = `"writable":false,"unreadable_bytes":10,"unreadable_files":3,"repair_bytes":20,"repair_fits":true,
		"repair_seconds":1.5,"sample_paths":["/secret","acme:/m/secret"]`
	assert.JSONEq(t, `{`+effect+`,"by_tier":{"1":{`+effect+`}},"reasons":["rack:a","host:h4"],"partial":false}`,
		string(ask("lose=rack:a&lose=host:h4", "all-admin").body))

	body := ask("lose=rack:a", "all-ro").body
	var answer api.WhatIf
	require.NoError(t, json.Unmarshal(body, &answer))
	assert.EqualValues(t, 3, answer.UnreadableFiles)
	assert.NotContains(t, string(body), "secret")
	wantError(t, ask("loose=rack:a", "all-admin"), 400, "invalid_argument")
}

func TestSurvival_Tier2CountsOnlyFollowersThatAreKnownToKeepUp(t *testing.T) {
	one := &messages.Survival{Disks: 4, Hosts: 3, Racks: 2, Datacenters: 1}
	want := api.Survival{Disks: 4, Hosts: 3, Racks: 2, Datacenters: 1}
	status := func(copies *messages.DescribeReplicationReply) (a api.ClusterStatus) {
		admin.AddSurvival(&a, &messages.ClusterStatusReply{Survives: []*messages.Survival{one, one, {}}}, copies)
		assert.Equal(t, &want, a.Survives)
		return a
	}
	tier := &messages.TierReplication{Tier: 2, Narrow: 1}
	copies := &messages.DescribeReplicationReply{Tiers: []*messages.TierReplication{tier}}
	assert.Equal(t, want, status(copies).SurvivesByTier["2"])
	assert.Empty(t, status(copies).Warnings, "a volume that can move needs no operator")
	assert.Zero(t, status(nil).SurvivesByTier["2"])

	tier.Followers, tier.NarrowReason = []*messages.FollowerLag{{Disk: "a", LagBytes: 1, LagMs: 5000}}, "rack c is full"
	a := status(copies)
	assert.Zero(t, a.SurvivesByTier["2"])
	require.Len(t, a.Warnings, 1)
	assert.Equal(t, "narrow_spread", a.Warnings[0].Code)
	assert.Contains(t, a.Warnings[0].Text, "rack c is full")
}
