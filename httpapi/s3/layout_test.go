package s3

import (
	"context"
	"fmt"
	"math/rand/v2"
	"testing"

	"github.com/stretchr/testify/require"

	"tiercel/cluster/model"
	"tiercel/messages"
)

type inlineExtents struct{ Store }

func (inlineExtents) Extents(_ context.Context, _, _ string, row *messages.FileRow) ([]*messages.Extent, error) {
	return row.Extents, nil
}

func extentsOf(size uint64) (extents []*messages.Extent) {
	for ; size > 0; size -= min(size, model.MaxExtentBytes) {
		extents = append(extents, &messages.Extent{BodyBytes: min(size, model.MaxExtentBytes)})
	}
	return extents
}

func TestTheSizesOfPartsAreFoundAgain(t *testing.T) {
	c, random := &caller{files: &files{Config: Config{Store: inlineExtents{}}}}, rand.New(rand.NewPCG(1, 2))
	anySize := func(int) uint64 { return 5<<20 + random.Uint64N(16<<20) }
	for _, test := range []struct {
		form  string
		parts int
		size  func(i int) uint64
	}{
		{metaPartSize, maxParts, func(i int) uint64 { return uint64(5<<20 - i/(maxParts-1)) }},
		{metaPartSizes, 2, func(i int) uint64 { return uint64(5<<20 + i) }},
		{metaPartSizes, maxParts, func(i int) uint64 { return 5 << 20 << (i / 2000) }},
		{metaPartSizes, 800, anySize},
		{metaPartExtents, maxParts, anySize},
	} {
		object := &messages.FileRow{Meta: map[string]string{metaETag: fmt.Sprint("0-", test.parts)}}
		var parts []*messages.FileRow
		var want []uint64
		for i := range test.parts {
			size := test.size(i)
			want, parts =
				append(want, size), append(parts, &messages.FileRow{SizeBytes: size, Extents: extentsOf(size)})
			object.SizeBytes, object.Extents = object.SizeBytes+size, append(object.Extents, parts[i].Extents...)
		}
		addLayout(object.Meta, parts, true)
		require.Contains(t, object.Meta, test.form)
		require.Less(t, len(object.Meta[test.form])+len(object.Meta[metaPartSums]), maxLayoutBytes)
		got, err := c.partSizes(t.Context(), "/b/k", object)
		require.NoError(t, err)
		require.Equal(t, want, got)

		object.Extents = extentsOf(object.SizeBytes)
		_, err = c.partSizes(t.Context(), "/b/k", object)
		require.Equal(t, test.form == metaPartExtents, err != nil, "a rewritten object must not yield wrong parts")
	}
}
