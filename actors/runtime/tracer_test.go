package runtime

import (
	"testing"

	"github.com/asynkron/protoactor-go/actor"
	"github.com/stretchr/testify/assert"

	"tiercel/messages"
)

type noMail struct{ actor.Context }

func (noMail) Send(*actor.PID, any)    {}
func (noMail) Request(*actor.PID, any) {}

func TestTraces_CostNoAllocationWhileOff(t *testing.T) {
	c, to, msg := &Context{shell: &Shell{}, inner: noMail{}}, actor.NewPID("a", "b"), &messages.Commit{}
	assert.Zero(t, testing.AllocsPerRun(100, func() {
		c.shell.deliver(msg)
		c.Renumbered(to, 1, 2)
		c.Request(to, msg)
		c.Send(to, msg)
	}))
}
