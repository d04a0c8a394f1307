package repository

import (
	"cmp"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"sync/atomic"
	"time"

	"github.com/cockroachdb/pebble/v2"
	"github.com/cockroachdb/pebble/v2/bloom"
	"github.com/cockroachdb/pebble/v2/vfs"
	"google.golang.org/protobuf/proto"

	"tiercel/cluster/catalog/table"
	"tiercel/internal/platform"
	"tiercel/messages"
)

// The key prefixes of the scratch database.
const (
	blobKeys    = "b" // id -> BlobRef
	copyKeys    = "c" // id and pack -> BlobRef
	hintKeys    = "h" // hint -> the id of a blob, and the pack whose index has the hint
	entryKeys   = "e" // keyOf -> BackupEntry, whose file still has its extents
	rowKeys     = "r" // key of the catalog -> its row
	releaseKeys = "k" // stored directory of a release -> Release
	wantedKeys  = "w" // tenant, directory and name of a release that is saved
	placeKeys   = "p" // pack and offset -> a BlobRef to verify
	badKeys     = "x" // likewise, for a blob that is damaged
	currentKeys = "u" // tenant and directory -> the BackupEntry of the release that was current
	earlyKeys   = "y" // likewise, if its releases were restored ahead of their turn
	foreignKeys = "o" // likewise -> a BackupEntry with the path of a file that is not in the backup
	plainKeys   = "f" // tenant and path -> the saved FileRow of a current file
)

const scratchPattern = "tiercel-backup-*.scratch"

// scratch is a sorted map in a temporary directory. It is safe for concurrent use. After an error it finds nothing, so
// a command must check err before it reports a result.
type scratch struct {
	dir    string
	db     *pebble.DB
	failed atomic.Pointer[error]
}

// scratchLog ends the program if the database cannot write, because Pebble would retry without end.
type scratchLog struct{ dir string }

func (scratchLog) Infof(string, ...any)                {}
func (l scratchLog) Errorf(format string, args ...any) { l.Fatalf(format, args...) }

func (l scratchLog) Fatalf(format string, args ...any) {
	fmt.Fprintf(os.Stderr, "tiercel: cannot write temporary files; set TMPDIR to a larger directory: "+format+"\n",
		args...)
	_ = os.RemoveAll(l.dir) // otherwise the next run does
	os.Exit(1)
}

func (r *Repository) openScratch() error {
	if r.scratch != nil {
		return nil
	}
	removeAbandoned()
	dir, err := os.MkdirTemp("", scratchPattern)
	if err != nil {
		return err
	}
	o := &pebble.Options{DisableWAL: true, CacheSize: 64 << 20, MemTableSize: 16 << 20, Logger: scratchLog{dir}}
	o.Levels[0].FilterPolicy = bloom.FilterPolicy(10) // the other levels inherit it
	db, err := pebble.Open(dir, o)
	if err == nil {
		r.scratch = &scratch{dir: dir, db: db}
	}
	return err
}

// removeAbandoned removes the directories of processes that were killed.
func removeAbandoned() {
	dirs, _ := filepath.Glob(filepath.Join(os.TempDir(), scratchPattern))
	for _, dir := range dirs {
		// Others can write to the temporary directory, and could lead the lock file elsewhere.
		info, err := os.Lstat(dir)
		if err != nil || !info.IsDir() || !ownedBySelf(info) || time.Since(info.ModTime()) < time.Minute {
			continue
		}
		// Pebble holds this lock while its process runs. A new directory may not be locked yet, and was skipped above
		// by its age.
		if lock, err := vfs.Default.Lock(filepath.Join(dir, "LOCK")); err == nil {
			// The next run tries again.
			_ = os.RemoveAll(dir)
			_ = lock.Close()
		}
	}
}

func ownedBySelf(info fs.FileInfo) bool {
	owner, ok := platform.OwnerOf(info)
	return ok && owner.User == os.Getuid()
}

func (s *scratch) close() {
	if s != nil {
		// Nothing in it is needed any more.
		_ = s.db.Close()
		_ = os.RemoveAll(s.dir)
	}
}

func (s *scratch) note(err error) {
	if err != nil {
		s.failed.CompareAndSwap(nil, new(fmt.Errorf("the temporary files in %s: %w", s.dir, err)))
	}
}

func (s *scratch) err() error { return *cmp.Or(s.failed.Load(), new(error)) }

func (s *scratch) set(key string, m proto.Message) {
	value, err := proto.Marshal(m)
	if err == nil {
		err = s.db.Set([]byte(key), value, pebble.NoSync)
	}
	s.note(err)
}

// get reports whether a key exists, and decodes its value unless m is nil.
func (s *scratch) get(key string, m proto.Message) bool {
	value, closer, err := s.db.Get([]byte(key))
	if errors.Is(err, pebble.ErrNotFound) {
		return false
	}
	if err == nil {
		defer closer.Close()
		if m != nil {
			err = messages.DecodeStored(value, m)
		}
	}
	s.note(err)
	return err == nil
}

// each calls fn for the values with a key prefix, in order.
func each[T any, M interface {
	*T
	proto.Message
}](s *scratch, prefix string, fn func(M) error) error {
	end, _ := table.Successor(prefix)
	it, err := s.db.NewIter(&pebble.IterOptions{LowerBound: []byte(prefix), UpperBound: []byte(end)})
	if err != nil {
		return err
	}
	for it.First(); it.Valid() && err == nil; it.Next() {
		m := M(new(T))
		if err = messages.DecodeStored(it.Value(), m); err == nil {
			err = fn(m)
		}
	}
	closeErr := it.Close()
	if err != nil {
		return err
	}
	if closeErr != nil {
		return closeErr
	}
	return s.err()
}
