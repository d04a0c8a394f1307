package access

import (
	"slices"

	"tiercel/cluster/model"
)

// Operation is something that an interface other than S3 does with files.
type Operation struct {
	Actions model.Actions // all must be granted
	Like    Equivalent
}

// Equivalent is what S3 would need for the same effect. A bucket policy that denies any of it denies the operation.
// To read all objects of a tree, S3 would also need to list it.
type Equivalent struct {
	Bucket  string   // an action on the bucket, or ""
	Objects []string // actions on the objects
	Copies  bool     // content and tags come from other files
}

const (
	s3Get            = "s3:GetObject"
	s3GetVersion     = "s3:GetObjectVersion"
	s3GetTags        = "s3:GetObjectTagging"
	s3GetVersionTags = "s3:GetObjectVersionTagging"
	s3ListBucket     = "s3:ListBucket"
	s3Put            = "s3:PutObject"
	s3PutTags        = "s3:PutObjectTagging"
	s3DeleteTags     = "s3:DeleteObjectTagging"
	s3Delete         = "s3:DeleteObject"
	s3DeleteVersion  = "s3:DeleteObjectVersion"
)

func onObjects(actions model.Actions, names ...string) *Operation {
	return &Operation{actions, Equivalent{Objects: names}}
}

func copying(actions model.Actions, names ...string) *Operation {
	return &Operation{actions, Equivalent{Objects: names, Copies: true}}
}

func onBucket(actions model.Actions, name string) *Operation {
	return &Operation{actions, Equivalent{Bucket: name}}
}

// The operations. They are never modified. Some are recognized by their address, so callers must not copy them: Read
// and Describe, for example, differ in nothing else.
var (
	Inspect      = onObjects(model.ActionRead) // see that a directory, a rule or a release exists
	Read         = onObjects(model.ActionRead, s3Get)
	Describe     = onObjects(model.ActionRead, s3Get) // attributes and hashes, but no content
	ReadVersion  = onObjects(model.ActionRead, s3Get, s3GetVersion)
	List         = onBucket(model.ActionRead, s3ListBucket)
	Listen       = onBucket(model.ActionRead, "s3:ListenBucketNotification") // with List: read the changes of a feed
	ListVersions = onBucket(model.ActionRead, "s3:ListBucketVersions")
	ListUploads  = onBucket(model.ActionRead, "s3:ListBucketMultipartUploads")
	ListParts    = onObjects(model.ActionRead, "s3:ListMultipartUploadParts")

	// An image has the names and the content of all files of a directory.
	Pull          = &Operation{model.ActionRead, Equivalent{Bucket: s3ListBucket, Objects: []string{s3Get}}}
	DescribeImage = &Operation{Pull.Actions, Pull.Like} // its digests, but no content

	Write       = onObjects(model.ActionWrite, s3Put)
	WritePublic = copying(model.ActionRead|model.ActionWrite, s3Get, s3Put, "s3:PutObjectAcl")
	SetTags     = copying(model.ActionWrite, s3PutTags)
	RemoveTags  = copying(model.ActionWrite, s3PutTags, s3DeleteTags)
	Stage       = onObjects(model.ActionWrite) // open or discard an area; each staged file is a Write
	AbortUpload = onObjects(model.ActionWrite, "s3:AbortMultipartUpload")
	CopyFrom    = onObjects(model.ActionRead, s3Get, s3GetTags) // the tags may be readable at the target
	CopyVersion = onObjects(model.ActionRead, s3Get, s3GetTags, s3GetVersion, s3GetVersionTags)
	CopyTo      = copying(model.ActionWrite, s3Put, s3PutTags) // a policy of the target may give access by tags
	Retier      = copying(model.ActionRead|model.ActionWrite, s3Get, s3Put)
	Restore     = copying(model.ActionRead|model.ActionWrite, s3Get, s3GetVersion, s3GetVersionTags, s3Put, s3PutTags)

	Delete   = onObjects(model.ActionDelete, s3Delete)
	Destroy  = onObjects(model.ActionDelete, s3Delete, s3DeleteVersion) // versions or releases, now or by a rule
	MoveFrom = onObjects(model.ActionRead|model.ActionDelete, s3Get, s3GetTags, s3Delete)

	Publish  = copying(model.ActionPublish, s3Put)           // the directory stays as it is
	Activate = copying(model.ActionPublish, s3Put, s3Delete) // the directory becomes equal to a release
	// PublishFrom is Activate for files that come from another directory, and bring their tags.
	PublishFrom = copying(model.ActionPublish, s3Put, s3Delete, s3PutTags)

	CreateBucket  = onBucket(model.ActionWrite, "s3:CreateBucket")
	SetLifecycle  = onBucket(model.ActionConfigure, "s3:PutLifecycleConfiguration")
	SetVersioning = onBucket(model.ActionConfigure, "s3:PutBucketVersioning")
	SetEncoding   = onBucket(model.ActionConfigure, "s3:PutEncryptionConfiguration")
	SetFeed       = onBucket(model.ActionConfigure, "s3:PutBucketNotification")
	SetLockRule   = onBucket(model.ActionConfigure, "s3:PutBucketObjectLockConfiguration")
	SetRetention  = onObjects(model.ActionConfigure, "s3:PutObjectRetention")
	SetLegalHold  = onObjects(model.ActionConfigure, "s3:PutObjectLegalHold")
	SetAudience   = onObjects(model.FileActions | model.ActionAdmin) // make a repository public or private
	Bypass        = onObjects(model.ActionAdmin, "s3:BypassGovernanceRetention")
)

// UsesContent reports whether op includes the right to the content of files, and not only to names or attributes.
func (op *Operation) UsesContent() bool {
	return op != Describe && op != DescribeImage && slices.Contains(op.Like.Objects, s3Get)
}

// Typical returns the usual use of each of some actions, as one operation.
func Typical(actions model.Actions) *Operation {
	all := &Operation{Actions: actions}
	for _, op := range []*Operation{Read, Write, Delete, Activate} {
		if op.Actions&actions != 0 {
			all.Like.Objects = append(all.Like.Objects, op.Like.Objects...)
			all.Like.Copies = all.Like.Copies || op.Like.Copies
		}
	}
	return all
}
