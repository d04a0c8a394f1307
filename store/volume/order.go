package volume

import (
	"sync"

	"tiercel/cluster/model"
)

// step is one function in the sequence of a volume.
type step struct {
	once   sync.Once
	before *step // nil if there is none, or once this one has begun
	work   func() any
	result any
}

// InOrder appends work to the sequence of a volume, and returns a function that runs it and returns its result. InOrder
// itself never waits for the disk.
//
// The returned functions may be called in any order, and concurrently. The work of one volume still runs one function
// at a time, in the order of the calls of InOrder. A late trim or deletion therefore cannot hit a copy that later work
// has completed. Each function runs earlier work that has not begun, so it never waits for a free thread. If that work
// panics, the panic reaches this caller, and the functions up to this one return nil to theirs.
func (v *Store) InOrder(id model.VolumeID, work func() any) func() any {
	v.stepsMu.Lock()
	defer v.stepsMu.Unlock()
	if v.lastSteps == nil {
		v.lastSteps = make(map[model.VolumeID]*step)
	}
	s := &step{before: v.lastSteps[id], work: work}
	v.lastSteps[id] = s
	return func() any {
		defer v.forgetStep(id, s)
		s.run()
		return s.result
	}
}

func (s *step) run() {
	s.once.Do(func() {
		if before := s.before; before != nil {
			s.before = nil
			before.run()
		}
		s.result = s.work()
	})
}

func (v *Store) forgetStep(id model.VolumeID, s *step) {
	v.stepsMu.Lock()
	defer v.stepsMu.Unlock()
	if v.lastSteps[id] == s {
		delete(v.lastSteps, id)
	}
}
