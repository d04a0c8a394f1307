package propose

import (
	"maps"
	"time"

	"tiercel/actors/runtime"
	"tiercel/cluster/model"
	"tiercel/messages"
)

// Timeout is how long the outcome of a command is waited for, here and in the coordinator.
const Timeout = 2 * time.Minute

// Proposer sends commands and remembers what to call with their outcomes.
type Proposer struct {
	newest  uint64 // number of the newest command
	waiting Callbacks[*messages.CommitOutcome]
}

// Callbacks has the functions that wait for replies of type R, by the number of their request.
type Callbacks[R any] map[uint64]callback[R]

type callback[R any] struct {
	since time.Time
	then  func(*runtime.Context, R)
}

// Add registers the callback of a request.
func (c Callbacks[R]) Add(ctx *runtime.Context, number uint64, then func(*runtime.Context, R)) {
	c[number] = callback[R]{since: ctx.Now(), then: then}
}

// Call removes the callback of a request and calls it. It ignores an unknown number.
func (c Callbacks[R]) Call(ctx *runtime.Context, number uint64, reply R) {
	if w, ok := c[number]; ok {
		delete(c, number)
		w.then(ctx, reply)
	}
}

// Expire removes the callbacks whose reply has not come within Timeout.
func (c Callbacks[R]) Expire(now time.Time) {
	maps.DeleteFunc(c, func(_ uint64, w callback[R]) bool { return now.Sub(w.since) > Timeout })
}

// New makes the proposer of one actor.
func New() Proposer { return Proposer{waiting: Callbacks[*messages.CommitOutcome]{}} }

// Start chooses the first number at random, so that a restarted actor does not take an outcome of its
// predecessor for its own. It returns that number, from which the actor may count its other requests.
func (p *Proposer) Start(ctx *runtime.Context) uint64 {
	p.newest = ctx.Rand() >> 16 << 16
	return p.newest
}

// Propose sends one command and returns its number. then is called with the outcome, unless it is lost.
func (p *Proposer) Propose(
	ctx *runtime.Context, cmd *messages.Command, then func(*runtime.Context, *messages.CommitOutcome),
) uint64 {
	p.newest++
	p.waiting.Add(ctx, p.newest, then)
	cmd.Proposal = p.newest
	// The catalog takes the time from the command, so that all nodes get the same result when they apply it.
	cmd.ProposedUnixMs = ctx.WallClock().UnixMilli()
	ctx.Request(ctx.Runtime().Local(messages.CoordinatorPath), &messages.Commit{
		Header: &messages.Header{}, Commands: []*messages.Command{cmd},
	})
	return p.newest
}

// OnOutcomes calls back for each outcome that the coordinator has sent.
func (p *Proposer) OnOutcomes(ctx *runtime.Context, m *messages.CommitReply) {
	for _, o := range m.Outcomes {
		p.waiting.Call(ctx, o.Proposal, o)
	}
}

// Cancel forgets a command: its outcome is not called back.
func (p *Proposer) Cancel(number uint64) { delete(p.waiting, number) }

// Expire forgets commands whose outcome has not come within Timeout.
func (p *Proposer) Expire(now time.Time) { p.waiting.Expire(now) }

// TookEffect reports whether a command took effect, and logs why it was refused.
func TookEffect(ctx *runtime.Context, what string, o *messages.CommitOutcome) bool {
	if err := o.Result.Err(what); err != nil {
		ctx.Log().Error("a command of the master was refused", "error", err)
		return false
	}
	// A dropped command never entered the log. It has no result, and so no error either.
	return !o.Dropped
}

// Failure returns why a command of an operator did not take effect; nil if it did. The gateway retries after no_master,
// because leadership may be moving to another node.
func Failure(op string, o *messages.CommitOutcome) error {
	if o.Dropped {
		return model.Errorf(model.CodeNoMaster, op, "the log accepts no commands at the moment; try again")
	}
	return o.Result.Err(op)
}
