package vfs

import "sync"

// Sequences orders blocking work on the same files. It has one sequence for each key. The zero value is ready for use.
type Sequences[K comparable] struct {
	mu   sync.Mutex
	last map[K]*sequenceStep // of the keys with unfinished work
}

type sequenceStep struct {
	once   sync.Once
	before *sequenceStep // nil if there is none, or once this step has begun
	work   func() any
	result any
}

// Append adds work to the sequence of a key, and returns a function that runs it and returns its result. Append itself
// never waits for work.
//
// The returned functions may be called in any order, and concurrently. The work of one key still runs one function at a
// time, in the order of the calls of Append, so delayed work cannot undo later work. Each function runs earlier work
// that has not begun, so it never waits for a free thread. If that work panics, the panic reaches this caller, and the
// functions from the failed one up to this one return nil to theirs.
func (q *Sequences[K]) Append(key K, work func() any) func() any {
	q.mu.Lock()
	defer q.mu.Unlock()
	if q.last == nil {
		q.last = make(map[K]*sequenceStep)
	}
	s := &sequenceStep{before: q.last[key], work: work}
	q.last[key] = s
	return func() any {
		defer q.forget(key, s)
		s.run()
		return s.result
	}
}

func (s *sequenceStep) run() {
	s.once.Do(func() {
		if before := s.before; before != nil {
			s.before = nil
			before.run()
		}
		s.result = s.work()
	})
}

// forget removes a key whose last step has finished. If a later step was appended, that step removes it.
func (q *Sequences[K]) forget(key K, s *sequenceStep) {
	q.mu.Lock()
	defer q.mu.Unlock()
	if q.last[key] == s {
		delete(q.last, key)
	}
}
