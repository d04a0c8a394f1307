package simtest

import (
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"tiercel/actors"
	"tiercel/actors/runtime"
	"tiercel/actors/task"
	"tiercel/cluster/model"
	"tiercel/cluster/warning"
	"tiercel/internal/env"
	"tiercel/internal/services"
	"tiercel/internal/trust/keyring"
	"tiercel/internal/trust/sealing"
	"tiercel/messages"
)

const plantedPanic = "a planted panic"

// supervise starts tasks in a process that has booted already.
func (c *coroutines) supervise(t *testing.T, tasks ...task.Task) {
	runner := task.NewRunner(timeless{context.Background()}, c)
	_, err := c.SpawnRoot("task", func() runtime.Actor { return runner.Parent(tasks) })
	require.NoError(t, err)
}

// whenReady returns a channel that is closed when the process first serves. A request to the gateway would be lost
// before that actor exists.
func (c *coroutines) whenReady(h *host) <-chan struct{} {
	ready := make(chan struct{})
	c.Go(func() {
		for !h.ready {
			c.Sleep(context.Background(), 50*time.Millisecond)
		}
		close(ready)
	})
	return ready
}

// newTaskProbe makes a cluster whose processes call booted.
func newTaskProbe(t *testing.T, seed uint64, nodes int, booted func(*host, *accessNode)) *probe {
	return newProbeWith(t, Params{Seed: seed, Nodes: nodes, Still: true, NoArchive: true}, func(p *probe) {
		p.story.booted = func(h *host, rt runtime.Runtime) error {
			booted(h, newAccessNode(t, h, rt))
			return nil
		}
		for range nodes {
			p.story.addHost()
		}
	})
}

// taskWarnings returns the texts of the warnings about tasks, as the probe's host shows them.
func (p *probe) taskWarnings() (texts []string) {
	status := ask[*messages.ClusterStatusReply](p, gatewayPath, &messages.ClusterStatus{Header: p.header()})
	for _, w := range status.Warnings {
		if w.Code == warning.TaskFailing.Code {
			texts = append(texts, w.Text)
		}
	}
	return texts
}

// restarts returns the actors of a host that have restarted, and how often.
func (h *host) restarts() map[string]int {
	restarts := map[string]int{}
	for _, a := range h.node.Runtime().Tree().Describe() {
		if a.Restarts > 0 {
			restarts[a.Path] = int(a.Restarts)
		}
	}
	return restarts
}

func TestStory_AFailingTaskRestartsWithBackoffAndRaisesAWarning(t *testing.T) {
	const failures = 12 // more than any other actor may have
	bug := func() { panic(plantedPanic) }
	ways := []func(context.Context, env.Env) error{
		func(context.Context, env.Env) error { return io.EOF },
		func(context.Context, env.Env) error { panic(plantedPanic) },
		func(ctx context.Context, e env.Env) error { e.Go(bug); return e.Wait(ctx, nil) },
		func(ctx context.Context, e env.Env) error { e.After(0, bug); return e.Wait(ctx, nil) },
	}
	var starts []time.Time
	begin := make(chan struct{})
	p := newTaskProbe(t, 8501, 2, func(h *host, _ *accessNode) {
		run := func(ctx context.Context, e env.Env) error {
			if starts = append(starts, e.Now()); len(starts) > failures {
				return nil
			}
			return ways[len(starts)%len(ways)](ctx, e)
		}
		if h.number == 2 {
			h.tasks = append(h.tasks, task.Task{Name: "buggy", Run: run, After: begin})
		}
	})
	world, other := p.story.world, p.story.hosts[1]
	booted := other.since
	require.Empty(t, starts)
	close(begin)
	require.True(t, world.RunUntil(func() bool { return len(starts) > failures }, 3*time.Minute))
	for i := range failures {
		assert.InDelta(t, min(100*time.Millisecond<<i, 30*time.Second), starts[i+1].Sub(starts[i]),
			float64(50*time.Millisecond), "after failure %d", i+1)
	}
	require.Len(t, p.taskWarnings(), 1)
	assert.Contains(t, p.taskWarnings()[0], "n-2: the task node/task/buggy keeps failing")

	world.Run(4 * time.Minute)
	assert.Empty(t, p.taskWarnings())
	assert.Len(t, starts, failures+1, "it has finished")
	assert.Equal(t, map[string]int{"node/task/buggy": failures}, other.restarts())
	assert.Equal(t, booted, other.since)
	require.NotEmpty(t, p.story.bad, "a restart must not hide a panic from the seeds")
	for _, text := range p.story.bad {
		assert.Contains(t, text, plantedPanic)
	}
}

func TestStory_ARestartAndAShutdownWaitForAllGoroutinesOfATask(t *testing.T) {
	var n *accessNode
	runs, release := 0, make(chan struct{}, 1)
	p := newTaskProbe(t, 8502, 1, func(h *host, node *accessNode) {
		n = node
		h.tasks = append(h.tasks, task.Task{Name: "slow", Run: func(ctx context.Context, e env.Env) error {
			runs++
			e.Go(func() { _ = e.Wait(n.ctx, release) })
			return e.Wait(ctx, nil)
		}})
	})
	world := p.story.world
	finish := func() {
		n.Go(func() { release <- struct{}{} })
		world.Run(3 * time.Second)
	}
	for i, path := range []string{"node/task/slow", messages.NodePath} {
		p.host.node.Fail(path)
		world.Run(65 * time.Second)
		require.Equal(t, i+1, runs, "two runs overlap")
		assert.Contains(t, fmt.Sprint(p.taskWarnings()), "node/task/slow hangs")
		finish()
		require.Equal(t, i+2, runs)
		assert.Empty(t, p.taskWarnings())
	}

	stopped := false
	n.Go(func() { p.host.runner.Stop(); stopped = true })
	world.Run(time.Second)
	require.False(t, stopped)
	p.host.node.Fail("node/task/slow")
	finish()
	assert.True(t, stopped)
	assert.Equal(t, 3, runs)
}

func TestStory_TasksRunBeforeTheirNodeIsAdmitted(t *testing.T) {
	ran := map[*host]bool{}
	p := newTaskProbe(t, 8503, 2, func(h *host, _ *accessNode) {
		h.tasks = []task.Task{{Name: "early", Run: func(context.Context, env.Env) error { ran[h] = true; return nil }}}
	})
	p.host.turnOff(false)
	h := p.story.addHost()
	p.story.world.Run(time.Second)
	require.NotContains(t, h.node.Actors(), gatewayPath)
	assert.True(t, ran[h])
}

func TestStory_APanicInARefreshDoesNotPassForAFreshTable(t *testing.T) {
	var n *accessNode
	p := newTaskProbe(t, 8504, 1, func(_ *host, node *accessNode) { n = node })
	var errs []error
	n.Go(func() {
		for _, n.panics = range []bool{false, true, false} {
			_, err := n.directory.Refresh(n.ctx)
			errs = append(errs, err)
		}
	})
	p.story.world.Run(2 * time.Second)
	require.Len(t, errs, 3)
	assert.NoError(t, errors.Join(errs[0], errs[2]))
	assert.Equal(t, model.CodeUnavailable, model.CodeOf(errs[1]))
}

func TestStory_ANodeFetchesTheSealingKeyThatItHasMissed(t *testing.T) {
	nodes, sealers, dirs := map[*host]*accessNode{}, map[*host]*sealing.Sealer{}, t.TempDir()
	p := newTaskProbe(t, 8505, 3, func(h *host, n *accessNode) {
		dir := filepath.Join(dirs, string(h.name))
		require.NoError(t, os.MkdirAll(filepath.Join(dir, "tmp"), 0o700))
		ring, err := keyring.Open(n, func() (keyring.Ring, error) { return nil, nil })
		require.NoError(t, err)
		ring.Cluster = n.edge
		sealer, err := sealing.New(sealing.Config{
			DataDir: dir, Keyring: ring, Rows: n.directory, Cluster: n.edge, Env: n, Log: n.Log(),
			Master: func() bool { return h.story.master() == h },
		})
		require.NoError(t, err)
		calls := services.New(n.ctx, n, h.name, n.edge.Cluster)
		sealer.Register(calls)
		h.tune = func(opt *actors.Options) { opt.StartCall = calls.Start }
		h.tasks = append(h.tasks, task.Task{Name: "sealing-keys", Run: sealer.Run, After: n.directory.Changed()})
		nodes[h], sealers[h] = n, sealer
	})
	world, first, absent := p.story.world, p.host, p.story.hosts[2]
	world.Run(3 * time.Second)
	absent.turnOff(false)
	var sealed []byte
	var err error
	nodes[first].Go(func() { sealed, err = sealers[first].Seal(nodes[first].ctx, "test", []byte("secret")) })
	require.True(t, world.RunUntil(func() bool { return sealed != nil || err != nil }, time.Minute))
	require.NoError(t, err)

	first.turnOff(false) // so the key must have reached the second node
	absent.turnOn()
	assert.True(t, world.RunUntil(func() bool {
		plain, _ := sealers[absent].Open("test", sealed)
		return string(plain) == "secret"
	}, time.Minute))
	assert.Empty(t, p.story.bad)
}

func TestStory_AVitalTaskThatKeepsFailingHaltsItsNode(t *testing.T) {
	begin := make(chan struct{})
	p := newTaskProbe(t, 8509, 1, func(h *host, _ *accessNode) {
		run := func(context.Context, env.Env) error { return io.EOF }
		h.tasks = append(h.tasks, task.Task{Name: "buggy", Run: run, After: begin, Vital: true})
	})
	close(begin)
	node := p.story.hosts[0].node
	p.story.world.RunUntil(func() bool { return node.Halted() != nil }, time.Minute)
	require.ErrorContains(t, node.Halted(), "buggy keeps failing")
}
