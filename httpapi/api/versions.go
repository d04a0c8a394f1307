package api

// The states of a VersioningRule.
const (
	VersioningEnabled   = "enabled"   // every write and delete keeps the version that it replaces
	VersioningSuspended = "suspended" // versions from before stay; new writes replace each other
	VersioningOff       = "off"       // in a VersioningChange: removes the rule
)

// VersioningRule says whether a directory keeps old versions. The rule with the longest prefix applies to a path.
type VersioningRule struct {
	Prefix      string `json:"prefix"` // ends with "/"
	State       string `json:"state"`
	KeepSeconds uint64 `json:"keep_seconds"` // how long a replaced version is kept; 0: for ever
	// CompleteSince is the earliest moment at which the directory can be read. It is null while suspended.
	CompleteSince *Timestamp `json:"complete_since"`
	DirectoryLock
}

// VersioningRules are the rules of one tenant, by prefix.
type VersioningRules struct {
	Tenant string           `json:"tenant"`
	Rules  []VersioningRule `json:"rules"`
}

// VersioningChange creates, changes or removes the rule of a directory.
type VersioningChange struct {
	Prefix      string  `json:"prefix"`
	State       string  `json:"state"`
	KeepSeconds *uint64 `json:"keep_seconds,omitempty"` // nil: as it applies to the directory now
	DirectoryLock
}

// FileVersion is a current or old version of a file, or a delete marker. Its Version identifies it for as long as it is
// retained.
type FileVersion struct {
	File
	Current      bool `json:"current"`       // a plain read of the path returns it
	DeleteMarker bool `json:"delete_marker"` // stands for a deletion and has no content
	// when it got its path, in microseconds; null: before versioning began
	StoredAt     *Timestamp `json:"stored_at"`
	RestoredFrom uint64     `json:"restored_from,omitempty"` // the version that a rollback restored
	Lock
}

// VersionListing is one page of versions: by path, and for each path newest first. A page may be empty although more
// follow.
type VersionListing struct {
	Versions   []FileVersion `json:"versions"`
	Prefixes   []string      `json:"prefixes"`
	At         *Timestamp    `json:"at"`          // asks for the same state again; null if no moment was asked for
	NextCursor string        `json:"next_cursor"` // empty at the end
}

// Rollback restores old versions as new current versions. It is atomic: either all are restored or none. Version 0
// deletes the file.
type Rollback struct {
	Steps []VersionRef `json:"steps"` // at most 1,000, and 64 KiB as JSON
}

// VersionRef names one version of a file.
type VersionRef struct {
	Path    string `json:"path"`
	Version uint64 `json:"version"`
}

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
