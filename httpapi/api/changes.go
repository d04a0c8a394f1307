package api

import "time"

// Feed records the changes below one directory.
type Feed struct {
	Prefix      string    `json:"prefix"` // begins and ends with "/"
	KeepSeconds uint64    `json:"keep_seconds"`
	MaxBytes    uint64    `json:"max_bytes"` // beyond it, the oldest changes are removed early
	CreatedAt   time.Time `json:"created_at"`
	Changes     uint64    `json:"changes"`            // that it has now
	Bytes       uint64    `json:"bytes"`              // that they take
	OldestAt    time.Time `json:"oldest_at,omitzero"` // of its first change; absent: it has none
	// OldestCursor precedes its first change, and Cursor follows its last one.
	OldestCursor string `json:"oldest_cursor"`
	Cursor       string `json:"cursor"`
}

// Feeds are feeds of one tenant, ordered by prefix.
type Feeds struct {
	Tenant string `json:"tenant"`
	Feeds  []Feed `json:"feeds"`
}

// FeedRequest creates a feed or changes its retention. An absent limit stays as it is.
type FeedRequest struct {
	Prefix      string `json:"prefix"`
	KeepSeconds uint64 `json:"keep_seconds,omitempty"` // of a new feed: 7 days
	MaxBytes    uint64 `json:"max_bytes,omitempty"`    // of a new feed: 64 MiB
}

// The types of a Change.
const (
	ChangePut        = "put"
	ChangeDelete     = "delete"
	ChangeAttributes = "attributes"
	ChangeRelease    = "release"
)

// Change is one change of a file, or of a ref of a directory with releases.
type Change struct {
	Cursor string    `json:"cursor"` // continues after this change
	Type   string    `json:"type"`
	Path   string    `json:"path"` // of a release: its directory, with "/" at its end
	Cause  string    `json:"cause"`
	At     time.Time `json:"at"` // on the master's clock

	// These describe the file as a listing does. A delete has only the version of its delete marker, if there is one.
	Version   uint64  `json:"version,omitempty"`
	SizeBytes *uint64 `json:"size_bytes,omitempty"`
	ETag      string  `json:"etag,omitempty"`
	Tier      int     `json:"tier,omitempty"`

	// Of a release: the ref that has changed, and what it means now. Without a release, the ref has been removed.
	Ref       string `json:"ref,omitempty"`
	RefType   string `json:"ref_type,omitempty"` // name, main, tag or branch
	Release   string `json:"release,omitempty"`
	ReleaseID string `json:"release_id,omitempty"`
}

// Changes is a page of a feed, in the order in which the changes were made.
type Changes struct {
	Changes []Change `json:"changes"`
	Cursor  string   `json:"cursor"` // the next request passes it as `after`, even if the page is empty
	More    bool     `json:"more"`   // the feed has further changes, so the consumer has not caught up yet
}
