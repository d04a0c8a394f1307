package recovery

import (
	"context"
	"io"
	"slices"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"tiercel/cluster/model"
	"tiercel/messages"
)

// asideCluster has one more node, which holds quarantined volumes.
type asideCluster struct {
	playedCluster
	busy  int // so many questions are not answered in time
	reads int
}

func (c *asideCluster) Cluster(ctx context.Context) (*messages.ClusterStatusReply, error) {
	s, err := c.playedCluster.Cluster(ctx)
	s.WorkerNodes, s.Workers = []string{"w"}, []*messages.WorkerRow{{State: messages.WorkerState_HEALTHY}}
	return s, err
}

func (c *asideCluster) ReadAside(context.Context, string, *messages.ReadExtent) (*messages.ReadExtentReply, error) {
	if c.busy > 0 {
		c.busy--
		return nil, context.DeadlineExceeded
	}
	c.reads++
	return &messages.ReadExtentReply{Body: []byte("12345")}, nil
}

func (c *asideCluster) Put(ctx context.Context, req *model.PutRequest) (*messages.PutReply, error) {
	if _, err := io.ReadAll(req.Body); err != nil {
		return nil, err
	}
	if req.MustNotExist && c.files[req.Path] != nil {
		return nil, model.Errorf(model.CodePreconditionFailed, "put", "it exists")
	}
	return c.playedCluster.Put(ctx, req)
}

func awayPart(t *testing.T, c *asideCluster, paths ...string) func() ([]Redone, error) {
	fs := keptNew(t)
	part, err := readLostPart(fs, keptPrefix+"1-100")
	require.NoError(t, err)
	for i, p := range paths {
		part.Away = append(part.Away, &messages.LostFile{
			Tenant: "t", Path: p, Row: &messages.FileRow{
				Version: 120, SizeBytes: 5, Crc32C: 9 + uint32(i),
				Extents: []*messages.Extent{{Volume: 2, BodyBytes: 5}},
			},
		})
		part.Paths = append(part.Paths, pathHash("t", p))
	}
	slices.Sort(part.Paths)
	require.NoError(t, writeLostPart(fs, keptPrefix+"1-100", part))
	return func() ([]Redone, error) { return Redo(t.Context(), c, fs) }
}

func TestRedo_ANodeThatDoesNotAnswerInTimeIsAskedAgainLater(t *testing.T) {
	c := &asideCluster{playedCluster: playedCluster{files: map[string]*messages.FileRow{}, room: 9}, busy: 1}
	redo := awayPart(t, c, "/away")
	_, _ = redo()
	_, err := redo()
	require.NoError(t, err)
	assert.Contains(t, c.files, "/away", "its content is there")
}

func TestRedo_ARenamedFileWhoseContentIsFetchedLosesItsOldName(t *testing.T) {
	c := &asideCluster{playedCluster: playedCluster{files: map[string]*messages.FileRow{
		"/old": {Version: 50, SizeBytes: 5, Crc32C: 9, Extents: []*messages.Extent{{Volume: 1}}}}, room: 9}}
	done, err := awayPart(t, c, "/renamed")()
	require.NoError(t, err)
	assert.Contains(t, c.files, "/renamed")
	assert.NotContains(t, c.files, "/old", "%+v", done)
}

func TestRedo_WhatLiesAsideAlreadyIsNotFetchedAgain(t *testing.T) {
	c := &asideCluster{playedCluster: playedCluster{
		files: map[string]*messages.FileRow{"/a": {Version: 150, SizeBytes: 1}}, room: 2,
	}}
	redo := awayPart(t, c, "/a", "/b") // /new and /a fit, /b does not
	for range 5 {
		_, err := redo()
		require.Equal(t, model.CodeQuotaExceeded, model.CodeOf(err))
	}
	assert.LessOrEqual(t, c.reads, 1+10, "/a once, /b twice a try")
}
