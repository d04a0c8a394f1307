package placement

import (
	"testing"

	"github.com/stretchr/testify/require"

	"tiercel/messages"
)

func TestPick_PrefersASlowWorkerToACut(t *testing.T) {
	for _, link := range []bool{false, true} {
		var workers []Disk
		for _, node := range []string{"a", "b", "c"} {
			workers = append(workers, Disk{
				ID: node, Host: node, State: messages.WorkerState_HEALTHY, Known: true, Reached: true,
				Total: 1 << 40, Writable: 1 << 39,
			})
		}
		workers[2].Slow, workers[2].SlowLink = "slow", link
		members, _ := Pick(Request{Copies: 2}, workers, nil)
		require.Equal(t, []string{"a", "b"}, members)

		workers[0].CutFrom, workers[1].CutFrom = []string{"b"}, []string{"a"}
		for _, first := range []string{"", "a"} {
			members, _ = Pick(Request{Copies: 2, First: first}, workers, nil)
			require.ElementsMatch(t, []string{"a", "c"}, members, "a cannot replicate to b")
		}
	}
}
