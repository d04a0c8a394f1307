package s3

import (
	"cmp"
	"time"

	"tiercel/cluster/access"
	"tiercel/cluster/access/policy"
	"tiercel/cluster/model"
	"tiercel/httpapi/pipeline"
	"tiercel/httpapi/s3/s3err"
)

// authenticate verifies the signature of a request, and sets its caller.
func (r *request) authenticate() (err error) {
	if r.op.body == bodyForm {
		err = r.readForm()
	} else {
		r.signed, err = r.verifier.Verify(&r.wire, time.Now())
	}
	if err == nil {
		r.Caller, err = r.identify(r.signer())
	}
	// The sender of a form or a presigned URL does not have the key. Grant identifies that form or URL, so that it gets
	// a separate share of the node's slots.
	switch {
	case err != nil || r.signed == nil:
	case r.form != nil:
		r.Grant = r.form.Fields["policy"]
	// A signed request without this header is a presigned URL.
	case r.field("authorization") == "":
		r.Grant = r.wire.HostBucket + r.wire.Path
	}
	return err
}

// signer returns the key that has signed the request and its session token. Either may be empty.
func (r *request) signer() (key, token string) {
	if r.signed == nil {
		return "", ""
	}
	return r.signed.AccessKey, r.signed.Token
}

// credential is a key or a session.
type credential struct {
	secret string
	who    *model.Principal
	policy *policy.Policy // of a session, or nil
}

func (s *Server) credential(key, token string, now time.Time) (c credential, err error) {
	if token == "" {
		c.secret, c.who, err = s.Keys.Key(key, now)
		return c, err
	}
	session, who, err := s.Sessions.Resolve(key, token, now)
	if err != nil {
		return c, err
	}
	return credential{session.Secret, who, session.Parsed}, nil
}

// identify returns the owner of an access key, and sets r.session. A key reaches its own tenant only. Without a key the
// request is about the tenant that it names, or the default one.
func (r *request) identify(key, token string) (pipeline.Caller, error) {
	s := r.Server // the caller's Check outlives r
	named := r.param(paramTenant)
	if key == "" {
		tenant := cmp.Or(named, model.DefaultTenant)
		if err := model.CheckTenant(tenant); err != nil {
			return pipeline.Caller{}, err
		}
		return pipeline.Caller{Tenant: tenant}, nil
	}
	c, err := s.credential(key, token, time.Now())
	if err != nil {
		return pipeline.Caller{}, keyError(key, err)
	}
	secret := c.secret
	who := c.who
	r.session = c.policy
	tenant, err := who.TenantFor("")
	if named != "" && named != tenant {
		// Who is set so that the audit record of the refusal names the key's principal.
		return pipeline.Caller{Who: who}, s3err.Denied("the key %q belongs to another tenant", who.Name)
	}
	return pipeline.Caller{Who: who, Tenant: tenant, Check: func(now time.Time) error {
		current, err := s.credential(key, token, now)
		switch {
		case err != nil:
			return err
		case current.secret != secret:
			return model.Errorf(model.CodeUnauthenticated, "authenticate", "the key of %q has been changed", who.Name)
		}
		return access.Retains(current.who, who)
	}}, err
}

// keyError hides why a key is invalid. A node that cannot tell answers with 503, so that clients retry.
func keyError(key string, err error) error {
	if err != nil && model.CodeOf(err) == model.CodeUnauthenticated {
		return s3err.InvalidAccessKeyID.With("AWSAccessKeyId", key)
	}
	return err
}

// authorize rejects a request that its row of the table does not allow. A caller who is denied does not learn whether
// the bucket exists.
func (r *request) authorize() (err error) {
	// Only under these two rules can a policy or an ACL allow an unsigned request.
	if r.Who == nil && r.op.access != standard && r.op.access != writesObject {
		return s3err.AccessDenied
	}
	if _, err = r.recordOf(r.bucket); err != nil {
		return err
	}
	if err = r.authorizeAction(); err == nil {
		err = r.authorizeImplied()
	}
	switch owner := r.field("x-amz-expected-bucket-owner"); {
	case err != nil:
		return err
	case r.record == nil && r.op.access != anyBucket:
		return errNoBucket(r.bucket)
	// The owner of every bucket is its tenant.
	case owner != "" && owner != r.Tenant:
		return s3err.AccessDenied
	// A condition on tags may have authorized the source already (tagFact).
	case r.op.access == copiesObject && r.source == nil:
		return r.authorizeSource()
	}
	return nil
}

// authorizeAction checks the action of the request's operation.
func (r *request) authorizeAction() error {
	n := needOf(r.op.action, r.op.versionAction)
	switch {
	case r.bucket == "": // the handler omits the buckets in which the caller has no grant
		n = need{action: "ListAllMyBuckets"}
	case n.action == listenBucket:
		return r.asListing(r.bucket).mayListen()
	case r.op.access == managesPolicy && !reads(r.method):
		return r.mayChangePolicy(r.record)
	case r.op.access == managesPolicy:
		n.purpose = access.ReadsPolicy
	case n.action == "PutLifecycleConfiguration":
		n.purpose = access.SetsExpiry
	// The handler decides each key. A caller who cannot delete any gets the decision on the whole bucket, below.
	case r.op.access == eachKey && r.mayDeleteSome():
		return nil
	case r.op.name == "HeadBucket" || r.op.name == "GetBucketLocation":
		// Any grant anywhere in the bucket is enough for these two. A policy can still deny them.
		if r.grantedIn(r.bucket) != 0 {
			n.grants = 0
		}
	case n.action == listBucket || n.action == listVersions || n.action == listUploads:
		n.prefix = r.prefix
	}
	// An ACL counts only for an unsigned request. A signed one is decided by grants and policies.
	n.byACL = r.Who == nil && r.record.honorsACLs()
	explicit, err := r.decide(n, r.object, r.record)
	// An explicit denial, such as that of a policy, is final. Only a missing grant can get another answer.
	if err == nil || explicit || r.Who == nil {
		return err
	}
	return r.withoutGrant(err)
}

// withoutGrant handles a signed request that lacks only a grant. Clients probe the directories above the one that they
// work in, and get answers as if nothing else existed there.
func (r *request) withoutGrant(denied error) error {
	switch r.op.name {
	case "ListObjects", "ListObjectVersions", "ListMultipartUploads":
		// The listing runs, and shows only the parts below its prefix that the caller may read.
		r.visible = access.Readable(r.Who, prefixOf(r.bucket, r.prefix))
		// access.ListWithin, which makes that listing, supports only the delimiter "/" or none.
		if len(r.visible) > 0 && cmp.Or(r.param("delimiter"), "/") == "/" {
			return nil
		}
	case "HeadObject":
		// The key is a directory above a grant. Clients try it as an object first, and must not be stopped by a 403.
		if access.GrantedWithin(r.Who, model.AsDirectory(prefixOf(r.bucket, r.key)))&model.ActionRead != 0 {
			return s3err.NoSuchKey
		}
	case createBucket: // rclone sends it before an upload
		if r.record != nil && r.grantedIn(r.bucket)&model.ActionWrite != 0 {
			return errBucketExists.With("BucketName", r.bucket)
		}
	}
	return denied
}

// grantedIn returns the actions that the caller is granted anywhere in a bucket.
func (r *request) grantedIn(bucket string) model.Actions {
	return access.GrantedWithin(r.Who, "/"+bucket+"/")
}

// mayDeleteSome reports whether a grant or the policy might allow a key of DeleteObjects.
func (r *request) mayDeleteSome() bool {
	return r.grantedIn(r.bucket)&model.ActionDelete != 0 || (r.record != nil && r.record.policy != nil &&
		(r.record.policy.Public() || r.record.policy.AllowsPrincipal(r.Who.Name)))
}

// authorizeImplied checks the further actions that a request includes.
func (r *request) authorizeImplied() (err error) {
	switch r.op.access {
	case writesObject, copiesObject, startsUpload:
		if r.field(fieldTagging) != "" {
			err = r.may(putObjectTags, "", r.object)
		}
		if err == nil && r.field(fieldACL) == publicRead {
			err = r.may(putObjectACL, "", r.object)
			if err == nil {
				err = r.mayMakePublic()
			}
		}
		if err == nil {
			err = r.authorizeLock()
		}
	default:
		if r.op.action == getAttributes { // they include checksums of the content
			err = r.may(getObject, getVersion, r.object)
		}
	}
	return err
}

// authorizeSource sets the source of a copy, if the caller may read it.
func (r *request) authorizeSource() (err error) {
	if r.source, err = r.copySource(); err != nil {
		return err
	}
	if err := r.may(getObject, getVersion, r.source); err != nil {
		return err
	}
	if owner := r.field("x-amz-source-expected-bucket-owner"); owner != "" && owner != r.Tenant {
		return s3err.AccessDenied
	}
	record, err := r.recordOf(r.source.bucket)
	if err == nil && record == nil {
		return errNoBucket(r.source.bucket)
	}
	if err != nil || !r.copiesTags() {
		return err
	}
	// The copy would reveal the tags of its source, and set them at its target. A denial matters only if there are any.
	denied := r.may("GetObjectTagging", "GetObjectVersionTagging", r.source)
	if denied == nil {
		denied = r.may(putObjectTags, "", r.object)
	}
	if denied != nil {
		if all, err := r.tagsOf(r.source); len(all) == 0 {
			return err
		}
	}
	return denied
}

// copiesTags reports whether the request gives an object the tags of another.
func (r *request) copiesTags() bool {
	return r.op.name == "CopyObject" && r.field("x-amz-tagging-directive") != "REPLACE"
}

// mayCompare rejects conditions on the content of an object that the caller may not read. They would confirm a guess,
// so they also count as a read in the audit log.
func (r *request) mayCompare(o *object, conditions ...string) error {
	for _, value := range conditions {
		if value != "" && value != "*" {
			if err := r.may(getObject, getVersion, o); err != nil {
				return err
			}
			return r.issuePermit(o, model.ActionRead, true)
		}
	}
	return nil
}

// need is what a request needs on a bucket or an object.
type need struct {
	action, versionAction string        // as in operation
	grants                model.Actions // 0: only a policy can reject it
	prefix                string        // on a bucket, the grants must cover the keys that begin with it
	purpose               access.Purpose
	byACL                 bool // an ACL can allow it
}

func needOf(action, versionAction string) need {
	return need{action: action, versionAction: versionAction, grants: grantsFor(action)}
}

// may rejects an action that the caller may not take. It ignores ACLs.
func (r *request) may(action, versionAction string, o *object) error {
	return r.require(needOf(action, versionAction), o)
}

// mayMakePublic rejects the ACL public-read unless the caller may do all that it allows: list a bucket and its
// versions, or read an object. Otherwise callers could make it public, and then read it without a signature.
func (r *request) mayMakePublic() error {
	reading := func(action string) error {
		n := needOf(action, "")
		n.purpose = access.MakesPublic
		return r.require(n, r.object)
	}
	switch {
	case r.key == "":
		if err := reading(listBucket); err != nil {
			return err
		}
		return reading(listVersions)
	// A public version can be read with its id, and also without it while it is the current one.
	case r.version != "":
		if err := reading(getObject); err != nil {
			return err
		}
		return reading(getVersion)
	}
	return reading(getObject)
}

// mayChangePolicy rejects replacing or removing the policy in a record. Handlers call it again with the record that
// they replace, because the cached one may lack a new Deny.
func (r *request) mayChangePolicy(b *record) error {
	_, err := r.decide(need{action: r.op.action, grants: model.FileActions, purpose: access.ChangesPolicy}, r.object, b)
	return err
}

// require is decide with the cached record of the object's bucket.
func (r *request) require(n need, o *object) error {
	b, err := r.recordOf(o.bucket)
	if err == nil {
		_, err = r.decide(n, o, b)
	}
	return err
}

// decide returns nil if access.Decide allows a need. b is the record of the object's bucket, or nil. An error is
// explicit unless only a grant is missing.
func (r *request) decide(n need, o *object, b *record) (explicit bool, err error) {
	q := access.Request{Who: r.Who, Tenant: r.Tenant, Actions: n.grants,
		Path: prefixOf(o.bucket, cmp.Or(o.key, n.prefix))}
	if o.key == "" {
		q.Scope = access.Tree
	}
	if b != nil {
		q.Policy = b.policy
		q.RestrictPublic = b.block.RestrictPublicBuckets
		q.PolicyByAdmin = b.row.GetPolicyByAdmin()
	}
	var d access.Decision
	// Without a bucket policy, an ACL or a session policy, the grants alone decide.
	if q.Policy == nil && !n.byACL && (r.Who == nil || r.Who.SessionPolicy == "") {
		d = access.Decide(&q)
	} else if d, err = r.decideWithPolicies(&q, n, o, b); err != nil {
		return true, err
	}
	switch {
	case d.Allowed:
		// The permit that issuePermit makes later opens the content only if GetObject was allowed.
		o.mayGet = o.mayGet || n.action == getObject
		return false, nil
	case r.Who == nil:
		return d.Explicit, s3err.AccessDenied
	}
	return d.Explicit, s3err.Denied("%s", d.Reason(&q))
}

// decideWithPolicies adds to q what only policies and ACLs need, and decides it. It fails if a fact cannot be read.
func (r *request) decideWithPolicies(q *access.Request, n need, o *object, b *record) (d access.Decision, err error) {
	if len(o.key) > model.MaxS3KeyBytes { // bounds the cost of matching
		return d, errKeyTooLong(o.key)
	}
	q.S3 = &access.S3Request{
		Action: "s3:" + n.action, Resource: policy.ARNPrefix + o.bucket, Session: r.session, Purpose: n.purpose,
	}
	// A deletion is always about an object, even if DeleteObjects names an empty key.
	if o.key != "" || n.action == deleteObject {
		q.S3.Resource += "/" + policyKey(o.bucket, o.key)
	}
	// A release keeps files that were overwritten or deleted, so policies treat it like a version.
	if o.address != nil && n.action == listBucket {
		n.versionAction = listVersions
	}
	if (o.version != "" || o.address != nil) && n.versionAction != "" {
		q.S3.VersionAction = "s3:" + n.versionAction
	}
	q.Fact = func(key string) (string, bool) {
		value, found, unknown := r.fact(key, o)
		err = cmp.Or(err, unknown)
		return value, found
	}
	// Like q.Fact, this is evaluated during Decide, and reports a failure of the store through err.
	if n.byACL {
		q.S3.ACLs = r.aclsOf(o, b, &err)
	}
	d = access.Decide(q)
	return d, err
}
