package raftlog

import (
	"testing"
	"time"

	"github.com/stretchr/testify/assert"

	"tiercel/messages"
)

// An acknowledgement may be delayed until the node has returned to the log.
func TestLog_GivesUpItsLogOnlyForACurrentNoticeOfItsRemoval(t *testing.T) {
	for name, c := range map[string]struct {
		change             func(*messages.HeartbeatAck)
		hasLeader, givesUp bool
	}{
		"the notice is current":       {func(*messages.HeartbeatAck) {}, false, true},
		"it follows a leader":         {func(*messages.HeartbeatAck) {}, true, false},
		"it has committed later":      {func(a *messages.HeartbeatAck) { a.WithoutLogAt-- }, false, false},
		"it has seen a later term":    {func(a *messages.HeartbeatAck) { a.EpochTerm-- }, false, false},
		"it is of another generation": {func(a *messages.HeartbeatAck) { a.EpochGeneration++ }, false, false},
	} {
		t.Run(name, func(t *testing.T) {
			r := newRig(t, 1, 3, 3)
			r.proposeMany(10)
			voter := r.others(r.leader())[0]
			voter.file.HeldLog = true
			if !c.hasLeader {
				r.world.Isolate(voter.node.ID())
			}
			r.world.Run(time.Second)
			ack := &messages.HeartbeatAck{
				EpochGeneration: 1, EpochTerm: voter.log.term, WithoutLogAt: voter.log.committed,
			}
			c.change(ack)
			voter.ask(ack)
			r.world.Run(time.Second)
			assert.Equal(t, c.givesUp, voter.log.givingUp, "whether it gives up its log")
		})
	}
}
