package s3

import (
	"fmt"
	"net/http"
	"slices"
	"strconv"
	"strings"

	"tiercel/cluster/access"
	"tiercel/cluster/catalog/guard"
	"tiercel/httpapi/s3/s3err"
	"tiercel/messages"
)

// The tenant owns every bucket and object and has full control. The only other grant is READ for everybody.
const (
	fieldACL   = "x-amz-acl"
	publicRead = "public-read"
	allUsers   = "http://acs.amazonaws.com/groups/global/AllUsers"
)

var errOtherACL = s3err.New(http.StatusBadRequest, "AccessControlListNotSupported", "The bucket does not allow ACLs.")

// honorsACLs reports whether public-read has an effect in a bucket.
func (b *record) honorsACLs() bool {
	return b != nil && b.row.GetOwnership() != ownerEnforced && !b.block.IgnorePublicAcls
}

// aclsOf returns the ACLs of an object and its bucket. The object is looked up only if the decision needs it. If the
// store fails, it sets failure, so that the client gets an error that it can retry, and not AccessDenied.
func (r *request) aclsOf(o *object, b *record, failure *error) *access.ACLs {
	return &access.ACLs{Bucket: b.row.GetPublicRead(), Object: func() (public, missing bool) {
		row, err := r.stat(o)
		if err != nil && s3err.From(err).Status >= http.StatusInternalServerError {
			*failure = err
		}
		return err == nil && row.Public, isNotFound(err)
	}}
}

// requestedACL reports whether the headers ask for public-read. It rejects every other grant, and one that the bucket's
// settings forbid. b is nil for a new bucket.
func (r *request) requestedACL(b *record) (public bool, err error) {
	for _, f := range r.amz {
		if strings.HasPrefix(f.Name, "x-amz-grant-") {
			return false, errOtherACL
		}
	}
	switch canned := r.field(fieldACL); canned {
	// These are all the same here, because the tenant owns both the object and the bucket.
	case "", "private", "bucket-owner-full-control", "bucket-owner-read":
		return false, nil
	case publicRead:
		return true, b.allowsPublicACL()
	case "public-read-write", "authenticated-read":
		// These are never supported. If the bucket's settings forbid public ACLs, that is the error to report.
		if err := b.allowsPublicACL(); err != nil {
			return false, err
		}
		return false, errOtherACL
	case "aws-exec-read", "log-delivery-write":
		return false, errOtherACL
	default:
		return false, s3err.InvalidArgument(fieldACL, canned, "there is no such canned ACL; use private or public-read")
	}
}

// allowsPublicACL returns why a bucket's settings forbid a new public ACL, or nil. For an object this only rejects the
// request early: the catalog decides, with settings that no cache has delayed.
func (b *record) allowsPublicACL() error {
	switch {
	case b == nil:
	case b.row.GetOwnership() == ownerEnforced:
		return errOtherACL
	case guard.ForbidsPublicACLs(b.row):
		return s3err.Denied("the public access block of this bucket has BlockPublicAcls")
	}
	return nil
}

func (r *request) addACL(a *attributes) (err error) {
	a.public, err = r.requestedACL(r.record)
	return err
}

// addBucketACL adds the ACL and the ownership that CreateBucket asks for to the settings of the bucket.
func (r *request) addBucketACL(row *bucketRow) error {
	const field = "x-amz-object-ownership"
	ownership := r.field(field)
	public, err := r.requestedACL(nil)
	switch {
	case ownership != "" && !slices.Contains(ownerships, ownership):
		return s3err.InvalidArgument(field, ownership, "Invalid %s header: %s", field, ownership)
	// BucketOwnerEnforced disables ACLs. That is the error to report, also for an ACL that is never supported here.
	case ownership == ownerEnforced && (public || err == error(errOtherACL)):
		return errACLWithOwnership
	case public && err == nil: // the directory may have files already
		err = r.mayMakePublic()
	}
	row.PublicRead = public
	row.Ownership = ownership
	// Disabling ACLs is a guard if an admin does it: only an admin can enable them again.
	row.OwnershipByAdmin = ownership == ownerEnforced && r.isAdmin()
	return err
}

// aclInRequest is requestedACL for PutBucketAcl and PutObjectAcl, which may have the ACL in their body.
func (r *request) aclInRequest(b *record) (public bool, err error) {
	if public, err = r.requestedACL(b); err != nil {
		return false, err
	}
	switch canned := r.field(fieldACL) != ""; {
	case canned && len(r.document) > 0:
		return false, s3err.New(http.StatusBadRequest, "UnexpectedContent", "This request does not support content.")
	case canned:
		return public, nil
	}
	var in struct {
		Owner  owner
		Grants []struct {
			Grantee    struct{ ID, URI string }
			Permission string
		} `xml:"AccessControlList>Grant"`
	}
	if r.decode("AccessControlPolicy", &in) != nil {
		return false, s3err.New(http.StatusBadRequest, "MalformedACLError", "%s", s3err.MalformedXML.Message)
	}
	// Only two lists can be stored: the tenant's FULL_CONTROL, with or without READ for everybody.
	owned := false
	for _, g := range in.Grants {
		switch {
		case g.Grantee.ID == r.Tenant && g.Permission == "FULL_CONTROL":
			owned = true
		case g.Grantee.URI == allUsers && g.Permission == "READ":
			public = true
			err = b.allowsPublicACL()
		default:
			return false, errOtherACL
		}
	}
	if !owned || (in.Owner.ID != "" && in.Owner.ID != r.Tenant) {
		return false, errOtherACL
	}
	return public, err
}

func (r *request) replyACL(public bool) error {
	const grant = `<Grant><Grantee xmlns:xsi="http://www.w3.org/2001/XMLSchema-instance" xsi:type=%q>%s</Grantee>` +
		`<Permission>%s</Permission></Grant>`
	out := struct {
		Owner             *owner
		AccessControlList struct {
			Grants []byte `xml:",innerxml"`
		}
	}{Owner: r.owner()}
	list := &out.AccessControlList.Grants
	if public {
		*list = fmt.Appendf(*list, grant, "Group", "<URI>"+allUsers+"</URI>", "READ")
	}
	*list = fmt.Appendf(*list, grant, "CanonicalUser",
		"<ID>"+r.Tenant+"</ID><DisplayName>"+r.Tenant+"</DisplayName>", "FULL_CONTROL")
	return r.reply("AccessControlPolicy", out)
}

func (r *request) getBucketACL() error {
	b, err := r.readRecord(r.bucket)
	if err != nil {
		return err
	}
	return r.replyACL(b.honorsACLs() && b.row.GetPublicRead())
}

func (r *request) putBucketACL() error {
	public, err := r.aclInRequest(r.record)
	if public && err == nil {
		err = r.mayMakePublic()
	}
	switch {
	case err != nil:
		return err
	case public:
		// aclInRequest has used the cached settings, so check again against those that the change replaces.
		return r.changeSettings(func(b *bucketRow) { b.PublicRead = true }, (*record).allowsPublicACL)
	}
	return r.changeSettings(func(b *bucketRow) { b.PublicRead = false }, nil)
}

func (r *request) getObjectACL() error {
	row, err := r.existing(r.object)
	if err != nil {
		return err
	}
	return r.replyACL(r.record.honorsACLs() && row.Public)
}

func (r *request) putObjectACL() error {
	public, err := r.aclInRequest(r.record)
	if public && err == nil {
		err = r.mayMakePublic()
	}
	if err != nil {
		return err
	}
	// The caller was authorized to make this row public, so that change applies only to its version. A change to
	// private needs no such restriction.
	switch row, err := r.existing(r.object); {
	case err != nil || public == row.Public:
		return err
	case public:
		r.version = strconv.FormatUint(row.VersionID(), 10) // not an object that has replaced it meanwhile
	}
	return r.amend(&messages.ChangeVersion{Action: messages.ChangeVersion_SET_ACL, Public: public})
}
