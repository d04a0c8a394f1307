package repository

import (
	"bytes"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	"google.golang.org/protobuf/proto"

	"tiercel/cluster/model"
	"tiercel/messages"
)

func (s *shelf) addBackup(n int, contents *messages.BackupContents) {
	data, err := proto.Marshal(contents)
	require.NoError(s.t, err)
	s.addManifest(n, func(m *messages.BackupManifest) { m.Contents = data })
}

func (s *shelf) open(id string, scope Scope) (*Backup, error) {
	r := s.repository()
	r.scratch = &scratch{} // so that it creates no files
	return r.Open(s.t.Context(), id, scope)
}

func TestOpen_ChoosesTheNewestBackupThatCoversAScopeUnlessANewerOneIsDamaged(t *testing.T) {
	const newest = -1
	for name, c := range map[string]struct {
		backups string // the prefix of each, oldest first, or "damaged"
		at      int
		prefix  string
		want    int
		err     string
	}{
		"the newest":                     {"/a /a", newest, "/a", 1, ""},
		"one that covers it, not a part": {"/a /a/x /a/y", newest, "/a", 0, ""},
		"the only part":                  {"/a/x /a/x /b", newest, "/a", 1, ""},
		"separate parts":                 {"/a/x /a/y", newest, "/a", 0, "separate ones"},
		"none":                           {"/b", newest, "/a", 0, "has no backup"},
		"by its id, whatever it covers":  {"/b /a", 0, "/a", 0, ""},
		"an older one is damaged":        {"damaged /a", newest, "/a", 1, ""},
		"a newer one is damaged":         {"/a damaged", newest, "/a", 0, "is damaged"},
		"the only one is damaged":        {"damaged", newest, "/a", 0, "is damaged"},
		"the chosen one is damaged":      {"damaged /a", 0, "/a", 0, "is damaged"},
		"only the chosen one is intact":  {"/a damaged", 0, "/a", 0, ""},
	} {
		t.Run(name, func(t *testing.T) {
			s, id := emptyShelf(t), ""
			for n, prefix := range strings.Fields(c.backups) {
				s.addBackup(n, &messages.BackupContents{Id: idOf(n), Tenant: "t", Prefix: prefix})
				if prefix == "damaged" {
					s.objects[backupsDir+"/"+idOf(n)] = []byte("damaged")
				}
			}
			if c.at != newest {
				id = idOf(c.at)
			}
			b, err := s.open(id, Scope{"t", c.prefix})
			assertError(t, c.err, err)
			if err == nil {
				assert.Equal(t, idOf(c.want), b.Manifest.Id)
			}
		})
	}
}

func TestOpen_RejectsABackupThatItCannotTrustOrRead(t *testing.T) {
	type manifest = messages.BackupManifest
	encrypted := func(s *shelf) { s.addManifest(1, func(m *manifest) { m.Encrypted = true }) }
	for name, c := range map[string]struct {
		prepare func(*shelf)
		hasKey  bool
		err     string
	}{
		"encrypted, without a key": {encrypted, false, "give the file with its age key"},
		"with another key":         {encrypted, true, "cannot be decrypted"},
		"plain, with a key":        {func(*shelf) {}, true, "is not encrypted"},
		"the contents of another": {
			func(s *shelf) { s.addBackup(1, &messages.BackupContents{Id: idOf(2)}) }, false, "malformed",
		},
		"a renamed manifest": {
			func(s *shelf) { s.add(backupsDir, idOf(1), &manifest{Id: idOf(2)}) }, false, "is damaged",
		},
		"invalid text after the id": {func(s *shelf) {
			valid, _ := proto.Marshal(&messages.BackupContents{Id: idOf(1), Tenant: "tenant"})
			s.addManifest(1, func(m *manifest) {
				m.Contents = bytes.Replace(valid, []byte("ten"), []byte("te\xff"), 1)
			})
		}, false, "malformed"},
		"a newer cluster version": {func(s *shelf) {
			s.addBackup(1, &messages.BackupContents{Id: idOf(1), ClusterVersion: model.CatalogFormat.Newest + 1})
		}, false, "the backup " + idOf(1)},
		"not signed with the key": {
			func(s *shelf) { s.signing = []byte("key") }, false, "are not signed with this key",
		},
		"the same, next to a damaged one": {func(s *shelf) {
			s.signing, s.objects[backupsDir+"/"+idOf(2)] = []byte("key"), []byte("damaged")
		}, false, "are not signed with this key"},
		"unreadable": {func(s *shelf) { s.failOn("read ") }, false, "unreachable"},
		"damaged, with a signing key": {func(s *shelf) {
			s.signing, s.objects[backupsDir+"/"+idOf(1)] = []byte("key"), []byte("damaged")
		}, false, "is damaged, or not signed"},
	} {
		t.Run(name, func(t *testing.T) {
			s := emptyShelf(t)
			s.addBackup(1, &messages.BackupContents{Id: idOf(1)})
			c.prepare(s)
			if c.hasKey {
				s.rig = s.encrypted()
			}
			_, err := s.open("", Scope{})
			assert.ErrorContains(t, err, c.err)
		})
	}
}

func TestManifests_NamesAForgedOneNextToASignedOne(t *testing.T) {
	s := emptyShelf(t)
	s.addManifest(1, func(*messages.BackupManifest) {})
	s.signing = []byte("key")
	signed := &messages.BackupManifest{Id: idOf(3)}
	require.NoError(t, s.repository().put(t.Context(), backupsDir, signed.Id, signed))
	all, damaged, err := s.repository().Manifests(t.Context())
	require.NoError(t, err)
	assert.Len(t, all, 1)
	assert.Equal(t, []string{idOf(1)}, damaged)
}

func TestManifests_IgnoresAForeignObjectAndOneThatAPruneHasJustDeleted(t *testing.T) {
	s := newShelf(t)
	s.objects[backupsDir+"/notes.txt"] = []byte("foreign")
	s.fault = func(op string, do func() error) error {
		if strings.HasPrefix(op, "read ") {
			delete(s.objects, backupsDir+"/"+idOf(1))
		}
		return do()
	}
	all, damaged, err := s.repository().Manifests(t.Context())
	require.NoError(t, err)
	assert.Len(t, all, 1)
	assert.Empty(t, damaged)
}

func TestIntact_IgnoresADamagedListButNotAnUnreadableOne(t *testing.T) {
	s := newShelf(t)
	s.objects[damagedDir+"/"+idOf(2)] = []byte("damaged")
	_, err := s.repository().Intact(t.Context())
	assert.NoError(t, err)
	s.failOn("read ")
	_, err = s.repository().Intact(t.Context())
	assert.ErrorContains(t, err, "unreachable")
}

func TestNewID_SortsAfterTheLastOneEvenIfTheClockIsBehind(t *testing.T) {
	last := time.Date(2026, 1, 1, 0, 0, 1, 0, time.UTC) // of idOf(1)
	assert.Contains(t, newID(last.Add(-time.Hour), idOf(1)), "20260101T000002Z")
	assert.Contains(t, newID(last.Add(time.Hour), idOf(1)), "20260101T010001Z")
}

func TestNameUnsaved_CountsTheUnreadableFilesOfTheScope(t *testing.T) {
	file := func(path string, release *messages.Release) *messages.BackupEntry {
		saved := &messages.BackupFile{Attributes: &messages.FileRow{}, Release: release}
		return &messages.BackupEntry{Tenant: "t", Path: path, Kind: &messages.BackupEntry_File{File: saved}}
	}
	named := []*messages.BackupEntry{file("/a/plain", nil), file("/a/released", &messages.Release{}), file("/b/f", nil)}
	for name, c := range map[string]struct {
		onlyPlain  bool
		unreadable uint64
		failed     int64
	}{
		"a restore":                 {false, 3, 2},
		"an extraction":             {true, 3, 1},
		"further ones have no name": {false, 9, 3},
	} {
		manifest, tally := &messages.BackupManifest{UnreadableFiles: c.unreadable}, Tally{}
		b := &Backup{emptyShelf(t).repository(), manifest, &messages.BackupContents{Unreadable: named}}
		b.nameUnsaved(Scope{"t", "/a"}, c.onlyPlain, &tally)
		assert.Equal(t, c.failed, tally.Failed, name)
	}
}
