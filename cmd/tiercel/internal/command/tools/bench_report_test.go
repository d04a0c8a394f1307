package tools

import (
	"testing"

	"github.com/stretchr/testify/assert"

	"tiercel/cmd/tiercel/internal/load"
)

func TestDurabilityLine_SaysWhatAWriteWasWorth(t *testing.T) {
	for want, d := range map[string]load.Durability{
		"7 writes in tier 1: 3 of 3 copies durable when acknowledged": {
			TierAsked: 1, TierAchieved: 1, CopiesWanted: 3, CopiesDurable: 3, Writes: 7,
		},
		"7 writes in tier 2: 1 of 2 copies durable when acknowledged; the others were not durable yet, " +
			"or do not exist": {
			TierAsked: 2, TierAchieved: 2, CopiesWanted: 2, CopiesDurable: 1, Writes: 7,
		},
		"7 writes in tier 1: 1 of 3 copies durable when acknowledged; more are not licensed": {
			TierAsked: 1, TierAchieved: 1, CopiesWanted: 3, CopiesDurable: 1, LimitedBy: "license", Writes: 7,
		},
		"7 writes in tier 2: 2 of 2 copies durable when acknowledged (tier 1 was asked for)": {
			TierAsked: 1, TierAchieved: 2, CopiesWanted: 2, CopiesDurable: 2, Writes: 7,
		},
		"7 writes in tier 3: 0 of 1 copies durable when acknowledged; synced after the response, " +
			"so a power failure may lose the latest writes": {
			TierAsked: 3, TierAchieved: 3, CopiesWanted: 1, Writes: 7,
		},
	} {
		assert.Equal(t, want, durabilityLine(d))
	}
}
