package s3event

import (
	"fmt"
	"strings"

	"tiercel/cluster/access"
	"tiercel/cluster/model"
	"tiercel/messages"
)

// The names of the events that occur.
const (
	put          = "s3:ObjectCreated:Put"
	copied       = "s3:ObjectCreated:Copy"
	completed    = "s3:ObjectCreated:CompleteMultipartUpload"
	tagged       = "s3:ObjectCreated:PutTagging"
	locked       = "s3:ObjectCreated:PutRetention"
	deleted      = "s3:ObjectRemoved:Delete"
	marked       = "s3:ObjectRemoved:DeleteMarkerCreated"
	aclChanged   = "s3:ObjectAcl:Put"
	transitioned = "s3:ObjectTransition:Complete"
)

// Event is a change of an object.
type Event struct {
	Name        string // such as "s3:ObjectCreated:Put"
	Bucket, Key string // not encoded

	change *messages.Change
}

// Of returns the event of a change. ok is false if S3 does not see the change: it concerns the ref of a release, or a
// file outside of any bucket.
func Of(c *messages.Change) (e Event, ok bool) {
	bucket, _, inside := strings.Cut(strings.TrimPrefix(c.Row.Path, "/"), "/")
	name := nameOf(c.Row)
	if name == "" || !inside || !model.IsBucketName(bucket) {
		return e, false
	}
	// The directory marker of the bucket itself has the empty key, which no object can have.
	key := access.KeyOf(bucket, c.Row.Path)
	return Event{Name: name, Bucket: bucket, Key: key, change: c}, key != ""
}

// nameOf returns the name of a change's event, or "". Whatever gives a key other content is an ObjectCreated, and
// whatever removes it an ObjectRemoved, so a consumer of those two stays equal to the listing.
func nameOf(row *messages.ChangeRow) string {
	switch row.Type {
	case messages.ChangeRow_PUT:
		switch row.Cause {
		case messages.ChangeRow_MULTIPART:
			return completed
		// An S3 client moves an object, or restores a version, by copying it.
		case messages.ChangeRow_COPY, messages.ChangeRow_MOVE, messages.ChangeRow_ROLLBACK, messages.ChangeRow_TIER:
			return copied
		default:
			return put
		}
	case messages.ChangeRow_DELETE:
		if row.File.GetDeleteMarker() {
			return marked
		}
		return deleted
	case messages.ChangeRow_ATTRIBUTES:
		switch row.Cause {
		case messages.ChangeRow_METADATA:
			return tagged
		case messages.ChangeRow_LOCK:
			return locked
		case messages.ChangeRow_ACL:
			return aclChanged
		case messages.ChangeRow_TIER:
			return transitioned
		default: // an S3 client changes other attributes by copying the object onto itself
			return copied
		}
	default:
		return ""
	}
}

// ETag returns the ETag of a file in S3, without quotes. A file that was not stored through S3 has no MD5; the "-"
// tells clients not to compare it with one. That ETag is made of the version and the CRC, in the form of a multipart
// ETag: 32 hex digits and a count of parts.
func ETag(row *messages.FileRow) string {
	if etag := row.Digests.ETag(); etag != "" {
		return etag
	}
	return fmt.Sprintf("%024x%08x-1", row.VersionID(), row.VisibleCRC())
}
