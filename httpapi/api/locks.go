package api

// The modes of a retention.
const (
	RetentionNone       = "none"       // in a LockChange: removes the retention
	RetentionGovernance = "governance" // an admin can bypass it
	RetentionCompliance = "compliance" // nobody can shorten it
)

// Lock is the object lock of a version. A retention stays visible after its date.
type Lock struct {
	RetentionMode string     `json:"retention_mode,omitempty"`
	RetainUntil   *Timestamp `json:"retain_until,omitempty"`
	LegalHold     bool       `json:"legal_hold,omitempty"`
}

// LockChange changes the retention of a version, its legal hold, or both.
type LockChange struct {
	Path          string     `json:"path"`
	Version       uint64     `json:"version,omitempty"`        // 0: the current one
	RetentionMode string     `json:"retention_mode,omitempty"` // empty: the retention stays
	RetainUntil   *Timestamp `json:"retain_until,omitempty"`
	LegalHold     *bool      `json:"legal_hold,omitempty"` // nil: it stays
}

// DirectoryLock is the object lock of a directory. In a VersioningChange, the zero value changes nothing.
type DirectoryLock struct {
	ObjectLock bool `json:"object_lock,omitempty"`
	// The retention of each new version. Both fields are set, or neither.
	DefaultRetentionMode    string `json:"default_retention_mode,omitempty"`
	DefaultRetentionSeconds uint64 `json:"default_retention_seconds,omitempty"`
}
