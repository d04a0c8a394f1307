package repair

import (
	"testing"
	"time"

	"github.com/stretchr/testify/assert"

	"tiercel/actors/master/mastertest"
	"tiercel/actors/runtime"
	"tiercel/cluster/model"
	"tiercel/messages"
)

// storeFoundWith stores a found record while the coordinator answers with some outcomes in turn. It returns the number
// of commands, and whether the record counts as stored.
func storeFoundWith(t *testing.T, outcomes []*messages.CommitOutcome) (commands int, stored bool) {
	rig, r := mastertest.New(t, 0), New(Config{})
	rig.Spawn("m", messages.CoordinatorPath, func(ctx *runtime.Context, msg any) {
		if m, ok := msg.(*messages.Commit); ok {
			outcomes[commands].Proposal = m.Commands[0].Proposal
			ctx.Reply(&messages.CommitReply{Header: &messages.Header{}, Outcomes: outcomes[commands : commands+1]})
			commands++
		}
	})
	started := false
	rig.Spawn("m", messages.RepairPath, func(ctx *runtime.Context, msg any) {
		if reply, ok := msg.(*messages.CommitReply); ok {
			r.OnOutcomes(ctx, reply)
		} else if !started {
			started = true
			r.storeFound(ctx, &messages.PutFile{}, func(*runtime.Context) { stored = true })
		}
	})
	rig.World.Run(time.Second)
	return commands, stored
}

func TestScan_AFoundRecordIsStoredOnceNoReferenceToItsOriginalIsLeft(t *testing.T) {
	result := func(id uint64, code model.Code) *messages.CommitOutcome {
		return &messages.CommitOutcome{Result: &messages.CommandResult{Id: id, Code: string(code)}}
	}
	for name, c := range map[string]struct {
		outcomes []*messages.CommitOutcome
		stored   bool
	}{
		"in one entry":     {[]*messages.CommitOutcome{result(0, "")}, true},
		"in three entries": {[]*messages.CommitOutcome{result(1, ""), result(1, ""), result(0, "")}, true},
		"it is refused":    {[]*messages.CommitOutcome{result(0, model.CodeConflict)}, false},
	} {
		commands, stored := storeFoundWith(t, c.outcomes)
		assert.Len(t, c.outcomes, commands, name)
		assert.Equal(t, c.stored, stored, name)
	}
}
