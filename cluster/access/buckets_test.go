package access

import (
	"cmp"
	"fmt"
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"tiercel/cluster/access/policy"
	"tiercel/cluster/model"
)

// policyOf returns a policy of the bucket bkt, or of a session if the principals are "-". Each statement has the form
// "EFFECT PRINCIPAL ACTION RESOURCE [CONDITION]", in which the resource lacks the prefix of an ARN.
func policyOf(t *testing.T, statements ...string) (text string, p *policy.Policy) {
	t.Helper()
	var parts []string
	bucket := "bkt"
	for _, statement := range statements {
		f := append(strings.Fields(statement), "")
		principal := fmt.Sprintf(`"Principal":%q,`, f[1])
		if f[1] == "-" {
			principal, bucket = "", ""
		}
		parts = append(parts, fmt.Sprintf(`{"Effect":%q,%s"Action":%q,"Resource":%q,"Condition":{%s}}`,
			f[0], principal, f[2], policy.ARNPrefix+f[3], f[4]))
	}
	text = `{"Statement":[` + strings.Join(parts, ",") + `]}`
	p, err := policy.Parse([]byte(text), bucket)
	require.NoError(t, err, text)
	return text, p
}

// ann returns a principal of a tenant with some actions on all paths.
func ann(actions model.Actions) *model.Principal {
	return &model.Principal{Name: "ann", Tenant: "acme", Grants: []model.Grant{{Prefix: "/", Actions: actions}}}
}

// s3Call is an S3 request on the bucket bkt, or on its object k.
type s3Call struct {
	actions model.Actions
	S3Request
}

var (
	s3Read        = s3Call{model.ActionRead, S3Request{Action: s3Get, Resource: policy.ARNPrefix + "bkt/k"}}
	s3ReadVersion = s3Call{model.ActionRead, S3Request{
		Action: s3Get, VersionAction: s3GetVersion, Resource: policy.ARNPrefix + "bkt/k",
	}}
	s3Publish = s3Call{model.ActionRead, S3Request{
		Action: s3Get, Resource: policy.ARNPrefix + "bkt/k", Purpose: MakesPublic,
	}}
	s3List      = s3CallOnBucket(model.ActionRead, "s3:ListBucket", Ordinary)
	s3Expire    = s3CallOnBucket(model.ActionConfigure, "s3:PutLifecycleConfiguration", SetsExpiry)
	s3GetPolicy = s3CallOnBucket(model.ActionConfigure, "s3:GetBucketPolicy", ReadsPolicy)
	s3PutPolicy = s3CallOnBucket(model.ActionConfigure, "s3:PutBucketPolicy", ChangesPolicy)
)

func s3CallOnBucket(actions model.Actions, action string, purpose Purpose) s3Call {
	return s3Call{actions, S3Request{Action: action, Resource: policy.ARNPrefix + "bkt", Purpose: purpose}}
}

// by returns the request of a caller, which may be nil, under a bucket policy with some statements.
func (c s3Call) by(t *testing.T, who *model.Principal, statements ...string) *Request {
	r := &Request{Who: who, Actions: c.actions, Path: "/bkt/k", S3: &c.S3Request}
	if len(statements) > 0 {
		_, r.Policy = policyOf(t, statements...)
	}
	return r
}

const (
	ifNoReferer = ` "Null":{"aws:Referer":true}`
	ifReferer   = ` "Null":{"aws:Referer":false}`
)

// verdict returns "allowed", "denied" if a request lacks more than a grant, and otherwise "not granted".
func verdict(r *Request) string {
	switch d := Decide(r); {
	case d.Allowed:
		return "allowed"
	case d.Explicit:
		return "denied"
	}
	return "not granted"
}

func TestDecide_ABucketPolicyAllowsAndDeniesS3Requests(t *testing.T) {
	nobody, user, admin := ann(0), ann(model.FileActions), ann(model.FileActions|model.ActionAdmin)
	limited := ann(0)
	limited.Personal = &model.Personal{}
	for name, c := range map[string]struct {
		call      s3Call
		who       *model.Principal
		statement string
		want      string
	}{
		"an Allow by name":                  {s3Read, nobody, "Allow ann * bkt/*", "allowed"},
		"an Allow for an unsigned request":  {s3Read, nil, "Allow * * bkt/*", "allowed"},
		"a Deny beyond a personal limit":    {s3Read, limited, "Deny ann * bkt/*", "denied"},
		"a Deny of the version's action":    {s3ReadVersion, user, "Deny * s3:GetObjectVersion bkt/*", "denied"},
		"a version does not avoid the Deny": {s3ReadVersion, user, "Deny * s3:GetObject bkt/*", "denied"},

		"an admin is denied files":            {s3Read, admin, "Deny * * *", "denied"},
		"an admin reads the policy":           {s3GetPolicy, admin, "Deny * * *", "allowed"},
		"an admin changes the policy":         {s3PutPolicy, admin, "Deny * * *", "allowed"},
		"a user is denied the policy":         {s3GetPolicy, user, "Deny * * *", "denied"},
		"any Deny of the user protects it":    {s3PutPolicy, user, "Deny ann s3:GetObject bkt/x", "denied"},
		"a Deny of another user does not":     {s3PutPolicy, user, "Deny bob * *", "allowed"},
		"no policy allows its own change":     {s3PutPolicy, nobody, "Allow ann * *", "not granted"},
		"a Deny affects only its own action":  {s3Read, user, "Deny ann s3:PutObject bkt/*", "allowed"},
		"an expiry counts as a deletion":      {s3Expire, user, "Deny * s3:DeleteObject bkt/x", "denied"},
		"an Allow of the expiry is enough":    {s3Expire, nobody, "Allow ann s3:PutLifecycle* bkt", "allowed"},
		"an ACL passes on a plain Allow":      {s3Publish, nobody, "Allow ann * bkt/*", "allowed"},
		"but not one with a condition":        {s3Publish, nobody, "Allow ann * bkt/*" + ifNoReferer, "not granted"},
		"an ACL would avoid the user's Deny":  {s3Publish, user, "Deny ann * bkt/*" + ifReferer, "denied"},
		"an ACL cannot avoid everybody's":     {s3Publish, user, "Deny * * bkt/*" + ifReferer, "allowed"},
		"everybody's Deny applies to the ACL": {s3Publish, user, "Deny * * bkt/*", "denied"},
	} {
		assert.Equal(t, c.want, verdict(c.call.by(t, c.who, c.statement)), name)
	}
}

func TestDecide_OnlyThePolicyOfAnAdminGrantsTheActionAdminAndProtectsAllItsDenies(t *testing.T) {
	bypass := s3CallOnBucket(model.ActionAdmin, "s3:BypassGovernanceRetention", Ordinary)
	manage := s3CallOnBucket(model.ActionManage, "s3:BypassGovernanceRetention", Ordinary)
	for name, c := range map[string]struct {
		call      s3Call
		statement string
		byAdmin   bool
		want      string
	}{
		"an admin's Allow":            {bypass, "Allow ann * *", true, "allowed"},
		"a user's Allow":              {bypass, "Allow ann * *", false, "not granted"},
		"an action beyond admin":      {manage, "Allow ann * *", true, "not granted"},
		"an admin's Deny of another":  {s3PutPolicy, "Deny bob * *", true, "denied"},
		"an admin's policy of Allows": {s3PutPolicy, "Allow bob * *", true, "allowed"},
	} {
		r := c.call.by(t, ann(model.FileActions), c.statement)
		r.PolicyByAdmin = c.byAdmin
		assert.Equal(t, c.want, verdict(r), name)
	}
}

func TestDecide_RestrictPublicStopsOnlyUnsignedRequests(t *testing.T) {
	for who, want := range map[*model.Principal]bool{nil: false, ann(0): true} {
		r := s3Read.by(t, who, "Allow * * bkt/*")
		r.RestrictPublic = true
		assert.Equal(t, want, Decide(r).Allowed)
	}
}

func TestDecide_AnACLAllowsOnlyUnsignedReadsOfWhatIsPublic(t *testing.T) {
	acls := func(bucket, public, missing bool) *ACLs {
		return &ACLs{Bucket: bucket, Object: func() (bool, bool) { return public, missing }}
	}
	for name, c := range map[string]struct {
		call s3Call
		who  *model.Principal
		acls *ACLs
		want bool
	}{
		"a public object":                      {s3Read, nil, acls(false, true, false), true},
		"a signed request":                     {s3Read, ann(0), acls(true, true, false), false},
		"ACLs have no effect":                  {s3Read, nil, nil, false},
		"a listing of a public bucket":         {s3List, nil, acls(true, false, false), true},
		"a private object of a public bucket":  {s3Read, nil, acls(true, false, false), false},
		"a missing object of a public bucket":  {s3Read, nil, acls(true, false, true), true},
		"a missing object of a private bucket": {s3Read, nil, acls(false, false, true), false},
	} {
		c.call.ACLs = c.acls
		assert.Equal(t, c.want, Decide(c.call.by(t, c.who)).Allowed, name)
	}
	assert.False(t, Holds(nil, model.ActionRead), "outside of S3")
}

func TestDecide_ASessionPolicyMustAllowAllThatARequestLeadsTo(t *testing.T) {
	for name, c := range map[string]struct {
		call    s3Call
		session []string
		want    bool
	}{
		"it allows the action":          {s3Read, []string{"Allow - s3:GetObject *"}, true},
		"it allows another action":      {s3Read, []string{"Allow - s3:PutObject *"}, false},
		"a change of the bucket policy": {s3PutPolicy, []string{"Allow - * *"}, false},
		"an expiry":                     {s3Expire, []string{"Allow - * *"}, true},
		"an expiry without deletions":   {s3Expire, []string{"Allow - s3:PutLifecycle* *"}, false},
		"an expiry of a protected key":  {s3Expire, []string{"Allow - * *", "Deny - s3:DeleteObject bkt/x"}, false},
	} {
		who := ann(model.FileActions)
		who.SessionPolicy, _ = policyOf(t, c.session...)
		assert.Equal(t, c.want, Decide(c.call.by(t, who)).Allowed, name)
		assert.False(t, Holds(who, model.ActionRead), "%s, outside of S3", name)
	}
}

func TestDecide_ASessionPolicyCannotProbeAnObjectThatItsPrincipalCannotRead(t *testing.T) {
	const onVersion, onTag = `"Null":{"s3:VersionId":false}`, `"Null":{"s3:ExistingObjectTag/a":false}`
	deletes := s3Call{model.ActionDelete, S3Request{
		Action: s3Delete, VersionAction: s3DeleteVersion, Resource: policy.ARNPrefix + "bkt/k",
	}}
	for name, c := range map[string]struct {
		read       model.Actions
		bucket     string
		conditions []string
		want       bool
	}{
		"a reader tests the version":       {model.ActionRead, "", []string{onVersion}, true},
		"a reader tests a tag":             {model.ActionRead, "", []string{onTag}, true},
		"another user tests the version":   {0, "", []string{onVersion}, false},
		"another user tests a tag":         {0, "", []string{onTag}, false},
		"another user tests the request":   {0, "", []string{ifReferer}, true},
		"the bucket policy allows reading": {0, "Allow ann s3:Get* bkt/*", []string{onVersion}, true},
		"the bucket policy denies versions": {
			model.ActionRead, "Deny ann s3:GetObjectVersion bkt/*", []string{onVersion}, false,
		},
		"a readable tag follows the probe": {
			model.ActionRead, "Deny ann s3:GetObject bkt/*", []string{onVersion, onTag}, false,
		},
	} {
		statements := []string{"Allow - * *"}
		for _, condition := range c.conditions {
			statements = append(statements, "Allow - * * "+condition)
		}
		who := ann(model.ActionDelete | c.read)
		who.SessionPolicy, _ = policyOf(t, statements...)
		r := deletes.by(t, who, cmp.Or(c.bucket, "Allow bob * *"))
		revealed := false
		r.Fact = func(string) (string, bool) {
			revealed = true
			return "a", true
		}
		assert.Equal(t, c.want, Decide(r).Allowed, name)
		assert.Equal(t, c.want, revealed, name)
	}
}

func TestDecide_ADenyAppliesToEquivalentOperationsOfOtherInterfaces(t *testing.T) {
	const (
		listsSecret = `Deny * s3:ListBucket bkt "StringEquals":{"s3:prefix":"secret/"}`
		putsTag     = `Deny * s3:PutObject bkt/* "StringEquals":{"s3:RequestObjectTag/a":"b"}`
		readsTagged = `Deny * s3:GetObject bkt/* "StringEquals":{"s3:ExistingObjectTag/a":"b"}`
	)
	for name, c := range map[string]struct {
		statement string
		op        *Operation
		path      string
		scope     Scope
		want      string
	}{
		"a listing of the prefix":         {listsSecret, List, "/bkt/secret/", Tree, "denied"},
		"a listing of another prefix":     {listsSecret, List, "/bkt/open/", Tree, "allowed"},
		"a search for any readable file":  {listsSecret, List, "/bkt/secret/", Somewhere, "allowed"},
		"a caller without the grant":      {"Deny * * *", Delete, "/bkt/k", File, "not granted"},
		"a write sets no tags":            {putsTag, Write, "/bkt/k", File, "allowed"},
		"a copy may bring any tags":       {putsTag, CopyTo, "/bkt/k", File, "denied"},
		"a stored file may have any tags": {readsTagged, Read, "/bkt/k", File, "denied"},
		"a file that begins /lost+found":  {"Deny * * *", Read, "/lost", File, "allowed"},
		"the marker of a denied directory": {
			"Deny * * bkt/d/", Read, "/bkt/d/" + model.DirectoryMarker, File, "denied",
		},
		"a tree that has the marker":       {"Deny * * bkt/d/", Read, "/bkt/d/.s3", Tree, "denied"},
		"a file that begins the marker":    {"Deny * * bkt/d/", Read, "/bkt/d/.s3", File, "allowed"},
		"a tree that has an empty segment": {"Deny * * bkt/d//k", Read, "/bkt/d/" + EmptySegment, Tree, "denied"},
	} {
		_, p := policyOf(t, c.statement)
		r := &Request{
			Who: ann(model.ActionRead | model.ActionWrite), Actions: c.op.Actions, Like: &c.op.Like, Path: c.path,
			Scope: c.scope, Policies: map[string]*policy.Policy{"bkt": p},
			Fact: func(string) (string, bool) { return "", false },
		}
		assert.Equal(t, c.want, verdict(r), name)
	}
}

func TestDecide_AListingWithoutFactsHasOnlyItsPrefix(t *testing.T) {
	_, p := policyOf(t, "Deny * * bkt"+ifNoReferer)
	r := &Request{Who: ann(model.ActionRead), Actions: List.Actions, Path: "/bkt/", Scope: Tree}
	r.Policy, r.Policies = p, map[string]*policy.Policy{"bkt": p}
	assert.Equal(t, "allowed", verdict(r), "neither an S3 request nor an equivalent")
	r.Like = &List.Like
	assert.Equal(t, "denied", verdict(r))
}

func TestDeniesLink_JudgesADirectoryByAllItsFiles(t *testing.T) {
	_, p := policyOf(t, "Deny link * bkt/d/k")
	policies := map[string]*policy.Policy{"bkt": p}
	assert.True(t, DeniesLink(policies, []string{"link"}, Read, "/bkt/d/"))
	assert.False(t, DeniesLink(policies, []string{"link"}, Read, "/bkt/d"))
}
