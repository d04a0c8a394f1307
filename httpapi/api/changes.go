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

// Webhook is a receiver of changes.
type Webhook struct {
	Name      string    `json:"name"`
	URL       string    `json:"url"`              // without user, password and query
	CAPEM     string    `json:"ca_pem,omitempty"` // absent: the system's roots
	CreatedAt time.Time `json:"created_at"`
	// Secret is only in the response to the request that has generated it.
	Secret        string                `json:"secret,omitempty"`
	Subscriptions []WebhookSubscription `json:"subscriptions"`
}

// WebhookSubscription sends the changes of one directory to a webhook.
type WebhookSubscription struct {
	Prefix string `json:"prefix"`
	Bucket string `json:"bucket,omitempty"` // whose notification configuration has created it
	Cursor string `json:"cursor"`           // the receiver has accepted all changes up to here
	// LagChanges counts the changes of the feed after the cursor, also those of other prefixes.
	LagChanges   uint64    `json:"lag_changes"`
	LagSeconds   float64   `json:"lag_seconds"`            // the age of the oldest one
	Error        string    `json:"error,omitempty"`        // of the last attempt
	FailingSince time.Time `json:"failing_since,omitzero"` // absent without an error
	GapAt        time.Time `json:"gap_at,omitzero"`        // when the receiver was last told of missing changes
}

// Webhooks are the webhooks of one tenant, ordered by name.
type Webhooks struct {
	Tenant   string    `json:"tenant"`
	Webhooks []Webhook `json:"webhooks"`
}

// WebhookRequest creates or changes a webhook. An absent field stays as it is.
type WebhookRequest struct {
	Name   string  `json:"name"`
	URL    string  `json:"url,omitempty"`    // required for a new webhook
	Prefix *string `json:"prefix,omitempty"` // of its direct subscription; empty: it has none
	CAPEM  *string `json:"ca_pem,omitempty"` // empty: the system's roots
	// Secret is "whsec_" and 24 to 64 bytes in base64. A new webhook without one gets a random one.
	Secret       string `json:"secret,omitempty"`
	RotateSecret bool   `json:"rotate_secret,omitempty"` // replaces the secret by a random one
}

// The types of a WebhookEvent.
const (
	WebhookChanges       = "tiercel.changes"
	WebhookCursorExpired = "tiercel.cursor_expired" // changes are missing, and the receiver must list the files again
)

// WebhookEvent is the body of a request to a receiver, except for S3's events.
type WebhookEvent struct {
	Type      string      `json:"type"`
	Timestamp time.Time   `json:"timestamp"` // of the last change, or of the expiry
	Data      WebhookData `json:"data"`
	// Records is an empty list in an event for the subscription of a bucket, and otherwise absent.
	Records []struct{} `json:"Records,omitzero"`
}

// WebhookData is the content of a WebhookEvent.
type WebhookData struct {
	Tenant  string   `json:"tenant"`
	Webhook string   `json:"webhook"`
	Prefix  string   `json:"prefix"`
	Changes []Change `json:"changes,omitempty"` // in order
	Cursor  string   `json:"cursor"`            // the next event continues here
}
