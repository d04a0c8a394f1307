package catalog_test

import (
	"strconv"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	"google.golang.org/protobuf/proto"

	"tiercel/cluster/catalog/core"
	"tiercel/cluster/model"
	"tiercel/messages"
)

func retireVolume(volume, generation uint64) *messages.Command {
	return &messages.Command{Kind: &messages.Command_RetireVolume{RetireVolume: &messages.RetireVolume{
		Volume: volume, Generation: generation, Cause: "most of it is dead",
	}}}
}

func dropVolume(volume, generation uint64) *messages.Command {
	return &messages.Command{
		Kind: &messages.Command_DropVolume{DropVolume: &messages.DropVolume{Volume: volume, Generation: generation}},
	}
}

// retired seals a volume where its records end, and retires it.
func (r *rig) retired(volume uint64) {
	r.t.Helper()
	row := r.volume(volume)
	r.mustDo(seal(volume, row.Generation, row.CommittedEnd))
	r.mustDo(retireVolume(volume, row.Generation))
}

// named walks the whole catalog for what is in a volume.
func (r *rig) named(volume uint64, rows int) []*messages.NamedExtent {
	var all []*messages.NamedExtent
	for after, pages := "", 0; ; pages++ {
		require.Less(r.t, pages, 10_000, "the walk ends")
		found, next := r.c.ExtentsInVolumes(map[uint64]bool{volume: true}, after, rows)
		all = append(all, found...)
		if after = next; next == "" {
			return all
		}
	}
}

// evacuate moves everything that a volume holds to another one of its tier.
func (r *rig) evacuate(from, to uint64) {
	r.t.Helper()
	for _, n := range r.named(from, 100) {
		dest := r.extent(to, n.Extent.BodyBytes)
		r.mustDo(moveRecord(n.Extent, dest))
	}
}

func TestRetire_TakesASealedVolumeOutOfUse(t *testing.T) {
	r := newRig(t)
	r.mustDo(r.put("/a", 10))
	r.refuses(model.CodeConflict, retireVolume(1, 1)) // it is open
	late := r.put("/late", 5)
	r.mustDo(seal(1, 1, r.ends[1]))
	r.refuses(model.CodeConflict, retireVolume(1, 2))
	r.refuses(model.CodeNotFound, retireVolume(77, 1))
	at := r.mustDo(retireVolume(1, 1))
	assert.Equal(t, "retiring", at.Details["state"])
	assert.Equal(t, r.index, r.volume(1).RetiredAt)
	first := r.index
	r.mustDo(retireVolume(1, 1))
	assert.Equal(t, first, r.volume(1).RetiredAt, "retiring it again changes nothing")
	refused := r.refuses(model.CodeVolumeSealed, late)
	assert.Equal(t, "volume_closed", refused.Details["reason"])
	staged := r.refuses(model.CodeVolumeSealed, r.inSession(stage(0, 0, late.GetPutFile().Extents)))
	assert.Equal(t, "volume_closed", staged.Details["reason"])
	r.refuses(model.CodeConflict, seal(1, 1, 0))
	r.refuses(model.CodeConflict, reopen(1, 1, 1000))
}

func TestMoveRecord_KeepsTheVersionAndEverythingElse(t *testing.T) {
	for name, pieces := range map[string][]uint64{"inline": bodies(3), "manifest": bodies(200)} {
		t.Run(name, func(t *testing.T) {
			r := newRig(t)
			other := r.mustDo(createVolume(model.TierCritical, "n-1")).Id
			r.mustDo(r.put("/a", pieces...))
			before, _ := r.c.Stat("default", "/a")
			r.retired(1)
			r.evacuate(1, other)
			after, _ := r.c.Stat("default", "/a")
			assert.Zero(t, r.volume(1).LiveBytes)
			assert.Empty(t, r.named(1, 100))
			assert.Len(t, r.named(other, 100), len(pieces))
			after.Extents = before.Extents
			assert.True(t, proto.Equal(before, after), "only the extents differ: %v, %v", before, after)
			r.mustDo(dropVolume(1, 1))
			r.mustDo(deleteFile("/a", nil))
		})
	}
}

func TestMoveRecord_NeedsARetiringSourceAndAnEqualRecordInItsTier(t *testing.T) {
	r := newRig(t)
	other := r.mustDo(createVolume(model.TierCritical, "n-1")).Id
	r.mustDo(r.put("/a", 10))
	from := r.named(1, 100)[0].Extent
	r.mustDo(seal(1, 1, r.ends[1]))
	assert.Equal(t, "not_retiring", r.do(moveRecord(from, r.extent(other, 10))).Details["reason"])
	r.mustDo(retireVolume(1, 1))
	for reason, to := range map[string]*messages.Extent{
		"size_mismatch": r.extent(other, 9), "volume_tier": r.extent(2, 10), "volume_closed": from,
		"volume_unknown": {Volume: 99, Generation: 1, Offset: from.Offset, RecordBytes: 50, BodyBytes: 10},
	} {
		before := r.rows()
		assert.Equal(t, reason, r.do(moveRecord(from, to)).Details["reason"])
		assert.Equal(t, before, r.rows(), reason)
	}
}

func TestMoveRecord_MovesWhatAnUploadHasStaged(t *testing.T) {
	r := newRig(t)
	other := r.mustDo(createVolume(model.TierCritical, "n-1")).Id
	upload := r.mustDo(r.inSession(stage(0, 0, r.extents(1, bodies(70)...)))).Id
	r.retired(1)
	r.refuses(model.CodeConflict, dropVolume(1, 1))
	r.evacuate(1, other)
	r.mustDo(dropVolume(1, 1))
	r.mustDo(r.inSession(stage(upload, 70, r.extents(other, 10))))
	r.mustDo(r.inSession(commitUpload(file("/up", 710), upload, 71)))
	assert.Len(t, r.named(other, 3), 71)
}

func TestDrop_OnlyWhenNothingNamesTheVolume(t *testing.T) {
	r := newRig(t)
	r.mustDo(r.put("/big", bodies(40*core.ManifestChunkExtents)...))
	r.mustDo(seal(1, 1, r.ends[1]))
	r.refuses(model.CodeConflict, dropVolume(1, 1)) // it is not retired
	r.mustDo(retireVolume(1, 1))
	assert.Equal(t, "volume_named", r.refuses(model.CodeConflict, dropVolume(1, 1)).Details["reason"])
	r.mustDo(deleteFile("/big", nil))
	refusals := 0
	for res := r.do(dropVolume(1, 1)); res.Code != ""; res = r.do(dropVolume(1, 1)) {
		assert.Equal(t, "volume_named", res.Details["reason"])
		refusals++
		require.Less(t, refusals, 100, "each entry releases a piece of the garbage")
	}
	assert.NotZero(t, refusals)
	_, there := r.c.Volume(1)
	assert.False(t, there)
	assert.Zero(t, r.ix.count("v/0000000000000001"))
	r.mustDo(dropVolume(1, 1))                        // done is done
	r.refuses(model.CodeNotFound, dropVolume(999, 1)) // never given
	r.refuses(model.CodeNotFound, dropVolume(0, 1))   // no volume
	r.refuses(model.CodeNotFound, retireVolume(1, 1)) // gone
	r.refuses(model.CodeVolumeSealed, putFile(&messages.PutFile{File: file("/x", 1), Extents: []*messages.Extent{
		{Volume: 1, Generation: 1, Offset: 64, RecordBytes: 41, BodyBytes: 1}}}))
	assert.NotEqual(t, uint64(1), r.mustDo(createVolume(model.TierCritical, "n-1")).Id, "an id is never given again")
}

func TestDrop_OfAVolumeWithALossForgetsTheLoss(t *testing.T) {
	r := newRig(t)
	r.mustDo(r.put("/a", 10))
	r.mustDo(reopen(1, 1, 20)) // seals it: bytes are missing
	r.mustDo(deleteFile("/a", nil))
	r.mustDo(retireVolume(1, 1))
	r.mustDo(dropVolume(1, 1)) // Verify compares with a fresh load
}

func TestNamed_FindsEveryExtentOnceWhateverThePage(t *testing.T) {
	r := full(t)
	r.mustDo(r.put("/z", 1, 2))
	second := r.mustDo(createVolume(model.TierCritical, "n-1")).Id
	r.mustDo(putFile(&messages.PutFile{
		File: file("/mixed", 30), Extents: append(r.extents(1, 10), r.extents(second, 20)...),
	}))
	want := r.named(1, 1_000_000)
	require.Len(t, want, 1+70+65+2+1)
	for _, rows := range []int{0, 1, 2, 3, 5, 8, 50} {
		got := r.named(1, rows)
		require.Len(t, got, len(want), "%d rows a page", rows)
		for i := range want {
			require.True(t, proto.Equal(want[i], got[i]), "%v, %v", want[i], got[i])
		}
	}
	assert.Len(t, r.named(second, 4), 1)
	assert.Empty(t, r.named(3, 4))
}

func TestNamed_LooksAtABoundedNumberOfRows(t *testing.T) {
	r := newRig(t)
	for i := range 50 {
		r.mustDo(r.put("/f"+strconv.Itoa(i), 1))
	}
	r.ix.visited = 0
	_, next := r.c.ExtentsInVolumes(map[uint64]bool{1: true}, "", 10)
	assert.NotEmpty(t, next)
	assert.LessOrEqual(t, r.ix.visited, 12)
}
