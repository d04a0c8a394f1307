package api

// EncodingRule says how the files with a prefix are stored. The rule with the longest prefix applies as a whole.
type EncodingRule struct {
	Prefix   string `json:"prefix"`            // begins with "/", and need not end with it
	Erasure  string `json:"erasure,omitempty"` // such as "4+2"; empty: replicas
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
	Erasure string `json:"erasure,omitempty"` // of its coded records; empty: it has none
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
	Erasure        string `json:"erasure,omitempty"` // empty: replicas
	SurvivesLosses int    `json:"survives_losses"`   // -1: it cannot be read now
	ContentBytes   int64  `json:"content_bytes"`
	DiskBytes      int64  `json:"disk_bytes"` // of all copies or fragments, without deleted content
}
