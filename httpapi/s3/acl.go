package s3

import (
	"cmp"
	"context"
	"encoding/xml"
	"fmt"
	"net/http"
	"slices"

	"github.com/aws/aws-sdk-go-v2/service/s3"
	"github.com/aws/aws-sdk-go-v2/service/s3/types"
	"github.com/versity/versitygw/auth"
	"github.com/versity/versitygw/s3err"

	"tiercel/cluster/model"
)

// ownerACL is the ACL of every bucket and object: the tenant owns it and has full control.
const ownerACL = xml.Header + `<AccessControlPolicy xmlns="http://s3.amazonaws.com/doc/2006-03-01/">` +
	`<Owner><ID>%[1]s</ID><DisplayName>%[1]s</DisplayName></Owner><AccessControlList><Grant>` +
	`<Grantee xmlns:xsi="http://www.w3.org/2001/XMLSchema-instance" xsi:type="CanonicalUser">` +
	`<ID>%[1]s</ID><DisplayName>%[1]s</DisplayName></Grantee>` +
	`<Permission>FULL_CONTROL</Permission></Grant></AccessControlList></AccessControlPolicy>`

var (
	privateACLs  = []string{"", "private", "bucket-owner-full-control", "bucket-owner-read"}
	grantHeaders = []string{
		"X-Amz-Grant-Read", "X-Amz-Grant-Write", "X-Amz-Grant-Read-Acp", "X-Amz-Grant-Write-Acp",
		"X-Amz-Grant-Full-Control",
	}
	errOtherACL = s3err.APIError{
		Code: "AccessControlListNotSupported", HTTPStatusCode: http.StatusBadRequest,
		Description: "the only ACL here is private; give access with a bucket policy",
	}
)

// checkACL refuses a write that asks for another ACL than ownerACL.
func (c *caller) checkACL(r *request) error {
	if r.reads() {
		return nil
	}
	canned := cmp.Or(r.form()["acl"], r.header("X-Amz-Acl"), r.query("x-amz-acl"), r.query("X-Amz-Acl"))
	grants := slices.ContainsFunc(grantHeaders, func(name string) bool { return r.header(name) != "" })
	if grants || !slices.Contains(privateACLs, canned) {
		return errOtherACL
	}
	if r.subresource != "acl" || canned != "" {
		return nil
	}
	var acl struct {
		Grants []struct {
			ID         string `xml:"Grantee>ID"`
			Permission string
		} `xml:"AccessControlList>Grant"`
	}
	if xml.Unmarshal(r.http.Request.Body(), &acl) != nil {
		return s3err.GetAPIError(s3err.ErrMalformedACL)
	}
	if len(acl.Grants) != 1 || acl.Grants[0].ID != c.tenant || acl.Grants[0].Permission != "FULL_CONTROL" {
		return errOtherACL
	}
	return nil
}

// GetBucketAcl returns the owner of a bucket. The library calls it before each operation on a bucket or its objects
// except CreateBucket, so the operations that the library answers by itself are authorized here.
func (f *files) GetBucketAcl(ctx context.Context, in *s3.GetBucketAclInput) ([]byte, error) {
	r := requestOf(ctx)
	if r.http.IsOptions() {
		return []byte("{}"), nil // a preflight has no signature
	}
	c, err := f.bucket(ctx, *in.Bucket)
	if err != nil {
		return nil, f.failure(err)
	}
	if owner := r.header("X-Amz-Expected-Bucket-Owner"); owner != "" && owner != c.tenant {
		return nil, s3err.GetAPIError(s3err.ErrAccessDenied)
	}
	switch r.action {
	case auth.GetBucketAclAction:
		r.answer = fmt.Appendf(nil, ownerACL, c.tenant)
	case auth.PutBucketAclAction: // the library would refuse even the ACL that the bucket has
		if _, err := f.caller(ctx, model.RoleReadWrite); err != nil {
			return nil, f.failure(err)
		}
		r.answer = []byte{}
	case auth.GetLifecycleConfigurationAction, auth.PutLifecycleConfigurationAction:
		if err := c.serveLifecycle(r); err != nil {
			return nil, f.failure(err)
		}
	}
	return []byte(`{"Owner":"` + c.tenant + `"}`), nil
}

// GetObjectAcl answers with ownerACL. The library would write XML that clients cannot read.
func (f *files) GetObjectAcl(ctx context.Context, in *s3.GetObjectAclInput) (*s3.GetObjectAclOutput, error) {
	c, _, _, err := f.object(ctx, *in.Bucket, *in.Key, "", model.RoleReadOnly)
	if err != nil {
		return nil, f.failure(err)
	}
	requestOf(ctx).answer = fmt.Appendf(nil, ownerACL, c.tenant)
	return &s3.GetObjectAclOutput{}, nil
}

// PutObjectAcl succeeds if the object exists. checkACL has refused any ACL but the one that it has.
func (f *files) PutObjectAcl(ctx context.Context, in *s3.PutObjectAclInput) error {
	_, _, _, err := f.object(ctx, *in.Bucket, *in.Key, "", model.RoleReadWrite)
	return f.failure(err)
}

// GetBucketOwnershipControls says that ACLs give no access.
func (*files) GetBucketOwnershipControls(context.Context, string) (types.ObjectOwnership, error) {
	return types.ObjectOwnershipBucketOwnerEnforced, nil
}
