package edge_test

import (
	"bytes"
	"math/rand/v2"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"tiercel/messages"
)

func TestEstimateEncoding_PredictsWhatTheRuleSaves(t *testing.T) {
	n, stop := start(t, t.TempDir(), 64<<20)
	defer stop()
	random := make([]byte, 300_000)
	_, _ = rand.NewChaCha8([32]byte{}).Read(random)
	files := map[string][]byte{"/m/a": random, "/m/b": nil, "/m/c": bytes.Repeat([]byte("some text"), 100_000)}
	store := func() (disk uint64) {
		for path, body := range files {
			reply, err := n.Put(t.Context(), put(path, body))
			require.NoError(t, err)
			disk += reply.Row.Extents[0].RecordBytes
		}
		return disk
	}
	before := store()
	set := &messages.SetEncoding{Tenant: put("", nil).Tenant,
		Rule: &messages.EncodingRule{Prefix: "/m/", Compress: true}}
	e, err := n.EstimateEncoding(t.Context(), set)
	require.NoError(t, err)
	assert.EqualValues(t, 3, e.Files)
	assert.InEpsilon(t, before, e.DiskBytes, 0.01)
	assert.Equal(t, before, store(), "a dry run changes nothing")

	_, err = n.SetEncoding(t.Context(), set)
	require.NoError(t, err)
	assert.InEpsilon(t, store(), e.DiskBytesAfter, 0.05)
	assert.Less(t, e.DiskBytesAfter, before/3)
}
