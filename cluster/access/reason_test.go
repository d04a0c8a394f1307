package access

import (
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"tiercel/cluster/access/policy"
	"tiercel/cluster/model"
)

func TestReason_NamesWhatHasDecided(t *testing.T) {
	user := ann(model.FileActions)
	session, personal := ann(model.FileActions), ann(0)
	session.SessionPolicy, _ = policyOf(t, "Allow - s3:PutObject *")
	personal.Personal = &model.Personal{}
	mixed := &model.Principal{Name: "ann", Role: model.RoleReadOnly, Grants: []model.Grant{
		{Prefix: "/a/", Actions: model.ActionRead}, {Prefix: "/a/", Actions: model.ActionWrite},
		{Prefix: "/b/", Actions: model.ActionRead},
	}}
	public := s3List
	public.ACLs = &ACLs{Bucket: true}
	request := func(who *model.Principal, op *Operation, path string, scope Scope) *Request {
		return &Request{Who: who, Actions: op.Actions, Like: &op.Like, Path: path, Scope: scope}
	}
	denied := request(user, Read, "/bkt/k", File)
	denied.Policies = map[string]*policy.Policy{"bkt": policy.DenyAll()}
	area := model.StagingAddress("/m/", 1, model.StagingWriter("bob"))
	for _, c := range []struct {
		r    *Request
		want string // a regular expression
	}{
		{s3Read.by(t, ann(0), "Allow ann * *"), "the policy of the bucket allows it"},
		{s3Read.by(t, user, "Deny ann * *"), "denies s3:GetObject on arn:aws:s3:::bkt/k"},
		{s3PutPolicy.by(t, user, "Deny ann * *"), "who needs the action admin"},
		{s3PutPolicy.by(t, ann(0)), "has no grant of configure"},
		{s3Read.by(t, session), "the policy of the session"},
		{s3Read.by(t, nil), "is not signed"},
		{public.by(t, nil), "the ACL public-read"},
		{denied, `the bucket "bkt" has a Deny of s3:GetObject`},
		{request(user, Stage, area, Tree), "only its owner or an admin"},
		{request(user, Write, area+"f", File), "belongs to somebody else"},
		{request(user, Read, model.PrivateStaging("/m/", 1), Tree), "an unfinished push"},
		{&Request{Who: user, Tenant: "other"}, `is bound to the tenant "acme"`},
		{request(mixed, Read, "/a/f", File), "has the role read-only and a grant of read on /a/$"},
		{request(personal, Stage, "/a", File), `^this personal credential of "ann" has no grant of write on /a$`},
		{request(ann(0), Read, "/a/", Tree), "no grant of read on /a/$"},
		{request(ann(0), Read, "/a", Tree), "no grant of read on /; the prefix /a also covers longer names"},
	} {
		assert.Regexp(t, c.want, Decide(c.r).Reason(c.r))
	}
}

func TestErr_NamesTheRoleThatWouldHelp(t *testing.T) {
	details := func(r *Request) map[string]string {
		var err *model.Error
		require.ErrorAs(t, Decide(r).Err(r), &err)
		return err.Details
	}
	reader := ann(model.ActionRead)
	allowed := &Request{Who: reader, Actions: model.ActionRead}
	assert.NoError(t, Decide(allowed).Err(allowed))
	assert.Empty(t, details(&Request{Who: reader, Tenant: "other"}))
	assert.Equal(t, map[string]string{"needed_actions": "write", "needed_role": "read-write"},
		details(&Request{Who: reader, Actions: model.ActionWrite}))
	assert.Equal(t, "cluster", details(&Request{Who: reader, Actions: model.ActionManage})["needed_scope"])
}
