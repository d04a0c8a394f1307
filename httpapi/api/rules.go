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
	// KeepNewestVersions is how many of a path's newest old versions stay beyond KeepVersionsSeconds. If a
	// request has nil and a positive time, the number of the replaced rule stays; 0 removes it.
	KeepNewestVersions *uint64 `json:"keep_newest_versions,omitempty"`
	// KeepReleases is how many of a directory's newest releases are kept, besides the current one and the marked ones.
	KeepReleases uint64 `json:"keep_releases,omitempty"`
	// BuildImages computes the digests of each new release's image, so that its first pull does not wait.
	BuildImages bool `json:"build_images,omitempty"`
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

// EncodingRule says how the files with a prefix are stored. The rule with the longest prefix applies as a whole.
type EncodingRule struct {
	Prefix   string `json:"prefix"`             // begins with "/", and need not end with it
	Erasure  string `json:"erasure,omitempty"`  // such as "4+2"; empty: replicas
	PerHost  int    `json:"per_host,omitempty"` // the most fragments on one host; absent: 1
	Compress bool   `json:"compress,omitempty"`
	Encrypt  bool   `json:"encrypt,omitempty"`
	KeyName  string `json:"key_name,omitempty"` // with Encrypt; empty: the default key
}

// EncodingRules are rules of one tenant, ordered by prefix.
type EncodingRules struct {
	Tenant string         `json:"tenant"`
	Rules  []EncodingRule `json:"rules"`
}

// EncodingEstimate is the result of a dry run: the disk space of the current files with the prefix, now and if they
// were written after the change. Both are extrapolated from a sample.
type EncodingEstimate struct {
	DryRun         bool  `json:"dry_run"` // always true
	Files          int64 `json:"files"`
	ContentBytes   int64 `json:"content_bytes"`
	Partial        bool  `json:"partial"`       // there are more files, which are not counted
	SampledBytes   int64 `json:"sampled_bytes"` // of content that was read and compressed
	DiskBytes      int64 `json:"disk_bytes"`
	DiskBytesAfter int64 `json:"disk_bytes_after"`
	SavedBytes     int64 `json:"saved_bytes"` // negative if the change needs more space
}

// FileEncoding says how a file is stored now.
type FileEncoding struct {
	Erasure string `json:"erasure,omitempty"`  // of its coded records; empty: it has none
	PerHost int    `json:"per_host,omitempty"` // as in EncodingRule
	// ErasureWanted is set while some records are replicated in place of this scheme. They are converted later.
	ErasureWanted string `json:"erasure_wanted,omitempty"`
	Compressed    bool   `json:"compressed,omitempty"`
	Encrypted     bool   `json:"encrypted,omitempty"`
	// SurvivesLosses is how many more hosts its weakest record can lose; -1: it cannot be read now.
	SurvivesLosses int `json:"survives_losses"`
	// DiskBytes counts all copies and fragments. It and Compressed may be absent in the response to a large write.
	DiskBytes int64 `json:"disk_bytes,omitempty"`
}

// StatusEncoding says how the live content is stored. It includes old versions, uploads and the archive.
type StatusEncoding struct {
	Schemes []SchemeUse `json:"schemes"`
	// UnconvertedBytes do not have the scheme of their rule yet, for example after a fallback to replicas.
	UnconvertedBytes int64 `json:"unconverted_bytes"`
}

// SchemeUse is the content with one scheme that survives the same number of lost hosts now.
type SchemeUse struct {
	Erasure        string `json:"erasure,omitempty"`  // empty: replicas
	PerHost        int    `json:"per_host,omitempty"` // as in EncodingRule
	SurvivesLosses int    `json:"survives_losses"`    // -1: it cannot be read now
	ContentBytes   int64  `json:"content_bytes"`
	DiskBytes      int64  `json:"disk_bytes"` // of all copies or fragments, without deleted content
}
