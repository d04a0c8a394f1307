package coordinator

import (
	"testing"

	"github.com/stretchr/testify/assert"

	"tiercel/messages"
)

func TestCoordinator_HoldsADropBackUntilTheStandbyKnowsWhy(t *testing.T) {
	drop := &messages.Command{Kind: &messages.Command_DropVolume{DropVolume: &messages.DropVolume{Volume: 1}}}
	other := &messages.Command{Kind: &messages.Command_RetireVolume{RetireVolume: &messages.RetireVolume{Volume: 1}}}
	for name, c := range map[string]struct {
		standby *messages.StandbyMatch
		newest  uint64
		soon    bool
	}{
		"the log has not said whether there is one": {nil, 10, true},
		"nothing was seen applied yet":              {&messages.StandbyMatch{}, 0, true},
		"there is none":                             {&messages.StandbyMatch{}, 10, false},
		"it is behind": {&messages.StandbyMatch{Standing: true, InContact: true, Match: 9},
			10, true},
		"it is as far": {&messages.StandbyMatch{
			Standing: true, InContact: true, Match: 10,
		}, 10, false},
		"it is offline": {&messages.StandbyMatch{Standing: true, Match: 10}, 10, true},
	} {
		coordinator := &Coordinator{standby: c.standby, newest: c.newest}
		assert.Equal(t, c.soon, coordinator.tooSoon(drop), name)
		assert.False(t, coordinator.tooSoon(other), name)
	}
}
