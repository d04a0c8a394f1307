package shortage_test

import (
	"slices"
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"tiercel/cluster/license"
	"tiercel/cluster/shortage"
	"tiercel/cluster/warning"
	"tiercel/messages"
)

// workers reads "a@h1 b@h2 c" and marks: "!" left, "~" evacuated, "-" drained.
func workers(text string) (nodes []string, rows []*messages.WorkerRow) {
	for _, f := range strings.Fields(text) {
		row := &messages.WorkerRow{State: messages.WorkerState_HEALTHY}
		switch f[len(f)-1] {
		case '!':
			row.State, f = messages.WorkerState_LEFT, f[:len(f)-1]
		case '~':
			row.State, f = messages.WorkerState_DECOMMISSIONED, f[:len(f)-1]
		case '-':
			row.Draining, f = true, f[:len(f)-1]
		}
		node, host, _ := strings.Cut(f, "@")
		row.Host = host
		nodes, rows = append(nodes, node), append(rows, row)
	}
	return nodes, rows
}

func cluster(level license.Level, change func(*messages.ClusterRow)) *messages.ClusterRow {
	c := &messages.ClusterRow{
		ReplicationFactor: 2, Failover: true, Tiers: []*messages.TierRow{{Tier: 1}, {Tier: 2}, {Tier: 3}},
	}
	if level != license.Free {
		c.License = &messages.LicenseRow{Id: "l", Level: string(level), ExpiresUnixMs: 1}
	}
	if change != nil {
		change(c)
	}
	return c
}

func TestOf_NamesWhatTheWorkersThatStayCannotGive(t *testing.T) {
	const failover, tier1, tier2, waits1 = "no other node takes over", "tier 1 needs", "tier 2 needs",
		"writes to tier 1 are blocked"
	set := func(tier, copies, least uint32) func(*messages.ClusterRow) {
		return func(c *messages.ClusterRow) { c.Tiers[tier-1].Copies, c.Tiers[tier-1].MinCopies = copies, least }
	}
	for _, c := range []struct {
		what    string
		level   license.Level
		change  func(*messages.ClusterRow)
		workers string
		want    []string
	}{
		{"three on separate hosts", license.Enterprise, nil, "a@1 b@2 c@3", nil},
		{"without labels each stands alone", license.Enterprise, nil, "a b c", nil},
		{"three on two hosts", license.Enterprise, nil, "a@1 b@1 c@2", []string{tier1, failover}},
		{"one is drained", license.Enterprise, nil, "a@1 b@2 c@3-", []string{tier1, failover}},
		{"one has left", license.Enterprise, nil, "a@1 b@2 c@3!", []string{tier1, failover}},
		{"one was evacuated", license.Enterprise, nil, "a@1 b@2 c@3~", []string{tier1, failover}},
		{"the second of two is down for long", license.Enterprise, nil, "a@1 b@2~", []string{waits1, tier2}},
		{"an operator has removed it", license.Enterprise, nil, "a@1 b@2!", []string{tier1, tier2}},
		{"an operator accepts one copy", license.Enterprise, set(1, 0, 1), "a@1 b@2~", []string{tier1, tier2}},
		{"a fourth takes its place", license.Enterprise, nil, "a@1 b@2 c@3! d@4", nil},
		{"one alone: nothing else is to be expected of failover", license.Enterprise, nil, "a@1",
			[]string{tier1, tier2}},
		{"the free licence has one copy and no failover", license.Free, nil, "a@1", nil},
		{"bootstrapped without failover", license.Enterprise, func(c *messages.ClusterRow) { c.Failover = false },
			"a@1 b@2", []string{tier1}},
		{"more copies than hosts", license.Enterprise, set(2, 5, 0), "a@1 b@2 c@3", []string{tier2}},
		{"more copies before the answer than hosts", license.Enterprise, set(1, 4, 4), "a@1 b@2 c@3",
			[]string{waits1}},
		{"fewer copies", license.Enterprise, set(1, 2, 0), "a@1 b@2", []string{failover}},
	} {
		nodes, rows := workers(c.workers)
		got := warning.Texts(shortage.Of(cluster(c.level, c.change), nodes, rows))
		assert.Equal(t, slices.Contains(c.want, waits1),
			shortage.Waits(cluster(c.level, c.change), nodes, rows), c.what)
		require.Len(t, got, len(c.want), "%s: %q", c.what, got)
		for i := range got {
			assert.True(t, strings.HasPrefix(got[i], c.want[i]), "%s: %q", c.what, got[i])
		}
	}
	assert.Empty(t, shortage.Of(nil, nil, nil), "nothing is known")
}

func TestOf_SaysHowManyThereAreAndWhatToDo(t *testing.T) {
	nodes, rows := workers("a@1 b@2 c@2")
	assert.Equal(t, []string{
		"tier 1 needs 3 separate hosts for its copies, but 3 workers are on 2 hosts; " +
			"add a worker on another host or, for a local test, restart each node with its own --host",
	}, warning.Texts(shortage.Of(cluster(license.Enterprise, nil), nodes, rows))[:1])
}

func TestNew_IsWhatAChangeBringsAbout(t *testing.T) {
	assert.Equal(t, []string{"b"}, shortage.New([]string{"a"}, []string{"a", "b"}))
	assert.Empty(t, shortage.New([]string{"a"}, []string{"a"}))
}

func TestBlockedRepair_NeedsMissingCopiesAndAJobThatWaits(t *testing.T) {
	const running, paused = messages.JobState_RUNNING, messages.JobState_PAUSED
	const adapt, full = messages.JobKind_ADAPT, "the disks are full"
	for name, c := range map[string]struct {
		copies  uint32 // of tier 1, which wants 3
		job     *messages.JobRow
		blocked bool
	}{
		"blocked":      {2, &messages.JobRow{Kind: adapt, Tier: 1, State: running, Blockers: []string{full}}, true},
		"paused":       {2, &messages.JobRow{Kind: messages.JobKind_REPAIR, State: paused}, true},
		"in progress":  {2, &messages.JobRow{Kind: adapt, Tier: 1, State: running}, false},
		"another tier": {2, &messages.JobRow{Kind: adapt, Tier: 2, State: paused}, false},
		"no repair":    {2, &messages.JobRow{Kind: messages.JobKind_SCRUB, State: paused}, false},
		"all copies":   {3, &messages.JobRow{Kind: adapt, Tier: 1, State: paused}, false},
	} {
		s := &messages.ClusterStatusReply{
			Cluster: cluster(license.Enterprise, nil), Jobs: []*messages.JobRow{c.job},
			VolumeTotals: &messages.VolumeTotals{
				Classes: []*messages.VolumeTotals_Class{{Tier: 1, VerifiedCopies: c.copies, LiveBytes: 1}},
			},
		}
		assert.Equal(t, c.blocked, shortage.BlockedRepair(s) != nil, name)
	}
}
