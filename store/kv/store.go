package kv

import "errors"

// Store keeps an index between runs of its user. Its methods may block on the disk.
type Store interface {
	// Open closes the indexes of earlier users, and calls use with the newest complete index and its state. If use
	// returns an error, the index is removed. Open returns ErrNoIndex if there is none.
	Open(use func(x Stored, state []byte) error) error
	// Create calls fill with a new, empty index. If fill returns an error, the index is removed. It is complete once
	// Persist has been called and its writes are durable.
	Create(fill func(x Stored) error) error
}

// ErrNoIndex means that a Store has no complete index.
var ErrNoIndex = errors.New("there is no complete index")

// ErrClosed is the failure of an index that was closed, or whose Store has a newer user.
var ErrClosed = errors.New("the index is closed")

// Stored is an index of a Store. Batches become durable in order and as a whole, but only in the background: a crash
// may lose the newest ones. Any method of Index may fail as described at Try.
type Stored interface {
	Index
	// Load adds pairs whose keys are not in the index. It is much faster than Set.
	Load(pairs []Pair)
	// Persist makes each later batch store the result of state, which Open returns. It describes the batch's rows.
	Persist(state func() []byte)
	// Flush starts to make all batches durable, with the current state. wait may be called by any goroutine.
	Flush() (wait func() error)
	// Err returns the first failure of the index, also of its background work. An index does not recover from it.
	Err() error
	// Invalidate makes sure that Open does not return this index again. It does not wait for background work.
	Invalidate()
	// Close flushes the index if that is possible within seconds, and frees it. An invalid index is removed.
	Close() error
}

// Failure is the value with which a method of an index panics if it cannot read or write.
type Failure struct{ Err error }

// Error implements error.
func (f Failure) Error() string { return "the index has failed: " + f.Err.Error() }

// Try calls fn, and returns the error of the first operation on an index that fails in it. fn ends at that operation,
// so no caller can mistake a failed read for a missing row.
func Try(fn func()) (err error) {
	defer func() {
		switch p := recover().(type) {
		case nil:
		case Failure:
			err = p.Err
		default:
			panic(p)
		}
	}()
	fn()
	return nil
}

// Memory is the Store that keeps nothing. Its indexes are those of NewIndex.
type Memory struct{}

// Open implements Store.
func (Memory) Open(func(Stored, []byte) error) error { return ErrNoIndex }

// Create implements Store.
func (Memory) Create(fill func(Stored) error) error { return fill(NewIndex()) }
