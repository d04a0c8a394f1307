package s3

import (
	"cmp"
	"time"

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
		r.Caller, err = r.identify(r.accessKey(), r.param(paramTenant))
	}
	switch {
	case err != nil || r.signed == nil:
	case r.form != nil:
		r.Grant = r.form.Fields["policy"]
	case r.field("authorization") == "":
		r.Grant = r.wire.HostBucket + r.wire.Path
	}
	return err
}

// accessKey returns the key that has signed the request, or "".
func (r *request) accessKey() string {
	if r.signed == nil {
		return ""
	}
	return r.signed.AccessKey
}

// identify returns the owner of an access key. A key reaches its own tenant only. Without a key the request is about
// the tenant that it names, or the default one.
func (s *Server) identify(access, named string) (pipeline.Caller, error) {
	if access == "" {
		tenant := cmp.Or(named, model.DefaultTenant)
		if err := model.CheckTenant(tenant); err != nil {
			return pipeline.Caller{}, err
		}
		return pipeline.Caller{Tenant: tenant}, nil
	}
	secret, who, err := s.Keys.Key(access, time.Now())
	if err != nil {
		return pipeline.Caller{}, s3err.InvalidAccessKeyID.With("AWSAccessKeyId", access)
	}
	tenant, err := who.TenantFor("")
	if named != "" && named != tenant {
		return pipeline.Caller{Who: who}, s3err.Denied("the key %q belongs to another tenant", who.Name)
	}
	return pipeline.Caller{Who: who, Tenant: tenant, Check: func(now time.Time) error {
		current, owner, err := s.Keys.Key(access, now)
		if err == nil && (current != secret || owner.Role != who.Role || owner.Tenant != who.Tenant) {
			err = model.Errorf(model.CodeUnauthenticated, "authenticate", "the key %q has been changed", who.Name)
		}
		return err
	}}, err
}

// authorize rejects a request that its row of the table does not allow. A caller who is denied does not learn whether
// the bucket exists.
func (r *request) authorize() (err error) {
	if r.Who == nil && r.op.access != standard && r.op.access != writesObject {
		return s3err.AccessDenied
	}
	if _, err = r.recordOf(r.bucket); err != nil {
		return err
	}
	needs := model.RoleReadWrite
	if reads(r.method) {
		needs = model.RoleReadOnly
	}
	switch {
	case r.op.access == managesPolicy && r.isAdmin():
	case r.op.access == eachKey && r.record != nil && r.record.policy != nil:
	default:
		err = r.may(r.op.action, r.op.versionAction, r.object, needs)
	}
	if err == nil {
		err = r.authorizeImplied()
	}
	switch owner := r.field("x-amz-expected-bucket-owner"); {
	case err != nil:
		return err
	case r.record == nil && r.op.access != anyBucket:
		return errNoBucket(r.bucket)
	case owner != "" && owner != r.Tenant:
		return s3err.AccessDenied
	case r.op.access == copiesObject && r.source == nil:
		return r.authorizeSource()
	}
	return nil
}

// authorizeImplied checks the further actions that a request includes.
func (r *request) authorizeImplied() (err error) {
	switch r.op.access {
	case writesObject, copiesObject, startsUpload:
		if r.field(fieldTagging) != "" {
			_, err = r.applyPolicy(putObjectTags, "", r.object)
		}
		if err == nil && r.field(fieldACL) == publicRead {
			err = r.may(putObjectACL, "", r.object, model.RoleReadWrite)
		}
		if err == nil {
			err = r.authorizeLock()
		}
	default:
		if r.op.action == getAttributes {
			_, err = r.applyPolicy(getObject, getVersion, r.object)
		}
	}
	return err
}

// authorizeSource sets the source of a copy, if the caller may read it.
func (r *request) authorizeSource() (err error) {
	if r.source, err = parseSource(r.field(fieldCopySource)); err != nil {
		return err
	}
	if err := r.may(getObject, getVersion, r.source, model.RoleReadOnly); err != nil {
		return err
	}
	if owner := r.field("x-amz-source-expected-bucket-owner"); owner != "" && owner != r.Tenant {
		return s3err.AccessDenied
	}
	record, err := r.recordOf(r.source.bucket)
	if err == nil && record == nil {
		return errNoBucket(r.source.bucket)
	}
	return err
}

// may rejects an action that the policy denies, or that neither the policy, the caller's role nor an ACL allows.
func (r *request) may(action, versionAction string, o *object, needs model.Role) error {
	switch granted, err := r.applyPolicy(action, versionAction, o); {
	case granted || err != nil:
		return err
	case r.Who == nil:
		return r.mayByACL(action)
	case !r.Who.Role.Includes(needs):
		return s3err.Denied("this needs the role %s; the key %q has %s", needs, r.Who.Name, r.Who.Role)
	}
	return nil
}

// applyPolicy rejects an action that the policy of its bucket denies, and reports whether the policy allows it.
func (r *request) applyPolicy(action, versionAction string, o *object) (granted bool, err error) {
	record, err := r.recordOf(o.bucket)
	if err != nil || record == nil || record.policy == nil {
		return false, err
	}
	if len(o.key) > model.MaxS3KeyBytes { // bounds the cost of matching
		return false, errKeyTooLong(o.key)
	}
	attempt := &policy.Attempt{Principal: r.accessKey(), Action: "s3:" + action, Resource: policy.ARNPrefix + o.bucket}
	if o.key != "" || action == deleteObject {
		attempt.Resource += "/" + policyKey(o.bucket, o.key)
	}
	attempt.Fact = func(key string) (string, bool) {
		value, found, unknown := r.fact(key, o)
		err = cmp.Or(err, unknown)
		return value, found
	}
	decide := record.policy.Decide
	if r.Who == nil && record.block.RestrictPublicBuckets {
		decide = record.policy.DecideNamed
	}
	// Every object has a version, so naming it must not get around a Deny of the plain action.
	result := decide(attempt)
	if o.version != "" && versionAction != "" && result != policy.Deny {
		attempt.Action = "s3:" + versionAction
		result = decide(attempt)
	}
	switch {
	case err != nil || result != policy.Deny:
		return err == nil && result == policy.Allow, err
	case r.Who == nil:
		return false, s3err.AccessDenied
	}
	return false, s3err.Denied("the policy of the bucket denies %s on %s", attempt.Action, attempt.Resource)
}
