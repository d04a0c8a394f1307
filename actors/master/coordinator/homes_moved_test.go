package coordinator

import (
	"testing"

	"github.com/stretchr/testify/assert"

	"tiercel/cluster/placement"
	"tiercel/messages"
)

func TestCoordinator_AMovedRecordWithOneCopyStaysOnItsDisk(t *testing.T) {
	c := &Coordinator{grants: map[uint64]grant{1: {replicas: []string{"a.1"}}, 2: {replicas: []string{"a.2"}}}}
	open := []placement.Open{{Volume: 1}, {Volume: 2}}
	assert.Equal(t, open[1:], c.atHome(0, &messages.BeginItem{Home: "a.2"}, open))
	assert.Equal(t, open, c.atHome(0, &messages.BeginItem{Home: "a.2", Avoid: []uint64{3}}, open), "a retry")
}
