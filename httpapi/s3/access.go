package s3

import (
	"cmp"
	"context"
	"fmt"
	"net/http"
	"strconv"
	"strings"
	"time"

	"github.com/aws/aws-sdk-go-v2/service/s3/types"
	"github.com/versity/versitygw/auth"
	"github.com/versity/versitygw/backend"
	"github.com/versity/versitygw/s3api/utils"
	"github.com/versity/versitygw/s3err"

	"tiercel/cluster/model"
)

// caller is the sender of a request, with its tenant.
type caller struct {
	*files
	who    *model.Principal
	tenant string
}

// anonymous is the principal of requests that have no signature. It has no role.
var anonymous = &model.Principal{}

// accessKey returns the key that a request is signed with, or "". The library has checked the signature.
func accessKey(ctx context.Context) string {
	account, _ := ctx.Value(string(utils.ContextKeyAccount)).(auth.Account)
	return account.Access
}

// caller finds out who sent a request, and refuses it unless the caller's role or the bucket's policy allows it.
func (f *files) caller(ctx context.Context, needs model.Role) (*caller, error) {
	r := requestOf(ctx)
	if r.caller == nil {
		c, err := f.identify(accessKey(ctx), r.query(tenantParameter))
		if err == nil {
			err = r.takeQueryAttributes()
		}
		if err == nil {
			r.granted, err = c.authorize(r)
		}
		if err == nil {
			err = c.checkACL(r)
		}
		if err != nil {
			return nil, err
		}
		r.caller = c
	}
	if r.granted {
		return r.caller, nil
	}
	return r.caller, r.caller.checkRole(needs)
}

// identify returns the owner of an access key. A key reaches its own tenant only. Without a key the request is about
// the tenant that it names, or the default one.
func (f *files) identify(access, named string) (*caller, error) {
	if access == "" {
		tenant := cmp.Or(named, model.DefaultTenant)
		return &caller{f, anonymous, tenant}, model.CheckTenant(tenant)
	}
	_, who, err := f.Keys.Key(access, time.Now())
	if err != nil {
		return nil, s3err.GetInvalidAccessKeyIdErr(access)
	}
	tenant, err := who.TenantFor("")
	if named != "" && named != tenant {
		return nil, denied("the key %q belongs to another tenant", who.Name)
	}
	return &caller{f, who, tenant}, err
}

func denied(format string, args ...any) error {
	return model.Errorf(model.CodePermissionDenied, "authorize", format, args...)
}

func (c *caller) checkRole(needs model.Role) error {
	switch {
	case c.who == anonymous:
		return s3err.GetAPIError(s3err.ErrAccessDenied)
	case !c.who.Role.Includes(needs):
		return denied("this needs the role %s; the key %q has %s", needs, c.who.Name, c.who.Role)
	}
	return nil
}

// target is a bucket, an object, or a version of an object.
type target struct{ bucket, key, version string }

// authorize refuses a request that a policy denies, and reports whether the policy of its bucket allows it.
func (c *caller) authorize(r *request) (granted bool, err error) {
	aboutPolicy := r.subresource == "policy" || r.subresource == "policyStatus"
	switch {
	case r.action == "":
		return false, nil
	case aboutPolicy && (c.who == anonymous || c.who.Role == model.RoleAdmin): // no policy locks an admin out
		return false, nil
	case r.subresource == "delete": // mayDelete decides on each key
		p, err := c.policyOf(r.http, r.bucket)
		return p != nil && c.who != anonymous, err
	}
	t, tags := target{r.bucket, r.key, r.query("versionId")}, r.header("X-Amz-Tagging")
	if r.isForm() {
		t.key, tags = r.form()["key"], r.form()["tagging"]
	}
	granted, err = c.applyPolicy(r, r.action, t)
	// Some requests include a second action, which must not be denied either.
	if err == nil && r.action == auth.PutObjectAction && tags != "" {
		_, err = c.applyPolicy(r, auth.PutObjectTaggingAction, t)
	}
	if err == nil && r.action == auth.GetObjectAttributesAction {
		_, err = c.applyPolicy(r, auth.GetObjectAction, t)
	}
	if source := r.header("X-Amz-Copy-Source"); err == nil && r.putsContent() && source != "" {
		err = c.mayCopy(r, source)
	}
	return granted, err
}

// mayCopy refuses a copy whose source the caller may not read.
func (c *caller) mayCopy(r *request, source string) error {
	if err := utils.ValidateCopySource(strings.TrimPrefix(source, "/")); err != nil {
		if c.who != anonymous && codeOf(c.need(r.http, r.bucket)) == "NoSuchBucket" {
			return s3err.GetBucketErr(s3err.ErrNoSuchBucket, r.bucket)
		}
		return err
	}
	bucket, key, version, err := backend.ParseCopySource(source)
	if err != nil {
		return err
	}
	if !utils.IsValidBucketName(bucket) {
		return s3err.GetInvalidArgumentErr(s3err.InvalidArgCopySourceBucket, source)
	}
	return c.may(r, auth.GetObjectAction, target{bucket, key, version}, model.RoleReadOnly)
}

// mayDelete returns the error of S3 for a key of DeleteObjects that the caller may not delete.
func (c *caller) mayDelete(ctx context.Context, object types.ObjectIdentifier) error {
	r := requestOf(ctx)
	t := target{r.bucket, backend.GetStringFromPtr(object.Key), backend.GetStringFromPtr(object.VersionId)}
	err := c.failure(c.may(r, auth.DeleteObjectAction, t, model.RoleReadWrite))
	c.audit(r.http, "/"+t.bucket+"/"+t.key, err)
	return err
}

// may refuses an action that the policy denies, or that neither the policy nor the caller's role allows.
func (c *caller) may(r *request, action auth.Action, t target, needs model.Role) error {
	if granted, err := c.applyPolicy(r, action, t); granted || err != nil {
		return err
	}
	return c.checkRole(needs)
}

// policyOf returns the policy of a bucket; nil if there is no policy or no bucket.
func (c *caller) policyOf(ctx context.Context, bucket string) (*policy, error) {
	record, err := c.record(ctx, bucket)
	switch {
	case codeOf(err) == "NoSuchBucket":
		return nil, nil
	case err != nil:
		return nil, err
	}
	return record.policy, nil
}

// applyPolicy refuses an action that the policy of its bucket denies, and reports whether the policy allows it.
func (c *caller) applyPolicy(r *request, action auth.Action, t target) (granted bool, err error) {
	p, err := c.policyOf(r.http, t.bucket)
	if p == nil {
		return false, err
	}
	if len(t.key) > model.MaxS3KeyBytes { // bounds the cost of matching
		return false, s3err.GetAPIError(s3err.ErrKeyTooLong)
	}
	if t.version != "" {
		// Every object has a version, so naming it must not get around a Deny of the plain action.
		if _, err := c.applyPolicy(r, action, target{t.bucket, t.key, ""}); err != nil {
			return false, err
		}
		action = cmp.Or(versionActions[action], action)
	}
	resource := auth.ResourceArnPrefix + t.bucket
	if t.key != "" || action == auth.DeleteObjectAction {
		resource += "/" + t.key
	}
	switch result := p.decide(&attempt{accessKey(r.http), string(action), resource, r.facts()}); {
	case result != deny:
		return result == allow, nil
	case c.who == anonymous: // must not learn that the bucket exists
		return false, s3err.GetAPIError(s3err.ErrAccessDenied)
	}
	return false, denied("the policy of the bucket denies %s on %s", action, resource)
}

// facts returns the values that the conditions of a policy compare.
func (r *request) facts() map[string]string {
	facts := map[string]string{factAddress: r.http.RemoteIP().String(), factTLS: strconv.FormatBool(r.http.IsTLS())}
	if referer := r.header("Referer"); referer != "" {
		facts[factReferer] = referer
	}
	if agent := r.header("User-Agent"); agent != "" {
		facts[factAgent] = agent
	}
	if r.action == auth.ListBucketAction || r.action == auth.ListBucketVersionsAction {
		facts[factPrefix], facts[factDelimiter] = r.query("prefix"), r.query("delimiter")
	}
	return facts
}

// openPolicy makes the library pass an unsigned request that caller has authorized.
const openPolicy = `{"Statement":[{"Effect":"Allow","Principal":"*","Action":"s3:*","Resource":"arn:aws:s3:::*"}]}`

// GetBucketPolicy returns the policy of a bucket. The library also calls it before each unsigned request.
func (f *files) GetBucketPolicy(ctx context.Context, bucket string) ([]byte, error) {
	c, err := f.caller(ctx, model.RoleReadOnly)
	if err != nil {
		return nil, f.failure(err)
	}
	r := requestOf(ctx)
	if c.who == anonymous {
		if r.http.Request.Header.ContentLength() == -1 && r.header("X-Amz-Decoded-Content-Length") == "" {
			// the library checks this for signed requests only
			return nil, s3err.GetAPIError(s3err.ErrMissingContentLength)
		}
		return []byte(openPolicy), nil
	}
	text, err := f.bucketSetting(ctx, bucket, metaPolicy, s3err.ErrNoSuchBucketPolicy)
	if err == nil && r.action == auth.GetBucketPolicyStatusAction { // the library takes a Deny for everybody as public
		p, err := parsePolicy([]byte(text), bucket)
		if err != nil {
			return nil, f.failure(err)
		}
		r.answer = fmt.Appendf(nil, "<PolicyStatus><IsPublic>%t</IsPublic></PolicyStatus>", p.public())
	}
	return []byte(text), err
}

// PutBucketPolicy replaces the policy of a bucket.
func (f *files) PutBucketPolicy(ctx context.Context, bucket string, text []byte) error {
	c, err := f.caller(ctx, model.RoleReadWrite)
	if err != nil {
		return f.failure(err)
	}
	if err := c.checkPolicy(text, bucket); err != nil {
		why := "this policy cannot be enforced: " + err.Error()
		return s3err.APIError{Code: "MalformedPolicy", Description: why, HTTPStatusCode: http.StatusBadRequest}
	}
	return f.setBucketSetting(ctx, bucket, metaPolicy, string(text))
}

func (c *caller) checkPolicy(text []byte, bucket string) error {
	p, err := parsePolicy(text, bucket)
	if err != nil {
		return err
	}
	for _, s := range p.Statement {
		for _, access := range s.Principal.AWS {
			if _, err := c.identify(access, c.tenant); access != "*" && (access == "" || err != nil) {
				return fmt.Errorf(`the principal %q is neither "*" nor an access key of this tenant`, access)
			}
		}
	}
	return nil
}

// DeleteBucketPolicy removes the policy of a bucket.
func (f *files) DeleteBucketPolicy(ctx context.Context, bucket string) error {
	return f.setBucketSetting(ctx, bucket, metaPolicy, "")
}
