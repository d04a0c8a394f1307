package datadir

import (
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
)

func TestNodeFile_KeepsTheFormatOfTheReleasedProgram(t *testing.T) {
	const released = nodeFileTitle + `node_id: n-0123456789abcdef
cluster_id: c-0123456789abcdef
raft_id: 1
generation: 2
incarnation: 3
highest_epoch:
    generation: 4
    term: 5
joined: true
peers:
    - a:1
fork: f-1
taken_over_at: 6
superseded:
    - 7
held_log: true
superseded_by: 8
stale_at: 9
restored_disk: older
gave_up_log: lost
replaced_from: 10
checksum: fb63802c
`
	n, err := decodeNodeFile([]byte(released))
	require.NoError(t, err)
	again, err := n.encode()
	require.NoError(t, err)
	assert.Equal(t, released, string(again))
}

func TestSupersede_AbandonsVolumesOnlyAfterATakeoverOfTheNodesOwnGeneration(t *testing.T) {
	n := NodeFile{Generation: 1}
	for i, step := range []struct {
		generation uint64
		fork       string
		abandoned  bool
	}{{2, "", false}, {2, "f-1", false}, {2, "t-1", true}, {2, "", true}, {3, "t-2", false}, {2, "t-1", false}} {
		n.Supersede(step.generation, step.fork)
		assert.Equal(t, step.abandoned, n.Abandoned, "step %d", i)
	}
}
