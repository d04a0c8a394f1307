package raftlog

import (
	"slices"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
)

// One of the restored voters is the leader. It transfers leadership to a voter that stays, or lets another restored
// voter go first.
func TestLog_OfSeveralRestoredVotersOneGoesFirstThoughOneOfThemLeads(t *testing.T) {
	for seed := range uint64(24) {
		r := newRig(t, 30+seed, 3, 3)
		r.proposeMany(10)
		whole := seed % 4 // 0: none is
		for _, m := range r.members {
			m.node.Crash(false)
			if m.id != whole {
				m.file.RestoredDisk = "somebody said so"
			}
		}
		for _, m := range r.members {
			if m.id != whole {
				m.node.Restart()
			}
		}
		r.command()
		if whole != 0 {
			r.members[whole-1].node.Restart()
		}
		assert.True(t, r.world.RunUntil(func() bool {
			return slices.ContainsFunc(r.members, func(m *member) bool { return m.file.GaveUpLog != "" })
		}, time.Minute), "seed %d: all keep their Raft ids; whole is %d", seed, whole)
	}
}
