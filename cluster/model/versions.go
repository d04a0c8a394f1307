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

// RecordsDir is reserved for the cluster's own addresses, such as ReleasesDir. Users cannot store files in it.
const RecordsDir = "/.s3/"

// Reasons of rejections that concern buckets and multipart uploads.
const (
	ReasonNoBucket     = "no_bucket"
	ReasonNoMultipart  = "no_multipart"
	ReasonNotAssembled = "not_assembled"
)

// MaxRemovedParts limits the parts that one command removes, or joins into a larger part.
const MaxRemovedParts = 500

// Part names a part of a multipart upload, as messages.MultipartRef does.
type Part struct {
	Bucket, Upload, Name string
	UploadID             uint64
}

// LostFoundDir has the content that a recovery has found, and the versions that lost a conflict of a link.
const LostFoundDir = "/lost+found/"

// InRecordsDir reports whether a path or a prefix is inside RecordsDir.
func InRecordsDir(path string) bool { return strings.HasPrefix(path, RecordsDir) }

// MetaTags is the hidden metadata that holds the S3 tags of a file or a bucket.
const MetaTags = MetaHidden + "tags"

// Limits of lifecycle rules.
const (
	MaxLifecycleRules  = 1000 // of one tenant
	MaxRuleSourceBytes = 4 << 10
	MaxKeptVersions    = 100 // of keep_newest_versions, as in S3; a write reads that many rows
)
