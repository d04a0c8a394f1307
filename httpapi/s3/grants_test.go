package s3

import (
	"encoding/xml"
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"

	"tiercel/cluster/model"
)

// grant gives the key "app" one grant.
func (s *site) grant(prefix string, actions model.Actions) {
	s.keys["app"] = model.Principal{Grants: []model.Grant{{Prefix: prefix, Actions: actions}}}
}

func TestGrants_ListingsAndProbesShowNothingElse(t *testing.T) {
	s := newSite(t)
	s.grant("/pail/open/", model.FileActions)
	for _, line := range []string{
		"PUT /shut", "PUT /pail/open", "PUT /pail/open-shut", "POST /pail/open/b?uploads", "POST /pail/shut/b?uploads",
	} {
		s.want("", "writer", line, "")
	}
	for _, listing := range []string{"list-type=2", "versions", "uploads"} {
		for _, query := range []string{"", "&delimiter=/", "&prefix=open"} {
			body := s.want("", "app", "GET /pail?"+listing+query, "")
			assert.Contains(t, body, "open/")
			assert.NotContains(t, body, "shut")
		}
		s.want(forbidden, "app", "GET /pail?prefix=shut/&"+listing, "")
		s.want(forbidden, "app", "GET /pail?delimiter=-&"+listing, "")
	}
	assert.Contains(t, s.want("", "app", "GET /", ""), "pail")
	assert.NotContains(t, s.want("", "app", "GET /", ""), "shut")
	s.want("NoSuchKey", "app", "HEAD /pail/open", "")
	s.want("BucketAlreadyOwnedByYou", "app", "PUT /pail", "")
	s.want(forbidden, "app", "HEAD /none", "")
	s.want(forbidden, "app", "GET /pail?acl&prefix=open/", "")
	s.want("", "app", "PUT "+sharedArea("/pail/open/")+"a", "")
	s.want(forbidden, "app", "PUT "+sharedArea("/pail/")+"shut/a", "")
}

func TestGrants_WriteAloneSetsNoLockAndOpensNothing(t *testing.T) {
	s := newSite(t)
	s.grant("/", model.ActionWrite)
	s.want(forbidden, "app", "PUT /pail/a", "", fieldLegalHold+": ON")
	s.want(forbidden, "app", "PUT /new", "", "X-Amz-Bucket-Object-Lock-Enabled: true")
	s.want("", "app", "PUT /new", "")
	s.grant("/", model.FileActions&^model.ActionRead)
	for _, line := range []string{"PUT /pail/a", "PUT /pail/open/a?acl", "PUT /pail?acl", "PUT /other"} {
		s.want(forbidden, "app", line, "", public)
	}
}

func TestPolicy_NoACLOrRuleGetsAroundADeny(t *testing.T) {
	s := newSite(t)
	s.setPolicy(says(deny, "writer", listBucket, "", condition("StringLike", "prefix", "shut/*")),
		says(deny, "writer", getObject, "/shut/*", `"Condition":{"NotIpAddress":{"aws:SourceIp":"10.0.0.0/8"}}`),
		says(deny, "writer", deleteObject, "/shut/*"))
	s.want(forbidden, "writer", "PUT /pail?acl", "", public)
	s.want(forbidden, "writer", "PUT /pail/shut/a?acl", "", public)
	s.want("", "writer", "PUT /pail/open/a?acl", "", public)
	s.want(forbidden, "writer", putLifecycle, configOf(enabled+oneDay))
	s.keys["job"] = model.Principal{Role: model.RoleAdmin, SessionPolicy: policyText(allowAll,
		`{"Effect":"Deny","Action":"s3:DeleteObject","Resource":"arn:aws:s3:::pail/shut/*"}`)}
	s.want(forbidden, "job", putLifecycle, configOf(enabled+oneDay))
	s.want(forbidden, "job", "DELETE /pail?policy", "")
}

func TestPolicy_ADenyOutlastsTheKey(t *testing.T) {
	const arn = "arn:aws:iam::default:user/ann"
	for named, stored := range map[string]string{"OLD": arn, arn: arn, "ann": `"ann"`} {
		s := newSite(t)
		s.keys["OLD"] = model.Principal{Name: "ann", Role: model.RoleReadWrite}
		s.setPolicy(says(deny, named, getObject, "/shut/*"))
		s.keys["NEW"] = s.keys["OLD"]
		delete(s.keys, "OLD")
		s.want(forbidden, "NEW", "GET /pail/shut/a", "")
		text := s.want("", "writer", "GET /pail?policy", "")
		assert.Contains(t, text, stored)
		s.want("", "admin", "PUT /pail?policy", text)
	}
}

func TestPolicy_RejectsPrincipalsThatItWouldNotMatch(t *testing.T) {
	s := newSite(t)
	s.keys["STAR"] = model.Principal{Name: "*"}
	for _, name := range []string{"typo", "STAR", "arn:aws:iam::acme:user/writer", "arn:aws:iam::default:user/*"} {
		s.want("MalformedPolicy", "writer", "PUT /pail?policy", policyText(says(allow, name, "*", "/*")))
	}
}

func TestPolicy_RejectsANameThatIsAlsoTheAccessKeyOfAnotherPrincipal(t *testing.T) {
	s := newSite(t)
	const text = `{"Statement": [{"Effect": "Allow", "Principal": {"AWS": ["alice"]}, "Action": "s3:GetObject",
		"Resource": "arn:aws:s3:::pail/*"}]}`
	s.keys["alice"] = model.Principal{Name: "app", Role: model.RoleReadOnly}
	s.want("", "admin", "PUT /pail?policy", text)
	s.keys["key-of-alice"] = model.Principal{Name: "alice", Role: model.RoleReadOnly}
	assert.Contains(t, s.want("MalformedPolicy", "admin", "PUT /pail?policy", text), "both a principal")
}

func TestPolicy_ADenyFromAnotherNodeCannotBeRemoved(t *testing.T) {
	s := newSite(t)
	clear(s.store.rows)
	siteOf(t, s.store).setPolicy(says(deny, "writer", getObject, "/shut/*"))
	s.want(forbidden, "writer", "PUT /pail?policy", policyText(says(allow, "*", "*", "")))
	s.want(forbidden, "writer", "DELETE /pail?policy", "")
	s.want(forbidden, "writer", "DELETE /pail", "")
	s.want("", "admin", "DELETE /pail", "")

	s.want("", "writer", "PUT /pail", "")
	s.want("", "writer", "HEAD /pail", "")
	s.store.afterList = func() { siteOf(t, s.store).setPolicy(says(deny, "writer", getObject, "/shut/*")) }
	_, code := s.send(s.request("writer", "DELETE /pail", ""))
	assert.Contains(t, []string{"OperationAborted", forbidden}, code)
}

func TestANodeWithoutALeaseIsUnavailable(t *testing.T) {
	s := newSite(t)
	s.want("ServiceUnavailable", "unleased", "GET /pail/open/a", "")
	s.want("ServiceUnavailable", "", s.presigned("unleased", "GET /pail/open/a"), "")
	s.want("ServiceUnavailable", "admin", "PUT /pail?policy", policyText(says(deny, "unleased", "*", "")))
	assert.Empty(t, s.refused)
}

func TestSessionPolicy_CannotProbeTagsOutsideOfTheGrants(t *testing.T) {
	s := newSite(t)
	s.want("", "writer", "PUT /pail/shut/a", "", "X-Amz-Tagging: a=right")
	probe := func(guess string) string {
		s.keys["job"] = model.Principal{SessionPolicy: policyText(`{"Effect":"Allow","Action":"*","Resource":"*",` +
			condition("StringEquals", "ExistingObjectTag/a", guess) + "}")}
		return s.want(forbidden, "job", "GET /pail/shut/a", "")
	}
	assert.Equal(t, probe("wrong"), probe("right"))
}

func TestPolicy_AConditionalAllowMakesNothingPublic(t *testing.T) {
	const inOffice = `"Condition":{"IpAddress":{"aws:SourceIp":"10.0.0.0/8"}}`
	s := newSite(t)
	s.grant("/", model.FileActions&^model.ActionRead)
	for _, principal := range []string{"app", "*"} {
		s.setPolicy(says(allow, principal, getObject, "/shut/*", inOffice), says(allow, principal, "*", "", inOffice),
			says(allow, principal, getObject, "/open/*"), says(allow, "reader", getObject, "/shut/*"))
		s.want("", "app", "GET /pail/shut/a", "")
		s.want(forbidden, "app", "PUT /pail/shut/a?acl", "", public)
		s.want(forbidden, "app", "PUT /pail?acl", "", public)
		s.want("", "app", "PUT /pail/open/a?acl", "", public)
	}
	s.keys["job"] = model.Principal{Role: model.RoleReadWrite, SessionPolicy: policyText(
		`{"Effect":"Allow","Action":"*","Resource":"*",` + inOffice + "}")}
	s.want("", "job", "GET /pail/shut/a", "")
	s.want(forbidden, "job", "PUT /pail/shut/a?acl", "", public)
}

func TestPolicy_NoSessionOrCopyRevealsHiddenTags(t *testing.T) {
	s := newSite(t)
	s.want("", "writer", "PUT /pail/shut/a", "", "X-Amz-Tagging: a=right")
	probe := policyText(`{"Effect":"Allow","Action":"*","Resource":"*",` +
		condition("StringEquals", "ExistingObjectTag/a", "right") + "}")
	s.keys["job"] = model.Principal{SessionPolicy: probe}
	s.keys["app"] = model.Principal{SessionPolicy: probe, Role: model.RoleReadWrite}
	s.setPolicy(says(allow, "job", putObject, "/*"), says(deny, "app", "GetObjectTagging", "/*"),
		says(deny, "writer", "GetObjectTagging", "/*"))
	s.want(forbidden, "job", "POST /pail/shut/a?uploads", "")
	s.want(forbidden, "app", "POST /pail/shut/a?uploads", "")
	s.want(forbidden, "writer", "PUT /pail/b", "", "X-Amz-Copy-Source: pail/shut/a")
	s.want("", "writer", "PUT /pail/b", "", "X-Amz-Copy-Source: pail/shut/a", "X-Amz-Tagging-Directive: REPLACE")
	s.want("", "writer", "PUT /pail/b", "", "X-Amz-Copy-Source: pail/open/a")
}

func TestPolicy_TagsNeedTheirActionHoweverTheyArrive(t *testing.T) {
	const tagged = "X-Amz-Tagging: scan=clean"
	s := newSite(t)
	s.want("", "writer", "PUT /pail/shut/a", "", tagged)
	s.keys["job"] = model.Principal{}
	s.setPolicy(says(allow, "job", putObject, "/*"), says(allow, "job", getAttributes, "/*"),
		says(deny, "writer", putObjectTags, "/*"))
	s.want("", "job", "PUT /pail/b", "")
	s.want(forbidden, "job", "PUT /pail/b", "", tagged)
	s.want(forbidden, "job", "GET /pail/b?attributes", "", "X-Amz-Object-Attributes: ETag")
	s.want(forbidden, "writer", "PUT /pail/b", "", "X-Amz-Copy-Source: pail/shut/a")
	s.want("", "writer", "PUT /pail/b", "", "X-Amz-Copy-Source: pail/open/a")
}

func TestDelete_WithAnETagSucceedsOnlyForOneClient(t *testing.T) {
	s := newSite(t)
	s.want("", "writer", "DELETE /pail/gone", "")
	s.want("NoSuchKey", "writer", "DELETE /pail/gone", "", "If-Match: *")
	assert.Contains(t, s.want("", "writer", "POST /pail?delete",
		"<Delete><Object><Key>gone</Key><ETag>a</ETag></Object></Delete>"), "NoSuchKey")
}

func TestGrants_AConditionOnContentNeedsRead(t *testing.T) {
	s := newSite(t)
	s.grant("/", model.FileActions&^model.ActionRead)
	s.want(forbidden, "app", "PUT /pail/shut/a", "", "If-Match: guess")
	s.want(forbidden, "app", "PUT /pail/shut/a", "", "If-None-Match: guess")
	s.want(forbidden, "app", "DELETE /pail/shut/a", "", "X-Amz-If-Match-Size: 99")
	assert.Contains(t, s.want("", "app", "POST /pail?delete",
		"<Delete><Object><Key>shut/a</Key><ETag>guess</ETag></Object></Delete>"), forbidden)
	s.want("", "app", "PUT /pail/shut/a", "", "If-Match: *")
	s.want("", "app", "PUT /pail/new", "", "If-None-Match: *")
}

func TestList_RevealsNoKeyWithoutItsPrefix(t *testing.T) {
	s := newSite(t)
	for _, key := range []string{"d/.a", "d/.~", "d//hid1", "d//hid2", "d/.~0", "d/.~z"} {
		s.want("", "writer", "PUT /pail/"+key, "")
	}
	for query, want := range map[string]string{
		"prefix=d/.":                              "d/.a d/.~ d/.~0 d/.~z next=",
		"prefix=d/.&max-keys=2":                   "d/.a d/.~ next=d/.~",
		"prefix=d/.&max-keys=3":                   "d/.a d/.~ d/.~0 next=d/.~0",
		"prefix=d/.~&max-keys=1&marker=d/.~":      "d/.~0 next=d/.~0",
		"prefix=d/.~&max-keys=2&marker=d/.~/hid1": "d/.~0 d/.~z next=",
		"prefix=d/.&marker=d/.~0":                 "d/.~z next=",
		"prefix=d/.~/&max-keys=1":                 "next=",
		"prefix=d//&max-keys=1":                   "d//hid1 next=d//hid1",
	} {
		var got struct {
			Keys       []string `xml:"Contents>Key"`
			NextMarker string
		}
		assert.NoError(t, xml.Unmarshal([]byte(s.want("", "writer", "GET /pail?"+query, "")), &got))
		assert.Equal(t, want, strings.Join(append(got.Keys, "next="+got.NextMarker), " "), query)
	}
}
