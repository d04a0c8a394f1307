package catalog_test

import (
	"math/rand/v2"
	"slices"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	"google.golang.org/protobuf/proto"

	"tiercel/cluster/catalog"
	"tiercel/cluster/inventory"
	"tiercel/messages"
)

// sealedBytes is a rule that sums the live bytes of sealed volumes.
type sealedBytes struct{ sum int64 }

func (*sealedBytes) IsStable(row *messages.VolumeRow) bool {
	return row.State == messages.VolumeState_SEALED
}

func (s *sealedBytes) Count(row *messages.VolumeRow, sign int64) { s.sum += sign * row.LiveBytes }

// readPage gives a view one page, and returns how many rows that had.
func readPage(c *catalog.Catalog, view *inventory.View, limit int) (rows int, complete bool) {
	s := &messages.ClusterStatusReply{}
	s.Volumes, s.Changes = c.VolumeChanges(view.Query().Select.ChangedSince, limit)
	return len(s.Volumes), view.Apply(s)
}

func sameRows(a, b []*messages.VolumeRow) bool {
	return slices.EqualFunc(a, b, func(x, y *messages.VolumeRow) bool { return proto.Equal(x, y) })
}

func TestVolumeChanges_AViewThatHasCaughtUpEqualsTheCatalog(t *testing.T) {
	for seed := range uint64(6) {
		r := emptyRig(t)
		s := &story{rng: rand.New(rand.NewPCG(seed, 7)), r: r, next: map[uint64]uint64{}}
		log := []*messages.Command{bootstrap(), createVolume(1, "n-1"), openSession("n-1", 1)}
		view, rule := inventory.NewView(), &sealedBytes{}
		view.SetRule(rule)
		for step := range 320 {
			r.do(s.at(log, step))
			if s.rng.IntN(40) == 0 {
				r.c = catalog.New(r.ix)
			}
			if s.rng.IntN(2) == 0 {
				continue
			}
			if _, complete := readPage(r.c, view, 2); !complete {
				continue
			}
			all, want := r.c.Volumes(), &sealedBytes{}
			require.Len(t, view.Rows(), len(all), "the view differs from the catalog")
			for _, row := range all {
				require.True(t, proto.Equal(row, view.Rows()[row.Id]), "the view differs from the catalog")
				if want.IsStable(row) {
					want.Count(row, 1)
				}
			}
			require.Equal(t, want, rule)
			require.True(t, sameRows(r.c.VolumesOn("n-1"), view.On("n-1")))
			require.True(t, sameRows(slices.DeleteFunc(all, want.IsStable), view.Due()))
		}
	}
}

func TestVolumeChanges_AReaderGetsOnlyWhatHasChanged(t *testing.T) {
	r := emptyRig(t)
	r.do(bootstrap())
	for range 100 {
		r.do(createVolume(1, "n-1"))
	}
	view := inventory.NewView()
	view.SetRule(&sealedBytes{})
	page := func() []any {
		rows, complete := readPage(r.c, view, 60)
		return []any{rows, complete}
	}
	assert.Equal(t, []any{60, false}, page())
	assert.Equal(t, []any{40, true}, page())
	assert.Equal(t, []any{0, true}, page())
	r.do(createVolume(1, "n-1"))
	assert.Equal(t, []any{1, true}, page())
	r.do(createVolume(1, "n-1"))
	r.c = catalog.New(r.ix)
	assert.Equal(t, []any{60, false}, page(), "a load has forgotten the change that the reader lacks")
}
