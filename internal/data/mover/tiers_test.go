package mover

import (
	"context"
	"fmt"
	"slices"
	"strconv"
	"strings"
	"testing"
	"testing/synctest"
	"time"
	"unicode/utf8"

	"github.com/asynkron/protoactor-go/actor"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	"google.golang.org/protobuf/proto"

	"tiercel/cluster/model"
	"tiercel/internal/data/edge"
	"tiercel/internal/env"
	"tiercel/messages"
)

// dueCluster has one due file on each page. The cursor of a page, and the path of its file, are its index.
type dueCluster struct {
	sizes   []uint64
	fail    func(step string) error // "page 1" or "file 1"
	tried   string                  // the paths
	reports []*messages.MoverReport
}

func (c *dueCluster) Ask(_ context.Context, _ *actor.PID, msg messages.Headed) (proto.Message, error) {
	switch m := msg.(type) {
	case *messages.Query:
		i, _ := strconv.Atoi(m.GetDueMoves().After)
		due := &messages.DueMove{Path: strconv.Itoa(i), Tier: 2, SizeBytes: c.sizes[i]}
		page := &messages.DueMovesPage{Moves: []*messages.DueMove{due}}
		if i+1 < len(c.sizes) {
			page.Next = strconv.Itoa(i + 1)
		}
		return &messages.QueryReply{DueMoves: page, Error: messages.FromError(c.fail("page " + due.Path))}, nil
	case *messages.Stat: // the first step of a move, which ends there
		c.tried += m.Path
		err := c.fail("file " + m.Path)
		return &messages.StatReply{Row: &messages.FileRow{Tier: 2}, Error: messages.FromError(err)}, nil
	}
	return nil, fmt.Errorf("unexpected %T", msg)
}

func (c *dueCluster) job(cursor string) func(context.Context, env.Env) error {
	return Config{Edge: edge.New(edge.Config{Asker: c})}.Job(
		&messages.JobRow{}, &messages.MoverReport{Walk: &messages.JobWalk{Cursor: cursor}},
		func(r *messages.MoverReport) { c.reports = append(c.reports, r) })
}

func TestTierMove_LeavesNoFileBehindAfterAFailure(t *testing.T) {
	failure := func(code model.Code) *model.Error { return model.Errorf(code, "move", "failed") }
	locked := failure(model.CodeConflict).With(model.DetailReason, "locked_tier")
	for name, c := range map[string]struct {
		cursor, step string
		err          error
		tried        string
		blocked      bool
	}{
		"a damaged file delays no other":  {"", "file 0", failure(model.CodeCorrupt), "012012", true},
		"a deleted file is not due":       {"", "file 0", failure(model.CodeNotFound), "012", false},
		"a locked file stays due":         {"", "file 0", locked, "012012", true},
		"a full tier takes smaller files": {"", "file 0", failure(model.CodeClusterFull), "02012", true},
		"a resumed job repeats its page":  {"1", "page 2", failure(model.CodeInternal), "12", true},
	} {
		synctest.Test(t, func(t *testing.T) {
			cluster := &dueCluster{sizes: []uint64{5, 5, 4}, fail: func(step string) error {
				if step != c.step {
					return nil
				}
				c.step = ""
				return c.err
			}}
			ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
			defer cancel()
			require.NoError(t, cluster.job(c.cursor)(ctx, env.Live{}), name)
			assert.Equal(t, c.tried, cluster.tried, name)
			blocked := func(r *messages.MoverReport) bool { return len(r.Blockers) > 0 }
			assert.Equal(t, c.blocked, slices.ContainsFunc(cluster.reports, blocked), name)
			last := cluster.reports[len(cluster.reports)-1]
			assert.True(t, last.Done && !blocked(last) && !last.Walk.AwaitsSpace, "%s: %v", name, last)
		})
	}
}

func TestTierMove_ContinuesWithTheFileAtWhichItWasCancelled(t *testing.T) {
	ctx, cancel := context.WithCancel(t.Context())
	defer cancel()
	c := &dueCluster{sizes: []uint64{1, 2, 4}, fail: func(step string) error {
		if step == "file 1" && ctx.Err() == nil {
			cancel()
			return ctx.Err()
		}
		return nil
	}}
	run := c.job("")
	require.ErrorIs(t, run(ctx, env.Live{}), context.Canceled)
	require.NoError(t, run(t.Context(), env.Live{}))
	assert.Equal(t, "0112", c.tried)
	for _, r := range c.reports {
		assert.Empty(t, r.Blockers)
		assert.EqualValues(t, 7, r.TotalBytes)
	}
}

// runBlocked runs a job for an hour in which each attempt to move a file takes some time, and then fails.
func runBlocked(t *testing.T, sizes []uint64, takes time.Duration, err error) *dueCluster {
	c := &dueCluster{sizes: sizes, fail: func(step string) error {
		if strings.HasPrefix(step, "page") {
			return nil
		}
		<-time.After(takes)
		return err
	}}
	synctest.Test(t, func(t *testing.T) {
		ctx, cancel := context.WithTimeout(t.Context(), time.Hour)
		defer cancel()
		require.ErrorIs(t, c.job("")(ctx, env.Live{}), context.DeadlineExceeded)
	})
	return c
}

func TestTierMove_BacksOffAndRetriesLargeFilesMoreRarely(t *testing.T) {
	assert.InDelta(t, 95, len(runBlocked(t, []uint64{1}, 10*time.Second, assert.AnError).tried), 5)
	assert.InDelta(t, 9, len(runBlocked(t, []uint64{1 << 30}, 10*time.Second, assert.AnError).tried), 2)
}

func TestTierMove_ReportsWhatItWaitsForWithinLimits(t *testing.T) {
	full := model.Errorf(model.CodeClusterFull, "move", "%s", strings.Repeat("€", maxTextBytes))
	c := runBlocked(t, make([]uint64, maxListed+2), time.Millisecond, full)
	last := c.reports[len(c.reports)-1]
	assert.True(t, last.Walk.AwaitsSpace)
	assert.EqualValues(t, maxListed+2, last.TotalItems)
	require.Len(t, last.Blockers, maxListed+1)
	assert.Equal(t, "2 further files", last.Blockers[maxListed])
	assert.Less(t, len(last.Blockers[0]), 2*maxTextBytes)
	assert.True(t, utf8.ValidString(clip(strings.Repeat("€", maxTextBytes))), "protobuf rejects other strings")
	assert.Zero(t, c.reports[0].Walk.SkippedFiles, "a report does not change after it was sent")
}

// skippingEnv has a clock that a test can advance.
type skippingEnv struct {
	env.Live
	skipped time.Duration
}

func (e *skippingEnv) Now() time.Time { return e.Live.Now().Add(e.skipped) }

func TestTierMove_DoesNotDelayAFileThatReplacesAFailedOne(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c, e := &dueCluster{sizes: []uint64{2 * model.MaxExtentBytes}}, &skippingEnv{}
		c.fail = func(step string) error {
			if step != "file 0" || c.tried != "0" {
				return nil
			}
			e.skipped += time.Hour
			c.sizes[0]++
			return model.Errorf(model.CodeCorrupt, "move", "failed")
		}
		began := time.Now()
		require.NoError(t, c.job("")(t.Context(), e))
		assert.Less(t, time.Since(began), time.Minute)
	})
}
