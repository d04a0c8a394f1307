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
