package model

import (
	"slices"
	"time"
)

// LockMode says who may end the retention of a version early.
type LockMode uint32

// The modes of a retention.
const (
	NoRetention LockMode = iota
	Governance           // a caller with the authority to bypass it
	Compliance           // nobody
)

var lockModeNames = [...]string{"none", "governance", "compliance"}

// String returns the name of the mode in lower case. An unknown value gets that of the strictest mode.
func (m LockMode) String() string { return lockModeNames[min(m, Compliance)] }

// ParseLockMode is the inverse of String.
func ParseLockMode(name string) (LockMode, bool) {
	mode := slices.Index(lockModeNames[:], name)
	return LockMode(max(mode, 0)), mode >= 0
}

// MaxRetainUntilUnixMs is the latest end of a retention: the last millisecond of the year 9999.
const MaxRetainUntilUnixMs = 253402300799999

// The values of DetailReason with which the catalog enforces object lock.
const (
	ReasonLegalHold     = "legal_hold"
	ReasonGovernance    = "governance_retention"
	ReasonCompliance    = "compliance_retention"
	ReasonNoObjectLock  = "no_object_lock"
	ReasonLockedRule    = "lock_keeps_versioning"
	ReasonNeedsVersions = "lock_needs_versioning"
)

// Lock is the object lock that a client requests for a version. The zero value requests nothing.
type Lock struct {
	Mode  LockMode
	Until time.Time // with Mode
	// Period is the time left until then, by the clock of the node that took the request. The retention lasts at least
	// this long, even if the master's clock is ahead.
	Period      time.Duration
	LegalHold   *bool // nil: not set
	HoldByAdmin bool  // with LegalHold
}
