package doctor

import (
	"testing"

	"github.com/stretchr/testify/assert"
)

func TestAdvise_ANamedDiskOfAPresentDirectoryGetsNoSecondNode(t *testing.T) {
	const join, add = "server --data-dir a --join m:1", "disks add WORKER d"
	a := []Directory{voter("a", 1, 10)}
	ofA := Disk{Path: "d", ID: "n-a.1", Node: "n-a", ClusterID: "c-1"}
	ofZ := Disk{Path: "z", Node: "n-z", ClusterID: "c-1"}
	withDisks := func(ids ...string) *Cluster {
		members := map[string][]string{"n-a": ids}
		return &Cluster{ID: "c-1", HasMaster: true, Master: "m:1", Generation: 1, Members: members}
	}
	for name, c := range map[string]struct {
		found Findings
		want  []string
	}{
		"it has moved":   {Findings{Directories: a, Disks: []Disk{ofA}, Cluster: withDisks("n-a.1")}, []string{join}},
		"it was removed": {Findings{Directories: a, Disks: []Disk{ofA}, Cluster: withDisks()}, []string{join, add}},
		"it is added after all nodes have started": {
			Findings{Directories: a, Disks: []Disk{ofA, ofZ}, Cluster: withDisks()},
			[]string{join, "server --data-dir EMPTY-DIR --disk z --join m:1", add},
		},
		"there is no master": {
			Findings{Directories: a, Disks: []Disk{ofA}}, []string{"server --data-dir a", "takeover --data-dir a"},
		},
	} {
		assert.Equal(t, c.want, commands(Advise(c.found)), name)
		assert.False(t, c.found.NeedsRecovery(), name)
	}
}
