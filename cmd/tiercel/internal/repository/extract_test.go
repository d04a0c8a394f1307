package repository

import (
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"syscall"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	tiercel "tiercel/clients/go"
	"tiercel/cluster/model"
	"tiercel/internal/trust/keyring"
	"tiercel/messages"
	"tiercel/store/codec"
)

// replaceSyncs replaces the syncs of files and of directories until the test ends.
func replaceSyncs(t *testing.T, file, dir func(*os.File) error) {
	oldFile := syncFile
	oldDir := syncDir
	t.Cleanup(func() {
		syncFile = oldFile
		syncDir = oldDir
	})
	syncFile = file
	syncDir = dir
}

func noSync(*os.File) error { return nil }

func TestExtracting_WritesOnlyTheCurrentPlainFilesOfItsScope(t *testing.T) {
	replaceSyncs(t, noSync, noSync)
	b := emptyShelf(t).write(1,
		entryOf("bucket", "/m/"), fileAt("/m/d/a", "first ", "second"), fileAt("/m/empty"), fileAt("/n/b", "b"),
		oldVersionAt("/m/old", "old"), released("/m/", "v1", fileAt("/m/released", "released")),
		fileAt("/m/e/"+model.DirectoryMarker))
	for prefix, want := range map[string]files{
		"/m": {"d/a": "first second", "empty": ""}, "/m/d/a": {"a": "first second"}, "/m/old": {},
	} {
		dir := t.TempDir()
		tally, err := b.Extract(t.Context(), dir, ExtractOptions{Scope: Scope{"t", prefix}})
		assert.Equal(t, len(want) == 0, model.CodeOf(err) == model.CodeNotFound, "%s: %v", prefix, err)
		assert.Equal(t, want, readDir(t, dir), prefix)
		assert.Equal(t, []int64{int64(len(want)), 0}, []int64{tally.Files, tally.Failed}, prefix)
	}
}

func TestExtracting_ReplacesADifferentFileOnlyWithOverwrite(t *testing.T) {
	replaceSyncs(t, noSync, noSync)
	savedAt := time.UnixMilli(1e12)
	longer := edited(fileAt("/a", "saved!"), func(row *messages.FileRow) {
		row.Crc32C = fileAt("/a", "saved").GetFile().Attributes.Crc32C
	})
	for name, c := range map[string]struct {
		saved     *entry
		local     string
		at        time.Time
		link      bool
		overwrite bool
		want      Tally
	}{
		"the same SHA-256": {saved: hashedAt("/a", "saved"), local: "saved", want: Tally{Unchanged: 1}},
		"another SHA-256":  {saved: hashedAt("/a", "saved"), local: "other", at: savedAt, want: Tally{Kept: 1}},
		"the same CRC and time": {
			saved: fileAt("/a", "saved"), local: "saved", at: savedAt, want: Tally{Unchanged: 1},
		},
		"only the same CRC":       {saved: fileAt("/a", "saved"), local: "saved", want: Tally{Kept: 1}},
		"only the same time":      {saved: fileAt("/a", "saved"), local: "other", at: savedAt, want: Tally{Kept: 1}},
		"only the size differs":   {saved: longer, local: "saved", at: savedAt, want: Tally{Kept: 1}},
		"a link to an equal file": {saved: hashedAt("/a", "saved"), local: "saved", link: true, want: Tally{Kept: 1}},
		"with overwrite": {
			saved: fileAt("/a", "saved"), local: "other", overwrite: true, want: Tally{Files: 1, Bytes: 5},
		},
	} {
		t.Run(name, func(t *testing.T) {
			dir := t.TempDir()
			local := filepath.Join(dir, "a")
			require.NoError(t, os.WriteFile(local, []byte(c.local), 0o600))
			require.NoError(t, os.Chtimes(local, time.Time{}, c.at))
			if c.link { // the link has the size of the file, too
				require.NoError(t, os.Rename(local, filepath.Join(dir, "12345")))
				require.NoError(t, os.Symlink("12345", local))
			}
			b := emptyShelf(t).write(1, c.saved)
			progress := &meter{}
			b.Progress = progress
			tally, err := b.Extract(t.Context(), dir, ExtractOptions{Scope: wholeTenant, Overwrite: c.overwrite})
			require.NoError(t, err)
			c.want.Backup = idOf(1)
			assert.Equal(t, c.want, tally)
			progress.assertComplete(t, 1, int64(c.saved.GetFile().Attributes.SizeBytes))
			content, err := os.ReadFile(local)
			require.NoError(t, err)
			assert.Equal(t, c.overwrite, string(content) != c.local)
		})
	}
}

func TestExtracting_GivesAFileItsStoredModeAndTime(t *testing.T) {
	replaceSyncs(t, noSync, noSync)
	dir := t.TempDir()
	uploaded := edited(fileAt("/uploaded"), func(row *messages.FileRow) {
		row.Meta = map[string]string{"permissions": "400", tiercel.MetaModified: "1500000000"}
	})
	_, err := emptyShelf(t).write(1, uploaded, fileAt("/other")).Extract(t.Context(), dir, ExtractOptions{})
	require.NoError(t, err)
	for name, want := range map[string]struct {
		owner   fs.FileMode
		seconds int64
	}{"uploaded": {0o400, 15e8}, "other": {0o600, 1e9}} {
		info, err := os.Stat(filepath.Join(dir, name))
		require.NoError(t, err)
		assert.Equal(t, want.owner, info.Mode()&0o700, name)
		assert.Equal(t, want.seconds, info.ModTime().Unix(), name)
	}
}

func TestExtracting_NamesAFileThatItCannotWriteIntactAndContinues(t *testing.T) {
	replaceSyncs(t, noSync, noSync)
	key := model.Key{ID: 7, Secret: &[32]byte{1}}
	body, encoding, err := codec.Encode([]byte("secret"), codec.Options{Key: key})
	require.NoError(t, err)
	encrypted := func(path string, id model.KeyID) *entry {
		e := fileAt(path, "secret")
		e.GetFile().Records[0].Blob.Id = body
		e.GetFile().Records[0].Encoding = &messages.Encoding{
			ContentBytes: encoding.ContentBytes, Crc32C: encoding.CRC, Key: uint64(id),
		}
		return e
	}
	for name, c := range map[string]struct {
		saved   *entry
		damaged string // a blob
		note    string
	}{
		"its path leads outside":      {fileAt("/../a", "a"), "", "not a name within the directory"},
		"its path is not canonical":   {fileAt("/d//a", "a"), "", "not a name within the directory"},
		"its key is missing":          {encrypted("/a", 8), "", "needs a --keyring"},
		"only a customer has its key": {encrypted("/a", model.CustomerKeyID), "", "SSE-C"},
		"its first blob is damaged":   {fileAt("/a", "first", "second"), "first", damage("").Error()},
		"its last blob is damaged":    {fileAt("/a", "first", "second"), "second", damage("").Error()},
		"a wrong size": {
			edited(fileAt("/a", "a"), func(r *messages.FileRow) { r.SizeBytes++ }), "", "saved size",
		},
		"a wrong checksum": {
			edited(fileAt("/a", "a"), func(r *messages.FileRow) { r.Crc32C++ }), "", "saved size",
		},
	} {
		t.Run(name, func(t *testing.T) {
			s := emptyShelf(t)
			b := s.write(1, c.saved, encrypted("/z", key.ID))
			if c.damaged != "" {
				s.spoil(blobOf(b, c.damaged))
			}
			dir := t.TempDir()
			tally, err := b.Extract(t.Context(), dir, ExtractOptions{Keyring: keyring.Ring{{Key: key}}})
			require.NoError(t, err)
			assert.Equal(t, []int64{1, 1}, []int64{tally.Files, tally.Failed})
			assert.Equal(t, files{"z": "secret"}, readDir(t, dir))
			s.assertNote(c.note)
		})
	}

	s := emptyShelf(t)
	b := s.write(1, encrypted("/a", key.ID))
	s.spoil(blobOf(b, string(body)))
	_, err = b.Extract(t.Context(), t.TempDir(), ExtractOptions{Keyring: keyring.Ring{{Key: key}}})
	require.NoError(t, err)
	s.assertNote("packs/" + idOf(1)) // a damaged blob is not decrypted, so the note names its pack
}

func TestExtracting_RemovesItsUnfinishedFileIfTheTargetFails(t *testing.T) {
	s := emptyShelf(t)
	firstGroup := slices.Repeat([]string{"x"}, model.MaxBatchGroupItems)
	b := s.write(1, fileAt("/a", append(firstGroup, "last")...))
	last := blobOf(b, "last")
	b.Target = tapped{s, func(name string, from, _ int64) error {
		if name == packsDir+"/"+last.Pack && from == int64(last.Offset) {
			return errors.New("unreachable")
		}
		return nil
	}}
	dir := t.TempDir()
	_, err := b.Extract(t.Context(), dir, ExtractOptions{})
	assert.ErrorContains(t, err, "unreachable")
	assert.Empty(t, readDir(t, dir))
}

func TestExtracting_EndsAtAFullDiskOrAtADirectoryThatItCannotSync(t *testing.T) {
	b := emptyShelf(t).write(1, fileAt("/a", "a"))
	for name, c := range map[string]struct {
		file, dir, want error
		files           int
	}{
		"a file cannot be synced":           {file: syscall.EIO},
		"the disk is full":                  {file: syscall.ENOSPC, want: syscall.ENOSPC},
		"a directory cannot be synced":      {dir: syscall.EIO, want: syscall.EIO, files: 1},
		"the file system rejects that sync": {dir: syscall.EINVAL, files: 1},
		"it does not support that sync":     {dir: errors.ErrUnsupported, files: 1},
	} {
		replaceSyncs(t, func(*os.File) error { return c.file }, func(*os.File) error { return c.dir })
		dir := t.TempDir()
		_, err := b.Extract(t.Context(), dir, ExtractOptions{})
		assert.Equal(t, c.want, err, name)
		assert.Len(t, readDir(t, dir), c.files, name)
	}
	x := &extracting{Backup: b, failure: syscall.ENOSPC}
	assert.Equal(t, syscall.ENOSPC, x.consume(&piece{entry: fileAt("/a")}), "a write finds the disk full")
}

func TestExtracting_SyncsFilesInGroupsAndThenTheirDirectories(t *testing.T) {
	var small entries
	for i := range syncedTogether {
		small = append(small, fileAt(fmt.Sprint("/d/", i)))
	}
	for name, c := range map[string]struct {
		before entries
		named  int // files that have their names when the last one is synced
	}{
		"a small file": {small[:1], 0},
		"a full group": {small, syncedTogether},
		"a large file": {entries{fileAt("/d/large", strings.Repeat("x", syncedAtOnceBytes))}, 1},
	} {
		dir := t.TempDir()
		var mu sync.Mutex
		var dirs []string
		named := 0
		replaceSyncs(t, func(f *os.File) error {
			mu.Lock()
			defer mu.Unlock()
			if filepath.Base(filepath.Dir(f.Name())) == "z" {
				names, err := filepath.Glob(filepath.Join(dir, "d", "[^.]*"))
				named = len(names)
				return err
			}
			return nil
		}, func(f *os.File) error {
			dirs = append(dirs, filepath.Clean(f.Name()))
			return nil
		})
		b := emptyShelf(t).write(1, append(slices.Clone(c.before), fileAt("/z/last"))...)
		_, err := b.Extract(t.Context(), dir, ExtractOptions{})
		require.NoError(t, err)
		assert.Equal(t, c.named, named, name)
		assert.ElementsMatch(t,
			[]string{filepath.Dir(dir), dir, filepath.Join(dir, "d"), filepath.Join(dir, "z")}, dirs, name)
	}
}
