package repository

import (
	"context"
	"crypto/sha256"
	"hash/crc32"
	"slices"
	"strings"
	"sync/atomic"
	"testing"

	"filippo.io/age"
	"github.com/cockroachdb/pebble/v2"
	"github.com/cockroachdb/pebble/v2/vfs"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	"google.golang.org/protobuf/proto"

	"tiercel/messages"
)

// This file makes backups from entries that a test writes by hand, without a node. They belong to the tenant "t".

type (
	entry   = messages.BackupEntry
	entries = []*entry
)

var wholeTenant = Scope{Tenant: "t"}

// fileAt returns a current file. Each of its records has its content in place of an id, until write stores it.
func fileAt(path string, records ...string) *entry {
	content := []byte(strings.Join(records, ""))
	f := &messages.BackupFile{Attributes: &messages.FileRow{
		Tier: 2, SizeBytes: uint64(len(content)), Crc32C: crc32.Checksum(content, castagnoli), ModifiedUnixMs: 1e12,
	}}
	for _, record := range records {
		f.Records = append(f.Records, &messages.BackupFile_Record{Blob: &messages.BlobRef{Id: []byte(record)}})
	}
	return &entry{Tenant: "t", Path: path, Kind: &messages.BackupEntry_File{File: f}}
}

// edited changes the attributes of a file, and returns it.
func edited(e *entry, edit func(*messages.FileRow)) *entry {
	edit(e.GetFile().Attributes)
	return e
}

// hashedAt returns a current file that has a SHA-256.
func hashedAt(path string, records ...string) *entry {
	sum := sha256.Sum256([]byte(strings.Join(records, "")))
	return edited(fileAt(path, records...), func(row *messages.FileRow) {
		row.Digests = &messages.Digests{Sha256: sum[:]}
	})
}

func oldVersionAt(path, content string) *entry {
	return edited(fileAt(path, content), func(row *messages.FileRow) { row.ReplacedStamp = 1 })
}

// releaseAt returns a release. Its id is its name, and its digest follows from that.
func releaseAt(dir, name string, current bool) *entry {
	r := &messages.Release{Name: name, Id: name, Digest: "digest of " + name, Current: current}
	return &entry{Tenant: "t", Path: dir, Kind: &messages.BackupEntry_Release{Release: r}}
}

// released makes a file a part of a release, and returns it.
func released(dir, name string, e *entry) *entry {
	e.GetFile().Release = &messages.Release{Directory: dir, Name: name}
	return e
}

// entryOf returns an entry whose kind is an empty message, such as "bucket" or "lifecycle".
func entryOf(kind, path string) *entry {
	e := &entry{Tenant: "t", Path: path}
	m := e.ProtoReflect()
	m.Mutable(m.Descriptor().Fields().ByTextName(kind))
	return e
}

func settingsEntry() *entry { return inTenant("", entryOf("settings", "")) }

func inTenant(tenant string, e *entry) *entry {
	e.Tenant = tenant
	return e
}

func accessEntry(row *messages.AccessRow) *entry {
	return &entry{Tenant: row.Tenant, Kind: &messages.BackupEntry_Access{Access: row}}
}

func principalRow(name string) *messages.AccessRow {
	kind := &messages.AccessRow_Principal{Principal: &messages.PrincipalRow{}}
	return &messages.AccessRow{Tenant: "t", Name: name, Kind: kind}
}

func tokenRow(name, principal string) *messages.AccessRow {
	kind := &messages.AccessRow_Token{Token: &messages.TokenRow{Principal: principal}}
	return &messages.AccessRow{Tenant: "t", Name: name, Kind: kind}
}

func sealingRow(keyringKey uint64) *messages.AccessRow {
	kind := &messages.AccessRow_SealingKey{SealingKey: &messages.SealingKeyRow{KeyringKey: keyringKey}}
	return &messages.AccessRow{Name: "sealing", Kind: kind}
}

// label names an entry briefly: "/a" is a plain file, "v1:/m/a" a file of a release, "/m/@v1" a release, "/m/@v1*" a
// current one, and "bucket /b/" or "access ann" an entry of another kind.
func label(e *entry) string {
	switch {
	case e.GetFile().GetRelease() != nil:
		return e.GetFile().Release.Name + ":" + e.Path
	case e.GetFile() != nil:
		return e.Path
	case e.GetRelease().GetCurrent():
		return e.Path + "@" + e.GetRelease().Name + "*"
	case e.GetRelease() != nil:
		return e.Path + "@" + e.GetRelease().Name
	}
	m := e.ProtoReflect()
	kind := m.WhichOneof(m.Descriptor().Oneofs().Get(0)).TextName()
	return strings.TrimSpace(kind + " " + e.Path + e.GetAccess().GetName())
}

func labels(all entries) string {
	var names []string
	for _, e := range all {
		names = append(names, label(e))
	}
	return strings.Join(names, ", ")
}

// memoryScratch returns a scratch database in fs, which opens faster than one on a disk.
func memoryScratch(t *testing.T, fs vfs.FS) *scratch {
	db, err := pebble.Open("", &pebble.Options{
		FS: fs, DisableWAL: true, Logger: scratchLog{},
		EventListener: &pebble.EventListener{DataCorruption: func(pebble.DataCorruptionInfo) {}},
	})
	require.NoError(t, err)
	t.Cleanup(func() { assert.NoError(t, db.Close()) })
	return &scratch{db: db}
}

// command returns the repository for one command, which need not be closed.
func (s *shelf) command() *Repository {
	r := s.repository()
	r.scratch = memoryScratch(s.t, vfs.NewMem())
	return r
}

// write stores the backup n, and returns it open. It shares no blob with other backups.
func (s *shelf) write(n int, all ...*entry) *Backup {
	var recipients []age.Recipient
	if s.key != nil {
		recipients = append(recipients, s.key.Recipient())
	}
	r := s.command()
	tree := treeWriter{packs: r.newPackWriter(s.t.Context(), idOf(n), nil, recipients)}
	tree.packs.spare <- nil // in place of a large buffer
	m := &messages.BackupManifest{Id: idOf(n), Packs: tree.packs.used, Encrypted: s.key != nil}
	byKey := func(x, y *entry) int { return strings.Compare(keyOf(x), keyOf(y)) }
	for _, e := range slices.SortedStableFunc(slices.Values(all), byKey) {
		e = proto.CloneOf(e)
		for _, record := range e.GetFile().GetRecords() {
			var err error
			record.Blob, err = tree.packs.add(contentStream, salted(nil, record.Blob.Id), record.Blob.Id, nil)
			require.NoError(s.t, err)
		}
		if f := e.GetFile(); f != nil {
			m.Files++
			m.ContentBytes += f.Attributes.SizeBytes
		}
		require.NoError(s.t, tree.add(e))
	}
	require.NoError(s.t, tree.flush())
	require.NoError(s.t, tree.packs.finish())
	b := &Backup{r, m, &messages.BackupContents{Leaves: tree.leaves}}
	s.repeat(n, b)
	return b
}

// repeat adds the manifest of a backup n that shares all its blobs with b.
func (s *shelf) repeat(n int, b *Backup) {
	contents, err := proto.Marshal(&messages.BackupContents{Id: idOf(n), Leaves: b.contents.Leaves})
	require.NoError(s.t, err)
	s.add(backupsDir, idOf(n), &messages.BackupManifest{Id: idOf(n), Packs: b.Manifest.Packs, Contents: contents})
}

// spoil damages blobs in their packs.
func (s *shelf) spoil(refs ...*messages.BlobRef) {
	for _, ref := range refs {
		s.objects[packsDir+"/"+ref.Pack][ref.Offset] ^= 1
	}
}

// blobOf returns the place of some content in a backup that write has returned.
func blobOf(b *Backup, content string) *messages.BlobRef {
	ref := &messages.BlobRef{}
	b.scratch.get(blobKeys+string(salted(nil, []byte(content))), ref)
	return ref
}

// walked returns the entries of a scope.
func walked(t *testing.T, b *Backup, scope Scope) (all entries) {
	_, err := b.walk(t.Context(), scope, func(e *entry) error {
		all = append(all, e)
		return nil
	})
	require.NoError(t, err)
	return all
}

// countOps counts the operations with a prefix from now on.
func (s *shelf) countOps(prefix string) *atomic.Int64 {
	var count atomic.Int64
	s.fault = func(op string, do func() error) error {
		if strings.HasPrefix(op, prefix) {
			count.Add(1)
		}
		return do()
	}
	return &count
}

// tapped is a target that calls a function before each read, which can fail it.
type tapped struct {
	*shelf
	before func(name string, from, to int64) error
}

func (s tapped) ReadAt(ctx context.Context, name string, buf []byte, offset int64) error {
	if err := s.before(name, offset, offset+int64(len(buf))); err != nil {
		return err
	}
	return s.shelf.ReadAt(ctx, name, buf, offset)
}

// meter records the progress of a command.
type meter struct{ files, bytes, done, moved atomic.Int64 }

func (m *meter) Found(files, bytes int64) {
	m.files.Add(files)
	m.bytes.Add(bytes)
}

func (m *meter) Moved(bytes int64) { m.moved.Add(bytes) }
func (m *meter) Done()             { m.done.Add(1) }

// assertComplete checks that the command has announced these totals, and has reached them.
func (m *meter) assertComplete(t *testing.T, files, bytes int64) {
	t.Helper()
	assert.Equal(t, []int64{files, bytes}, []int64{m.files.Load(), m.bytes.Load()}, "the totals")
	assert.Equal(t, []int64{files, bytes}, []int64{m.done.Load(), m.moved.Load()}, "the progress")
}

// assertNote checks that the notes since the last call contain want, or that there are none if it is empty.
func (s *shelf) assertNote(want string) {
	s.t.Helper()
	if want == "" {
		assert.Empty(s.t, s.takeNotes())
	} else {
		assert.Contains(s.t, s.takeNotes(), want)
	}
}
