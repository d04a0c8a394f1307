package catalog_test

import (
	"bytes"
	"slices"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	"google.golang.org/protobuf/proto"

	"tiercel/cluster/catalog/guard"
	"tiercel/cluster/model"
	"tiercel/messages"
)

type rowEdit = func(*messages.FileRow)

// edited returns a copy of the entry of a file, with other attributes.
func edited(in *messages.BackupEntry, edits ...rowEdit) *messages.BackupEntry {
	in = proto.CloneOf(in)
	for _, edit := range edits {
		edit(in.GetFile().Attributes)
	}
	return in
}

func asVersioned(row *messages.FileRow) { row.Versioned = true }
func asReplaced(row *messages.FileRow)  { row.ReplacedStamp = 1 }
func asMarker(row *messages.FileRow)    { row.Versioned, row.DeleteMarker = true, true }
func asPublic(row *messages.FileRow)    { row.Public = true }

func withHash(b byte) rowEdit {
	return func(row *messages.FileRow) { row.Digests = &messages.Digests{Sha256: bytes.Repeat([]byte{b}, 32)} }
}

func oldVersion(path string, version, size uint64) *messages.BackupEntry {
	return edited(savedFile(path, version, size), asVersioned, asReplaced)
}

func inRelease(dir string, in *messages.BackupEntry) *messages.BackupEntry {
	in.GetFile().Release = &messages.Release{Directory: dir, Name: "b"}
	return in
}

func TestRestore_RejectsAFileThatNoClusterCanHaveSaved(t *testing.T) {
	type row = messages.FileRow
	valid := savedFile("/a", 5, 0)
	none := proto.CloneOf(valid)
	none.GetFile().Attributes = nil
	r := beginRestore(versionedRig(t))
	for _, c := range []struct {
		name   string
		entry  *messages.BackupEntry
		reason string
	}{
		{"no attributes", none, "bad_field"},
		{"no version", savedFile("/a", 0, 0), "bad_field"},
		{"an id above its version", edited(valid, func(f *row) { f.FirstVersion = 6 }), "bad_field"},
		{
			"a date without a mode",
			edited(valid, func(f *row) { f.Lock = &messages.ObjectLock{UntilUnixMs: 1} }), "bad_field",
		},
		{"a marker with content", edited(savedFile("/a", 5, 1), asMarker), "bad_field"},
		{"a marker with a lock", edited(valid, asMarker, func(f *row) { f.Lock = legalHold(true) }), "bad_field"},
		{"an old version in a release", inRelease(llm, oldVersion(llm+"a", 5, 0)), "bad_path"},
		{"a release in no directory", inRelease("/m", savedFile("/ma", 5, 0)), "bad_path"},
		{"a file outside of its release", inRelease(llm, savedFile("/other/a", 5, 0)), "bad_path"},
		{"a path that is too long to stage", inRelease(llm, savedFile(longestPath(llm), 5, 0)), "bad_path"},
	} {
		assert.Equal(t, "REFUSED "+c.reason, r.verdictsOn(c.entry), c.name)
	}
}

func TestRestore_RecognizesASavedVersion(t *testing.T) {
	type row = messages.FileRow
	current, old := edited(savedFile("/a", 900, 5), asVersioned, withHash(1)), oldVersion("/a", 800, 0)
	marker, unhashed := edited(savedFile("/a", 700, 0), asMarker), savedFile("/b", 600, 5)
	r := beginRestore(versionedRig(t), current)
	r.installs("DONE DONE DONE DONE", current, old, marker, unhashed)
	withMeta := func(f *row) { f.Meta = map[string]string{"a": "b"} }
	for _, c := range []struct {
		name  string
		entry *messages.BackupEntry
		want  string
	}{
		{"another checksum", edited(current, func(f *row) { f.Crc32C++ }), "EXISTS"},
		{"another time", edited(current, func(f *row) { f.ModifiedUnixMs++ }), "EXISTS"},
		{"another id", edited(current, func(f *row) { f.Version++ }), "EXISTS"},
		{"another hash", edited(current, withHash(2)), "EXISTS"},
		{"the backup lacks the hash", edited(current, func(f *row) { f.Digests = nil }), "UNCHANGED"},
		{"the cluster lacks the hash", edited(unhashed, withHash(1)), "UNCHANGED"},
		{"a lock that no rule allows", edited(current, func(f *row) { f.Lock = legalHold(true) }), "UNCHANGED"},
		{"an old version with other metadata", edited(old, withMeta), "EXISTS"},
		{"a marker with other metadata", edited(marker, withMeta), "UNCHANGED"},
		{"a marker with the id of a version", edited(old, asMarker), "EXISTS"},
		{"a version that was current at the backup", edited(old, func(f *row) { f.ReplacedStamp = 0 }), "EXISTS"},
	} {
		assert.Equal(t, c.want, r.verdictsOn(c.entry), c.name)
	}
}

func TestRestore_AnACLIsNoDifferenceOnlyIfTheBucketWouldDropIt(t *testing.T) {
	private, public := savedFile("/m/private", 900, 0), edited(savedFile("/m/public", 901, 0), asPublic)
	r := beginRestore(newRig(t))
	r.installs("DONE DONE", private, public)
	r.mustDo(changeBucket("m", &messages.BucketRow{Ownership: guard.OwnerEnforced}, nil))
	r.installs("UNCHANGED EXISTS", edited(private, asPublic), savedFile("/m/public", 901, 0))
}

func TestRestore_ComparesAttributesFromVersion31(t *testing.T) {
	current, old := edited(savedFile("/a", 900, 0), asVersioned), oldVersion("/a", 800, 0)
	r := beginRestore(newRigAt(t, model.Version02-1))
	r.mustDo(versioning("/", enabled))
	r.installs("DONE DONE UNCHANGED UNCHANGED", current, old, edited(current, asPublic), edited(old, asPublic))
	r.finalize()
	r.installs("EXISTS EXISTS", edited(current, asPublic), edited(old, asPublic))
}

func TestRestore_AnOldVersionOnlyFillsAGapInTheHistory(t *testing.T) {
	null := func(version uint64) *messages.BackupEntry { return edited(savedFile("/a", version, 0), asReplaced) }
	changedInPlace := edited(oldVersion("/a", 700, 0), func(f *messages.FileRow) { f.FirstVersion = 600 })
	r := beginRestore(versionedRig(t))
	r.installs("DONE DONE DONE", edited(savedFile("/a", 900, 0), asVersioned), changedInPlace, null(500))
	for _, c := range []struct {
		name  string
		entry *messages.BackupEntry
		want  string
	}{
		{"it is newer than the current file", oldVersion("/a", 950, 0), "EXISTS"},
		{"another version had its id meanwhile", oldVersion("/a", 650, 0), "EXISTS"},
		{"a second null version", null(400), "EXISTS"},
		{"it fits", oldVersion("/a", 300, 0), "DONE"},
	} {
		assert.Equal(t, c.want, r.verdictsOn(c.entry), c.name)
	}
}

func TestRestore_CountsTheMarkerThatItAddsAgainstTheFileLimit(t *testing.T) {
	for name, c := range map[string]struct {
		version uint32
		entries []*messages.BackupEntry
		want    string
	}{
		"an old version needs a marker": {31, []*messages.BackupEntry{oldVersion("/a", 8, 0)}, "REFUSED"},
		"not at cluster version 30":     {30, []*messages.BackupEntry{oldVersion("/a", 8, 0)}, "DONE"},
		"a marker needs none":           {31, []*messages.BackupEntry{edited(savedFile("/a", 8, 0), asMarker)}, "DONE"},
		"it has a successor": {
			31, []*messages.BackupEntry{edited(savedFile("/a", 9, 0), asVersioned), oldVersion("/a", 8, 0)},
			"DONE DONE",
		},
	} {
		t.Run(name, func(t *testing.T) {
			r := beginRestore(newRigAt(t, c.version))
			r.mustDo(versioning("/", enabled))
			r.mustDo(limitFiles(int64(len(c.entries))))
			assert.Contains(t, r.verdictsOn(c.entries...), c.want)
			assert.Equal(t, c.want == "REFUSED", len(r.versions()) == 0)
		})
	}
}

func TestRestore_DisplacesAnOldNullVersionOnlyWithOverwrite(t *testing.T) {
	r := beginRestore(newRig(t))
	for _, cmd := range []*messages.Command{
		r.put("/a", 5), versioning("/", enabled), deleteFile("/a", nil), versioning("/", suspended),
	} {
		r.mustDo(cmd)
	}
	r.installs("EXISTS", savedFile("/a", 900, 0))
	r.overwrite = true
	r.installs("DONE", savedFile("/a", 900, 0))
}

func TestRestore_AFileIsNotVersionedWithoutARule(t *testing.T) {
	r := beginRestore(newRig(t))
	r.installs("DONE", edited(savedFile("/a", 900, 0), asVersioned))
	assert.False(t, r.c.Version("default", "/a", 0).Versioned)
}

// upload stores the part of a restore that has 5 bytes.
func (r *restoreRig) upload(volume uint64, digests *messages.Digests, key *messages.Encryption) {
	cmd := r.putInto(volume, "/label", 5)
	f := cmd.GetPutFile().File
	f.Tenant, f.Part, f.Digests, f.Encryption = messages.RestoreTenant, partOf(restoreName, "5"), digests, key
	r.mustDo(cmd)
}

func TestRestore_NeedsContentWithTheSavedTierAndKey(t *testing.T) {
	for name, c := range map[string]struct {
		volume      uint64 // has the tier of its id
		saved, part *messages.Encryption
		want        string
	}{
		"the same key": {1, sseC(1), sseC(1), "DONE"},
		"another key":  {1, sseC(1), sseC(2), "REFUSED restored_content"},
		"an extra key": {1, nil, sseC(1), "REFUSED restored_content"},
		"a lower tier": {2, nil, nil, "REFUSED restored_content"},
	} {
		t.Run(name, func(t *testing.T) {
			r := beginRestore(newRig(t))
			r.upload(c.volume, nil, c.part)
			saved := edited(savedFile("/a", 900, 5), func(f *messages.FileRow) { f.Encryption = c.saved })
			assert.Equal(t, c.want, r.verdictsOn(saved))
		})
	}
}

func TestRestore_RefillsAFileOnlyWithContentLikeItsOwn(t *testing.T) {
	type content struct {
		digests *messages.Digests
		key     *messages.Encryption
	}
	hashed, unhashed := &messages.Digests{Sha256: make([]byte, 32)}, &messages.Digests{}
	for name, c := range map[string]struct {
		lost, part content
		volume     uint64 // has the tier of its id
		want       string
	}{
		"another tier":       {content{hashed, nil}, content{hashed, nil}, 2, "REFUSED restored_changed"},
		"an extra key":       {content{unhashed, nil}, content{unhashed, sseC(1)}, 3, "REFUSED restored_changed"},
		"another key":        {content{unhashed, sseC(1)}, content{unhashed, sseC(2)}, 3, "REFUSED restored_changed"},
		"the same key":       {content{hashed, sseC(1)}, content{unhashed, sseC(1)}, 3, "DONE"},
		"no hash to compare": {content{unhashed, nil}, content{hashed, nil}, 3, "DONE"},
		"the part lacks one": {content{hashed, nil}, content{unhashed, nil}, 3, "UNHASHED"},
	} {
		t.Run(name, func(t *testing.T) {
			r := beginRestore(newRig(t))
			r.mustDo(register("n-9", nil))
			put := r.putInto(r.mustDo(createVolume(model.TierRebuildable, "n-9")).Id, "/tmp/a", 5)
			put.GetPutFile().File.Digests = c.lost.digests
			r.mustDo(withSSE(c.lost.key, put))
			r.mustDo(remove("n-9", true))
			r.upload(c.volume, c.part.digests, c.part.key)
			// The file was changed in place after the backup, so the entry agrees with the part.
			assert.Equal(t, c.want, r.verdictsOn(edited(r.savedVersions()[0], func(f *messages.FileRow) {
				f.Tier, f.Digests, f.Encryption = uint32(c.volume), nil, c.part.key
			})))
		})
	}
}

func TestRestore_RefillsOldVersionsAndReleasesButNoOtherFile(t *testing.T) {
	r := beginRestore(newRig(t))
	r.mustDo(register("n-9", nil))
	volume := r.mustDo(createVolume(model.TierRebuildable, "n-9")).Id
	digests := &messages.Digests{Sha256: make([]byte, 32)}
	r.mustDo(versioning("/tmp/v/", enabled))
	for _, path := range []string{"/tmp/v/a", "/tmp/v/a", "/tmp/r/w"} {
		put := r.putInto(volume, path, 5)
		put.GetPutFile().File.Digests = digests
		r.mustDo(put)
	}
	r.mustDo(publishFrom("", "/tmp/r/", "b"))
	r.mustDo(deleteFile("/tmp/r/w", nil))
	saved, released := r.savedVersions(), r.releaseFiles("/tmp/r/", "b").Files[0].Row
	require.Len(t, saved, 2)
	r.mustDo(remove("n-9", true))
	r.upload(3, digests, nil)

	assert.Equal(t, "EXISTS", r.verdictsOn(edited(saved[0], func(f *messages.FileRow) { f.ModifiedUnixMs++ })))
	assert.Equal(t, "DONE UNCHANGED", r.verdictsOn(saved[1], saved[1]))
	assert.Equal(t, volume, r.c.Version("default", "/tmp/v/a", 0).Extents[0].Volume)
	assert.Equal(t, "DONE", r.verdictsOn(inRelease("/tmp/r/", savedRow("/tmp/r/w", released))))
	assert.EqualValues(t, 3, r.releaseFiles("/tmp/r/", "b").Files[0].Row.Extents[0].Volume)
}

func TestRestore_AcceptsAHashThatTheBackupLacks(t *testing.T) {
	r := beginRestore(newRig(t), edited(savedFile("/a", 900, 5), withHash(1)))
	r.installs("DONE", savedFile("/a", 900, 5))
}

func TestRestore_NeedsEncryptedContentWhereARuleRequiresIt(t *testing.T) {
	r := beginRestore(newRig(t), savedFile("/record", 1, 10))
	r.mustDo(restoreCommand(&messages.Restore{
		Action: messages.Restore_APPEND, Part: "100", Parts: slices.Repeat([]string{"10"}, 10),
	}))
	r.mustDo(activateKey(1, 7))
	r.mustDo(requireEncryption("/secret/"))
	assert.Contains(t, r.verdictsOn(savedFile("/secret/small", 900, 10)), "REFUSED")
	assert.Contains(t, r.verdictsOn(savedFile("/secret/with-a-manifest", 901, 100)), "REFUSED")
	assert.Equal(t, "DONE", r.verdictsOn(savedFile("/open", 901, 100)))
}

func TestRestore_AddsAnOldVersionAlthoughTheCurrentFileWasRestoredFromIt(t *testing.T) {
	r := beginRestore(versionedRig(t))
	r.mustDo(r.put("/a", 1))
	r.overwrite = true
	r.installs("DONE", edited(savedFile("/a", 900, 0), asVersioned))
	r.installs("DONE", oldVersion("/a", 900, 0))
}
