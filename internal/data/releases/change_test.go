package releases

import (
	"context"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"tiercel/cluster/model"
	"tiercel/messages"
)

// outcome is the response to a command. The zero value is success.
type outcome struct {
	code               model.Code
	reason, unfinished string
	id                 uint64
}

// script responds with its outcomes in turn, and repeats the last one.
type script struct {
	Store
	outcomes []outcome
	calls    int
}

func (s *script) ChangeRelease(ctx context.Context, _ *messages.ChangeRelease) (*messages.CommandResult, error) {
	o := s.outcomes[min(s.calls, len(s.outcomes)-1)]
	s.calls++
	if o.code == model.CodeDeadlineExceeded {
		<-ctx.Done()
	}
	if o.code != "" {
		return nil, model.Errorf(o.code, "change", "failed").With(model.DetailReason, o.reason)
	}
	return &messages.CommandResult{Unfinished: o.unfinished, Id: o.id}, nil
}

var (
	begun    = outcome{unfinished: "more"}
	busy     = outcome{code: model.CodeOverloaded, reason: "directory_busy"}
	noMaster = outcome{code: model.CodeNoMaster}
	unknown  = outcome{code: model.CodeOutcomeUnknown}
	rejected = outcome{code: model.CodePreconditionFailed, reason: model.ReasonIfCurrent}
)

func TestPublish_InStepsFailsOnlyIfTheCatalogRejectsIt(t *testing.T) {
	for last, want := range map[outcome]outcome{{}: {}, noMaster: unknown, busy: unknown, rejected: rejected} {
		_, err := Service{Store: &script{outcomes: []outcome{begun, begun, last}}}.Publish(t.Context(), Publication{})
		assert.Equal(t, want.code, model.CodeOf(err), last)
	}
}

func TestCommit_RetriesWithinLimitsAndNeverDeniesAPossibleEffect(t *testing.T) {
	ended := outcome{code: model.CodeConflict, reason: model.ReasonActivationEnded}
	internal := outcome{code: model.CodeInternal}
	for _, c := range []struct {
		outcomes []outcome
		want     outcome
		calls    int // 0: for maxCommitWait
	}{
		{[]outcome{busy, ended, {code: model.CodeDeadlineExceeded}, {code: model.CodeUnavailable}, {}}, outcome{}, 5},
		{[]outcome{noMaster}, noMaster, maxInterruptions},
		{[]outcome{unknown}, unknown, maxInterruptions},
		{[]outcome{unknown, noMaster}, unknown, maxInterruptions},
		{[]outcome{internal}, internal, 1},
		{[]outcome{unknown, internal}, unknown, 2},
		{[]outcome{unknown, rejected}, rejected, 2},
		{[]outcome{busy}, busy, 0},
		{[]outcome{begun, busy}, unknown, 0},
	} {
		synctest.Test(t, func(t *testing.T) {
			store, began := &script{outcomes: c.outcomes}, time.Now()
			_, err := Service{Store: store, StepTimeout: time.Second}.Commit(t.Context(), Commit{From: "/area/"})
			assert.Equal(t, c.want.code, model.CodeOf(err), c)
			if c.calls == 0 {
				assert.WithinDuration(t, began.Add(maxCommitWait), time.Now(), maxPause)
			} else {
				assert.Equal(t, c.calls, store.calls, c)
			}
		})
	}
}

func TestCommit_IsARepeatOnlyWithTheSameAuthorAndParent(t *testing.T) {
	store, s := newCatalogStore(t)
	store.put(llm + "w")
	store.must(s.Publish(t.Context(), Publication{Directory: llm, Name: "a"}))
	first := Commit{Directory: llm, Key: "k", Parent: new("a"), Author: "ann"}
	store.must(s.Commit(t.Context(), first))
	otherAuthor, otherParent := first, first
	otherAuthor.Author, otherParent.Parent = "bob", new("")
	for _, c := range []Commit{otherAuthor, otherParent} {
		_, err := s.Commit(t.Context(), c)
		assert.Equal(t, model.ReasonIfCurrent, model.ReasonOf(err))
	}
}

func TestCommit_IsARepeatOnlyWhileItsReleaseIsTheHead(t *testing.T) {
	store, s := newCatalogStore(t)
	store.put(llm + "w")
	store.must(s.Publish(t.Context(), Publication{Directory: llm, Name: "a"}))
	first := Commit{Directory: llm, Key: "k", Parent: new("a"), Author: "ann"}
	store.must(s.Commit(t.Context(), first))
	store.must(s.Commit(t.Context(), first))
	store.must(s.Publish(t.Context(), Publication{Directory: llm, Name: "b"}))
	_, err := s.Commit(t.Context(), first)
	assert.Equal(t, model.ReasonIfCurrent, model.ReasonOf(err))
}

func TestDiscard_WaitsForAFewSteps(t *testing.T) {
	for calls, outcomes := range map[int][]outcome{2: {{id: 1}, {}}, discardSteps: {{id: 1}}} {
		store := &script{outcomes: outcomes}
		require.NoError(t, Service{Store: store}.Discard(t.Context(), "/area/"))
		assert.Equal(t, calls, store.calls)
	}
}
