package repository

import (
	"bytes"
	"context"
	"fmt"
	"math"
	"strings"
	"sync/atomic"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
)

// badSectors is a target that cannot read a region of one object.
type badSectors struct {
	rig
	object   string
	from, to int64
	reads    atomic.Int64 // of that object
}

func (s *badSectors) ReadAt(ctx context.Context, name string, buf []byte, offset int64) error {
	if name == s.object {
		s.reads.Add(1)
		if offset < s.to && offset+int64(len(buf)) > s.from {
			return damage(name)
		}
	}
	return s.rig.ReadAt(ctx, name, buf, offset)
}

func TestDamage_OfSectorsCostsOnlyTheirBlobsAndFewRequests(t *testing.T) {
	const count, size = 40, 100
	g, all := newRig(t, startNode(t)), files{}
	for i := range count {
		all[fmt.Sprint(i)] = fmt.Sprintf("%03d", i) + strings.Repeat("x", size-3)
	}
	g.save(all)
	start := int64(bytes.Index(g.objects[g.packOf("0")], []byte(all["0"]))) // of the first blob
	for name, c := range map[string]struct{ from, to, lost, maxReads int64 }{
		"the start":            {0, start + 1, 1, count},
		"the middle":           {start + 20*size, start + 22*size, 2, count},
		"all but the last one": {0, start + (count-1)*size, count - 1, 2 * count},
		"everything":           {0, math.MaxInt64, count, 6},
	} {
		r, disk := g.repository(), &badSectors{rig: g, object: g.packOf("0"), from: c.from, to: c.to}
		r.Target = disk
		b, err := r.Open(t.Context(), "", defaultScope)
		require.NoError(t, err)
		tally, err := b.Extract(t.Context(), t.TempDir(), ExtractOptions{Scope: defaultScope})
		r.Close()
		require.NoError(t, err)
		assert.Equal(t, []int64{count - c.lost, c.lost}, []int64{tally.Files, tally.Failed}, name)
		assert.LessOrEqual(t, disk.reads.Load(), c.maxReads, name)
	}
}
