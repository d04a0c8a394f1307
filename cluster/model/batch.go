package model

import "io"

// BatchRequest is many files to be stored with one group commit per replica, as a
// gateway's edge takes them.
type BatchRequest struct {
	Tenant string
	Size   int64 // of the whole request, -1 if it is not known before its end
	// Next returns the next item, or io.EOF after the last. Any other error ends the batch, but earlier items are still
	// stored. An item is valid until the next call.
	Next func() (*BatchItem, error)
}

// BatchItem is one file of a batch, or what is wrong with it.
type BatchItem struct {
	Path string // from JoinPath; may be incomplete if Err is set
	Tier Tier   // TierUnset: the path decides
	Size int64  // of Body, exactly
	// Body is read to Size or not at all. A read error, including an early io.EOF, ends the whole batch.
	Body io.Reader
	Err  error // why it cannot be stored; nil: it can

	// As in PutRequest.
	ContentType, IdempotencyKey string
	Meta                        map[string]string
	SHA256                      []byte // verified; nil: unknown
}

// BatchKeyMark begins the idempotency key of a batch's item. The key of a PUT cannot contain a space.
const BatchKeyMark = " "
