package repair

import (
	"slices"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"

	"tiercel/actors/runtime"
	"tiercel/messages"
)

// repairing returns a rig in which job 5 has ordered w-1 to replace a damaged copy.
func repairing(t *testing.T) *repairRig {
	y := newRepairRig(t, 3)
	row := y.sealed(1, "w-1", "w-2", "w-3")
	row.Members[0].Verified, row.Members[0].Damaged = false, true
	y.Status.Jobs = []*messages.JobRow{
		{Id: 5, Kind: messages.JobKind_REPAIR, Subject: "w-1", State: messages.JobState_RUNNING},
	}
	y.keepReporting()
	y.World.Run(3 * time.Second)
	assert.Equal(t, "node/master/repair/5", y.ordered["w-1"])
	return y
}

// crash fails the job's actor so many times, and returns the orders that w-1 gets within the given time.
func (y *repairRig) crash(times int, within time.Duration) int {
	y.orders["w-1"] = nil
	for range times {
		y.World.Node("m").Fail("node/master/repair/5")
	}
	y.World.Run(within)
	return len(y.orders["w-1"])
}

func (y *repairRig) loggedFailure() bool {
	return slices.ContainsFunc(y.Logged, func(c *messages.Command) bool {
		return c.GetChangeJobState().GetTo() == messages.JobState_FAILED
	})
}

func TestSupervisor_ARestartedJobRepeatsItsOrdersAfterTheNextPlan(t *testing.T) {
	y := repairing(t)
	assert.Equal(t, 1, y.crash(1, 2*time.Second))
	assert.False(t, y.loggedFailure())
}

func TestSupervisor_AFailedRepairIsReplacedAfterAPause(t *testing.T) {
	y := repairing(t)
	assert.Zero(t, y.crash(runtime.DefaultRestarts+1, 10*time.Second))
	assert.True(t, y.loggedFailure())
	y.Status.Jobs[0].State, y.Status.Jobs[0].EndedUnixMs = messages.JobState_FAILED, y.World.Now().UnixMilli()
	created := func() bool {
		return slices.ContainsFunc(y.Logged, func(c *messages.Command) bool {
			return c.GetCreateJob().GetKind() == messages.JobKind_REPAIR
		})
	}
	assert.False(t, y.World.RunUntil(created, retryFailedAfter-time.Second))
	assert.True(t, y.World.RunUntil(created, 10*time.Second))
}

func TestSupervisor_ACrashedJobWhoseFailureIsNotAppliedGetsANewActorAfterAPause(t *testing.T) {
	y := repairing(t)
	assert.Zero(t, y.crash(runtime.DefaultRestarts+1, retryFailedAfter))
	assert.NotZero(t, y.crash(0, 10*time.Second))
}
