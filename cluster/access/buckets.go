package access

import (
	"maps"
	"slices"
	"strings"

	"tiercel/cluster/access/policy"
	"tiercel/cluster/model"
)

// EmptySegment stands in a path for an empty segment of an S3 key, other than the last. Like the "/" after it, it sorts
// after the other ASCII names that begin with a dot.
const EmptySegment = ".~"

// KeyOf returns the S3 key of a file of a bucket, or the common prefix for a prefix of paths.
func KeyOf(bucket, path string) string {
	path = path[len(bucket)+1:]
	// An S3 key that ends with a slash is stored as a marker file in that directory.
	if dir, marked := strings.CutSuffix(path, "/"+model.DirectoryMarker); marked {
		path = dir + "/"
	}
	for strings.Contains(path, "/"+EmptySegment+"/") {
		path = strings.ReplaceAll(path, "/"+EmptySegment+"/", "//")
	}
	return path[1:]
}

func (r *Request) attempt(action, resource string) *policy.Attempt {
	a := &policy.Attempt{Action: action, Resource: resource, Fact: r.Fact}
	if r.Who != nil {
		a.Principal = r.Who.Name
	}
	return a
}

// s3Effect applies a policy to an S3 request. Every object has a version, so naming it must not get around a Deny of
// the plain action.
func (r *Request) s3Effect(decide func(*policy.Attempt) policy.Effect) (effect policy.Effect, action string) {
	a := r.attempt(r.S3.Action, r.S3.Resource)
	if effect = decide(a); effect != policy.Deny && r.S3.VersionAction != "" {
		a.Action = r.S3.VersionAction
		effect = decide(a)
	}
	return effect, a.Action
}

// ACLs says which of a bucket and its object have the ACL public-read.
type ACLs struct {
	Bucket bool
	Object func() (public, missing bool) // called only if the decision depends on it
}

// aclAllows reports whether an ACL allows an unsigned S3 request.
func (r *Request) aclAllows() bool {
	if r.Who != nil || r.S3 == nil || r.S3.ACLs == nil {
		return false
	}
	switch acls := r.S3.ACLs; r.S3.Action {
	// The ACL of a bucket allows listing it, and that of an object allows reading it.
	case List.Like.Bucket, ListVersions.Like.Bucket:
		return acls.Bucket
	case s3Get:
		public, missing := acls.Object()
		return public || (missing && acls.Bucket) // a listing would show that, too
	}
	return false
}

// sessionAllows applies the policy of a session, which can allow only S3 requests.
func (r *Request) sessionAllows() bool {
	if r.Who == nil || r.Who.SessionPolicy == "" {
		return true
	}
	// Nor may such a session change a bucket policy, whatever its own policy says.
	if r.S3 == nil || r.S3.Purpose == ChangesPolicy {
		return false
	}
	session := r.S3.Session
	if session == nil {
		var err error
		if session, err = policy.ParseSession(r.Who.SessionPolicy); err != nil {
			return false
		}
	}
	// The caller wrote this policy, so its conditions must reveal nothing about an object that the caller cannot read.
	guarded := *r
	// probes is set once a condition has asked for such a fact. The request is then denied, whatever its value is.
	probes := false
	if r.Fact != nil {
		plain := *r // a copy keeps r off the heap
		readsVersion := false
		readsTags := false
		guarded.Fact = func(key string) (string, bool) {
			switch {
			case probes:
			case key == policy.KeyVersionID && !readsVersion:
				readsVersion = plain.principalReads(s3Get, s3GetVersion)
				probes = !readsVersion
			case strings.HasPrefix(key, policy.KeyExistingTag) && !readsTags:
				readsTags = plain.principalReads(s3GetTags, s3GetVersionTags)
				probes = !readsTags
			}
			if probes {
				return "", false
			}
			return plain.Fact(key)
		}
	}
	effect, _ := guarded.s3Effect(session.Decide)
	return effect == policy.Allow && !probes && r.deniedIndirectly(session) == "" && r.allowedIndirectly(session)
}

// principalReads reports whether the grants and the bucket policy allow a reading action on the object of a request.
func (r *Request) principalReads(action, versionAction string) bool {
	read := *r
	read.Actions = model.ActionRead
	read.S3 = &S3Request{Action: action, Resource: r.S3.Resource}
	if r.S3.VersionAction != "" {
		read.S3.VersionAction = versionAction
	}
	effect, _, _ := read.bucketEffect()
	return effect == policy.Allow || (effect != policy.Deny && read.missing() == 0)
}

// allowedIndirectly reports whether a policy allows all that an S3 request leads to: the deletion of any object of the
// bucket for SetsExpiry, and the action under any conditions for MakesPublic.
func (r *Request) allowedIndirectly(p *policy.Policy) bool {
	switch r.S3.Purpose {
	case SetsExpiry:
		// The arguments mean every object of the bucket, with any value for the conditions that are not known now.
		return !slices.ContainsFunc(Destroy.Like.Objects, func(action string) bool {
			return !p.MustAllow(r.attempt(action, r.S3.Resource+"/"), true, Destroy.Like.unknown)
		})
	case MakesPublic:
		// Every condition key counts as unknown, because the ACL will apply to the requests of other callers.
		return p.MustAllow(r.attempt(r.S3.Action, r.S3.Resource), false, func(string) bool { return true })
	default:
		return true
	}
}

// deniedIndirectly returns an action that an S3 request leads to, and that a policy may deny.
func (r *Request) deniedIndirectly(p *policy.Policy) string {
	switch r.S3.Purpose {
	case SetsExpiry:
		for _, action := range Destroy.Like.Objects {
			if p.MayDeny(r.attempt(action, r.S3.Resource+"/"), true, Destroy.Like.unknown) {
				return action
			}
		}
	case MakesPublic:
		if p.MayDeny(r.attempt(r.S3.Action, r.S3.Resource), false, func(string) bool { return true }) {
			return r.S3.Action
		}
	default:
	}
	return ""
}

// s3BucketEffect applies the policy of its bucket to an S3 request. An empty effect leaves the decision to the grants.
func (r *Request) s3BucketEffect() (effect policy.Effect, action string) {
	p := r.Policy
	purpose := r.S3.Purpose
	name := ""
	if r.Who != nil {
		name = r.Who.Name
	}
	switch {
	// No policy can lock an admin out of the policy itself. Others must not lift a Deny that binds them, or that an
	// admin has written, and no Allow lets them change the policy.
	case (purpose == ReadsPolicy || purpose == ChangesPolicy) && Holds(r.Who, model.ActionAdmin):
		return "", ""
	case purpose == ChangesPolicy && (p.Restricts(name) || (r.PolicyByAdmin && p.HasDeny())):
		return policy.Deny, r.S3.Action
	case purpose == ChangesPolicy:
		return "", ""
	case purpose == MakesPublic:
		p = p.Naming(name) // a Deny for everybody also overrides the ACL
	}
	if action = r.deniedIndirectly(p); action != "" {
		return policy.Deny, action
	}
	decide := r.Policy.Decide
	// The bucket blocks public access: an Allow for everybody is ignored, but a Deny for everybody still applies.
	if r.Who == nil && r.RestrictPublic {
		decide = r.Policy.DecideNamed
	}
	effect, action = r.s3Effect(decide)
	if effect == policy.Allow && purpose == MakesPublic && !r.allowedIndirectly(r.Policy) {
		return "", "" // an ACL has no conditions, so it can pass on only a right that has none
	}
	// An Allow for the principal must not widen a personal credential beyond the limit that its creator has chosen.
	if effect == policy.Allow && r.exceedsLimit() {
		return "", ""
	}
	return effect, action
}

// bucketEffect applies the bucket policies. Outside of S3 they can only deny, and are consulted only for a request that
// the grants allow, so that a refusal reveals no policy to a caller without rights.
func (r *Request) bucketEffect() (effect policy.Effect, bucket, action string) {
	switch {
	case r.S3 != nil && r.Policy != nil:
		effect, action = r.s3BucketEffect()
	// missing() == 0 means that the grants allow the request. The scope Somewhere names no particular path, so no Deny
	// is matched against it.
	case r.Like != nil && len(r.Policies) > 0 && r.Scope != Somewhere && r.missing() == 0:
		if bucket, action = r.deniedAnywhere(); action != "" {
			effect = policy.Deny
		}
	}
	return effect, bucket, action
}

// deniedAnywhere returns an equivalent action that the policy of a bucket may deny on a path of the request.
func (r *Request) deniedAnywhere() (bucket, action string) {
	path := model.Destination(r.Path)
	first, _, inBucket := strings.Cut(strings.TrimPrefix(path, "/"), "/")
	switch {
	case strings.HasPrefix(path, model.LostFoundDir), r.Scope == Tree && strings.HasPrefix(model.LostFoundDir, path):
		first = "" // these files can come from any bucket
	case inBucket:
		return first, r.deniedIn(first, r.keyIn(first, path), r.Scope == Tree)
	case r.Scope == File:
		return "", ""
	}
	// The request is on a tree above the buckets, such as "/" or "/mod", or on lost+found. It includes each bucket
	// whose name begins with first.
	for _, bucket := range slices.Sorted(maps.Keys(r.Policies)) {
		if !strings.HasPrefix(bucket, first) {
			continue
		}
		if action := r.deniedIn(bucket, "", true); action != "" {
			return bucket, action
		}
	}
	return "", ""
}

// keyIn is KeyOf for the path of a request. A tree's prefix may end within the name of an EmptySegment or a directory
// marker, which S3 keys spell differently. It is then widened to its directory, so that no Deny is missed.
func (r *Request) keyIn(bucket, path string) string {
	end := strings.LastIndexByte(path, '/') + 1
	if name := path[end:]; r.Scope == Tree &&
		(strings.HasPrefix(EmptySegment, name) || strings.HasPrefix(model.DirectoryMarker, name)) {
		path = path[:end]
	}
	return KeyOf(bucket, path)
}

// deniedIn returns an equivalent action that a bucket's policy may deny on a key, or on the keys that begin with it.
func (r *Request) deniedIn(bucket, key string, tree bool) string {
	p := r.Policies[bucket]
	like := r.Like
	if p == nil {
		return ""
	}
	deniedOnBucket := func(action string) bool {
		a := r.attempt(action, policy.ARNPrefix+bucket)
		a.Fact = listing(key, r.Fact)
		return p.MayDeny(a, false, like.unknown)
	}
	if like.Bucket != "" && deniedOnBucket(like.Bucket) {
		return like.Bucket
	}
	for _, action := range like.Objects {
		if p.MayDeny(r.attempt(action, policy.ARNPrefix+bucket+"/"+key), tree, like.unknown) {
			return action
		}
	}
	// An operation that reads a whole tree, such as a move, reaches files whose names its caller has not given.
	if tree && slices.Contains(like.Objects, s3Get) && deniedOnBucket(s3ListBucket) {
		return s3ListBucket
	}
	return ""
}

// listing returns the facts of an action on a bucket, such as a listing. That has no key in its resource, so the key
// becomes the fact s3:prefix. fact may be nil.
func listing(key string, fact func(string) (string, bool)) func(string) (string, bool) {
	return func(name string) (string, bool) {
		if name == policy.KeyPrefix || fact == nil {
			return key, name == policy.KeyPrefix
		}
		return fact(name)
	}
}

// unknown reports whether a condition key must be assumed to have any value, because a request outside of S3 does not
// determine it. That is the default, so a newly supported key fails closed.
func (e *Equivalent) unknown(key string) bool {
	switch key {
	case policy.KeySourceIP, policy.KeySecureTransport, policy.KeyReferer, policy.KeyUserAgent, policy.KeyPrefix:
		return false
	case policy.KeyACL, policy.KeyEncryption, policy.KeyEncryptionKey, policy.KeyCustomerAlgorithm,
		policy.KeyCopySource, policy.KeyMetadataDirective:
		return e.Copies // a plain write has none of them
	}
	return e.Copies || !strings.HasPrefix(key, policy.KeyRequestTag)
}

// DeniesLink reports whether a Deny can apply to what a link does with a file, or with a directory. names are the
// principals that stand for the link. It has TLS, and an address that no client has, so that a Deny can exempt it.
func DeniesLink(policies map[string]*policy.Policy, names []string, op *Operation, path string) bool {
	facts := map[string]string{policy.KeySecureTransport: "true", policy.KeySourceIP: "0.0.0.0"}
	return slices.ContainsFunc(names, func(name string) bool {
		r := &Request{
			Who: &model.Principal{Name: name}, Path: path, Scope: ScopeOf(path), Like: &op.Like, Policies: policies,
			Fact: func(key string) (string, bool) { return facts[key], facts[key] != "" },
		}
		_, action := r.deniedAnywhere()
		return action != ""
	})
}
