package gateway

import (
	"fmt"
	"testing"
	"time"

	"github.com/asynkron/protoactor-go/actor"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	"google.golang.org/protobuf/proto"

	"tiercel/actors/runtime"
	"tiercel/actors/runtime/sim"
	"tiercel/cluster/model"
	"tiercel/messages"
)

type actorFunc func(ctx *runtime.Context, msg any)

func (f actorFunc) Receive(ctx *runtime.Context, msg any) { f(ctx, msg) }

// question is one that a gateway passes on, with the actor of the master that answers.
type question struct {
	answerer string
	msg      messages.Headed
}

func questions() []question {
	h := func() *messages.Header { return &messages.Header{} }
	return []question{
		{messages.MembershipPath, &messages.ListWorkers{Header: h()}},
		{messages.MembershipPath, &messages.DescribeMaster{Header: h()}},
		{messages.MembershipPath, &messages.PromoteWorker{Header: h()}},
		{messages.RepairPath, &messages.RemoveNode{Header: h()}},
		{messages.MembershipPath, &messages.ReleaseBrake{Header: h()}},
		{messages.RepairPath, &messages.StartRebalance{Header: h()}},
		{messages.RepairPath, &messages.DrainWorker{Header: h()}},
		{messages.RepairPath, &messages.StartScrub{Header: h()}},
		{messages.RepairPath, &messages.ListJobs{Header: h()}},
		{messages.RepairPath, &messages.ChangeJob{Header: h()}},
		{messages.RepairPath, &messages.DescribeReplication{Header: h()}},
		{messages.RepairPath, &messages.ChangeTier{Header: h()}},
		{messages.RepairPath, &messages.ChangeSettings{Header: h()}},
		{messages.CoordinatorPath, &messages.ExplainPlacement{Header: h()}},
		{messages.QuotasPath, &messages.ListQuotas{Header: h()}},
		{messages.QuotasPath, &messages.ChangeQuota{Header: h()}},
		{messages.QuotasPath, &messages.VerifyQuotas{Header: h()}},
	}
}

// failing is an answer with an error in it.
type failing interface {
	messages.Headed
	GetError() *messages.Error
}

// forwardRig is a gateway on one node and a master on another, in a simulated world.
type forwardRig struct {
	t        *testing.T
	world    *sim.World
	asked    map[string]string  // name of a question -> path of the actor that got it
	received map[uint64]failing // by the number of the question
	times    map[uint64]int     // how often each question was answered
	mute     bool               // the master answers nothing
	held     []proto.Message    // what it would have answered
	reported int                // messages that the test has sent to the gateway
	deny     int                // so many answers say that the log takes nothing
}

func newForwardRig(t *testing.T) *forwardRig {
	r := &forwardRig{
		t: t, world: sim.NewWorld(1, sim.Options{}), asked: make(map[string]string), received: make(map[uint64]failing),
		times: make(map[uint64]int),
	}
	r.world.Client("here")
	r.world.Client("there")
	r.spawn("here", messages.GatewayPath, func() runtime.Actor {
		return New(Config{
			DefaultBudget: 2 * time.Second,
		})
	})
	for _, path := range []string{
		messages.MembershipPath, messages.RepairPath, messages.CoordinatorPath, messages.QuotasPath,
	} {
		r.spawn("there", path, func() runtime.Actor {
			return actorFunc(func(ctx *runtime.Context, msg any) {
				m, ok := msg.(messages.Headed)
				if !ok || messages.OperatorRequestOf(m) == nil {
					return
				}
				r.asked[name(m)] = path
				answer := messages.OperatorRequestOf(m).Refusal(messages.ReplyHeader(m.GetHeader()),
					&messages.Error{Code: "conflict", Message: "from " + path})
				switch {
				case r.deny > 0:
					r.deny--
					ctx.SendBulk(ctx.Sender(),
						messages.OperatorRequestOf(m).Refusal(messages.ReplyHeader(m.GetHeader()), &messages.Error{
							Code: "no_master", Message: "the log takes nothing",
						}))
				case r.mute:
					r.held = append(r.held, answer)
				default:
					ctx.SendBulk(ctx.Sender(), answer)
				}
			})
		})
	}
	return r
}

func name(m messages.Headed) string { return string(m.ProtoReflect().Descriptor().Name()) }

func (r *forwardRig) spawn(node, path string, producer runtime.Producer) {
	_, err := r.world.Node(model.NodeID(node)).Runtime().SpawnRoot(path, producer)
	require.NoError(r.t, err)
}

// inject sends messages to the gateway.
func (r *forwardRig) inject(all ...proto.Message) {
	r.reported++
	r.spawn("here", fmt.Sprint("teller-", r.reported), func() runtime.Actor {
		return actorFunc(func(ctx *runtime.Context, msg any) {
			if _, ok := msg.(*actor.Started); ok {
				for _, m := range all {
					ctx.Send(ctx.Runtime().Local(messages.GatewayPath), m)
				}
			}
		})
	})
}

// ask puts every question to the gateway, after it has heard of a master or not.
func (r *forwardRig) ask(master *messages.MasterReady) { r.askThese(master, questions()) }

func (r *forwardRig) askThese(master *messages.MasterReady, questions []question) {
	r.spawn("here", "asker", func() runtime.Actor {
		return actorFunc(func(ctx *runtime.Context, msg any) {
			switch m := msg.(type) {
			case *actor.Started:
				to := ctx.Runtime().Local(messages.GatewayPath)
				if master != nil {
					ctx.Send(to, master)
				}
				for i, q := range questions {
					q.msg.GetHeader().Request = uint64(100 + i)
					ctx.Request(to, q.msg)
				}
			case failing:
				r.received[m.GetHeader().GetRequest()] = m
				r.times[m.GetHeader().GetRequest()]++
			}
		})
	})
}

func master() *messages.MasterReady {
	return &messages.MasterReady{Node: "there", EpochGeneration: 1, EpochTerm: 1, Ready: true}
}

func TestForward_EveryQuestionReachesTheActorThatAnswersItAndComesBack(t *testing.T) {
	r := newForwardRig(t)
	r.ask(master())
	r.world.Run(time.Second)
	for i, q := range questions() {
		assert.Equal(t, q.answerer, r.asked[name(q.msg)], name(q.msg))
		answer := r.received[uint64(100+i)]
		if assert.NotNil(t, answer, name(q.msg)) {
			assert.Equal(t, "from "+q.answerer, answer.GetError().GetMessage(), name(q.msg))
			assert.Equal(t, name(messages.OperatorRequestOf(q.msg).Refusal(nil, nil)), name(answer),
				"using the reply type of the request")
		}
	}
}

func TestForward_WaitsForAMasterAndIsRefusedWhenNoneAnswers(t *testing.T) {
	for what, ready := range map[string]*messages.MasterReady{"no master": nil, "a master that is silent": master()} {
		r := newForwardRig(t)
		r.mute = true
		r.ask(ready)
		r.world.Run(time.Second)
		assert.Empty(t, r.received, "%s: its time is not over", what)
		r.world.Run(2 * time.Second)
		for i, q := range questions() {
			want := "no_master"
			if ready != nil && messages.OperatorRequestOf(q.msg).Effect != messages.RequestEffect_CHANGES_NOTHING {
				want = "outcome_unknown"
			}
			if answer := r.received[uint64(100+i)]; assert.NotNil(t, answer, "%s: %s", what, name(q.msg)) {
				assert.Equal(t, want, answer.GetError().GetCode(), "%s: %s", what, name(q.msg))
			}
		}
	}
}

func TestForward_WhatTheLogDidNotTakeIsSentAgainWithinItsTime(t *testing.T) {
	r := newForwardRig(t)
	r.deny = 3 * len(questions())
	r.ask(master())
	r.world.Run(time.Second)
	for i, q := range questions() {
		if answer := r.received[uint64(100+i)]; assert.NotNil(t, answer, name(q.msg)) {
			assert.Equal(t, "conflict", answer.GetError().GetCode(), name(q.msg))
		}
	}
	r = newForwardRig(t)
	r.deny = 1 << 20
	r.ask(master())
	r.world.Run(3 * time.Second)
	for i, q := range questions() {
		if answer := r.received[uint64(100+i)]; assert.NotNil(t, answer, name(q.msg)) {
			assert.Equal(t, "no_master", answer.GetError().GetCode(), name(q.msg))
		}
	}
}

func TestForward_ANewMasterIsAskedWhatTheOldOneDidNotAnswer(t *testing.T) {
	later, takeOver := master(), master()
	later.EpochTerm++
	takeOver.EpochGeneration++
	for what, next := range map[string]*messages.MasterReady{"elected": later, "after a take-over": takeOver} {
		r := newForwardRig(t)
		r.mute = true
		r.ask(master())
		r.world.Run(100 * time.Millisecond)
		r.mute = false
		r.inject(next)
		r.world.Run(time.Second)
		for i, q := range questions() {
			want := "conflict"
			if messages.OperatorRequestOf(q.msg).Effect == messages.RequestEffect_ONCE_ONLY {
				want = "outcome_unknown"
			}
			if answer := r.received[uint64(100+i)]; assert.NotNil(t, answer, "%s: %s", what, name(q.msg)) {
				assert.Equal(t, want, answer.GetError().GetCode(), "%s: %s", what, name(q.msg))
			}
		}
	}
}
