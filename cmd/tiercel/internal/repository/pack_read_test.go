package repository

import (
	"errors"
	"fmt"
	"math"
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"tiercel/cmd/tiercel/internal/target"
	"tiercel/messages"
)

func piecesOf(refs ...*messages.BlobRef) (pieces []*piece) {
	for _, ref := range refs {
		pieces = append(pieces, &piece{record: &messages.BackupFile_Record{Blob: ref}})
	}
	return pieces
}

func TestPack_WithBadSectorsLosesOnlyTheirBlobsAfterFewRequests(t *testing.T) {
	const count, size = 40, 100
	var records []string
	for i := range count {
		records = append(records, fmt.Sprintf("%03d", i)+strings.Repeat("x", size-3))
	}
	s := emptyShelf(t)
	b := s.write(1, fileAt("/a", records...))
	first := blobOf(b, records[0])
	start := int64(first.Offset)
	for name, c := range map[string]struct{ from, to, lost, maxReads int64 }{
		"none":                 {0, 0, 0, 1},
		"the start":            {0, start + 1, 1, count},
		"the middle":           {start + 20*size, start + 22*size, 2, count},
		"all but the last one": {0, start + (count-1)*size, count - 1, 2 * count},
		"everything":           {0, math.MaxInt64, count, 6},
	} {
		var reads, lost int64
		b.Target = tapped{s, func(object string, from, to int64) error {
			if object != packsDir+"/"+first.Pack {
				return nil
			}
			reads++
			if from < c.to && to > c.from {
				return damage(object)
			}
			return nil
		}}
		var pieces []*piece
		for _, record := range records {
			pieces = append(pieces, piecesOf(blobOf(b, record))...)
		}
		require.NoError(t, b.readPieces(t.Context(), pieces))
		for i, p := range pieces {
			if p.err != nil {
				lost++
			} else {
				assert.Equal(t, records[i], string(p.body), name)
			}
		}
		assert.Equal(t, c.lost, lost, name)
		assert.LessOrEqual(t, reads, c.maxReads, name)
	}
}

func TestPack_IsReadInRangesOfNearbyBlobsWhoseReferencesArePossible(t *testing.T) {
	at := func(pack string, offset uint64, bytes uint32) *messages.BlobRef {
		return &messages.BlobRef{Pack: pack, Offset: offset, Bytes: bytes}
	}
	one := packNamed(1)
	for name, c := range map[string]struct {
		pieces []*piece
		bytes  int64 // of the first request; 0: there is none
	}{
		"a small gap":            {piecesOf(at(one, 20, 10), at(one, 0, 10)), 30},
		"a large gap":            {piecesOf(at(one, 0, 10), at(one, 11+maxGapBytes, 10)), 10},
		"two packs":              {piecesOf(at(one, 0, 10), at(packNamed(2), 10, 10)), 10},
		"a full range":           {piecesOf(at(one, 0, maxRangeBytes), at(one, maxRangeBytes, 10)), maxRangeBytes},
		"a name of no pack":      {piecesOf(at("../secret", 0, 10)), 0},
		"an impossible length":   {piecesOf(at(one, 0, maxObjectBytes+1)), 0},
		"an impossible position": {piecesOf(at(one, math.MaxUint64, 10)), 0},
	} {
		s := emptyShelf(t)
		b := &Backup{s.repository(), &messages.BackupManifest{}, &messages.BackupContents{}}
		var bytes int64
		b.Target = tapped{s, func(_ string, from, to int64) error {
			bytes += to - from
			return errors.New("unreachable")
		}}
		err := b.readInPlace(t.Context(), c.pieces)
		assert.Equal(t, c.bytes, bytes, name)
		assert.Equal(t, c.bytes > 0, err != nil, name)
		assert.Equal(t, c.bytes == 0, isDamage(c.pieces[0].err), name)
	}
}

func TestPack_WithADamagedBlobIsReplacedByAnyIntactCopy(t *testing.T) {
	for name, c := range map[string]struct {
		damaged []int // of the backups 0 to 2, of which the first is read
		failing string
		want    string
		err     string
	}{
		"the newest copy is intact":    {damaged: []int{0, 1}, want: "content"},
		"only an older one is":         {damaged: []int{0, 2}, want: "content"},
		"none is":                      {damaged: []int{0, 1, 2}},
		"the indexes cannot be listed": {damaged: []int{0}, failing: "list index", err: "unreachable"},
		"the indexes cannot be read":   {damaged: []int{0}, failing: "read index", err: "unreachable"},
	} {
		t.Run(name, func(t *testing.T) {
			s := emptyShelf(t)
			var all []*Backup
			for n := range 3 {
				all = append(all, s.write(n, fileAt("/a", "content")))
			}
			for _, n := range c.damaged {
				s.spoil(blobOf(all[n], "content"))
			}
			if c.failing != "" {
				s.failOn(c.failing)
			}
			pieces := piecesOf(blobOf(all[0], "content"))
			assertError(t, c.err, all[0].readPieces(t.Context(), pieces))
			assert.Equal(t, c.want, string(pieces[0].body))
			assert.Equal(t, c.want == "", isDamage(pieces[0].err))
		})
	}
}

func TestPack_HasACopyOnlyIfItsIndexHasTheSameIDAndSize(t *testing.T) {
	s := emptyShelf(t)
	s.addPack(1, "blob", 1)
	s.addPack(2, "blob", 1)
	s.addPack(3, "blob", 2)
	s.addPack(4, "blob with a longer id", 1)
	s.addPack(5, "blob", 0)
	s.addPack(6, "blob", 1)
	s.addPack(7, "blob", 1)
	s.objects[indexDir+"/"+packNamed(7)] = []byte("damaged")
	copies, err := s.command().otherCopies(t.Context(),
		&messages.BlobRef{Id: []byte("blob"), Pack: packNamed(1), Bytes: 1})
	require.NoError(t, err)
	require.Len(t, copies, 2)
	assert.Equal(t, []string{packNamed(6), packNamed(2)}, []string{copies[0].Pack, copies[1].Pack})
}

func TestPack_IsReusedOnlyIfItHasTheSizeThatItsIndexStates(t *testing.T) {
	s := emptyShelf(t)
	ref := blobOf(s.write(1, fileAt("/a", "content")), "content")
	for missing, reused := range map[int]bool{0: true, 1: false} {
		r := s.command()
		object := target.Object{Bytes: int64(len(s.objects[packsDir+"/"+ref.Pack]) - missing)}
		require.NoError(t, r.loadIndexes(t.Context(), map[string]target.Object{ref.Pack: object}))
		assert.Equal(t, reused, r.scratch.get(blobKeys+string(ref.Id), nil))
	}
}

func TestPack_ThatIsEncryptedNeedsItsKeyWhichIsCached(t *testing.T) {
	s := emptyShelf(t)
	s.rig = s.encrypted()
	b := s.write(1, fileAt("/a", "secret"))
	ref := blobOf(b, "secret")
	assert.NotContains(t, string(s.objects[packsDir+"/"+ref.Pack]), "secret")
	reads := s.countOps("read ")
	read := func(ref *messages.BlobRef) *piece {
		reads.Store(0)
		pieces := piecesOf(ref)
		require.NoError(t, b.readInPlace(t.Context(), pieces))
		return pieces[0]
	}
	assert.Equal(t, "secret", string(read(ref).body))
	assert.Equal(t, "secret", string(read(ref).body))
	assert.EqualValues(t, 1, reads.Load(), "the key is known")

	b.cachedKeys.Store(maxCachedKeys - 1)
	require.NoError(t, read(b.contents.Leaves[0].Copies[0]).err)
	assert.Equal(t, "secret", string(read(ref).body))
	assert.EqualValues(t, 3, reads.Load(), "a full cache has dropped the key")

	s.spoil(ref)
	assert.True(t, isDamage(read(ref).err), "a damaged blob")
	other := b.contents.Leaves[0].Copies[1]
	s.spoil(&messages.BlobRef{Pack: other.Pack, Offset: other.Offset - 1})
	assert.True(t, isDamage(read(other).err), "a damaged key")
}
