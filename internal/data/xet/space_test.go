package xet

import (
	"bytes"
	"context"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"tiercel/cluster/model"
	"tiercel/internal/data/credit"
	"tiercel/internal/data/pending"
	"tiercel/messages"
)

// smallDisk always has 1,000 free bytes.
type smallDisk struct{ *node }

func (smallDisk) Cluster(context.Context) (*messages.ClusterStatusReply, error) {
	return &messages.ClusterStatusReply{Capacity: []*messages.CapacityReport{{WritableBytes: 1000}}}, nil
}

func TestThePendingBytesOfAPrincipalLeaveSpaceForOthers(t *testing.T) {
	n, space := startNode(t), &pending.Space{}
	as := func(principal, dir string) (context.Context, pending.Objects) {
		o := n.client(t, principal, dir, "").objects
		o.Store, o.Space = smallDisk{n}, space
		return credit.WithPrincipal(t.Context(), principal), o
	}
	put := func(principal, dir string, size int) error {
		ctx, o := as(principal, dir)
		return o.PutFile(ctx, "f", &model.PutRequest{Size: -1, Body: bytes.NewReader(make([]byte, size))})
	}
	require.NoError(t, put("ann", "/models/a/", 400))
	assert.Equal(t, model.CodeQuotaExceeded, model.CodeOf(put("ann", "/models/b/", 301)))
	ctx, o := as("ann", repo)
	done, err := o.Reserve(ctx, &model.PutRequest{Size: 200})
	require.NoError(t, err)
	assert.Equal(t, model.CodeQuotaExceeded, model.CodeOf(put("ann", "/models/b/", 101)), "writes in flight count")
	assert.NoError(t, put("bob", "/models/b/", 500))
	done()
	assert.NoError(t, put("ann", "/models/b/", 300))
}
