package health_test

import (
	"testing"

	"github.com/stretchr/testify/assert"

	"tiercel/cluster/health"
	"tiercel/messages"
)

func TestJudgeClaim(t *testing.T) {
	known := health.Claim{Address: "a:1", Incarnation: 5, Boot: 77}
	byRow := health.Claim{Address: "a:1", Incarnation: 5} // a new master has not heard it yet
	for _, c := range []struct {
		what         string
		known, claim health.Claim
		want         health.Verdict
	}{
		{"the same process", known, health.Claim{Address: "a:1", Incarnation: 5, Boot: 77}, health.Accept},
		{"the same process at another address", known, health.Claim{Address: "b:1", Incarnation: 5, Boot: 77},
			health.Accept},
		{"the next start in the same place", known, health.Claim{Address: "a:1", Incarnation: 6, Boot: 78},
			health.Accept},
		{"a newer start elsewhere: moved or copied", known,
			health.Claim{Address: "b:1", Incarnation: 6, Boot: 78}, health.Probe},
		{"an older start", known, health.Claim{Address: "b:1", Incarnation: 4, Boot: 76}, health.Refuse},
		{"an older start in the same place", known, health.Claim{Address: "a:1", Incarnation: 4, Boot: 76},
			health.Confirm},
		{"an older start in the same place, known by its row only", byRow,
			health.Claim{Address: "a:1", Incarnation: 4, Boot: 76}, health.Confirm},
		{"a second process of the same start", known, health.Claim{Address: "b:1", Incarnation: 5, Boot: 78},
			health.Refuse},
		{"a second process in the same place", known, health.Claim{Address: "a:1", Incarnation: 5, Boot: 78},
			health.Confirm},
		{"the same start, known by its row only", byRow, health.Claim{Address: "a:1", Incarnation: 5, Boot: 78},
			health.Accept},
		{"the same start elsewhere, known by its row only", byRow,
			health.Claim{Address: "b:1", Incarnation: 5, Boot: 78}, health.Probe},
		{"a newer start elsewhere, known by its row only", byRow,
			health.Claim{Address: "b:1", Incarnation: 6, Boot: 78}, health.Probe},
		{"nobody is known", health.Claim{}, health.Claim{Address: "b:1", Incarnation: 1, Boot: 78}, health.Accept},
	} {
		assert.Equal(t, c.want, health.CheckClaim(c.known, c.claim), c.what)
	}
}

func TestMayBeSuperseded_NeitherARunningWorkerNorAVoter(t *testing.T) {
	healthy := &messages.WorkerRow{State: messages.WorkerState_HEALTHY}
	down := &messages.WorkerRow{State: messages.WorkerState_DECOMMISSIONED}
	for name, c := range map[string]struct {
		row                *messages.WorkerRow
		heard, votes, want bool
	}{
		"it is unknown":                {nil, false, false, true},
		"the master has just started":  {healthy, false, false, true},
		"it has stopped":               {down, true, false, true},
		"it runs":                      {healthy, true, false, false},
		"it has stopped, but it votes": {down, true, true, false},
	} {
		assert.Equal(t, c.want, health.MayBeSuperseded(c.row, c.heard, c.votes), name)
	}
}
