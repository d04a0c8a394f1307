package repository

import (
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	"google.golang.org/protobuf/proto"

	"tiercel/messages"
)

func (g rig) signed(key []byte) rig { g.signing = key; return g }

func TestSigningKey_AForgedBackupIsNeitherReadNorCounted(t *testing.T) {
	genuine := newRig(t, startNode(t)).signed([]byte("secret"))
	id := genuine.save(files{"a": "genuine"})
	for _, key := range [][]byte{nil, []byte("guess")} {
		g := genuine.fork(t)
		forger := g.signed(key)
		_, err := forger.create(CreateOptions{})
		require.ErrorContains(t, err, "--signing-key exactly as")
		const forged = "20990101T000000Z-00000000"
		m := &messages.BackupManifest{Id: forged, Files: 1}
		m.Contents, err = proto.Marshal(&messages.BackupContents{Id: forged})
		require.NoError(t, err)
		require.NoError(t, forger.repository().put(t.Context(), backupsDir, forged, m))

		_, err = g.restore(RestoreOptions{})
		assert.ErrorContains(t, err, "not signed")
		_, err = g.repository().Open(t.Context(), forged, Scope{})
		assert.ErrorContains(t, err, "not signed")
		_, err = g.prune()
		assert.ErrorContains(t, err, "not signed")
		assert.Equal(t, []string{id}, g.check())
	}
}

func TestSigningKey_AForgedHintDoesNotChangeTheNextBackup(t *testing.T) {
	g := newRig(t, startNode(t)).signed([]byte("secret"))
	g.save(files{"a": "honest"})
	const pack = "20990101T000000Z-00000000/000001"
	blob := &messages.BlobRef{Id: salted(nil, []byte(forgedContent)), Bytes: uint32(len(forgedContent))}
	forged := &messages.PackIndex{PackBytes: uint64(blob.Bytes)}
	for name, data := range g.objects {
		if index := new(messages.PackIndex); strings.HasPrefix(name, indexDir) {
			require.NoError(t, decodeObject(name, data, index, nil))
			for _, item := range index.Items {
				forged.Items = append(forged.Items, &messages.PackIndex_Item{Blob: blob, Hint: item.Hint})
			}
			forged.ProtoReflect().SetUnknown(index.ProtoReflect().GetUnknown()) // a copied signature
		}
	}
	g.objects[packsDir+"/"+pack] = []byte(forgedContent)
	require.NoError(t, g.signed(nil).repository().put(t.Context(), indexDir, pack, forged))
	g.save(nil)
	assert.Len(t, g.check(), 2)
	assert.EqualValues(t, 1, g.readRecords.Load(), "the signed hint is used")
}

func TestSigningKey_IsNotNeededToReadABackup(t *testing.T) {
	g, dir := newRig(t, startNode(t)).encrypted(), t.TempDir()
	g.signed([]byte("secret")).save(files{"a": "content"})
	_, err := g.extract(dir)
	require.NoError(t, err)
	assert.Equal(t, files{"a": "content"}, readDir(t, dir))
	assert.Contains(t, g.takeNotes(), "without --signing-key")
}

func TestSignature_CoversOnlyManifestsAndIndexes(t *testing.T) {
	signing := &Repository{SigningKey: []byte("key")}
	for dir, signed := range map[string]bool{backupsDir: true, indexDir: true, readingDir: false} {
		assert.Equal(t, signed, signing.keyFor(dir+"/a") != nil, dir)
	}
	assert.Contains(t, signing.Rejection(), "not signed")
}

func TestSignature_NeedsTheKeyAndAllItsBytes(t *testing.T) {
	key, data := []byte("key"), []byte("data")
	signed := append(data, signature(key, data)...)
	assert.True(t, isSignedBy(key, signed))
	assert.False(t, isSignedBy([]byte("other"), signed))
	assert.False(t, isSignedBy(key, data))
}

func TestSignature_CausesAWarningOnlyWithoutAKey(t *testing.T) {
	signed := &messages.BackupManifest{}
	signed.ProtoReflect().SetUnknown(signature([]byte("key"), nil))
	for warnings, key := range [][]byte{[]byte("key"), nil} {
		s := emptyShelf(t)
		s.signing = key
		s.repository().warnIfUnchecked([]*messages.BackupManifest{signed})
		assert.Len(t, s.notes, warnings)
	}
}
