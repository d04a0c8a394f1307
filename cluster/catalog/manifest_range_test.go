package catalog_test

import (
	"testing"

	"github.com/stretchr/testify/require"

	"tiercel/cluster/catalog/core"
	"tiercel/messages"
)

func TestManifestRange_ReadsFewRowsWhateverTheSizesOfTheExtents(t *testing.T) {
	const count = 32*core.ManifestChunkExtents - 5
	for name, c := range map[string]struct {
		size     func(extent uint64) uint64
		mostRows int
	}{
		"equal":        {func(uint64) uint64 { return 1000 }, 3},
		"growing":      {func(i uint64) uint64 { return i * i / 1000 }, 9},
		"mostly empty": {func(i uint64) uint64 { return i % 200 / 199 * 1000 }, 13},
	} {
		r, sizes := newRig(t), make([]uint64, count)
		for i := range sizes {
			sizes[i] = c.size(uint64(i))
		}
		r.mustDo(r.put("/a", sizes...))
		row, _ := r.c.Stat("default", "/a")
		end := uint64(0)
		for _, e := range r.c.Manifest(row.Manifest, 0, count) {
			start := end
			end += e.BodyBytes
			if start == end {
				continue
			}
			for _, span := range [][2]uint64{{start, end}, {end - 1, min(end+1, row.SizeBytes)}} {
				before := r.c.Work().Rows
				got, at := r.c.ManifestRange(row, span[0], span[1], count)
				require.LessOrEqual(t, r.c.Work().Rows-before, c.mostRows, "%s: %v", name, span)
				require.Equal(t, []uint64{start, e.Offset}, []uint64{at, got[0].Offset}, name)
				require.GreaterOrEqual(t, at+messages.ContentBytesOf(got), span[1], name)
				require.Less(t, at+messages.ContentBytesOf(got[:len(got)-1]), span[1], name)
			}
		}
		page, _ := r.c.ManifestRange(row, 0, end, 100)
		require.Len(t, page, 100, name)
		beyond, _ := r.c.ManifestRange(row, end, end+1, 100)
		require.Empty(t, beyond, name)
	}
}
