package replication_test

import (
	"testing"

	"github.com/stretchr/testify/assert"

	"tiercel/cluster/replication"
	"tiercel/messages"
)

func TestPlan_MaintenancePostponesRepairUntilTheLastCopy(t *testing.T) {
	planned := func(w *replication.Disk) { w.Maintenance = true }
	workers := []replication.Disk{
		worker("a"), worker("b"), worker("c"), worker("dead", in(unreachable)),
		worker("m", in(unreachable), planned), worker("n", in(unreachable), planned),
	}
	for name, c := range map[string]struct {
		row      *messages.VolumeRow
		repaired []string
	}{
		"two copies remain":           {volume(1, "a b m", tierOf(1)), nil},
		"the copy only lacks its end": {volume(1, "a b m?", tierOf(1)), nil},
		"the copy is damaged":         {volume(1, "a b m!", tierOf(1)), []string{"m"}},
		"another worker has failed":   {volume(1, "a dead m", tierOf(1)), []string{"dead"}},
		"two hosts in maintenance":    {volume(1, "a m n", tierOf(1)), []string{"m"}},
		"the last copy of tier 2":     {volume(1, "a m"), []string{"m"}},
		"no live content":             {volume(1, "a m", func(r *messages.VolumeRow) { r.LiveBytes = 0 }), nil},
	} {
		var repaired []string
		for _, j := range replication.Plan(ranked(input(workers, c.row))).Jobs {
			repaired = append(repaired, j.Key.Subject)
		}
		assert.Equal(t, c.repaired, repaired, name)
	}
}
