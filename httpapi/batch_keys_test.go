package httpapi

import (
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"tiercel/cluster/model"
	"tiercel/internal/credit"
)

func TestKeyItem_CountsRefusedItemsButHoldsOnlyThePathsOfOthers(t *testing.T) {
	pool := &memory{credit: credit.New(1<<20, 0)}
	b := &batchBody{batch: batchRequest{key: "k"}, memory: share{of: pool, part: credit.Shared}}
	require.NoError(t, b.keyItem(&model.BatchItem{Path: "/a", Err: badItem("refused")}))
	b.items++
	it := &model.BatchItem{Path: "/a"}
	require.NoError(t, b.keyItem(it))
	require.NoError(t, it.Err)
	require.Equal(t, "k1", it.IdempotencyKey, "a repeat with the first item mended would shift the keys")
	err := b.keyItem(&model.BatchItem{Path: strings.Repeat("x", 2<<20)})
	require.Equal(t, model.CodeOverloaded, model.CodeOf(err), "paths take memory without a limit")
}
