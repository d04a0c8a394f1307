package catalog_test

import (
	"cmp"
	"fmt"
	"slices"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	"google.golang.org/protobuf/proto"

	"tiercel/cluster/catalog"
	"tiercel/cluster/model"
	"tiercel/messages"
)

func keyed(key string, cmd *messages.Command) *messages.Command {
	cmd.IdempotencyKey = key
	return cmd
}

func TestIdempotencyKey_AnswersTheSameWriteWithItsFirstResult(t *testing.T) {
	r := newRig(t)
	first := r.mustDo(keyed("k", r.put("/a", 10)))
	r.mustDo(r.put("/a", 99))
	before := r.rows()
	conditional := keyed("k", r.put("/a", 10))
	conditional.GetPutFile().File.Conditions = &messages.Conditions{MustNotExist: true}
	again := r.mustDo(conditional)
	assert.True(t, proto.Equal(first, again), "though the condition would fail now")
	assert.Equal(t, before, r.rows(), "the new extents are not used")
}

func TestIdempotencyKey_IsBoundToWhatItWasUsedFor(t *testing.T) {
	r := newRig(t)
	r.mustDo(keyed("k", r.put("/a", 10)))
	r.refuses(model.CodeConflict, keyed("k", r.put("/b", 10)))
	r.refuses(model.CodeConflict, keyed("k", r.put("/a", 11)))
	crc := keyed("k", r.put("/a", 10))
	crc.GetPutFile().File.Crc32C++
	r.refuses(model.CodeConflict, crc)
	colliding := keyed("k", r.put("/a", 10))
	colliding.GetPutFile().File.Fingerprint++
	r.refuses(model.CodeConflict, colliding)
	other := keyed("k", r.put("/b", 10))
	other.GetPutFile().File.Tenant = "other"
	r.mustDo(other) // a key belongs to its tenant
}

func TestIdempotencyKey_OfARefusalIsFree(t *testing.T) {
	r := newRig(t)
	cmd := keyed("k", r.put("/a", 10))
	cmd.GetPutFile().File.Conditions = &messages.Conditions{MustExist: true}
	r.refuses(model.CodePreconditionFailed, cmd)
	r.mustDo(keyed("k", r.put("/b", 20)))
}

func TestIdempotencyKey_TheOldestIsForgottenAtTheCap(t *testing.T) {
	r := newRig(t) // keeps 3
	for _, key := range []string{"z", "a", "m"} {
		r.mustDo(keyed(key, r.put("/"+key, 10)))
	}
	r.mustDo(keyed("b", r.put("/b", 10)))
	assert.Equal(t, 3, r.ix.count("i/"))
	row, _ := r.c.Tenant("default")
	assert.Equal(t, uint64(3), row.IdempotencyKeys)
	r.mustDo(keyed("z", r.put("/other", 10))) // z, the oldest, is free again
	r.refuses(model.CodeConflict, keyed("m", r.put("/other", 10)))
}

func TestIdempotencyKey_OfAnUploadDropsTheSecondUpload(t *testing.T) {
	r := newRig(t)
	upload := r.mustDo(r.inSession(stage(0, 0, r.extents(1, 10, 10)))).Id
	first := r.mustDo(keyed("k", r.inSession(commitUpload(file("/u", 20), upload, 2))))
	live := r.volume(1).LiveBytes
	second := r.mustDo(r.inSession(stage(0, 0, r.extents(1, 10, 10)))).Id
	r.refuses(model.CodeConflict, keyed("k", r.inSession(commitUpload(file("/v", 20), second, 2))))
	again := r.mustDo(keyed("k", r.inSession(commitUpload(file("/u", 20), second, 2))))
	assert.True(t, proto.Equal(first, again))
	assert.Zero(t, r.ix.count("u/"))
	assert.Equal(t, live, r.volume(1).LiveBytes)
}

func TestIdempotencyKey_CapOfZeroKeepsNone(t *testing.T) {
	r := emptyRig(t)
	boot := bootstrap()
	boot.GetBootstrap().IdempotencyKeysPerTenant = 0
	r.mustDo(boot)
	r.mustDo(createVolume(1, "n-1"))
	r.mustDo(keyed("k", r.put("/a", 10)))
	r.mustDo(keyed("k", r.put("/b", 10)))
	assert.Zero(t, r.ix.count("i/"))
}

// useKeys stores an empty file under each key that consists of mark and one of the letters.
func (r *rig) useKeys(mark, letters string) {
	for _, letter := range letters {
		put := &messages.Command{Kind: &messages.Command_PutFile{PutFile: &messages.PutFile{File: file("/a", 0)}}}
		r.mustDo(keyed(mark+string(letter)+"A", put))
	}
}

func TestIdempotencyKey_BatchesAndPutsDoNotEvictEachOther(t *testing.T) {
	r := newRig(t) // keeps 3
	r.useKeys("", "a")
	r.useKeys(model.BatchKeyMark, "12345")
	assert.Equal(t, 1, r.ix.count("i/default\x00p"), "the key of the PUT")
	r.useKeys("", "bcde")
	assert.Equal(t, 6, r.ix.count("i/"))
	r.refuses(model.CodeConflict, keyed(model.BatchKeyMark+"3A", r.put("/other", 10)))
	r.refuses(model.CodeConflict, keyed("cA", r.put("/other", 10)))
	assert.Empty(t, r.c.Verify())
}

func TestIdempotencyKey_ItemsOfInterleavedBatchesShareRowsAndKeepTheirResults(t *testing.T) {
	r := newRig(t)
	keys, first := []string{" xA", " xB", " yA", " xC", " yB"}, map[string]uint64{}
	r.c.Begin()
	for _, key := range slices.Concat(keys, keys) {
		r.index++
		res, err := r.c.Apply(r.index, keyed(key, r.put("/"+key[1:], 10)))
		require.NoError(t, err)
		first[key] = cmp.Or(first[key], r.index)
		assert.Equal(t, first[key], res.Version, key)
	}
	r.c.End()
	assert.Equal(t, 2, r.ix.count("i/"))
	r.c = catalog.New(r.ix)
	for _, key := range keys {
		assert.Equal(t, first[key], r.mustDo(keyed(key, r.put("/"+key[1:], 10))).Version, key)
	}
	r.mustDo(keyed(" zA", r.put("/z", 10)))
	assert.Equal(t, 2, r.ix.count("i/"), "the oldest row makes room for three keys")
}

func TestIdempotencyKey_ManyTenantsDisplaceTheKeysOfThoseWithTheMost(t *testing.T) {
	r := newRig(t) // keeps 3 in a queue, and 75 in all
	r.mustDo(keyed("k", r.put("/a", 10)))
	for n := range 40 * 3 {
		put := keyed(fmt.Sprint(n), r.put("/a", 10))
		put.GetPutFile().File.Tenant = fmt.Sprint("t", n/3)
		r.index++
		_, err := r.c.Apply(r.index, put)
		require.NoError(t, err)
	}
	assert.InDelta(t, 74, r.ix.count("i/"), 1)
	r.refuses(model.CodeConflict, keyed("k", r.put("/other", 10)))
}

// All voters must choose the same queue. Here it is that of the row that was just stored.
func TestIdempotencyKey_OfEqualQueuesTheFirstByNameIsTrimmed(t *testing.T) {
	r := newRig(t) // keeps 75 in all
	r.load(75, func(i int) *messages.Command {
		put := keyed("k", r.put("/a", 10))
		put.GetPutFile().File.Tenant = fmt.Sprint("t", i)
		return put
	})
	for _, key := range []string{" xA", " xB", " xC"} {
		r.mustDo(keyed(key, r.put("/a", 10)))
		require.Zero(t, r.ix.count("i/default"))
	}
}

func TestIdempotencyKey_APrincipalDisplacesItsOwnKeysFirst(t *testing.T) {
	for _, mark := range []string{"", model.BatchKeyMark} {
		r := newRig(t) // keeps 3 of a principal, and 6 in a queue
		r.useKeys(mark+"ann ", "123")
		r.useKeys(mark+"bob ", "1234")
		r.c = catalog.New(r.ix)
		r.useKeys(mark+"bob ", "56789")
		r.refusesFor("key_reused", keyed(mark+"ann 1A", r.put("/other", 10)))
		r.useKeys(mark+"cy ", "1234")
		assert.Equal(t, 6, r.ix.count("i/"))
		r.refusesFor("key_reused", keyed(mark+"bob 7A", r.put("/other", 10)))
		r.mustDo(keyed(mark+"ann 3A", r.put("/other", 10)))
	}
}
