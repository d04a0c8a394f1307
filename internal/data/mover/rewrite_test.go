package mover

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"testing"

	"github.com/asynkron/protoactor-go/actor"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	"google.golang.org/protobuf/proto"

	"tiercel/cluster/model"
	"tiercel/internal/data/edge"
	"tiercel/internal/env"
	"tiercel/messages"
)

// pagedCluster serves pages of records. No record can be rewritten, because the node lacks the active key.
type pagedCluster struct {
	model.Keys
	pages  map[string]*messages.RecordsPage // by cursor
	marked []string                         // rows
}

func (*pagedCluster) ByID(model.KeyID) (model.Key, error) { return model.Key{}, errors.New("no key") }

func (c *pagedCluster) Ask(_ context.Context, _ *actor.PID, msg messages.Headed) (proto.Message, error) {
	switch m := msg.(type) {
	case *messages.Query:
		return &messages.QueryReply{Records: c.pages[m.GetRecords().After]}, nil
	case *messages.ClusterStatus:
		active := &messages.KeyVersion{Name: model.DefaultKeyName, Version: 1, Id: 7}
		return &messages.ClusterStatusReply{Cluster: &messages.ClusterRow{Keys: []*messages.KeyVersion{active}}}, nil
	case *messages.AskBandwidth:
		return &messages.BandwidthGranted{Bytes: m.Bytes}, nil
	case *messages.EditKeys:
		c.marked = append(c.marked, m.GetMark().Row)
		return &messages.MutationReply{}, nil
	}
	return nil, fmt.Errorf("unexpected %T", msg)
}

func TestRewrite_DoesNotMarkAFileWithAPlainRecordOnAnEarlierPage(t *testing.T) {
	page := func(row string, more bool, next string, e *messages.Extent) *messages.RecordsPage {
		return &messages.RecordsPage{Next: next, Records: []*messages.FileRecords{{
			Row: row, More: more, Unmarked: true, Rule: &messages.EncodingRule{Encrypt: true},
			Extents: []*messages.Extent{e},
		}}}
	}
	plain := &messages.Extent{Volume: 1, BodyBytes: 10}
	encrypted := &messages.Extent{Volume: 2, BodyBytes: 50, Encoding: &messages.Encoding{Key: 7, ContentBytes: 10}}
	c := &pagedCluster{pages: map[string]*messages.RecordsPage{
		"":         page("a", true, "within a", plain),
		"within a": page("a", false, "a\x00", encrypted),
		"a\x00":    page("b", false, "", encrypted),
	}}
	r := rewrite{&mover{
		Config: Config{Edge: edge.New(edge.Config{Asker: c, Keys: c}), Asker: c}, env: env.Live{},
		job: &messages.JobRow{}, state: &messages.MoverReport{Walk: &messages.JobWalk{}},
	}}
	for cursor, more := "", true; more; more = cursor != "" {
		var err error
		cursor, err = r.move(t.Context(), cursor)
		require.NoError(t, err)
	}
	assert.Equal(t, []string{"b"}, c.marked)
	assert.EqualValues(t, 1, r.state.Walk.SkippedFiles)
}

// plainFile returns a rewrite of a cluster that has a file which lacks its key, on the second page.
func plainFile() (*pagedCluster, rewrite) {
	c := &pagedCluster{pages: map[string]*messages.RecordsPage{
		"": {Next: "2"},
		"2": {Records: []*messages.FileRecords{{
			Unmarked: true, Rule: &messages.EncodingRule{Encrypt: true},
			Extents: []*messages.Extent{{Volume: 1, BodyBytes: 10}},
		}}},
	}}
	cfg := Config{
		Edge: edge.New(edge.Config{Asker: c, Keys: c}), Asker: c,
		RetireKeys: func(context.Context) error { return nil },
	}
	return c, rewrite{&mover{
		Config: cfg, env: env.Live{}, job: &messages.JobRow{}, state: &messages.MoverReport{Walk: &messages.JobWalk{}},
	}}
}

// cancellingPlanner ends a run while it waits for bandwidth.
type cancellingPlanner context.CancelFunc

func (cancel cancellingPlanner) Ask(context.Context, *actor.PID, messages.Headed) (proto.Message, error) {
	cancel()
	return nil, context.Canceled
}

func TestRewrite_MarksNothingIfItIsCancelledBeforeARecord(t *testing.T) {
	c, r := plainFile()
	ctx, cancel := context.WithCancel(t.Context())
	r.Asker = cancellingPlanner(cancel)
	_, err := r.move(ctx, "2")
	assert.ErrorIs(t, err, context.Canceled)
	assert.Empty(t, c.marked)
}

func TestRewrite_RepeatsForAMissedFileAndFinallyReportsIt(t *testing.T) {
	for _, walk := range []*messages.JobWalk{{}, {Pass: maxPasses - 1}} {
		_, r := plainFile()
		r.state.Walk = walk
		done, err := r.endPass(t.Context())
		require.NoError(t, err)
		assert.Equal(t, walk.Pass > 0, done)
		assert.Contains(t, fmt.Sprint(walk.Skipped), errMissed.Error())
	}
}

func TestRewrite_EncryptsASharedRecordIfAnyOfItsFilesNeedsThat(t *testing.T) {
	c, r := plainFile()
	page := c.pages["2"]
	page.Records = append(page.Records,
		&messages.FileRecords{Rule: &messages.EncodingRule{Compress: true}, Extents: page.Records[0].Extents})
	page.Records[0].Extents[0].BodyBytes = 1 << 20
	for range 2 {
		_, due, err := r.page(t.Context(), "2")
		require.NoError(t, err)
		require.Len(t, due, 1)
		assert.True(t, due[0].Key != nil && due[0].Compress)
		slices.Reverse(page.Records)
	}
}
