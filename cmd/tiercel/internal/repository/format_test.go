package repository

import (
	"cmp"
	"crypto/sha256"
	"hash/crc32"
	"maps"
	"math"
	"os"
	"path"
	"path/filepath"
	"slices"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	"google.golang.org/protobuf/proto"

	"tiercel/cluster/catalog/table"
	"tiercel/cluster/model"
	"tiercel/cluster/release"
	"tiercel/cmd/tiercel/internal/target"
	"tiercel/cmd/tiercel/internal/transfer"
	"tiercel/messages"
	"tiercel/messages/messagetest"
)

func TestExport_HasADecisionOnEveryTable(t *testing.T) {
	omitted := map[string][]string{
		"unfinished writes": {
			table.Stagings.Prefix, table.PrefixMultipart, table.PrefixPart, table.UploadLeases.Prefix,
			table.PrefixUpload, table.PrefixStagedUpload, table.CommitDeletions.Prefix, table.XetEntries.Prefix,
			table.XetTotals.Prefix,
		},
		"retries of requests to the old cluster": {table.PrefixSession, table.PrefixIdempotency},
		"its nodes and disks":                    {table.PrefixWorker, table.PrefixVolume, table.PrefixRecovered},
		"its logs":                               {table.PrefixEvent, table.AuditRows.Prefix, table.AuditOutbox.Prefix},
		"a restore gives new dates":              {table.PrefixVacated},
		"its feeds, whose consumers list again": {
			table.Feeds.Prefix, table.RemovedFeeds.Prefix, table.Changes.Prefix, table.Subscriptions.Prefix,
		},
		"its background work": {
			table.PrefixJob, table.DroppedReleases.Prefix, table.PrefixGarbage, table.PrefixScan,
			table.PrefixEndedParts, table.PrefixLinked, table.PrefixReview, table.PrefixConvert,
		},
		"digests of images, which are computed again": {
			table.Images.Prefix, table.PrefixImageName, table.PendingImages.Prefix,
		},
		"derived from the restored rows": {
			table.PrefixCharge, table.ReleaseKeys.Prefix, table.ReleaseTags.Prefix, table.ReleaseOrder.Prefix,
			table.AccessTotals.Prefix, table.AccessUsage.Prefix, table.PrefixAccessIndex, table.PrefixReference,
			table.PrefixShare, table.PrefixNull, table.PrefixDeadline, table.PrefixSchedule, table.PrefixOwner,
			table.PrefixOrigin, table.PrefixHolding, table.PrefixHolder,
		},
	}
	var all []string
	for first := range 256 {
		if prefix := string([]byte{byte(first), '/'}); table.Known(prefix) {
			all = append(all, prefix)
		}
	}
	assert.ElementsMatch(t, all, slices.Concat(append(slices.Collect(maps.Values(omitted)), exported)...),
		"export each table, or list it here with a reason")
}

func TestSaved_HasADecisionOnEveryFieldOfAFile(t *testing.T) {
	row := &messages.FileRow{}
	messagetest.Fill(row.ProtoReflect(), "x", 1, 0)
	saved := row.Saved()
	row.Extents, row.Manifest, row.ManifestExtents = nil, 0, 0 // addresses in the old cluster
	row.LoggedAt, row.AgesFromMs = 0, 0                        // its log and its clock
	row.ReplayOf, row.Origin = 0, nil                          // only for its recovery
	row.LinkStamp = nil                                        // links are not saved
	row.ChargedBytes, row.ChargedMetaBytes = 0, 0              // a restore computes them
	assert.True(t, proto.Equal(row, saved), "save each field, or clear it here with a reason:\n%v\n%v", row, saved)
}

const forgedPack, forgedContent = "20260101T000000Z-00000000/000001", "forged"

// forgedEntries returns an encoded list of files whose content is at an offset of forgedPack.
func forgedEntries(t testing.TB, offset uint64, encoding *messages.Encoding, paths ...string) []byte {
	list, content := &messages.BackupEntries{}, []byte(forgedContent)
	ref := &messages.BlobRef{Id: salted(nil, content), Pack: forgedPack, Offset: offset, Bytes: uint32(len(content))}
	file := &messages.BackupEntry_File{File: &messages.BackupFile{
		Attributes: &messages.FileRow{SizeBytes: uint64(len(content)), Crc32C: crc32.Checksum(content, castagnoli)},
		Records:    []*messages.BackupFile_Record{{Blob: ref, Encoding: encoding}},
	}}
	for _, name := range paths {
		list.Entries = append(list.Entries, &messages.BackupEntry{Tenant: model.DefaultTenant, Path: name, Kind: file})
	}
	data, err := proto.Marshal(list)
	require.NoError(t, err)
	return data
}

// extractForged extracts entries into a directory with symlinks that lead out of it. Nothing outside may change.
func extractForged(t *testing.T, entries []byte) (Tally, error) {
	parent := t.TempDir()
	dir, victim := filepath.Join(parent, "dir"), filepath.Join(parent, "victim")
	require.NoError(t, cmp.Or(os.Mkdir(dir, 0o700), os.WriteFile(victim, []byte("intact"), 0o600)))
	unfinished := transfer.TemporaryName(release.Hash("plain"))
	for name, to := range (files{"up": "..", "absolute": parent, "link": victim, unfinished: victim}) {
		require.NoError(t, os.Symlink(to, filepath.Join(dir, name)))
	}
	g, leaf := newRig(t, nil), compressor().EncodeAll(entries, []byte{0})
	g.objects[packsDir+"/"+forgedPack] = append([]byte(forgedContent), leaf...)
	g.objects[backupsDir+"/"+path.Dir(forgedPack)] = []byte("it only has to exist")
	b := &Backup{g.repository(), &messages.BackupManifest{Id: path.Dir(forgedPack)}, &messages.BackupContents{
		Leaves: []*messages.BackupContents_Leaf{{Copies: []*messages.BlobRef{
			{Id: salted(nil, leaf), Pack: forgedPack, Offset: uint64(len(forgedContent)), Bytes: uint32(len(leaf))},
		}}},
	}}
	require.NoError(t, b.openScratch())
	defer b.Close()
	tally, err := b.Extract(t.Context(), dir, ExtractOptions{Scope: defaultScope, Overwrite: true})
	t.Log(g.takeNotes())
	require.NoError(t, os.RemoveAll(dir))
	require.Equal(t, files{"victim": "intact"}, readDir(t, parent))
	require.NoError(t, cmp.Or(os.Remove(victim), os.Remove(parent)), "a directory was made outside")
	return tally, err
}

var hostilePaths = []string{
	"/../victim", "/d/../../new", "/..", "/up/victim", "/up/new/file", "/absolute/victim", "//victim", "/a\x00b",
}

func TestExtract_NeverWritesOutsideOfItsDirectory(t *testing.T) {
	tally, err := extractForged(t, forgedEntries(t, 0, nil, append([]string{"/plain", "/link"}, hostilePaths...)...))
	require.NoError(t, err)
	assert.EqualValues(t, 2, tally.Files)
	assert.EqualValues(t, len(hostilePaths), tally.Failed)
}

func FuzzExtract(f *testing.F) {
	f.Add(forgedEntries(f, 0, nil, hostilePaths...))
	f.Add(forgedEntries(f, 0, nil, "", "/", "/.", "/a", "/a", "/a/b"))
	f.Add(forgedEntries(f, math.MaxUint64, nil, "/a", "/b"))
	f.Add(forgedEntries(f, 0, &messages.Encoding{ContentBytes: 100}, "/a"))
	f.Fuzz(func(t *testing.T, entries []byte) { _, _ = extractForged(t, entries) })
}

func FuzzDecodeLeaf(f *testing.F) {
	f.Add(forgedEntries(f, 0, nil, "/a"))
	f.Add(compressor().EncodeAll(forgedEntries(f, 0, nil, "/a"), []byte{0}))
	f.Fuzz(func(t *testing.T, data []byte) {
		for _, blob := range [][]byte{data, compressor().EncodeAll(data, []byte{0})} {
			entries, err := decodeLeaf(blob)
			require.True(t, err == nil || isDamage(err), err)
			for _, e := range entries { // none of its users may panic
				_, _, _ = keyOf(e), describe(e), (&item{BackupEntry: e, records: e.GetFile().GetRecords()}).parts()
			}
		}
	})
}

func FuzzDecodeObject(f *testing.F) {
	seed, err := encodeObject(&messages.BackupManifest{Id: "id", Packs: map[string]uint64{forgedPack: 1}}, nil)
	require.NoError(f, err)
	f.Add(seed[:len(seed)-sha256.Size], uint(headerBytes+2))
	f.Fuzz(func(t *testing.T, data []byte, flip uint) {
		for _, m := range []proto.Message{
			&messages.BackupManifest{}, &messages.BackupOwner{}, &messages.PackIndex{}, &messages.PackList{},
		} {
			summed := slices.Concat(data, salted(nil, data))
			_, _ = decodeObject("x", data, m, nil), decodeObject("x", summed, m, nil)
			require.ErrorIs(t, decodeObject("x", summed, m, []byte("key")), target.ErrUnreadable)
			summed[flip%uint(len(summed))] ^= 1
			require.ErrorIs(t, decodeObject("x", summed, m, nil), target.ErrUnreadable)
		}
	})
}
