package batch

import (
	"fmt"
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"tiercel/cluster/model"
	"tiercel/httpapi/fixtures"
	"tiercel/httpapi/request"
	"tiercel/internal/data/credit"
	"tiercel/messages"
)

func TestKeyItem_CountsRefusedItemsButHoldsOnlyThePathsOfOthers(t *testing.T) {
	pool := request.NewMemory("memory", 1<<20, nil)
	b := &batchBody{batch: batchRequest{key: "k"}, memory: request.Share{Of: pool, Part: credit.Shared}}
	require.NoError(t, b.keyItem(&model.BatchItem{Path: "/a", Err: badItem("refused")}))
	b.items++
	it := &model.BatchItem{Path: "/a"}
	require.NoError(t, b.keyItem(it))
	require.NoError(t, it.Err)
	require.Equal(t, "k0B", it.IdempotencyKey, "a repeat with the first item mended would shift the keys")
	for i := range 2 * maxKeyedPaths {
		require.NoError(t, b.keyItem(&model.BatchItem{Path: fmt.Sprintf("/%01000d", i)}))
	}
	require.EqualValues(t, maxKeyedPaths*keyedPathBytes, pool.Held.Load(), "the memory is counted, and bounded")
}

func TestItem_MayNotLieAmongTheRecordsOfS3(t *testing.T) {
	require.ErrorContains(t, (&batchRequest{prefix: "/.s3"}).item("buckets/b", 0, 0, nil).Err, "is reserved")
}

func TestBatchStat_DoubtsContentWithoutASoundReplica(t *testing.T) {
	v := fixtures.OpenVolume(1, 2, "n-1", "n-2")
	stat := &messages.StatReply{Volumes: []*messages.VolumeRow{v}, Away: []string{"n-1"}}
	assert.False(t, inDoubt(stat))
	v.Members[1].Damaged = true
	assert.True(t, inDoubt(stat))
	v.Members[1].Damaged, v.Lost = false, []*messages.LostRange{{To: 1}}
	assert.True(t, inDoubt(stat))
}

// An upload that skipped such a file as unchanged would leave it unreadable.
func TestBatchStat_DoubtsCodedContentWithTooFewSoundFragments(t *testing.T) {
	scheme, err := model.ParseScheme("2+1")
	require.NoError(t, err)
	v := fixtures.OpenVolume(1, 2, "n-1", "n-2", "n-3")
	v.Erasure = uint32(scheme)
	for i, m := range v.Members {
		m.Fragment = uint32(i)
	}
	stat := &messages.StatReply{Volumes: []*messages.VolumeRow{v}, Away: []string{"n-1"}}
	assert.False(t, inDoubt(stat))
	v.Members[1].Damaged = true
	assert.True(t, inDoubt(stat), "one fragment is sound, and a read needs two")
}

func TestTarChecksum_IsTheSumOfBytesWithABlankChecksumField(t *testing.T) {
	assert.EqualValues(t, 504*0xff+8*' ', tarChecksum([]byte(strings.Repeat("\xff", TarBlock))))
	assert.EqualValues(t, 63*36+8*' ', tarChecksum([]byte(strings.Repeat("\x01\x02\x03\x04\x05\x06\x07\x08", 64))))
}
