package messages

import (
	"time"

	"tiercel/cluster/model"
)

// LockOf returns the form of a requested lock in a command, or nil if nothing is requested.
func LockOf(l model.Lock) *ObjectLock {
	switch {
	case l.Mode != model.NoRetention:
		return &ObjectLock{
			Mode: uint32(l.Mode), UntilUnixMs: l.Until.Add(time.Millisecond - 1).UnixMilli(),
			PeriodMs: uint64(max(0, l.Period.Milliseconds())), LegalHold: l.LegalHold, HoldByAdmin: l.HoldByAdmin,
		}
	case l.LegalHold != nil:
		return &ObjectLock{LegalHold: l.LegalHold, HoldByAdmin: l.HoldByAdmin}
	}
	return nil
}

// Retention returns the mode and the date of a lock, which may be nil. The date may have passed.
func (x *ObjectLock) Retention() (model.LockMode, time.Time) {
	return model.LockMode(x.GetMode()), time.UnixMilli(x.GetUntilUnixMs()).UTC()
}

// Request returns the request that gives a new version the same lock as x, which may be nil.
func (x *ObjectLock) Request() (l model.Lock) {
	if x != nil {
		l.Mode, l.Until = x.Retention()
		l.LegalHold = x.LegalHold
		l.HoldByAdmin = x.HoldByAdmin
	}
	return l
}
