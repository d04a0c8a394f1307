package model

import (
	"math"
	"strings"
)

// NullVersion is the version id that asks for the version of a path that was written without versioning.
const NullVersion = math.MaxUint64

// MaxKeepSeconds limits how long a versioning rule keeps old versions, unless it keeps them for ever: 100 years.
const MaxKeepSeconds = 100 * 365 * 24 * 3600

// MaxRollbackSteps limits the files that one command rolls back.
const MaxRollbackSteps = 1000

// DetailDeleteMarker is set in a not_found error if the lookup met a delete marker. Its value is the marker's version
// id, or "null".
const DetailDeleteMarker = "delete_marker"

// Directories of each tenant that hold multipart uploads. Their files have no old versions, and expire.
const (
	// RecordsDir holds these and other records that are no files of users.
	RecordsDir = "/.s3/"
	// UploadsDir holds one record per in-progress upload: an empty file named after the upload's id.
	UploadsDir = RecordsDir + "uploads/"
	// PartsDir has a directory with the parts of each upload, named by the upload's id.
	PartsDir = RecordsDir + "parts/"
)

// ReasonNoBucket is the reason of a not_found for a bucket.
const ReasonNoBucket = "no_bucket"

// LostFoundDir has the content that a recovery has found, and the versions that lost a conflict of a link.
const LostFoundDir = "/lost+found/"

// InRecordsDir reports whether a path or a prefix is inside RecordsDir.
func InRecordsDir(path string) bool { return strings.HasPrefix(path, RecordsDir) }

// The hidden metadata in which the record of an upload names the file to be: its path, or its S3 bucket and key.
const (
	MetaTarget = MetaHidden + "target"
	MetaBucket = MetaHidden + "bucket"
	MetaKey    = MetaHidden + "key"
)

// MetaTags is the hidden metadata that holds the S3 tags of a file or a bucket.
const MetaTags = MetaHidden + "tags"

// Limits of lifecycle rules.
const (
	MaxLifecycleRules  = 1000 // of one tenant
	MaxRuleSourceBytes = 4 << 10
)
