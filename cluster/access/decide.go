package access

import (
	"cmp"
	"fmt"
	"strings"

	"tiercel/cluster/access/policy"
	"tiercel/cluster/model"
	"tiercel/messages"
)

const opAuthorize = "authorize"

// Scope says which paths a request means.
type Scope uint8

// The scopes.
const (
	File      Scope = iota // the path itself
	Tree                   // all paths that begin with it, as a string
	Somewhere              // at least one of those
)

// ScopeOf returns Tree for a path that ends with a slash, and File for any other.
func ScopeOf(path string) Scope {
	if strings.HasSuffix(path, "/") {
		return Tree
	}
	return File
}

// Request is all that a decision depends on.
type Request struct {
	Who     *model.Principal // nil: an unsigned S3 request
	Tenant  string           // empty: the caller's own
	Actions model.Actions    // all must be granted
	Path    string           // a staged path is judged by its destination
	Scope   Scope
	Fact    func(key string) (value string, ok bool) // as in policy.Attempt

	// For S3, where a bucket policy can allow and deny.
	S3             *S3Request
	Policy         *policy.Policy // of the bucket, or nil
	RestrictPublic bool           // the policy allows nothing to unsigned requests
	PolicyByAdmin  bool           // the policy can also take the place of the action admin

	// For the other interfaces, where it can only deny, except that it can make a repository public.
	PublicRepositories bool // the request is a read of the hub or the registry
	Like               *Equivalent
	Policies           map[string]*policy.Policy // of the tenant, by bucket
}

// S3Request is a request in the terms of policies.
type S3Request struct {
	Action        string
	VersionAction string // if the request names a version or a release
	Resource      string
	Session       *policy.Policy // Who.SessionPolicy, if the caller has parsed it already
	Purpose       Purpose
	ACLs          *ACLs // nil if they have no effect
}

// Purpose marks the S3 requests to which policies apply differently, because they could get around one.
type Purpose uint8

// The purposes.
const (
	Ordinary Purpose = iota
	// ReadsPolicy cannot be denied to an admin.
	ReadsPolicy
	// ChangesPolicy cannot be denied to an admin, and no policy can allow it. Any Deny about the caller denies it,
	// and so does any Deny of an admin.
	ChangesPolicy
	// SetsExpiry is also denied by a Deny that can apply to deleting an object of the bucket.
	SetsExpiry
	// MakesPublic gives the action to everybody. A Deny that binds only the caller holds whatever its conditions are,
	// and an Allow only if it has none.
	MakesPublic
)

// Decision is the result of Decide. The zero value denies.
type Decision struct {
	Allowed bool
	// Explicit means that the tenant, a policy or a staging area denies the request, and not only a missing grant.
	Explicit bool

	cause          cause
	bucket, action string // of a Deny
}

type cause uint8

const (
	byGrants cause = iota
	byTenant
	byBucketPolicy
	bySessionPolicy
	byACL
	byStaging
)

// Decide allows a request if its principal reaches the tenant, no bucket policy denies it, the policy of its session
// allows it, and it is granted. Over S3, the bucket policy or an ACL can take the place of a grant. A change
// in a staging area also needs the consent of its owner.
func Decide(r *Request) Decision {
	// RestoreTenant holds the content of a running restore, which comes from all tenants. No client may use it.
	if !r.reachesTenant() || r.Tenant == messages.RestoreTenant {
		return Decision{Explicit: true, cause: byTenant}
	}
	if model.StagingOf(r.Path) != "" && !r.stagingAllows() {
		return Decision{Explicit: true, cause: byStaging}
	}
	effect, bucket, action := r.bucketEffect()
	switch {
	case effect == policy.Deny:
		return Decision{Explicit: true, cause: byBucketPolicy, bucket: bucket, action: action}
	case !r.sessionAllows():
		return Decision{Explicit: true, cause: bySessionPolicy}
	// missing returns the actions that the grants lack. The owner of a staging area needs only write to list, describe
	// and delete its files.
	case r.missing() == 0 || r.resumesStaging():
		return Decision{Allowed: true}
	// A policy can stand in for grants on files. It stands in for the action admin only if an admin has written it.
	// Otherwise a read-write key could allow itself to bypass a governance retention.
	case effect == policy.Allow && (r.missing()&^model.FileActions == 0 ||
		(r.PolicyByAdmin && r.missing() == model.ActionAdmin)):
		return Decision{Allowed: true, cause: byBucketPolicy}
	case r.readsPublic():
		return Decision{Allowed: true, cause: byBucketPolicy}
	case r.aclAllows():
		return Decision{Allowed: true, cause: byACL}
	}
	return Decision{}
}

func (r *Request) reachesTenant() bool {
	// An unsigned request is bound to no tenant. A link token of the cluster serves the links of all tenants, although
	// TenantFor would limit it to the default one.
	if r.Who == nil || (r.Who.Cluster() && r.Actions == model.ActionLink) {
		return true
	}
	_, err := r.Who.TenantFor(r.Tenant)
	return err == nil
}

// Reason explains the decision of r. It tells nothing about which files exist.
func (d Decision) Reason(r *Request) string {
	switch {
	case d.cause == byBucketPolicy && d.Allowed:
		return "the policy of the bucket allows it"
	// The pointer identifies the operation. Stage on the path of an existing area discards it.
	case d.cause == byStaging && r.Like == &Stage.Like:
		return "only its owner or an admin can discard this staging area"
	case d.cause == byStaging && !model.InPrivateStaging(r.Path):
		return `this staging area belongs to somebody else, who must name you in "writers" when opening it`
	case d.cause == byStaging:
		return "this staging area belongs to an unfinished push or fetch, and can only be discarded"
	case d.cause == byACL:
		return "the ACL public-read allows it"
	case r.Who == nil:
		return "the request is not signed"
	case d.cause == byTenant:
		return fmt.Sprintf("%q is bound to the tenant %q", r.Who.Name, cmp.Or(r.Who.Tenant, model.DefaultTenant))
	case d.cause == bySessionPolicy:
		return "the policy of the session does not allow it"
	case d.cause == byBucketPolicy && r.S3 != nil && r.S3.Purpose == ChangesPolicy:
		return fmt.Sprintf("the policy of the bucket has a Deny by an admin or for %q, who needs the action admin to "+
			"change or remove it", r.Who.Name)
	case d.cause == byBucketPolicy && r.S3 != nil:
		return fmt.Sprintf("the policy of the bucket denies %s on %s", d.action, r.S3.Resource)
	case d.cause == byBucketPolicy:
		return fmt.Sprintf("the policy of the bucket %q has a Deny of %s that can apply to %s",
			d.bucket, d.action, cmp.Or(r.Path, "/"))
	case d.Allowed:
		return r.describeGrants()
	}
	reason := fmt.Sprintf("%s has no grant of %s on %s", Holder(r.Who), r.missing(), r.judgedPath())
	if r.Scope == Tree && r.Path != model.AsDirectory(r.Path) {
		reason += fmt.Sprintf("; the prefix %s also covers longer names, unlike %[1]s/", r.Path)
	}
	return reason
}

// Holder names who lacks a grant. A personal credential can lack one that its principal has.
func Holder(who *model.Principal) string {
	if who.Personal != nil {
		return fmt.Sprintf("this personal credential of %q", who.Name)
	}
	return fmt.Sprintf("%q", who.Name)
}

// describeGrants names the role and the grants that allow a request.
func (r *Request) describeGrants() string {
	var parts []string
	if r.Who.Role.Actions(r.Who.Cluster())&r.Actions != 0 {
		parts = append(parts, "the role "+string(r.Who.Role))
	}
	for _, g := range r.Who.Grants {
		if g.Actions&r.Actions != 0 && g.Covers(r.judgedPath()) {
			parts = append(parts, fmt.Sprintf("a grant of %s on %s", g.Actions, g.Prefix))
		}
	}
	return fmt.Sprintf("%q has %s", r.Who.Name, cmp.Or(strings.Join(parts, " and "), "the grants that it needs"))
}

// Err returns permission_denied with the reason, or nil if r is allowed.
func (d Decision) Err(r *Request) error {
	switch {
	case d.Allowed:
		return nil
	case d.Explicit:
		return model.Errorf(model.CodePermissionDenied, opAuthorize, "%s", d.Reason(r))
	}
	return Denied(r.missing(), "%s", d.Reason(r))
}

// Denied returns permission_denied for missing actions. Its details name them, and the least role that has them.
func Denied(missing model.Actions, format string, args ...any) error {
	err := model.Errorf(model.CodePermissionDenied, opAuthorize, format, args...).
		With("needed_actions", missing.String())
	if missing&model.ClusterActions != 0 {
		err.Message += "; this is about the whole cluster, and needs a token that is bound to the cluster"
		err = err.With("needed_scope", "cluster")
	}
	// Actions(true) is what a role gives when it is bound to the cluster. needed_scope says whether it must be.
	for _, role := range []model.Role{model.RoleReadOnly, model.RoleReadWrite, model.RoleLink, model.RoleAdmin} {
		if missing&^role.Actions(true) == 0 {
			return err.With("needed_role", string(role))
		}
	}
	return err
}
