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
func ForbidsPublicACLs(bucket *messages.BucketRow) bool {
	return bucket.GetOwnership() == OwnerEnforced || bucket.Blocks("BlockPublicAcls")
}

// IgnoresPublicACLs reports whether the existing public ACLs of a bucket, which may be nil, give no access.
func IgnoresPublicACLs(bucket *messages.BucketRow) bool {
	return bucket.GetOwnership() == OwnerEnforced || bucket.Blocks("IgnorePublicAcls")
}
