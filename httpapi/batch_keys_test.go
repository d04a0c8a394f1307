package httpapi

import (
	"fmt"
	"testing"

	"github.com/stretchr/testify/require"

	"tiercel/cluster/model"
	"tiercel/internal/credit"
)

func TestKeyItem_CountsRefusedItemsButHoldsOnlyThePathsOfOthers(t *testing.T) {
	pool := newMemory("memory", 1<<20, nil)
	b := &batchBody{batch: batchRequest{key: "k"}, memory: share{of: pool, part: credit.Shared}}
	require.NoError(t, b.keyItem(&model.BatchItem{Path: "/a", Err: badItem("refused")}))
	b.items++
	it := &model.BatchItem{Path: "/a"}
	require.NoError(t, b.keyItem(it))
	require.NoError(t, it.Err)
	require.Equal(t, "k1", it.IdempotencyKey, "a repeat with the first item mended would shift the keys")
	for i := range 2 * maxKeyedPaths {
		require.NoError(t, b.keyItem(&model.BatchItem{Path: fmt.Sprintf("/%01000d", i)}))
	}
	require.EqualValues(t, maxKeyedPaths*keyedPathBytes, pool.held.Load(), "the memory is counted, and bounded")
}

func TestItem_MayNotLieAmongTheRecordsOfS3(t *testing.T) {
	require.ErrorContains(t, (&batchRequest{prefix: "/.s3"}).item("buckets/b", 0, 0, nil).Err, "S3 client")
}
