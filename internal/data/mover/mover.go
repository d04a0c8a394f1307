package mover

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"time"

	"github.com/asynkron/protoactor-go/actor"
	"google.golang.org/protobuf/proto"

	"tiercel/cluster/model"
	"tiercel/cluster/pace"
	"tiercel/internal/data/edge"
	"tiercel/internal/env"
	"tiercel/messages"
)

const (
	// The pause before a retry doubles while nothing moves.
	firstPause, maxPause = 250 * time.Millisecond, 30 * time.Second
	// A job lists maxListed skipped files, each with at most maxTextBytes of its path and of the reason.
	maxListed, maxTextBytes = 8, 400
)

// Config is what the movers of a node need.
type Config struct {
	Edge   *edge.Client
	Asker  edge.Asker
	Repair *actor.PID // the planner on this node, which grants bandwidth
	// RetireKeys retires the versions of keys that nothing uses. A rewrite calls it after each pass.
	RetireKeys func(context.Context) error
}

// kind is what differs between the jobs.
type kind interface {
	// count returns the work on the page at a cursor, and the next cursor. That is empty after the last page.
	count(ctx context.Context, cursor string) (items, bytes uint64, next string, err error)
	// move does the work of that page. After an error it is called again with the same cursor.
	move(ctx context.Context, cursor string) (next string, err error)
	// endPass reports whether the job is done. Otherwise another pass follows.
	endPass(ctx context.Context) (done bool, err error)
}

// mover walks through the rows of one job. Only the goroutine of run changes it.
type mover struct {
	Config
	env    env.Env
	job    *messages.JobRow
	state  *messages.MoverReport
	report func(*messages.MoverReport)
	pause  time.Duration // the last one
}

// Job returns the function that does the work of a job, from a position on, until it is done or its context ends. If it
// is called again, it continues.
func (cfg Config) Job(
	job *messages.JobRow, from *messages.MoverReport, report func(*messages.MoverReport),
) func(context.Context, env.Env) error {
	m := &mover{Config: cfg, job: job, state: proto.CloneOf(from), report: report}
	m.state.Walk = cmp.Or(m.state.Walk, &messages.JobWalk{})
	return m.run
}

func (m *mover) run(ctx context.Context, e env.Env) error {
	m.env = e
	var k kind
	switch m.job.Kind {
	case messages.JobKind_REWRITE:
		k = rewrite{m}
	case messages.JobKind_IMAGE:
		k = newImageJob(m)
	default:
		k = &tierMove{mover: m}
	}
	for walk := m.state.Walk; m.pass(ctx, k) && !m.state.Done && m.backOff(ctx); {
		walk.Pass++
	}
	return ctx.Err()
}

// pass walks from the cursor to the last page. It returns false if ctx has ended.
func (m *mover) pass(ctx context.Context, k kind) bool {
	s := m.state
	walk := m.state.Walk
	// A new pass begins. A job that is resumed within a pass keeps its totals and its skipped files.
	if walk.Cursor == "" {
		if !m.retry(ctx, func() error { return m.survey(ctx, k) }) {
			return false
		}
		walk.SkippedFiles = 0
		walk.Skipped = nil
	}
	page := func() error {
		next, err := k.move(ctx, walk.Cursor)
		if err == nil {
			walk.Cursor = next
		}
		return err
	}
	for m.retry(ctx, page) {
		if walk.Cursor == "" {
			return m.retry(ctx, func() (err error) { s.Done, err = k.endPass(ctx); return err })
		}
	}
	return false
}

// survey sets the totals. It reads only the catalog.
func (m *mover) survey(ctx context.Context, k kind) error {
	s := m.state
	s.TotalItems = s.DoneItems
	s.TotalBytes = s.DoneBytes
	for cursor, more := "", true; more; more = cursor != "" {
		items, bytes, next, err := k.count(ctx, cursor)
		if err != nil {
			return err
		}
		s.TotalItems += items
		s.TotalBytes += bytes
		cursor = next
	}
	return nil
}

// retry repeats a step until it succeeds, and meanwhile reports what the job waits for. It returns false if ctx has
// ended.
func (m *mover) retry(ctx context.Context, step func() error) bool {
	for ctx.Err() == nil {
		err := step()
		m.publish(ctx, err)
		if err == nil {
			return true
		}
		m.backOff(ctx)
	}
	return false
}

// backOff pauses, and reports whether ctx is still alive.
func (m *mover) backOff(ctx context.Context) bool {
	m.pause = min(max(2*m.pause, firstPause), maxPause)
	return m.env.Sleep(ctx, m.pause)
}

// publish reports the state, and the error that the job waits on, which may be nil. The failures of a cancelled run
// mean nothing, and are not reported.
func (m *mover) publish(ctx context.Context, waits error) {
	if ctx.Err() != nil {
		return
	}
	s := proto.CloneOf(m.state)
	// Files may have become due since the survey, so the work that is done can exceed its totals.
	s.TotalItems = max(s.TotalItems, s.DoneItems)
	s.TotalBytes = max(s.TotalBytes, s.DoneBytes)
	s.Blockers = slices.Clone(s.Walk.Skipped)
	if s.Walk.SkippedFiles > maxListed {
		s.Blockers = append(s.Blockers, fmt.Sprintf("%d further files", s.Walk.SkippedFiles-maxListed))
	}
	if waits != nil {
		s.Blockers = slices.Insert(s.Blockers, 0, clip(waits.Error()))
	}
	m.report(s)
}

// moved counts a file or a record that was stored.
func (m *mover) moved(bytes uint64) {
	m.state.DoneItems++
	m.state.DoneBytes += bytes
	m.pause = 0
}

// skip records a file that stays as it is in this pass.
func (m *mover) skip(tenant, path string, err error) {
	walk := m.state.Walk
	walk.SkippedFiles++
	if len(walk.Skipped) < maxListed {
		walk.Skipped = append(walk.Skipped, fmt.Sprintf("%s of tenant %s: %s", clip(path), tenant, clip(err.Error())))
	}
}

func clip(s string) string { return model.Truncate(s, maxTextBytes) }

func lacksSpace(err error) bool { return model.CodeOf(err) == model.CodeClusterFull }

// grant waits until the job may move up to that many bytes, and returns how many.
func (m *mover) grant(ctx context.Context, bytes uint64) (uint64, error) {
	for {
		// The receiving nodes are chosen only by the write, so AnyNode counts the bytes against the limit of every
		// node.
		reply, err := m.Asker.Ask(ctx, m.Repair, &messages.AskBandwidth{
			Header: &messages.Header{BudgetMs: 2 * pace.MaxWait.Milliseconds()}, Job: m.job.Id, Bytes: bytes,
			AnyNode: true,
		})
		granted, _ := reply.(*messages.BandwidthGranted)
		if err == nil {
			err = granted.GetError().Err("wait for bandwidth")
		}
		if err == nil {
			return granted.GetBytes(), nil
		}
		// The limit is used up for long, or the job's actor is about to stop this run.
		if !m.env.Sleep(ctx, time.Second) {
			return 0, err
		}
		m.publish(ctx, err)
	}
}
