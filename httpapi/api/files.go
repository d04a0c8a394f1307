package api

// File is one file of a listing.
type File struct {
	Path       string     `json:"path"`
	SizeBytes  int64      `json:"size_bytes"`
	Tier       int        `json:"tier"`        // 1 critical, 2 important, 3 rebuildable
	Version    uint64     `json:"version"`     // rises with each write, across all files
	ETag       string     `json:"etag"`        // as in the ETag header, quotes included
	ModifiedAt *Timestamp `json:"modified_at"` // null: not known
}

// Listing is one page of files and, if a delimiter was given, of the prefixes that group deeper paths. Both are in byte
// order.
type Listing struct {
	Files      []File   `json:"files"`
	Prefixes   []string `json:"prefixes"`
	NextCursor string   `json:"next_cursor"` // asks for the next page; empty at the end
	// The name and the id of the release that is listed, if any.
	Release   string `json:"release,omitempty"`
	ReleaseID string `json:"release_id,omitempty"`
}

// Receipt says which version of a file was stored, and how far its copies have come.
type Receipt struct {
	Path           string      `json:"path"`
	Version        uint64      `json:"version"`
	Epoch          string      `json:"epoch"` // of the master that committed it: generation.term
	SizeBytes      int64       `json:"size_bytes"`
	ETag           string      `json:"etag"`            // as in the ETag header, quotes included
	ChecksumCRC32C string      `json:"checksum_crc32c"` // of the content: base64 of 4 bytes, the most significant first
	Tier           ReceiptTier `json:"tier"`
	Replicas       []Replica   `json:"replicas"`
	VolumeIDs      []uint64    `json:"volume_ids"`
	ModifiedAt     *Timestamp  `json:"modified_at"` // null: not known
	// Encoding is absent for plain replicas.
	Encoding *FileEncoding `json:"encoding,omitempty"`
}

// ReceiptTier is the tier that was asked for and what has been achieved.
type ReceiptTier struct {
	Asked        int `json:"asked"` // that of the path if none was asked for
	Achieved     int `json:"achieved"`
	CopiesWanted int `json:"copies_wanted"`
	// CopiesDurable counts hosts, or disks if the file was written on a single host. Of coded content, it is the number
	// of copies that would survive as many losses.
	CopiesDurable int `json:"copies_durable"`
	// LimitedBy is "license" if the licence limited the copies when the file was written.
	LimitedBy string `json:"limited_by,omitempty"`
	// Placement says why no replicas are named, in the answer to a repeated Idempotency-Key:
	// "replaced", the version is gone, or "unknown", no master could say.
	Placement string `json:"placement,omitempty"`
}

// Replica is one disk's copy of a file, or of a part of it.
type Replica struct {
	WorkerID string `json:"worker_id"`
	DiskID   string `json:"disk_id"`
	Durable  bool   `json:"durable"` // synced to its disk
	InSync   bool   `json:"in_sync"` // complete
	// Fragments is true if the disk has fragments of coded records, and no full copy.
	Fragments bool `json:"fragments,omitempty"`
}

// Relocation asks for a file to be moved or copied. A move renames a directory if From and To end in "/".
type Relocation struct {
	From      string `json:"from"`
	To        string `json:"to"`
	Overwrite bool   `json:"overwrite"` // replace the file at To; otherwise that is a conflict
	// FromRelease makes a copy read From in this release: a name, an id or LatestRelease.
	FromRelease string `json:"from_release,omitempty"`
}

// Moved is a file after a move.
type Moved struct {
	From       string     `json:"from"`
	Path       string     `json:"path"`
	Version    uint64     `json:"version"`
	ModifiedAt *Timestamp `json:"modified_at"` // null: not known
}

// RetierRequest asks for stored files to be moved to another tier: one Path, or all files
// below a Prefix.
type RetierRequest struct {
	Path   string `json:"path,omitempty"`
	Prefix string `json:"prefix,omitempty"`
	After  string `json:"after,omitempty"` // with Prefix: the Next of the answer before
	Tier   int    `json:"tier"`
}

// Retiered is the result of one RetierRequest, which handles a limited number of files.
type Retiered struct {
	Moved      int64           `json:"moved"`
	Unchanged  int64           `json:"unchanged"` // they were in the tier already
	MovedBytes int64           `json:"moved_bytes"`
	Failed     []RetierFailure `json:"failed"`
	Next       string          `json:"next"` // send it as After to continue; empty when done
}

// RetierFailure is a file that could not be moved.
type RetierFailure struct {
	Path    string `json:"path"`
	Code    string `json:"code"`
	Message string `json:"message"`
}
