package simtest

import (
	"context"
	"fmt"
	"io"
	"testing"
	"time"

	"github.com/asynkron/protoactor-go/actor"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"tiercel/actors/runtime"
	"tiercel/actors/task"
	"tiercel/internal/env"
)

// taskOwner runs tasks for a while, and then stops their actors, as the actor of a job does.
type taskOwner struct {
	runner *task.Runner
	tasks  []task.Task
	period time.Duration
}

type stopTask struct{ child *actor.PID }

func (o taskOwner) Receive(ctx *runtime.Context, msg any) {
	switch m := msg.(type) {
	case *actor.Started:
		for _, t := range o.tasks {
			ctx.After(o.period, stopTask{o.runner.Spawn(ctx, t)})
		}
	case stopTask:
		ctx.Stop(m.child)
	}
}

func TestStory_AStoppedTaskLeavesNeitherWorkNorAWarning(t *testing.T) {
	var n *accessNode
	world := newTaskProbe(t, 8506, 1, func(_ *host, node *accessNode) { n = node }).story.world
	var ended []string
	wait := func(name string) func(context.Context, env.Env) error {
		return func(ctx context.Context, e env.Env) error {
			err := e.Wait(ctx, nil)
			ended = append(ended, name)
			return err
		}
	}
	runner := task.NewRunner(timeless{context.Background()}, n)
	owner := taskOwner{runner: runner, period: 3 * time.Second, tasks: []task.Task{
		{Name: "running", Run: wait("running")},
		{Name: "delayed", Run: wait("delayed"), After: make(chan struct{})},
		{Name: "finished", Run: func(ctx context.Context, e env.Env) error {
			e.Go(func() { _ = wait("helper")(ctx, e) })
			return nil
		}},
		{Name: "failing", Run: func(context.Context, env.Env) error { return io.EOF }},
		{Name: "panicking", Run: func(context.Context, env.Env) error { panic(plantedPanic) }},
	}}
	_, err := n.SpawnRoot("owner", func() runtime.Actor { return owner })
	require.NoError(t, err)

	world.Run(200 * time.Millisecond)
	assert.Empty(t, runner.Warnings(), "two failures raise no warning")
	world.Run(2 * time.Second)
	assert.Equal(t, []string{"helper"}, ended)
	require.Len(t, runner.Warnings(), 2)
	assert.Contains(t, runner.Warnings()[0].Text, io.EOF.Error())
	assert.NotContains(t, fmt.Sprint(runner.Warnings()), plantedPanic, "its value may quote a secret")

	world.Run(2 * time.Second)
	assert.Equal(t, []string{"helper", "running"}, ended)
	assert.Empty(t, runner.Warnings())
}
