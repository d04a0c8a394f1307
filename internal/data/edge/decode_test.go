package edge

import (
	"bytes"
	"context"
	"io"
	"math/rand/v2"
	"testing"
	"testing/synctest"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"tiercel/cluster/model"
	"tiercel/internal/data/credit"
	"tiercel/messages"
	"tiercel/store/codec"
)

func TestDecode_ReturnsEveryRangeOfAFileWithMixedExtents(t *testing.T) {
	r, random := newRecordRig(t), rand.New(rand.NewPCG(1, 2))
	both := codec.Options{Compress: true, Key: r.keys[""]}
	var whole []byte
	var file []*messages.Extent
	var edges []int
	for i, size := range []int{100, 3*codec.BlockBytes + 5, 2 * codec.BlockBytes, 1, 0, mib + 70_000, 9000, 300_000} {
		o := []codec.Options{{}, both, {Compress: true}, {Key: r.keys["hr"]}}[i%4]
		edges = append(edges, len(whole), len(whole)+codec.BlockBytes, len(whole)+size*2/3, len(whole)+size)
		whole, file = append(whole, uneven(size)...), append(file, r.encoded(uneven(size), o))
	}
	point := func() int { return min(max(edges[random.IntN(len(edges))]+random.IntN(3)-1, 0), len(whole)) }
	buf, got := make([]byte, 2*mib), &bytes.Buffer{}
	for i := range 200 {
		if i == 100 { // from now on no memory is spare
			require.NoError(t, r.credit.Wait(t.Context(), "other", credit.Shared, 32*mib))
			defer r.credit.Release("other", credit.Shared, 32*mib)
		}
		a, b, step := point(), point(), []int{4001, codec.BlockBytes, 100_000, mib, 2 * mib}[i%5]
		reader := r.OpenExtents(t.Context(), file, uint64(min(a, b)), uint64(max(a, b)))
		got.Reset()
		_, err := io.CopyBuffer(struct{ io.Writer }{got}, reader, buf[:step])
		require.NoError(t, err)
		require.True(t, bytes.Equal(whole[min(a, b):max(a, b)], got.Bytes()), "wrong content between %d and %d", a, b)
		reader.Close()
	}
}

func TestDecode_FetchesLittleAndReadsAhead(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r := newRecordRig(t)
		o := codec.Options{Compress: true, Key: r.keys[""]}
		small, large := r.encoded(uneven(60_000), o), r.encoded(uneven(2*mib), o)
		_, err := r.ReadExtent(t.Context(), small, 10, 20, nil)
		require.NoError(t, err)
		assert.Equal(t, 1, r.trips, "a small record")

		r.trips, r.fetched = 0, 0
		_, err = r.ReadExtent(t.Context(), large, 200_000, 204_096, nil)
		require.NoError(t, err)
		assert.Equal(t, 2, r.trips, "the preamble and one block")
		assert.Less(t, r.fetched, codec.BlockBytes+4096)

		r.fetched = 0
		reader := r.OpenExtents(t.Context(), []*messages.Extent{large, small}, 0, 2*mib+60_000)
		defer reader.Close()
		_, err = reader.Read(make([]byte, 1))
		require.NoError(t, err)
		synctest.Wait()
		assert.EqualValues(t, large.BodyBytes+small.BodyBytes, r.fetched, "read ahead")
		_, err = io.Copy(io.Discard, reader)
		require.NoError(t, err)
		assert.EqualValues(t, large.BodyBytes+small.BodyBytes, r.fetched, "nothing is fetched twice")
	})
}

func TestDecode_ReportsABadKeyWithTheFirstReadAndNotAsDamage(t *testing.T) {
	r, secret := newRecordRig(t), &[32]byte{9}
	under := func(id model.KeyID) *messages.Extent {
		return r.encoded(uneven(10), codec.Options{Key: model.Key{ID: id, Secret: secret}})
	}
	firstRead := func(ctx context.Context, file ...*messages.Extent) model.Code {
		reader := r.OpenExtents(ctx, file, 0, uint64(10*len(file)))
		defer reader.Close()
		n, err := reader.Read(make([]byte, 10))
		assert.Zero(t, n)
		return model.CodeOf(err)
	}
	ctx, plain := t.Context(), r.record(uneven(10), nil)
	assert.Equal(t, model.CodeUnavailable, firstRead(ctx, plain, under(99)), "missing")
	assert.Equal(t, model.CodeUnavailable, firstRead(ctx, under(10)), "wrong")
	assert.Equal(t, model.CodeInvalidArgument, firstRead(ctx, plain, under(model.CustomerKeyID)))
	assert.Equal(t, model.CodeInvalidArgument,
		firstRead(model.ReadingWith(ctx, &[32]byte{}), under(model.CustomerKeyID)))
	r.cfg.Keys = nil
	assert.Equal(t, model.CodeUnavailable, firstRead(ctx, under(10)), "no keyring")
}
