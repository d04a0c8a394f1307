package durability

import (
	"testing"

	"github.com/stretchr/testify/assert"

	"tiercel/messages"
)

func TestIsSingleHost_OnlyAnOperatorChangesIt(t *testing.T) {
	const healthy = messages.WorkerState_HEALTHY
	for name, c := range map[string]struct {
		second *messages.DiskRow   // of the worker a
		other  *messages.WorkerRow // may be nil
		want   bool
	}{
		"two disks":                   {&messages.DiskRow{}, nil, true},
		"one has failed":              {&messages.DiskRow{State: messages.DiskState_DISK_FAILED}, nil, true},
		"one is being drained":        {&messages.DiskRow{Draining: true}, nil, true},
		"one was replaced":            {&messages.DiskRow{State: messages.DiskState_DISK_REPLACED}, nil, false},
		"a second worker":             {&messages.DiskRow{}, &messages.WorkerRow{State: healthy}, false},
		"the second is being drained": {&messages.DiskRow{}, &messages.WorkerRow{State: healthy, Draining: true}, true},
		"the second is down for long": {
			&messages.DiskRow{}, &messages.WorkerRow{State: messages.WorkerState_DECOMMISSIONED}, false,
		},
		"the second has left": {&messages.DiskRow{}, &messages.WorkerRow{State: messages.WorkerState_LEFT}, true},
	} {
		c.second.Id = "a.2"
		workers := map[string]*messages.WorkerRow{
			"a": {State: healthy, MetadataOnly: true, Disks: []*messages.DiskRow{{Id: "a.1"}, c.second}},
		}
		if c.other != nil {
			workers["b"] = c.other
		}
		assert.Equal(t, c.want, IsSingleHost(&messages.Settings{AcrossDisks: true}, workers), name)
	}
}
