package edge

import (
	"bytes"
	"context"
	"crypto/sha256"
	"hash/crc32"
	"testing"

	"github.com/asynkron/protoactor-go/actor"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	"google.golang.org/protobuf/proto"

	"tiercel/cluster/model"
	"tiercel/messages"
)

// shareRig is a pinRig that accepts one write. Its file is /a, in tier 1.
type shareRig struct {
	*pinRig
	source *messages.StatReply
	put    *messages.Put
}

func newShareRig() *shareRig {
	r := &shareRig{pinRig: newPinRig()}
	r.file.Tier, r.file.Crc32C = 1, crc32c(r.whole)
	r.source = &messages.StatReply{
		Row: r.file, TierOf: 1,
		Volumes: []*messages.VolumeRow{on(1, "n-2"), on(2, "n-2"), on(3, "n-2")},
	}
	r.edge = New(Config{
		Asker: r, Gateway: r.edge.cfg.Gateway, Node: "n-edge", StepTimeout: r.edge.cfg.StepTimeout,
		Disk: r.edge.cfg.Disk, BodyCredit: 64 << 20,
	})
	return r
}

func crc32c(b []byte) uint32 { return crc32.Checksum(b, crc32.MakeTable(crc32.Castagnoli)) }

func (r *shareRig) Ask(ctx context.Context, to *actor.PID, msg messages.Headed) (proto.Message, error) {
	switch m := msg.(type) {
	case *messages.Stat:
		return r.source, nil
	case *messages.Query:
		return &messages.QueryReply{}, nil
	case *messages.ClusterStatus:
		return &messages.ClusterStatusReply{Unchecked: true}, nil
	case *messages.Put:
		r.put = proto.CloneOf(m)
		return &messages.PutReply{Result: &messages.CommandResult{Version: 9}, Row: &messages.FileRow{Version: 9}}, nil
	}
	return r.pinRig.Ask(ctx, to, msg)
}

func TestCopy_SharesTheRecordsOfItsSourceAndReportsTheirVolumes(t *testing.T) {
	r := newShareRig()
	reply, err := r.edge.Copy(t.Context(), "default", "/a", "/b", true)
	require.NoError(t, err)
	assert.Equal(t, "/a", r.put.Shares.GetPath())
	assert.Equal(t, r.file.VersionID(), r.put.Shares.GetVersionId())
	assert.Equal(t, r.file.Crc32C, r.put.File.Crc32C)
	assert.Empty(t, r.put.Body)
	assert.Zero(t, r.reads)
	assert.Equal(t, r.source.Volumes, reply.Volumes, "the receipt names the replicas")
	assert.Equal(t, r.file.Extents, reply.Row.Extents)
}

func TestCopy_WritesNewRecordsIfTheSourceIsNotFitToShare(t *testing.T) {
	for name, change := range map[string]func(*messages.StatReply){
		"the target is in another tier": func(s *messages.StatReply) { s.TierOf = 2 },
		"a worker is down":              func(s *messages.StatReply) { s.Away = []string{"n-3"} },
		"a replica is damaged":          func(s *messages.StatReply) { s.Volumes[2].Members[0].Damaged = true },
		"a range is lost": func(s *messages.StatReply) {
			s.Volumes[2].Lost = []*messages.LostRange{{From: 1000, To: 2000}}
		},
	} {
		t.Run(name, func(t *testing.T) {
			r := newShareRig()
			change(r.source)
			_, err := r.edge.Copy(t.Context(), "default", "/a", "/b", true)
			require.NoError(t, err)
			assert.Nil(t, r.put.Shares, "the copy shares records")
			assert.Equal(t, r.whole, r.put.Body)
			assert.Empty(t, r.pins)
		})
	}
}

func TestPut_ThatSharesRecordsStillComputesItsDigest(t *testing.T) {
	r, digest := newShareRig(), sha256.New()
	_, err := r.edge.Put(t.Context(), &model.PutRequest{
		Tenant: "default", Path: "/b", Size: 300, Body: bytes.NewReader(r.whole), CopyOf: &model.Source{Path: "/a"},
		Digest: digest, Late: func() model.Digests { return model.Digests{SHA256: digest.Sum(nil)} },
	})
	require.NoError(t, err)
	require.NotNil(t, r.put.Shares)
	want := sha256.Sum256(r.whole)
	assert.Equal(t, want[:], r.put.File.Digests.Sha256)
}
