package simtest

import (
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"tiercel/actors/runtime"
	"tiercel/messages"
)

func jobPath(j *messages.JobRow) string {
	return fmt.Sprintf("%s/%s/%d", messages.MasterPath, strings.ToLower(j.Kind.String()), j.Id)
}

// runs reports whether a node has an actor at path.
func runs(h *host, path string) bool {
	_, ok := h.node.Runtime().(runtime.Host).System().ProcessRegistry.GetLocal(path)
	return ok
}

// provoke gives the cluster a reason for a job of this kind, and waits for the job.
func (p *probe) provoke(kind messages.JobKind) *messages.JobRow {
	p.story.world.Run(15 * time.Second) // leadership has passed to the best candidate
	victim := p.other()
	switch kind {
	case messages.JobKind_REPAIR:
		victim.gone = true
		victim.node.Crash(true)
	case messages.JobKind_DRAIN:
		p.send(gatewayPath, &messages.DrainWorker{Header: p.header(), Node: string(victim.name)})
	case messages.JobKind_REBALANCE:
		h := p.story.addHost()
		require.True(p.t, p.story.world.RunUntil(func() bool { return h.ready }, time.Minute))
		p.send(gatewayPath, &messages.StartRebalance{Header: p.header()})
	case messages.JobKind_SCRUB:
		p.send(gatewayPath, &messages.StartScrub{Header: p.header()})
	}
	var jobs []*messages.JobRow
	require.True(p.t, p.story.world.RunUntil(func() bool {
		jobs = slices.DeleteFunc(p.host.catalog.Jobs(), func(j *messages.JobRow) bool {
			return j.Kind != kind || !j.Active()
		})
		return len(jobs) > 0
	}, time.Minute), "no job starts")
	return jobs[0]
}

// current returns the newest row of a job.
func (p *probe) current(j *messages.JobRow) *messages.JobRow {
	jobs := p.jobs(j.Kind)
	return jobs[slices.IndexFunc(jobs, func(x *messages.JobRow) bool { return x.Id == j.Id })]
}

// addedBy counts the copies that a job has added.
func (p *probe) addedBy(j *messages.JobRow) (n int) {
	for _, row := range p.catalogRows() {
		for _, m := range row.Members {
			if m.Job == j.Id {
				n++
			}
		}
	}
	return n
}

func TestStory_AJobContinuesAfterItsActorCrashes(t *testing.T) {
	for _, kind := range []messages.JobKind{
		messages.JobKind_REPAIR, messages.JobKind_DRAIN, messages.JobKind_REBALANCE, messages.JobKind_SCRUB,
	} {
		t.Run(kind.String(), func(t *testing.T) {
			restarts := uint64(0)
			for seed := range uint64(3) {
				p := filled(t, 1392+seed, 5)
				j, w := p.provoke(kind), p.story.world
				counters := p.host.node.Counters()
				before := counters.Restarts.Load()
				for range 8 { // fewer than the restarts that it is allowed
					for range w.Rand().IntN(400) {
						w.Step()
					}
					p.host.node.Fail(jobPath(j))
				}
				require.True(t, w.RunUntil(func() bool { return !p.current(j).Active() }, 5*time.Minute))
				assert.Equal(t, messages.JobState_DONE, p.current(j).State)
				assert.True(t, w.RunUntil(func() bool { return !runs(p.host, jobPath(j)) }, time.Minute),
					"the actor outlives its job")
				restarts += counters.Restarts.Load() - before
				p.wholeAgain("after the job")
				p.readBack()
			}
			assert.NotZero(t, restarts, "no crash has hit the job")
		})
	}
}

func TestStory_AJobThatKeepsCrashingFailsAloneAndIsRetried(t *testing.T) {
	for _, kind := range []messages.JobKind{messages.JobKind_REPAIR, messages.JobKind_DRAIN} {
		t.Run(kind.String(), func(t *testing.T) {
			p := filled(t, 1003, 5)
			j, w := p.provoke(kind), p.story.world
			require.True(t, w.RunUntil(func() bool { return len(p.bringing(j.Id)) > 0 }, time.Minute))
			for range runtime.DefaultRestarts + 1 { // each incarnation crashes on its first message
				p.host.node.Fail(jobPath(j))
			}
			require.True(t, w.RunUntil(func() bool { return p.current(j).State == messages.JobState_FAILED },
				time.Minute), "the job is not marked as failed")
			failedAt := w.Elapsed()
			require.NotEmpty(t, p.bringing(j.Id))
			copies := p.addedBy(j) - len(p.bringing(j.Id))

			list := ask[*messages.ListJobsReply](p, gatewayPath, &messages.ListJobs{Header: p.header(), Id: j.Id})
			require.Len(t, list.Jobs, 1)
			assert.Equal(t, []string{"its actor crashed repeatedly: the story fails this actor here"},
				list.Jobs[0].Row.Blockers)
			assert.Zero(t, p.host.node.Counters().Escalations.Load())

			w.Run(20 * time.Second)
			assert.LessOrEqual(t, p.addedBy(j), copies, "an unfinished copy stays")
			if kind == messages.JobKind_DRAIN { // the work of a repair passes to an evacuation here
				require.True(t, w.RunUntil(func() bool { return len(p.jobs(kind)) > 1 }, 2*time.Minute), "no retry")
				assert.Greater(t, w.Elapsed()-failedAt, 55*time.Second, "retried too early")
			}
			p.wholeAgain("after the retry")
			p.readBack()
		})
	}
}
