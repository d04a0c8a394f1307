package repository

import (
	"bytes"
	"cmp"
	"context"
	"crypto/sha256"
	"encoding/binary"
	"errors"
	"fmt"
	"hash/crc32"
	"io"
	"io/fs"
	"os"
	"path"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"syscall"
	"time"

	"tiercel/cluster/model"
	"tiercel/cluster/release"
	"tiercel/cmd/tiercel/internal/transfer"
	"tiercel/internal/platform"
	"tiercel/internal/trust/keyring"
	"tiercel/messages"
	"tiercel/store/codec"
)

// ExtractOptions say what is extracted. The scope needs a tenant.
type ExtractOptions struct {
	Scope
	Keyring   keyring.Ring
	Overwrite bool
}

// extracting is the state of Extract.
type extracting struct {
	*Backup
	Tally
	o    ExtractOptions
	root *os.Root

	file    *os.File // the one that is being written, or nil
	partial string   // its name
	size    uint64
	crc     uint32
	failure error

	spellings transfer.Spellings // only produce uses it
	written   []writtenFile      // they wait for their sync and their names
	dirs      map[string]bool    // that lead to an extracted file
}

// writtenFile is a complete file under its unfinished name.
type writtenFile struct {
	entry   *messages.BackupEntry
	file    *os.File
	partial string
	err     error
}

const (
	// syncedTogether files are synced concurrently, so that the file system can commit them as a group.
	syncedTogether = 64
	// A file of syncedAtOnceBytes ends its group, so that a killed run loses little work.
	syncedAtOnceBytes = 1 << 20
)

// Tests replace these to see what is durable.
var syncFile, syncDir = (*os.File).Sync, platform.SyncDir

var (
	castagnoli   = crc32.MakeTable(crc32.Castagnoli)
	errExists    = errors.New("a different file exists, which was kept")
	errUnchanged = errors.New("it is there already")
)

// Extract writes the current plain files of a scope into a directory, and never outside of it. A file gets its name
// only when it is complete and durable. Files that fail are named and counted, and are no error.
func (b *Backup) Extract(ctx context.Context, dir string, o ExtractOptions) (Tally, error) {
	if err := os.MkdirAll(dir, 0o777); err != nil {
		return Tally{}, err
	}
	root, err := os.OpenRoot(dir)
	if err != nil {
		return Tally{}, err
	}
	defer root.Close()
	endLease, err := b.lease(ctx)
	if err != nil {
		return Tally{}, err
	}
	defer endLease()
	x := &extracting{Backup: b, o: o, root: root, dirs: map[string]bool{}}
	var lost int64
	err = pipeline(ctx, func(add func(*piece) error) (err error) {
		lost, err = b.walk(ctx, o.Scope, func(e *messages.BackupEntry) error { return x.produce(e, add) })
		return err
	}, x.load, x.consume)
	if x.file != nil {
		// An error has ended the run in the middle of a file. If the removal fails, the next run replaces the file.
		_ = root.Remove(x.partial)
		_ = x.file.Close()
	}
	// The complete files are kept even after an error, so that the next run skips them.
	installErr := x.install()
	syncErr := x.syncDirs(dir)
	err = cmp.Or(err, installErr, syncErr)
	x.Failed += lost
	// true restricts it to the plain files, because an extraction writes no others.
	b.nameUnsaved(o.Scope, true, &x.Tally)
	// All counts are zero, so the scope matches no file. Tally.Backup must be set only after this comparison.
	if err == nil && x.Tally == (Tally{}) {
		err = b.errNothing(o.Scope)
	}
	x.Tally.Backup = b.Manifest.Id
	return x.Tally, err
}

// isPlain reports whether an entry is a current file of a directory.
func isPlain(e *messages.BackupEntry) bool {
	f := e.GetFile()
	return f != nil && f.Release == nil && !f.Attributes.Old() && !release.IsMarker(e.Path)
}

// nameOf returns the name of a file in the directory. If the prefix is the file itself, that is its base name.
func (x *extracting) nameOf(e *messages.BackupEntry) string {
	return cmp.Or(strings.TrimPrefix(strings.TrimPrefix(e.Path, x.o.Prefix), "/"), path.Base(e.Path))
}

func (x *extracting) produce(e *messages.BackupEntry, add func(*piece) error) error {
	f := e.GetFile()
	if !isPlain(e) {
		return nil
	}
	x.Progress.Found(1, int64(f.Attributes.SizeBytes))
	end := &piece{entry: e, err: x.check(e)}
	if end.err != nil {
		x.Progress.Moved(int64(f.Attributes.SizeBytes))
		return add(end)
	}
	for _, record := range f.Records {
		if err := add(&piece{entry: e, record: record}); err != nil {
			return err
		}
	}
	return add(end)
}

// check returns why a file is not written, or nil.
func (x *extracting) check(e *messages.BackupEntry) error {
	name := x.nameOf(e)
	row := e.GetFile().Attributes
	if !filepath.IsLocal(name) || path.Clean(name) != name {
		return errors.New("its path is not a name within the directory")
	}
	// On a file system that ignores case or Unicode normalization, two saved paths can lead to the same file.
	if err := x.spellings.Claim(x.root, name); err != nil {
		return err
	}
	switch info, err := x.root.Lstat(name); {
	case errors.Is(err, fs.ErrNotExist):
	case err != nil:
		return err
	case info.Mode().IsRegular() && uint64(info.Size()) == row.SizeBytes && x.hasContent(name, info, row):
		return errUnchanged
	case !x.o.Overwrite:
		return errExists
	}
	for _, record := range e.GetFile().Records {
		if _, err := x.secretOf(record); err != nil {
			return err
		}
	}
	return nil
}

// hasContent reports whether a local file is the saved one. Without a saved SHA-256, the CRC and the modification time
// must both match, because a CRC alone does not prove equal content.
func (x *extracting) hasContent(name string, info fs.FileInfo, row *messages.FileRow) bool {
	f, err := x.root.Open(name)
	if err != nil {
		return false
	}
	defer f.Close()
	sum := sha256.New()
	want := row.SHA256()
	if len(want) == 0 {
		if info.ModTime().Unix() != modifiedAt(row).Unix() {
			return false
		}
		sum = crc32.New(castagnoli)
		want = binary.BigEndian.AppendUint32(nil, row.Crc32C)
	}
	_, err = io.Copy(sum, f)
	return err == nil && bytes.Equal(sum.Sum(nil), want)
}

func modifiedAt(row *messages.FileRow) time.Time {
	if at, ok := transfer.StoredTime(row.Meta); ok {
		return at
	}
	return time.UnixMilli(row.ModifiedUnixMs)
}

// secretOf returns the key that decrypts a record, or nil if the record is not encrypted.
func (x *extracting) secretOf(record *messages.BackupFile_Record) (secret *[32]byte, _ error) {
	id := record.Encoding.Model().Key
	switch i := slices.IndexFunc(x.o.Keyring, func(v keyring.Version) bool { return v.ID == id }); {
	case i >= 0:
		secret = x.o.Keyring[i].Secret
	case id == model.CustomerKeyID:
		return nil, errors.New("it is encrypted with a customer's key (SSE-C); restore it, and read it through S3")
	case id != 0:
		return nil, fmt.Errorf("it is encrypted, and needs a --keyring that has the key with the fingerprint %v", id)
	}
	return secret, nil
}

func (x *extracting) load(ctx context.Context, pieces []*piece) error {
	pieces = slices.DeleteFunc(slices.Clone(pieces), func(p *piece) bool { return p.record == nil })
	if err := x.readPieces(ctx, pieces); err != nil {
		return err
	}
	for _, p := range pieces {
		if p.err == nil && p.record.Encoding != nil {
			secret, _ := x.secretOf(p.record) // check has found it
			p.body, p.err = codec.Decode(nil, p.body, p.record.Encoding.Model(), secret)
		}
	}
	return nil
}

// consume writes a record to its file, or completes the file if the piece has no record. A failure concerns only that
// file, except for a full disk, which ends the run.
func (x *extracting) consume(p *piece) error {
	name := x.nameOf(p.entry)
	row := p.entry.GetFile().Attributes
	x.failure = cmp.Or(x.failure, p.err)
	if x.failure == nil && x.file == nil {
		x.failure = x.begin(name, row)
	}
	if x.failure == nil && p.record != nil {
		_, x.failure = x.file.Write(p.body)
		x.size += uint64(len(p.body))
		x.crc = crc32.Update(x.crc, castagnoli, p.body)
		x.Progress.Moved(int64(len(p.body)))
	}
	if errors.Is(x.failure, syscall.ENOSPC) {
		return x.failure
	}
	if p.record != nil {
		return nil
	}
	x.Progress.Done()
	w := writtenFile{p.entry, x.file, x.partial, x.failure}
	x.file = nil
	x.failure = nil
	if w.err == nil && (x.size != row.SizeBytes || x.crc != row.Crc32C) {
		w.err = errors.New("its content does not have the saved size and checksum")
	}
	if x.written = append(x.written, w); len(x.written) < syncedTogether && row.SizeBytes < syncedAtOnceBytes {
		return nil
	}
	return x.install()
}

func (x *extracting) begin(name string, row *messages.FileRow) (err error) {
	mode, stored := transfer.StoredMode(row.Meta)
	if !stored {
		mode = 0o666
	}
	if err := x.root.MkdirAll(path.Dir(name), 0o777); err != nil {
		return err
	}
	// The temporary name follows from the file's name, so it replaces what a killed run has left.
	x.file, x.partial, err = transfer.CreateTemporary(x.root, path.Dir(name), release.Hash(name), mode)
	x.size = 0
	x.crc = 0
	return err
}

// install syncs the written files, gives them their names, and counts them. It returns an error if the disk is full.
func (x *extracting) install() (full error) {
	var syncing sync.WaitGroup
	for i := range x.written {
		if w := &x.written[i]; w.err == nil {
			syncing.Go(func() {
				at := modifiedAt(w.entry.GetFile().Attributes)
				timeErr := x.root.Chtimes(w.partial, time.Time{}, at)
				syncErr := syncFile(w.file)
				w.err = cmp.Or(timeErr, syncErr)
			})
		}
	}
	syncing.Wait()
	for _, w := range x.written {
		if w.file != nil {
			if w.err == nil {
				w.err = x.root.Rename(w.partial, x.nameOf(w.entry))
			}
			if w.err != nil {
				_ = x.root.Remove(w.partial) // the first error matters
			}
			// Closing comes last, because it releases the lock on the unfinished name.
			closeErr := w.file.Close()
			w.err = cmp.Or(w.err, closeErr)
		}
		if errors.Is(w.err, syscall.ENOSPC) {
			full = w.err
		}
		x.count(w.entry, w.err)
	}
	x.written = nil
	return full
}

func (x *extracting) count(e *messages.BackupEntry, err error) {
	switch {
	case err == nil:
		x.Files++
		x.Bytes += int64(e.GetFile().Attributes.SizeBytes)
	case errors.Is(err, errUnchanged): // a killed run may not have synced its directory
		x.Unchanged++
	case errors.Is(err, errExists):
		x.Kept++
		x.Note("%s: %v", describe(e), err)
		return
	default:
		x.Failed++
		x.Note("%s is not extracted: %v", describe(e), err)
		return
	}
	// Note the directory and its parents for syncDirs. The loop ends at ".", which is its own parent.
	for dir := path.Dir(x.nameOf(e)); !x.dirs[dir]; dir = path.Dir(dir) {
		x.dirs[dir] = true
	}
}

// syncDirs makes the names of the files durable, and that of the directory top, which may be new.
func (x *extracting) syncDirs(top string) error {
	for name := range x.dirs {
		dir, err := x.root.Open(name)
		if err != nil {
			return err
		}
		// Some network file systems cannot sync a directory.
		syncErr := syncDir(dir)
		closeErr := dir.Close()
		err = cmp.Or(syncErr, closeErr)
		if err != nil && !errors.Is(err, syscall.EINVAL) && !errors.Is(err, errors.ErrUnsupported) {
			return err
		}
	}
	if parent, err := os.Open(filepath.Join(top, "..")); err == nil { // it need not be readable or writable
		_ = syncDir(parent)
		_ = parent.Close()
	}
	return nil
}
