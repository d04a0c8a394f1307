package simtest

import (
	"fmt"
	"slices"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"tiercel/cluster/model"
	"tiercel/messages"
)

// maintain is a fault: a host enters maintenance and goes offline. The maintenance is ended or expires, before or after
// the host returns.
func (s *story) maintain() {
	h, random := s.anyHost(), s.world.Rand()
	s.sendRequest(&messages.ChangeMaintenance{
		Header: s.header(), Host: h.label(), Force: random.IntN(2) == 0,
		DurationMs: s.duration(time.Second, 10*time.Second).Milliseconds(),
	})
	s.soon(func() {
		s.cutOff(h)
		s.crash(h, false)
	})
	s.world.At(s.duration(time.Second, 10*time.Second), func() {
		if !s.faultsEnded {
			s.sendRequest(&messages.ChangeMaintenance{Header: s.header(), Host: h.label()})
		}
	})
}

// maintenance starts the maintenance of a node's host, or ends it if period is 0.
func (p *probe) maintenance(h *host, period time.Duration) *messages.MaintenanceReply {
	return ask[*messages.MaintenanceReply](p, gatewayPath,
		&messages.ChangeMaintenance{Header: p.header(), Host: h.label(), DurationMs: period.Milliseconds()})
}

// prepareStop starts a maintenance through another host, and waits until a stop is safe.
func (p *probe) prepareStop(h *host, period time.Duration) {
	p.t.Helper()
	p.host = p.story.hosts[slices.IndexFunc(p.story.hosts, func(o *host) bool { return o.label() != h.label() })]
	r := p.maintenance(h, period)
	require.Nil(p.t, r.Error)
	for n := 0; len(r.Hosts) == 0 || !r.Hosts[0].SafeToStop(); n++ {
		require.Less(p.t, n, 100, "%v", r)
		p.story.world.Run(100 * time.Millisecond)
		r = ask[*messages.MaintenanceReply](p, gatewayPath, &messages.ListMaintenance{Header: p.header()})
	}
}

// membersOf returns the members of the sealed volumes of a tier that have content on a node.
func (p *probe) membersOf(t model.Tier, h *host) map[uint64][]string {
	out := make(map[uint64][]string)
	for _, row := range p.catalogRows() {
		sealed := row.State == messages.VolumeState_SEALED
		if sealed && model.Tier(row.Tier) == t && row.LiveBytes > 0 && replicaOn(row, h) != nil {
			out[row.Id] = row.Nodes()
		}
	}
	return out
}

func TestStory_MaintenancePostponesRepairAcrossAFailoverUntilItExpires(t *testing.T) {
	p := filled(t, 4901, 6)
	h := p.story.master()
	p.prepareStop(h, 40*time.Second)
	require.NotSame(t, h, p.story.master())
	for _, row := range p.catalogRows() {
		require.False(t, row.State == messages.VolumeState_OPEN && replicaOn(row, h) != nil, "volume %d", row.Id)
	}
	voters := p.story.master().conf().Voters
	h.turnOff(false)
	p.story.world.Run(10 * time.Second)
	require.NotEmpty(t, p.membersOf(model.TierImportant, h))
	for id, members := range p.membersOf(model.TierImportant, h) {
		assert.Len(t, members, 3, "volume %d was down to its last copy", id)
	}

	failed := p.story.master()
	failed.turnOff(true)
	p.story.world.Run(2 * heartbeatInterval)
	failed.turnOn()
	p.story.world.Run(10 * time.Second)
	assert.Equal(t, messages.WorkerState_UNREACHABLE, p.stateOf(h))
	assert.ElementsMatch(t, voters, p.story.master().conf().Voters)
	require.NotEmpty(t, p.membersOf(model.TierCritical, h))
	for id, members := range p.membersOf(model.TierCritical, h) {
		assert.Len(t, members, 3, "volume %d was copied during maintenance", id)
	}

	require.True(t, p.story.world.RunUntil(func() bool {
		return p.story.master() != nil && len(p.membersOf(model.TierCritical, h)) == 0
	}, 2*time.Minute), "the host is evacuated after the expiry")
	assert.Empty(t, p.story.master().catalog.Cluster().Maintenance)
	assert.Empty(t, p.story.bad)
}

func TestStory_MaintenanceRebootsThreeHostsOneAtATime(t *testing.T) {
	p := filled(t, 4902, 3)
	for i, h := range p.story.hosts {
		p.prepareStop(h, time.Hour)
		refusal := p.maintenance(p.host, time.Hour).Error
		assert.Contains(t, refusal.GetMessage(), "lose its quorum")
		assert.Contains(t, refusal.GetMessage(), "also in maintenance: "+h.label())
		h.turnOff(false)
		p.large(fmt.Sprint("/models/during-", i), fmt.Sprint("during ", i), 4000)
		p.story.world.Run(20 * heartbeatInterval)
		h.turnOn()
		p.story.world.Run(3 * heartbeatInterval)
		require.Nil(t, p.maintenance(h, 0).Error)
		p.story.world.Run(3 * time.Second)
		p.wholeAgain("after the reboot")
	}
	assert.Empty(t, p.jobs(messages.JobKind_EVACUATION))
	p.readBack()
}

func TestStory_SimultaneousMaintenancesStartOnlyAsFarAsIsSafe(t *testing.T) {
	p := filled(t, 4905, 3)
	p.got = nil
	for _, h := range p.story.hosts {
		if h != p.story.master() {
			p.send(gatewayPath, &messages.ChangeMaintenance{Header: p.header(), Host: h.label(), DurationMs: 60_000})
		}
	}
	require.True(t, p.story.world.RunUntil(func() bool { return len(p.got) == 2 }, time.Minute))
	var codes []string
	for _, m := range p.got {
		codes = append(codes, m.(*messages.MaintenanceReply).Error.GetCode())
	}
	assert.ElementsMatch(t, []string{"", string(model.CodeConflict)}, codes, "%v", p.got)
	assert.Len(t, p.story.master().catalog.Cluster().Maintenance, 1)
}

func TestStory_MaintenanceDoesNotCountTowardsTheStormBrake(t *testing.T) {
	p := filled(t, 4903, 5)
	planned := p.other()
	p.prepareStop(planned, time.Hour)
	failed := p.story.hosts[slices.IndexFunc(p.story.hosts, func(h *host) bool {
		return h != planned && h != p.story.master() && len(p.membersOf(model.TierCritical, h)) > 0
	})]
	planned.turnOff(false)
	failed.turnOff(true)
	p.story.world.Run(30 * time.Second)
	assert.False(t, p.story.master().catalog.Cluster().GetBrake().GetEngaged())
	assert.Equal(t, messages.WorkerState_DECOMMISSIONED, p.stateOf(failed))
	for id, members := range p.membersOf(model.TierCritical, failed) {
		assert.Len(t, members, 4, "only the failed copy of volume %d is replaced", id)
	}
}

func TestStory_ADrainOfAHostEmptiesAllItsWorkers(t *testing.T) {
	p := filled(t, 4904, 8)
	label := p.other().label()
	drain := func(dryRun bool) *messages.StartJobReply {
		return ask[*messages.StartJobReply](p, gatewayPath,
			&messages.DrainHost{Header: p.header(), Host: label, DryRun: dryRun})
	}
	plan := drain(true).Plan
	require.NotEmpty(t, plan)
	for _, move := range plan {
		assert.True(t, move.To == "" || p.story.hostOf(move.To).label() != label, "%v", move)
	}
	require.Len(t, drain(false).Jobs, 2)
	require.True(t, p.story.world.RunUntil(func() bool {
		return p.story.master() != nil &&
			!slices.ContainsFunc(p.jobs(messages.JobKind_DRAIN), (*messages.JobRow).Active)
	}, 5*time.Minute))
	for _, h := range p.story.hosts {
		assert.True(t, h.label() != label || len(p.holds(h)) == 0, h.name)
	}
	p.readBack()
}
