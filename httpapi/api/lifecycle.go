package api

// LifecycleRule says when the files with a prefix are deleted or change their tier. For each action, the rule with the
// longest prefix that sets it applies to a path.
type LifecycleRule struct {
	Prefix             string `json:"prefix"` // begins with "/", and need not end with it
	ExpireAfterSeconds uint64 `json:"expire_after_seconds,omitempty"`
	MoveToTier         int    `json:"move_to_tier,omitempty"`
	MoveAfterSeconds   uint64 `json:"move_after_seconds,omitempty"` // 0: immediately
	Evict              bool   `json:"evict,omitempty"`              // of tier 3 files, when disks are short of space
	// KeepVersionsSeconds is how long a replaced version is kept. 0: for ever; nil: not set.
	KeepVersionsSeconds      *uint64 `json:"keep_versions_seconds,omitempty"`
	RemoveDeleteMarkers      bool    `json:"remove_delete_markers,omitempty"` // as soon as they hide no version
	AbortUploadsAfterSeconds uint64  `json:"abort_uploads_after_seconds,omitempty"`
	// KeepReleases is how many of a directory's newest releases are kept, besides the current one and the marked ones.
	KeepReleases uint64 `json:"keep_releases,omitempty"`
}

// LifecycleRules are rules of one tenant, ordered by prefix.
type LifecycleRules struct {
	Tenant string          `json:"tenant"`
	Rules  []LifecycleRule `json:"rules"`
}

// LifecycleEffect is the result of a dry run: what all rules would do to the files with the prefix after the change.
type LifecycleEffect struct {
	DryRun    bool      `json:"dry_run"` // always true
	Files     int64     `json:"files"`   // current files to which an action applies, now or later
	Bytes     int64     `json:"bytes"`
	Expired   FileCount `json:"expired"`   // old enough to be deleted now
	Moved     FileCount `json:"moved"`     // old enough to change their tier now
	Evictable FileCount `json:"evictable"` // may be deleted when disks are short of space
	Versions  FileCount `json:"versions"`  // old versions and files of releases that would be removed now
}

// FileCount is a number of files and the size of their content.
type FileCount struct {
	Files int64 `json:"files"`
	Bytes int64 `json:"bytes"`
}
