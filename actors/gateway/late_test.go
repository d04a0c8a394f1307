package gateway

import (
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"tiercel/actors/runtime"
	"tiercel/messages"
)

// nobody is the word that the master of a term is gone.
func nobody(term uint64) *messages.MasterReady {
	return &messages.MasterReady{EpochGeneration: 1, EpochTerm: term, Reason: "the master is silent"}
}

func masterOf(term uint64) *messages.MasterReady {
	m := master()
	m.EpochTerm = term
	return m
}

func TestPut_AVolumeThatAnswersAfterItWasGivenUpIsNotNamed(t *testing.T) {
	r := newWriteRig(t)
	r.mute = true
	r.send(&messages.Put{
		Header: &messages.Header{Request: 7, BudgetMs: 30_000}, File: file("/a", 3), Body: []byte("abc"),
	})
	for range 100 {
		r.world.Run(200 * time.Millisecond)
		if len(r.appends) == 2 {
			break
		}
	}
	require.Len(t, r.appends, 2, "another volume is asked")
	r.inject(appended(r.appends[0]))
	r.world.Run(100 * time.Millisecond)
	assert.Empty(t, r.commits, "the content is on its way to the second volume, which the receipt will name")
	r.inject(appended(r.appends[1]))
	r.world.Run(100 * time.Millisecond)
	require.Len(t, r.commits, 1)
	assert.Equal(t, r.appends[1].Volume, r.commits[0].GetPutFile().Extents[0].Volume)
	r.outcome(r.commits[0], &messages.CommandResult{Version: 9})
	require.Len(t, r.received, 1)
	assert.True(t, r.received[0].(*messages.PutReply).BodyHeld,
		"the first try may still be read from the caller's memory")
}

func TestPut_WhoseTimeEndsWhileItsContentIsOnItsWaySaysThatItsBodyIsInUse(t *testing.T) {
	r := newWriteRig(t)
	r.mute = true
	r.send(&messages.Put{
		Header: &messages.Header{Request: 7, BudgetMs: 1000}, File: file("/a", 3), Body: []byte("abc"),
	})
	r.world.Run(2 * time.Second)
	require.Len(t, r.appends, 1)
	require.Len(t, r.received, 1)
	assert.NotNil(t, r.received[0].(*messages.PutReply).Error)
	assert.True(t, r.received[0].(*messages.PutReply).BodyHeld)
}

func TestPut_WhoseContentBecameDurableDuringAFailoverIsCommittedByTheNextMaster(t *testing.T) {
	r := newWriteRig(t)
	r.mute = true
	r.put("/a")
	require.Len(t, r.appends, 1)
	r.inject(nobody(1))
	r.world.Run(100 * time.Millisecond)
	r.inject(appended(r.appends[0]))
	r.world.Run(100 * time.Millisecond)
	require.Empty(t, r.commits)
	r.inject(masterOf(2))
	r.world.Run(100 * time.Millisecond)
	assert.Len(t, r.commits, 1)
}

func TestPut_AsksAgainForAVolumeWhenTheAnswerWasLost(t *testing.T) {
	r := newWriteRig(t)
	r.lost = 1
	r.send(&messages.Put{
		Header: &messages.Header{Request: 7, BudgetMs: 30_000}, File: file("/a", 3), Body: []byte("abc"),
	})
	r.world.Run(20 * time.Second)
	assert.NotEmpty(t, r.commits)
}

func TestGateway_TheLateWordOfAnEarlierTermChangesNothing(t *testing.T) {
	r := newWriteRig(t)
	r.inject(masterOf(2))
	r.world.Run(100 * time.Millisecond)
	old := masterOf(1)
	old.Node = "elsewhere"
	r.inject(nobody(1))
	r.inject(old)
	r.put("/a")
	assert.Len(t, r.commits, 1)
}

func TestGateway_ASecondAnswerToItsSessionChangesNothing(t *testing.T) {
	r := newWriteRig(t)
	r.put("/a")
	r.outcome(&messages.Command{Proposal: r.opened}, &messages.CommandResult{Id: 70})
	r.put("/b")
	require.Len(t, r.commits, 2)
	assert.EqualValues(t, 1, r.commits[1].Session, "the log identifies an in-flight request by its session")
	assert.Greater(t, r.commits[1].Sequence, r.commits[0].Sequence)
}

// A read that began after a write must see it. The answer to an earlier question is older.
func TestRead_ALateAnswerOfTheLogIsNotTakenForThatToALaterQuestion(t *testing.T) {
	r := newWriteRig(t)
	var asked []messages.Headed
	r.spawn("there", messages.LogPath, func() runtime.Actor {
		return actorFunc(func(_ *runtime.Context, msg any) {
			if m, ok := msg.(messages.Headed); ok {
				asked = append(asked, m)
			}
		})
	})
	var looked []*messages.Lookup
	catalog := func() runtime.Actor {
		return actorFunc(func(ctx *runtime.Context, msg any) {
			if m, ok := msg.(*messages.Lookup); ok {
				looked = append(looked, m)
				reply := &messages.LookupReply{Header: messages.ReplyHeader(m.Header), Applied: 12}
				for _, it := range m.Items {
					reply.Answers = append(reply.Answers,
						messages.RefusedAnswer(it, &messages.Error{Code: "not_found"}))
				}
				ctx.SendBulk(ctx.Sender(), reply)
			}
		})
	}
	r.spawn("there", messages.CatalogPath, catalog)
	r.spawn("here", messages.CatalogPath, catalog)
	stat := func() {
		r.send(&messages.Stat{Header: &messages.Header{Request: 1, BudgetMs: 30_000}, Tenant: "default", Path: "/a"})
	}
	stat()
	r.world.Run(100 * time.Millisecond)
	stat()
	for range 100 {
		r.world.Run(200 * time.Millisecond)
		if len(asked) == 4 {
			break
		}
	}
	require.Len(t, asked, 4, "each read has its poll, whose answer is late, so both are asked again")
	index := func(of int, at uint64) {
		r.inject(&messages.ReadIndexReply{Header: messages.ReplyHeader(asked[of].GetHeader()), Index: at})
		r.world.Run(100 * time.Millisecond)
	}
	index(0, 5)
	require.Len(t, looked, 1, "the late answer counts")
	require.Len(t, looked[0].Items, 1, "but not for a read that arrived after the question")
	looked = nil
	index(2, 5)
	assert.Empty(t, looked)
	index(3, 9)
	require.Len(t, looked, 1)
	assert.EqualValues(t, 9, looked[0].MinApplied)

	r.inject(nobody(1))
	r.world.Run(2 * time.Second)
	stat()
	r.world.Run(time.Second)
	require.Len(t, looked, 2, "without a master this node's own catalog answers")
	assert.EqualValues(t, 12, looked[1].MinApplied, "never from before what was shown")
}

func TestPut_AGrantThatComesTwiceIsUsedOnce(t *testing.T) {
	r := newWriteRig(t)
	r.mute = true
	r.put("/a")
	require.Len(t, r.grants, 1)
	r.inject(r.grants[0])
	r.world.Run(100 * time.Millisecond)
	assert.Len(t, r.appends, 1)
	r.inject(appended(r.appends[0]))
	r.world.Run(100 * time.Millisecond)
	r.inject(r.grants[0])
	r.world.Run(100 * time.Millisecond)
	assert.Len(t, r.appends, 1, "it is being committed")
}

func TestPut_ACommitWithoutAnAnswerIsRepeatedUnderItsNumber(t *testing.T) {
	r := newWriteRig(t)
	r.send(&messages.Put{
		Header: &messages.Header{Request: 7, BudgetMs: 30_000}, File: file("/a", 3), Body: []byte("abc"),
	})
	r.world.Run(2 * stepTimeout.Default)
	require.GreaterOrEqual(t, len(r.commits), 2, "the master lives, and the answer was lost")
	assert.Equal(t, r.commits[0].Sequence, r.commits[1].Sequence, "the log answers it, and does not do it twice")
	r.outcome(r.commits[1], &messages.CommandResult{Version: 9})
	assert.Len(t, r.received, 1)
}

func TestPut_ItsReceiptCallsOnlyThoseCopiesDurableThatAre(t *testing.T) {
	r := newWriteRig(t)
	r.replicas = []string{"there", "behind"}
	r.put("/sessions/a")
	require.Len(t, r.commits, 1)
	r.outcome(r.commits[0], &messages.CommandResult{Version: 9})
	require.Len(t, r.received, 1)
	durable := make(map[string]bool)
	for _, m := range r.received[0].(*messages.PutReply).Volumes[0].Members {
		durable[m.Disk] = m.Verified
	}
	assert.Equal(t, map[string]bool{"there": true, "behind": false}, durable)
}

func TestDelete_IsNeitherSentNorRepeatedOnceItsClientHasLeft(t *testing.T) {
	for sent, want := range []string{"unavailable", "outcome_unknown"} {
		r := newWriteRig(t)
		if sent == 0 {
			r.inject(nobody(1))
			r.world.Run(100 * time.Millisecond)
		}
		r.send(&messages.Delete{Header: &messages.Header{Request: 7}, Tenant: "t", Path: "/a"})
		r.send(&messages.Delete{Header: &messages.Header{Request: 8}, Tenant: "t", Path: "/a"})
		r.world.Run(100 * time.Millisecond)
		require.Len(t, r.commits, sent)

		r.left = 7
		r.inject(masterOf(2))
		r.world.Run(100 * time.Millisecond)
		require.Len(t, r.received, 1)
		assert.Equal(t, want, r.received[0].(*messages.MutationReply).Error.GetCode())
		require.Len(t, r.commits, sent+1, "only the next one in the queue")
		assert.EqualValues(t, sent, r.commits[sent].LowWater, "which fences a first attempt that is still on its way")
	}
}
