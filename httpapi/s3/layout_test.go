package s3

import (
	"math/rand/v2"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"tiercel/cluster/model"
	"tiercel/messages"
)

func extentsOf(size uint64) (extents []*messages.Extent) {
	for ; size > 0; size -= min(size, model.MaxExtentBytes) {
		extents = append(extents, &messages.Extent{BodyBytes: min(size, model.MaxExtentBytes)})
	}
	return extents
}

func TestTheSizesOfPartsAreFoundAgain(t *testing.T) {
	c, random := &request{Server: New(Config{Store: &rowStore{}}), object: &object{}}, rand.New(rand.NewPCG(1, 2))
	anySize := func(int) uint64 { return 5<<20 + random.Uint64N(16<<20) }
	for _, test := range []struct {
		form  model.SystemKey
		parts int
		size  func(i int) uint64
	}{
		{metaPartSize, maxParts, func(i int) uint64 { return uint64(5<<20 - i/(maxParts-1)) }},
		{metaPartSizes, 2, func(i int) uint64 { return uint64(5<<20 + i) }},
		{metaPartSizes, maxParts, func(i int) uint64 { return 5 << 20 << (i / 2000) }},
		{metaPartSizes, 800, anySize},
		{metaPartExtents, maxParts, anySize},
	} {
		object := &messages.FileRow{Meta: map[string]string{}, Digests: &messages.Digests{Parts: uint32(test.parts)}}
		var parts []*messages.FileRow
		var want []uint64
		for i := range test.parts {
			size := test.size(i)
			want, parts =
				append(want, size), append(parts, &messages.FileRow{SizeBytes: size, Extents: extentsOf(size)})
			object.SizeBytes, object.Extents = object.SizeBytes+size, append(object.Extents, parts[i].Extents...)
		}
		addLayout(object.Meta, parts, true)
		require.Contains(t, object.Meta, string(test.form))
		require.Less(t, len(test.form.In(object.Meta))+len(metaPartSums.In(object.Meta)), maxLayoutBytes)
		got, err := c.partSizes(object)
		require.NoError(t, err)
		require.Equal(t, want, got)

		object.Extents = extentsOf(object.SizeBytes)
		_, err = c.partSizes(object)
		require.Equal(t, test.form == metaPartExtents, err != nil, "a rewritten object must not yield wrong parts")
	}
}

func TestLayout_ThatALinkHasForgedNamesNoBytesOutsideOfTheObject(t *testing.T) {
	for key, value := range map[model.SystemKey]string{
		metaPartSize: "18446744073709551615", metaPartSizes: pack([]uint64{1 << 63, 1 << 63, 10}),
	} {
		row := &messages.FileRow{
			SizeBytes: 10, Digests: &messages.Digests{Parts: 3}, Meta: map[string]string{string(key): value},
		}
		_, err := new(request).partSizes(row)
		assert.Error(t, err, key)
	}
	forged := &messages.FileRow{Digests: &messages.Digests{ChecksumAlgorithm: "a><b", Checksum: "c"}}
	assert.Equal(t, storedSum(&messages.FileRow{}), storedSum(forged))
}
