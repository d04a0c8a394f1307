package repair

import (
	"slices"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"

	"tiercel/cluster/model"
	"tiercel/messages"
)

func TestRepair_RemovesANodeOnlyIfTheQuorumRemains(t *testing.T) {
	// The master and w-1 to w-4 vote. The master's disk does not report in this rig, so one more voter may be lost.
	// A change of voters is in progress, in which w-4 was the only voter before.
	for name, c := range map[string]struct {
		request *messages.RemoveNode
		silent  string
		logged  bool
	}{
		"a spare voter":            {&messages.RemoveNode{Node: "w-1"}, "w-5", true},
		"a needed voter":           {&messages.RemoveNode{Node: "w-1"}, "w-2", false},
		"only files are given up":  {&messages.RemoveNode{Node: "w-1", Forced: true}, "w-2", false},
		"the quorum is risked":     {&messages.RemoveNode{Node: "w-1", RiskQuorum: true}, "w-2", true},
		"a disk of a needed voter": {&messages.RemoveNode{Node: "w-1", Disk: "w-1.1"}, "w-2", true},
		"the silent voter":         {&messages.RemoveNode{Node: "w-2"}, "w-2", true},
		"a learner":                {&messages.RemoveNode{Node: "w-5"}, "w-2", true},
		"an outgoing voter":        {&messages.RemoveNode{Node: "w-4"}, "w-5", false},
		"the master":               {&messages.RemoveNode{Node: "m", Forced: true}, "w-5", false},
	} {
		y := newRepairRig(t, 5)
		y.Status.Cluster.ClusterVersion = model.Version02
		y.Conf.Voters, y.Conf.VotersOutgoing = []uint64{1, 100, 101, 102, 103}, []uint64{103}
		y.World.Run((silentTicks + 1) * time.Second)
		for i, node := range y.Status.WorkerNodes {
			y.Progress = append(y.Progress,
				&messages.LogProgress{RaftId: y.Row(node).RaftId, RecentlyActive: true, Learner: i == 5})
			if node != c.silent {
				y.send(node, &messages.CapacityReport{Disk: node, TotalBytes: 1 << 40})
			}
		}
		y.World.Run(time.Second)
		c.request.Header = &messages.Header{}
		y.send("w-3", c.request)
		y.World.Run(time.Second)
		i := slices.IndexFunc(y.Logged, func(c *messages.Command) bool { return c.GetRemoveWorker() != nil })
		if assert.Equal(t, c.logged, i >= 0, name) && c.logged {
			assert.Equal(t, []string{"m", c.silent}, y.Logged[i].GetRemoveWorker().Down, name)
		}
	}
}
