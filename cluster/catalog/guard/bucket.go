package guard

import (
	"strings"

	"tiercel/cluster/model"
	"tiercel/messages"
)

// OwnerEnforced is the object ownership of a bucket that has no ACLs.
const OwnerEnforced = "BucketOwnerEnforced"

// BucketOf returns the name of the bucket that has a path, or "" for a file in the root directory. A staged file
// belongs to the bucket of its destination.
func BucketOf(path string) string {
	if name, _, found := strings.Cut(strings.TrimPrefix(model.Destination(path), "/"), "/"); found {
		return name
	}
	return ""
}

// ForbidsPublicACLs reports whether a bucket, which may be nil, accepts no new public ACL.
//
// The S3 interface stores the public access block in one canonical form. Searching that keeps the catalog independent
// of an XML parser, whose behavior could differ between the builds of two voters.
func ForbidsPublicACLs(bucket *messages.BucketRow) bool {
	return bucket.GetOwnership() == OwnerEnforced ||
		strings.Contains(bucket.GetPublicAccessBlock(), "<BlockPublicAcls>true</BlockPublicAcls>")
}
