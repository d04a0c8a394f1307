package gateway

import (
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"tiercel/messages"
)

// Each master that is replaced has the same time for its last answers.
func TestForward_AReplacedMasterMayStillAnswer(t *testing.T) {
	r := newForwardRig(t)
	r.mute = true
	r.ask(master())
	r.world.Run(100 * time.Millisecond)
	second := master()
	second.EpochTerm = 2
	r.inject(second)
	r.world.Run(blockingStepTimeout.Default / 2)
	first := r.held
	require.Len(t, first, len(questions()))
	r.held = nil
	for _, m := range first {
		m.(messages.Answer).GetError().Code = "no_master"
	}
	r.inject(first...)
	r.world.Run(blockingStepTimeout.Default)
	require.Len(t, r.held, len(questions()), "the second master has them now")

	third := master()
	third.EpochTerm = 3
	r.inject(third)
	r.world.Run(blockingStepTimeout.Default / 2)
	r.inject(r.held...)
	r.world.Run(100 * time.Millisecond)
	for i, q := range questions() {
		if answer := r.received[uint64(100+i)]; assert.NotNil(t, answer, name(q.msg)) {
			assert.Equal(t, "conflict", answer.GetError().GetCode(), name(q.msg))
		}
	}
}

func TestForward_AQuestionIsRefusedBeforeAnOrder(t *testing.T) {
	const budget = 20 * time.Second
	for what, ready := range map[string]*messages.MasterReady{"no master": nil, "a master that is silent": master()} {
		r := newForwardRig(t)
		r.mute = true
		all := questions()
		for _, q := range all {
			q.msg.GetHeader().BudgetMs = budget.Milliseconds()
		}
		r.askThese(ready, all)
		r.world.Run(queryTimeout + time.Second)
		for i, q := range all {
			timeout := messages.OperatorRequestOf(q.msg).Patience
			refused := timeout == messages.RequestPatience_BRIEF_IN_ALL ||
				(timeout == messages.RequestPatience_BRIEF && ready == nil)
			assert.Equal(t, refused, r.received[uint64(100+i)] != nil, "%s: %s", what, name(q.msg))
		}
		r.world.Run(budget)
		assert.Len(t, r.received, len(all), what)
	}
}

func TestForward_OneTooManyIsRefusedOnceAndTakesNoPlace(t *testing.T) {
	r := newForwardRig(t)
	crowd := make([]question, maxForwards+1)
	for i := range crowd {
		crowd[i].msg = &messages.ListJobs{Header: &messages.Header{}}
	}
	r.askThese(nil, crowd)
	r.world.Run(time.Second)
	require.Len(t, r.received, 1)
	assert.Equal(t, "overloaded", r.received[100+maxForwards].GetError().GetCode())
	r.world.Run(2 * time.Second)
	assert.Len(t, r.received, len(crowd))
	for number, times := range r.times {
		assert.Equal(t, 1, times, "answers to question %d", number)
	}
}
