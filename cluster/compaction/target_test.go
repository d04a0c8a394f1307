package compaction_test

import (
	"fmt"
	"testing"

	"github.com/stretchr/testify/assert"

	"tiercel/cluster/compaction"
	"tiercel/cluster/model"
	"tiercel/messages"
)

func TestTargetOf_FallsBackOnlyToReplicasThatSurviveAsMuch(t *testing.T) {
	dense, _ := fourTwo.WithPerHost(2)
	for name, c := range map[string]struct {
		scheme model.Scheme
		hosts  string
		copies uint32
		moves  bool
	}{
		"3+3 still survives two hosts": {model.SchemeOf(3, 3), "xuuuuu", 2, false},
		"so do three copies":           {model.SchemeOf(3, 3), "xuuuuu", 3, true},
		"3+3 survives only one":        {model.SchemeOf(3, 3), "xxuuuu", 2, true},
		"the tier asks for more":       {fourTwo, "uuuuuu", 4, true},
		"4+2 without a host":           {fourTwo, "xuuuuu", 3, true},
		"per host, it waits for it":    {dense, "xuuuuu", 3, false},
		"per host, after a drain":      {dense, "duuuuu", 3, true},
	} {
		row := spread(1, c.scheme, 1000, 1000)
		s := onHosts(c.hosts, c.copies, row)
		_, moves := s.TargetOf(row, c.scheme)
		assert.Equal(t, c.moves, moves, name)
		assert.Equal(t, c.moves, len(s.Retirements(s.Movable())) > 0, name)
		away(row)
		replicas := &messages.BeginGrant{Members: []string{"2", "3", "4", "5"}[:c.copies]}
		assert.Equal(t, c.moves, s.Accepts(row, compaction.Target{Scheme: c.scheme}, c.scheme, replicas), name)
	}
}

func TestStabilityRule_EndsWhenALostHostIsDrained(t *testing.T) {
	stable := compaction.NewStabilityRule(onHosts("xuuuuu", 3))
	assert.True(t, stable.Fits(onHosts("xuuuuu", 3)))
	assert.False(t, stable.Fits(onHosts("duuuuu", 3)), "volumes with per_host no longer wait for it")
}

// damage marks the first members of a volume.
func damage(row *messages.VolumeRow, members int) *messages.VolumeRow {
	for _, m := range row.Members[:members] {
		m.Damaged, m.Verified = true, false
	}
	return row
}

func TestKeeps_CountsTheMembersThatMayStillServe(t *testing.T) {
	for _, c := range []struct {
		hosts         string
		damaged, want int // want is -1 if the volume needs salvage
	}{
		{"uuuu", 0, 2}, {"uuou", 0, 2}, {"uumu", 0, 2}, {"uuxu", 0, 1}, {"ffou", 0, 1},
		{"uuuu", 2, 2}, {"uuou", 2, 2}, {"uuxu", 2, -1}, {"uuuu", 3, -1},
	} {
		row := damage(spread(1, model.Replicated, 1000, 100), c.damaged)
		s := onHosts(c.hosts, 3, row)
		assert.EqualValues(t, c.want, s.Keeps(row).Message().Hosts, "%+v", c)
		assert.Equal(t, c.want < 0, s.NeedsSalvage(row), "%+v", c)
	}
}

func TestSalvage_DoesNotWaitForALostHostOrOtherVolumes(t *testing.T) {
	row, other := damage(spread(2, model.Replicated, 5000, 5000), 2), spread(1, model.Replicated, 1000, 10)
	assert.False(t, compaction.NewStabilityRule(onHosts("uuuu", 3)).IsStable(row),
		"its last intact copy may be lost later")
	s := onHosts("uuxu", 3, with(other, away), row)
	assert.Contains(t, fmt.Sprint(s.Retirements(s.Movable())), "no intact copy")
	assert.EqualValues(t, 2, s.Passes([]*messages.VolumeRow{other, with(row, away)}, nil)[0].Volumes[0])
}
