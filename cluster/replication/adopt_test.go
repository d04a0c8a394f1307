package replication

import (
	"testing"

	"github.com/stretchr/testify/assert"

	"tiercel/cluster/model"
	"tiercel/messages"
)

func TestAdoptable_OnlyWhatIsFromBeforeARecoveryAndNeeded(t *testing.T) {
	cluster := &messages.ClusterRow{AdoptBelow: 100}
	here := func() *messages.VolumeReport {
		return &messages.VolumeReport{Volume: 1, Generation: 1, ReplicaGen: 9, End: 50}
	}
	sealed := func(members ...*messages.VolumeMember) *messages.VolumeRow {
		return &messages.VolumeRow{Id: 1, State: messages.VolumeState_SEALED, Generation: 1, Members: members}
	}
	other, own := &messages.VolumeMember{Disk: "a", ReplicaGen: 5}, &messages.VolumeMember{Disk: "b", ReplicaGen: 7}
	for _, c := range []struct {
		name   string
		row    *messages.VolumeRow
		member *messages.VolumeMember
		report func(*messages.VolumeReport)
		want   bool
	}{
		{"the row does not know it", sealed(other), nil, nil, true},
		{"it came back since", sealed(other, own), own, nil, true},
		{"it was reopened since", sealed(own), own, func(r *messages.VolumeReport) {
			r.ReplicaGen, r.Generation = 7, 4
		}, true},
		{"one of several was not", sealed(other, own), own, func(r *messages.VolumeReport) {
			r.ReplicaGen, r.Generation = 7, 4
		}, false},
		{"it is what the row says", sealed(own), own, func(r *messages.VolumeReport) { r.ReplicaGen = 7 }, false},
		{"another copy is whole", sealed(&messages.VolumeMember{Disk: "a", Verified: true}), nil, nil, false},
		{"and was found damaged", sealed(&messages.VolumeMember{Disk: "a", Verified: true, Damaged: true}),
			nil, nil, true},
		{"it was made after the recovery", sealed(other), nil,
			func(r *messages.VolumeReport) { r.ReplicaGen = 100 }, false},
		{"its place is being made anew", sealed(&messages.VolumeMember{Disk: "b", ReplicaGen: 101}),
			&messages.VolumeMember{Disk: "b", ReplicaGen: 101}, nil, false},
		{"it is damaged", sealed(other), nil, func(r *messages.VolumeReport) { r.Damage = "torn" }, false},
		{"it is empty", sealed(other), nil, func(r *messages.VolumeReport) { r.End = 0 }, false},
		{"the volume is open", &messages.VolumeRow{State: messages.VolumeState_OPEN}, nil, nil, false},
		{"there is no volume", nil, nil, nil, false},
	} {
		t.Run(c.name, func(t *testing.T) {
			r := here()
			if c.report != nil {
				c.report(r)
			}
			assert.Equal(t, c.want, Adoptable(cluster, c.row, c.member, r, false))
			assert.False(t, Adoptable(&messages.ClusterRow{}, c.row, c.member, r, false), "nothing was recovered")
		})
	}
}

func TestJudgeUnlisted_DeletesOnlyWhatAWorkingDiskHas(t *testing.T) {
	type world struct {
		cluster      *messages.ClusterRow
		row          *messages.VolumeRow
		copy         *messages.VolumeReport
		down, silent bool
	}
	coded := func(w *world) {
		w.row.Erasure, w.copy.Erasure = uint32(model.SchemeOf(2, 1)), uint32(model.SchemeOf(2, 1))
		w.copy.Fragment = 2
	}
	for name, c := range map[string]struct {
		change func(*world)
		want   Verdict
	}{
		"a member has its bytes":         {func(*world) {}, Delete},
		"nothing refers to the volume":   {func(w *world) { w.down, w.row.LiveBytes = true, 0 }, Delete},
		"the member lacks a second copy": {func(w *world) { w.row.Tier, w.cluster.ReplicationFactor = 1, 3 }, Keep},
		"two members have its bytes": {func(w *world) {
			w.row.Tier, w.cluster.ReplicationFactor = 1, 3
			w.row.Members = append(w.row.Members, &messages.VolumeMember{Disk: "b", Verified: true})
		}, Delete},
		"the member has not reported": {func(w *world) { w.silent = true }, Keep},
		"the member is down":          {func(w *world) { w.down = true }, Adopt},
		"the member is damaged":       {func(w *world) { w.row.Members[0].Damaged = true }, Adopt},
		"all members were removed":    {func(w *world) { w.row.Members = nil }, Adopt},
		"before the finalization":     {func(w *world) { w.down = true; w.cluster.ClusterVersion-- }, Keep},
		"its files are broken":        {func(w *world) { w.down, w.copy.ReplicaGen = true, 0 }, Keep},
		"it predates a reopening":     {func(w *world) { w.down, w.copy.Generation = true, 1 }, Keep},
		"it missed an empty reopening": {func(w *world) {
			w.down, w.copy.Generation, w.row.GenerationStart = true, 1, 100
		}, Adopt},
		"its only holder reopened it": {func(w *world) {
			w.down, w.copy.Generation, w.copy.ReplicaGen = true, 3, 7
		}, Adopt},
		"it has a lost end": {func(w *world) {
			w.row.SealedEnd, w.row.Lost = 50, []*messages.LostRange{{From: 50, To: 100}}
		}, Keep},
		"too few fragments remain": {coded, Adopt},
		"no fragment is spare": {func(w *world) {
			coded(w)
			w.row.Members = append(w.row.Members, &messages.VolumeMember{Disk: "b", Verified: true, Fragment: 1})
		}, Adopt},
		"its fragment can be rebuilt despite a bad block": {func(w *world) {
			w.row.Erasure, w.copy.Erasure = uint32(model.SchemeOf(2, 2)), uint32(model.SchemeOf(2, 2))
			w.copy.Fragment = 2
			w.row.Members = append(w.row.Members, &messages.VolumeMember{Disk: "b", Verified: true, Fragment: 1},
				&messages.VolumeMember{Disk: "c", Verified: true, Fragment: 3})
		}, Keep},
	} {
		w := world{
			cluster: &messages.ClusterRow{ClusterVersion: model.Version02},
			row: &messages.VolumeRow{
				State: messages.VolumeState_SEALED, Generation: 2, LiveBytes: 1, SealedEnd: 100, CommittedEnd: 100,
				Tier: 3, Members: []*messages.VolumeMember{{Disk: "a", ReplicaGen: 7, Verified: true}},
			},
			copy: &messages.VolumeReport{Generation: 2, ReplicaGen: 5, End: 100},
		}
		c.change(&w)
		reach := Reach{Works: func(string) bool { return !w.down }, Reports: func(string) bool { return !w.silent }}
		assert.Equal(t, c.want, JudgeUnlisted(w.cluster, w.row, w.copy, reach), name)
	}
}
