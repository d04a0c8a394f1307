package repository

import (
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"tiercel/messages"
)

func TestPack_EndsAtASizeThatGrowsWithTheBackup(t *testing.T) {
	for name, c := range map[string]struct {
		stream           int
		uploaded         uint64
		items, blobBytes int
		fits             bool
	}{
		"a small blob":                   {contentStream, 0, 1, 100, true},
		"a large one, early in a backup": {contentStream, 0, 1, minPackBytes, false},
		"a large one, later":             {contentStream, 32 * minPackBytes, 1, minPackBytes, true},
		"a large leaf, later":            {firstLeaves, 32 * minPackBytes, 1, leafPackBytes, false},
		"the index is full":              {hintStream, 0, maxPackItems, 0, false},
	} {
		w := emptyShelf(t).repository().newPackWriter(t.Context(), idOf(1), nil, nil)
		w.spare <- nil // in place of a large buffer
		w.uploaded = c.uploaded
		open := &pack{name: packNamed(1)}
		open.index.Items = make([]*messages.PackIndex_Item, c.items)
		w.open[c.stream] = open
		p, err := w.packFor(c.stream, c.blobBytes)
		require.NoError(t, err)
		assert.Equal(t, c.fits, p == open, name)
		require.NoError(t, w.finish())
	}
}

func TestPack_OfContentReusesTheBufferOfAnUploadedOne(t *testing.T) {
	w := emptyShelf(t).repository().newPackWriter(t.Context(), idOf(1), nil, nil)
	w.spare <- make([]byte, 0, 100)
	p, err := w.packFor(contentStream, 1)
	require.NoError(t, err)
	assert.Equal(t, 100, cap(p.data))
	require.NoError(t, w.finish())
	assert.Len(t, w.spare, 1)
}

func TestPack_GetsOnlyTheHintOfABlobThatTheTargetHas(t *testing.T) {
	for name, c := range map[string]struct {
		hint  []byte
		packs int
	}{
		"a leaf":                  {nil, 0},
		"a record at a new place": {[]byte("hint"), 1},
	} {
		s := emptyShelf(t)
		b := s.write(1, fileAt("/a", "content"))
		stored := blobOf(b, "content")
		w := b.newPackWriter(t.Context(), idOf(2), nil, nil)
		ref, err := w.add(firstLeaves, stored.Id, []byte("content"), c.hint)
		require.NoError(t, err)
		require.NoError(t, w.finish())
		assert.Equal(t, stored.Pack, ref.Pack, name)
		assert.EqualValues(t, len("content"), w.used[stored.Pack], name)
		assert.Equal(t, 1, s.copies("content"), name)
		assert.Equal(t, c.packs, w.begun, name)
	}
}
