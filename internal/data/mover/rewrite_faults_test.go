package mover

import (
	"context"
	"fmt"
	"slices"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/asynkron/protoactor-go/actor"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	"google.golang.org/protobuf/proto"

	"tiercel/cluster/model"
	"tiercel/internal/data/edge"
	"tiercel/internal/env"
	"tiercel/messages"
)

// rewritableCluster has the file of plainFile, and the key for it. One of its calls fails.
type rewritableCluster struct {
	*pagedCluster
	t      *testing.T
	failAt int
	code   model.Code

	mu      sync.Mutex
	calls   int
	failed  messages.Headed
	granted uint64
	retired bool
	oldKey  bool // a replaced version stays in use
}

func (*rewritableCluster) ByID(id model.KeyID) (model.Key, error) {
	return model.Key{ID: id, Secret: &[32]byte{}}, nil
}

func (c *rewritableCluster) fault(msg messages.Headed) error {
	c.calls++
	if c.calls != c.failAt {
		return nil
	}
	c.failed = msg
	return model.Errorf(c.code, "ask", "failed")
}

func (c *rewritableCluster) Ask(ctx context.Context, to *actor.PID, msg messages.Headed) (proto.Message, error) {
	c.mu.Lock()
	defer c.mu.Unlock()
	file := c.pages["2"].Records[0]
	switch m := msg.(type) {
	case *messages.Stat:
		volume := &messages.VolumeRow{Id: 1, Members: []*messages.VolumeMember{{Disk: "a"}}}
		return &messages.StatReply{Volumes: []*messages.VolumeRow{volume}}, nil
	case *messages.ReadExtent:
		assert.Equal(c.t, m.To, c.granted, "each read needs its bandwidth")
		c.granted = 0
		return &messages.ReadExtentReply{Body: make([]byte, m.To)}, nil
	}
	if err := c.fault(msg); err != nil {
		return nil, err
	}
	switch m := msg.(type) {
	case *messages.AskBandwidth:
		c.granted += min(m.Bytes, 6)
		return &messages.BandwidthGranted{Bytes: min(m.Bytes, 6)}, nil
	case *messages.DescribeVolumes:
		members := []*messages.VolumeMember{{Disk: "a", Verified: true}, {Disk: "b", Verified: true}}
		return &messages.DescribeVolumesReply{Volumes: []*messages.VolumeRow{{Id: 1, Members: members}}}, nil
	case *messages.RewriteRecord:
		assert.EqualValues(c.t, 1, m.File.Conditions.Keeps.Hosts)
		file.Extents[0].Encoding = m.Encoding
		return &messages.MutationReply{}, nil
	case *messages.EditKeys:
		assert.NotNil(c.t, file.Extents[0].Encoding, "a plain file is marked as encrypted")
		file.Unmarked = false
	}
	reply, err := c.pagedCluster.Ask(ctx, to, msg)
	if status, ok := reply.(*messages.ClusterStatusReply); ok && c.oldKey {
		status.Cluster.Keys[0].Version = 2
		status.Cluster.Keys = slices.Insert(status.Cluster.Keys, 0,
			&messages.KeyVersion{Name: model.DefaultKeyName, Version: 1, Id: 6})
	}
	return proto.Clone(reply), err
}

// rewrite runs a job to its end, and returns its reports.
func (c *rewritableCluster) rewrite(t *testing.T) (reports []*messages.MoverReport) {
	synctest.Test(t, func(t *testing.T) {
		c.t = t
		c.pagedCluster, _ = plainFile()
		cfg := Config{
			Edge:  edge.New(edge.Config{Asker: c, Keys: c, Disk: func(string) *actor.PID { return nil }}),
			Asker: c,
			RetireKeys: func(context.Context) error {
				err := c.fault(nil)
				c.retired = err == nil
				return err
			},
		}
		ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
		defer cancel()
		_, err := cfg.Edge.Stat(ctx, "", "", true) // the edge learns where the volume is
		require.NoError(t, err)
		run := cfg.Job(&messages.JobRow{Kind: messages.JobKind_REWRITE}, &messages.MoverReport{},
			func(r *messages.MoverReport) { reports = append(reports, r) })
		require.NoError(t, run(ctx, env.Live{}))
	})
	return reports
}

func TestRewrite_ReportsAnyFailedCallAndStillDoesAllItsWork(t *testing.T) {
	clean := &rewritableCluster{}
	clean.rewrite(t)
	for _, code := range []model.Code{model.CodeClusterFull, model.CodeConflict} {
		for call := range clean.calls {
			t.Run(fmt.Sprint(code, call+1), func(t *testing.T) {
				c := &rewritableCluster{failAt: call + 1, code: code}
				reports := c.rewrite(t)
				at := slices.IndexFunc(reports, func(r *messages.MoverReport) bool { return len(r.Blockers) > 0 })
				require.NotEqual(t, -1, at, "the failure of %T was ignored", c.failed)
				_, write := c.failed.(*messages.RewriteRecord)
				_, lookup := c.failed.(*messages.DescribeVolumes) // the first step of that write
				assert.Equal(t, (write || lookup) && code == model.CodeClusterFull, reports[at].Walk.AwaitsSpace)

				last, want := reports[len(reports)-1], &messages.MoverReport{
					Done: true, DoneItems: 1, TotalItems: 1, DoneBytes: 10, TotalBytes: 10, Walk: &messages.JobWalk{},
				}
				assert.True(t, proto.Equal(want, last), "%v", last)
				assert.Len(t, c.marked, 1)
				assert.True(t, c.retired)
			})
		}
	}
}

func TestRewrite_RepeatsWhileAReplacedKeyIsInUseAndFinallySaysSo(t *testing.T) {
	reports := (&rewritableCluster{oldKey: true}).rewrite(t)
	last := reports[len(reports)-1]
	assert.EqualValues(t, maxPasses-1, last.Walk.Pass)
	assert.Contains(t, fmt.Sprint(last.Blockers), "still in use")
}
