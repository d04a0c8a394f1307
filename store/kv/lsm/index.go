package lsm

import (
	"cmp"
	"encoding/binary"
	"strings"
	"sync"
	"sync/atomic"

	"github.com/cockroachdb/pebble/v2"

	"tiercel/store/kv"
)

// In Pebble, the key of a row has the prefix rowSpace. The value of stateKey is the number of rows as a varint,
// followed by the user's state.
const rowSpace, stateKey = "r", "s"

// index implements kv.Stored.
type index struct {
	user
	number  uint64
	db      *pebble.DB
	batch   *pebble.Batch // between Begin and End
	small   kv.Stored     // the rows outside of Options.Tables
	rows    int
	state   func() []byte
	gaps    gaps // with many tombstones
	absent  absentKeys
	misses  int // of lookups on disk
	credit  int // lookups that absent has saved, less those that were spent on probes
	views   views
	cache   rowCache
	version uint64 // batches committed since the index was opened
	// cursors has, by table, the iterator of the open batch's last scan there. A command that scans a table mostly
	// continues nearby, and Pebble then steps forward where it would otherwise search each level.
	cursors []*pebble.Iterator
	// last is the newest lookup on disk. A write needs the previous value, which its caller has usually just read.
	last struct {
		key, value   string
		valid, found bool
	}
	key, value []byte // scratch
	unchecked  int64  // bytes written since throttle last looked
	merger     merger

	failure         atomic.Pointer[error]
	closed, invalid atomic.Bool
	unsplit         atomic.Bool // see splitAtTables; throttle sets it
	closing         sync.Once
}

// resume reads what an existing index keeps in memory, and returns its user's state. complete is false if no batch with
// a state has reached the disk (see commit).
func (x *index) resume() (state []byte, complete bool) {
	value, complete := x.read(x.reader(), []byte(stateKey))
	rows, n := binary.Uvarint([]byte(value))
	if !complete || n <= 0 {
		return nil, false
	}
	x.rows = int(rows)
	x.small.Begin()
	defer x.small.End()
	kv.AscendOutside(x, x.opt.Tables, func(key, value string) bool {
		x.small.Set(key, value)
		return true
	})
	return []byte(value[n:]), true
}

// table returns the position of a key's table in Options.Tables, or -1.
func (x *index) table(key string) int {
	for i, table := range x.opt.Tables {
		// This runs several times for each row. The first byte excludes most tables without a call.
		if key != "" && key[0] == table[0] && strings.HasPrefix(key, table) {
			return i
		}
	}
	return -1
}

func (x *index) onDiskOnly(key string) bool { return x.table(key) >= 0 }

// encode returns the key of a row in Pebble, in a buffer that the next call overwrites.
func (x *index) encode(key string) []byte {
	x.key = append(append(x.key[:0], rowSpace...), key...)
	return x.key
}

func (x *index) reader() pebble.Reader {
	x.check(nil)
	if x.batch != nil {
		return x.batch
	}
	return x.db
}

func (x *index) read(from pebble.Reader, key []byte) (string, bool) {
	value, closer, err := from.Get(key)
	if err == pebble.ErrNotFound { //nolint:errorlint // Pebble returns it as it is, and this is the common case
		return "", false
	}
	if err != nil {
		x.check(err)
	}
	copied := string(value)
	x.check(closer.Close())
	return copied, true
}

// readCached reads a row from a reader that shows a version.
func (x *index) readCached(from pebble.Reader, version uint64, key string) (string, bool) {
	return x.cache.get(key, version, func() (string, bool) { return x.read(from, []byte(rowSpace+key)) })
}

// Get implements kv.Index.
func (x *index) Get(key string) (string, bool) {
	if !x.onDiskOnly(key) {
		return x.small.Get(key)
	}
	if l := &x.last; !l.valid || l.key != key {
		l.value, l.found = x.lookup(key)
		l.key = key
		l.valid = true
	}
	return x.last.value, x.last.found
}

// probeEvery is the number of failed lookups for each one after which lookup finds the next row. It is prime, so
// that each of the rows that a command writes in turn is probed.
const probeEvery = 61

// maxCredit allows a burst of probes that replaces every range.
const maxCredit = maxGaps * probeEvery

// lookup reads a row from disk. Most new rows continue one of a few ascending sequences, so it learns the empty ranges
// ahead of them, in which a lookup needs no disk.
func (x *index) lookup(key string) (value string, found bool) {
	if x.absent.has(key) {
		x.check(nil)
		x.credit = min(x.credit+1, maxCredit)
		return "", false
	}
	if value, found = x.readRow(key); found {
		return value, true
	}
	x.misses++
	// Probe: find the next row, and remember that the keys up to it are absent.
	if x.misses%probeEvery == 0 || x.spendCredit() {
		// Table -1 selects a new iterator, so the probe does not move the table's cursor.
		x.ascend(-1, key, func(next, _ string) bool {
			x.absent.add(key, next)
			return false
		})
	}
	return "", false
}

// spendCredit allows a further probe for each probeEvery lookups that earlier probes have saved. Many sequences can
// leave their ranges together, as in a job that writes to a set of directories in turn. At the basic rate, each of them
// would cost probeEvery lookups. Keys that no range helps earn no credit, so they are rarely probed.
func (x *index) spendCredit() bool {
	if x.credit < probeEvery {
		return false
	}
	x.credit -= probeEvery
	return true
}

// readRow reads a row from Pebble. Outside a batch it uses the row cache, which knows only committed versions. Within a
// batch it uses the table's cursor, unless a gap follows there: a seek for a missing row could cross it again.
func (x *index) readRow(key string) (value string, found bool) {
	if x.batch == nil {
		return x.readCached(x.reader(), x.version, key)
	}
	table := x.table(key)
	if x.cursors[table] == nil || strings.HasPrefix(x.gaps.next(key), x.opt.Tables[table]) {
		return x.read(x.reader(), x.encode(key))
	}
	x.ascend(table, key, func(next, stored string) bool {
		if found = next == key; found {
			value = stored
		}
		return false
	})
	return value, found
}

// Set implements kv.Index.
func (x *index) Set(key, value string) (previous string, replaced bool) {
	if x.batch == nil {
		x.Begin()
		defer x.End()
	}
	if x.onDiskOnly(key) {
		previous, replaced = x.Get(key)
		// Get has just made x.last the entry of this key. Keep it up to date.
		x.last.value = value
		x.last.found = true
	} else {
		previous, replaced = x.small.Set(key, value)
	}
	// Small rows are written to Pebble too, because resume loads them from there. An unchanged row is not written.
	if !replaced || previous != value {
		x.put(x.batch, key, value, replaced)
	}
	return previous, replaced
}

func (x *index) put(batch *pebble.Batch, key, value string, replaces bool) {
	// The write belongs to the version that the commit of this batch creates.
	x.cache.invalidate(key, x.version+1)
	x.value = append(x.value[:0], value...)
	x.check(batch.Set(x.encode(key), x.value, nil))
	// The key may be in a range that is recorded as empty. Scans and lookups would then miss the new row.
	if !replaces {
		x.rows++
		x.gaps.fill(key)
		x.absent.fill(key)
	}
}

// Delete implements kv.Index.
func (x *index) Delete(key string) (previous string, deleted bool) {
	if x.batch == nil {
		x.Begin()
		defer x.End()
	}
	if x.onDiskOnly(key) {
		previous, deleted = x.Get(key)
		x.last.value = ""
		x.last.found = false
	} else {
		previous, deleted = x.small.Delete(key)
	}
	if deleted {
		x.cache.invalidate(key, x.version+1)
		x.check(x.batch.Delete(x.encode(key), nil))
		x.rows--
	}
	return previous, deleted
}

// Load implements kv.Stored.
func (x *index) Load(pairs []kv.Pair) {
	x.check(nil)
	batch := x.db.NewBatch()
	x.last.valid = false
	x.small.Begin()
	for _, p := range pairs {
		// The caller guarantees that the keys are new, so there is no lookup of a previous value.
		x.put(batch, p.Key, p.Value, false)
		if !x.onDiskOnly(p.Key) {
			x.small.Set(p.Key, p.Value)
		}
	}
	x.commit(batch)
}

// FindByValue implements kv.Index. It searches only the small rows.
func (x *index) FindByValue(table, prefix string) (key, value string, found bool) {
	return x.small.FindByValue(table, prefix)
}

// Len implements kv.Index.
func (x *index) Len() int { return x.rows }

// Persist implements kv.Stored.
func (x *index) Persist(state func() []byte) { x.state = state }

// Begin implements kv.Index.
func (x *index) Begin() {
	x.check(nil)
	x.small.Begin()
	x.batch = x.db.NewIndexedBatch()
}

// End implements kv.Index.
func (x *index) End() { x.commit(x.batch) }

func (x *index) commit(batch *pebble.Batch) {
	x.closeCursors()
	x.check(nil)
	x.small.End()
	// The state is in the same batch as the rows, so a crash keeps both or neither. An index without it is incomplete.
	if x.state != nil {
		state := x.state()
		x.value = append(binary.AppendUvarint(x.value[:0], uint64(x.rows)), state...)
		x.check(batch.Set([]byte(stateKey), x.value, nil))
	}
	written := batch.Len()
	x.batch = nil
	commitErr := batch.Commit(pebble.NoSync)
	closeErr := batch.Close()
	x.check(cmp.Or(commitErr, closeErr))
	x.version++
	x.throttle(written)
}
