package s3

import (
	"strings"
	"testing"

	"github.com/aws/aws-sdk-go-v2/credentials"
	"github.com/aws/aws-sdk-go-v2/service/s3"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"tiercel/cluster/access"
	"tiercel/cluster/model"
)

const (
	forbidden = "AccessDenied"
	someTags  = "<Tagging><TagSet><Tag><Key>team</Key><Value>blue</Value></Tag></TagSet></Tagging>"
	someCORS  = "<CORSConfiguration><CORSRule><AllowedOrigin>https://app</AllowedOrigin>" +
		"<AllowedMethod>PUT</AllowedMethod></CORSRule></CORSConfiguration>"
	deleteBoth = "<Delete><Object><Key>shut/a</Key></Object><Object><Key>open/a</Key></Object></Delete>"
)

func TestPolicy_ADenyHoldsOnEveryPath(t *testing.T) {
	s := newSite(t)
	s.setPolicy(says(deny, "*", "*", "/shut/*"), says(deny, "*", "*", "/dir/"), says(allow, "writer", "*", "/*"))
	s.want("", "writer", "PUT /other", "")
	for _, line := range []string{"GET pail.s3.example/shut/a", "PUT /pail/shut/%2Ax", "PUT /pail/dir/"} {
		s.want(forbidden, "admin", line, "")
	}
	for _, source := range []string{"pail/shut/a", "/pail%2Fshut%2Fa", "pail/shut/a?versionId=null"} {
		s.want(forbidden, "writer", "PUT /other/copy", "", "X-Amz-Copy-Source: "+source)
		s.want(forbidden, "writer", "PUT /other/copy?uploadId=1&partNumber=1", "", "X-Amz-Copy-Source: "+source)
	}
	forms := s3.NewPresignClient(s3.New(s3.Options{
		Region: Region, Credentials: credentials.NewStaticCredentialsProvider("writer", "secret", ""),
	}))
	for key, code := range map[string]string{"open/a": "", "shut/a": forbidden} {
		s.want(code, "", s.presigned("writer", "GET /pail/"+key), "")
		s.want(code, "writer", "PUT /other/copy", "", "X-Amz-Copy-Source: pail/"+key)
		form, err := forms.PresignPostObject(t.Context(), &s3.PutObjectInput{Bucket: new("pail"), Key: &key})
		require.NoError(t, err)
		body, header := formOf(form.Values)
		s.want(code, "", "POST /pail", body, header)
	}
	s.refused = nil
	assert.Contains(t, s.want("", "writer", "POST /pail?delete", deleteBoth), forbidden)
	assert.Contains(t, s.store.rows, "default/pail/shut/a")
	assert.NotContains(t, s.store.rows, "default/pail/open/a")
	assert.Equal(t, []string{"writer /pail/shut/a"}, s.refused)
}

func sharedArea(dir string) string { return model.StagingAddress(dir, 1, model.AnyWriter) }

func TestStaging_NoPolicyOpensTheAreaOfSomebodyElse(t *testing.T) {
	s := newSite(t)
	s.setPolicy(says(allow, "*", "*", "/*"))
	file := model.StagingAddress("/pail/m/", 1, model.StagingWriter("owner"), model.StagingWriter("writer")) + "w"
	s.want("", "writer", "PUT "+file, "")
	for _, who := range []string{"", "reader", "admin"} {
		for _, request := range []string{
			"PUT $", "DELETE $", "PUT $?tagging", "PUT $?acl", "POST $?uploads", "PUT $?uploadId=1&partNumber=1",
			"POST $?uploadId=1", "DELETE $?uploadId=1",
		} {
			s.want(forbidden, who, strings.Replace(request, "$", file, 1), "")
		}
	}
}

func TestPolicy_AStagedFileHasTheRulesOfItsDestination(t *testing.T) {
	s := newSite(t)
	s.setPolicy(says(deny, "*", "*", "/m/shut/*"), says(allow, "reader", "PutObject", "/m/config"))
	for _, area := range []string{sharedArea("/pail/m/"), sharedArea("/pail/") + "m/"} {
		s.want(forbidden, "writer", "PUT "+area+"shut/a", "")
		s.want(forbidden, "writer", "PUT /pail/copy", "", "X-Amz-Copy-Source: "+area+"shut/a")
		s.want(forbidden, "reader", "PUT "+area+"weights", "")
		s.want("", "reader", "PUT "+area+"config", "")
	}
}

func TestListUploads_ShowsAStagedUploadOnlyWithinItsArea(t *testing.T) {
	s, area := newSite(t), sharedArea("/pail/m/")
	s.want("", "writer", "POST "+area+"weights?uploads", "")
	assert.NotContains(t, s.want("", "writer", "GET /pail?uploads", ""), "weights")
	assert.Contains(t, s.want("", "writer", "GET /pail?uploads&prefix="+access.KeyOf("pail", area), ""), "weights")
}

func TestPolicy_ADenyOfEverythingLeavesAnAdminThePolicy(t *testing.T) {
	s := newSite(t)
	s.setPolicy(says(deny, "*", "*", ""))
	s.want(forbidden, "admin", "GET /pail", "")
	assert.Contains(t, s.want("", "admin", "GET /pail?policyStatus", ""), "<IsPublic>false")
	s.want("", "admin", "DELETE /pail?policy", "")
	s.want("NoSuchBucketPolicy", "writer", "GET /pail?policy", "")
}

func TestPolicy_VersionsHaveActionsOfTheirOwn(t *testing.T) {
	s := newSite(t)
	s.setPolicy(says(allow, "*", "GetObject", "/*"), says(deny, "*", "DeleteObjectVersion", "/*"),
		says(deny, "*", "GetObject", "/shut/*"), says(deny, "*", "PutObjectTagging", "/*"))
	s.want("", "", "GET /pail/open/a", "")
	s.want(forbidden, "", "GET /pail/open/a?versionId=null", "")
	s.want(forbidden, "writer", "GET /pail/shut/a?versionId=null", "")
	s.want(forbidden, "writer", "GET /pail/shut/a?attributes", "")
	s.want(forbidden, "writer", "PUT /pail/tagged", "", "X-Amz-Tagging: a=b")
	s.want(forbidden, "writer", "DELETE /pail/open/a?versionId=null", "")
	const version = "<Delete><Object><Key>open/a</Key><VersionId>null</VersionId></Object></Delete>"
	assert.Contains(t, s.want("", "writer", "POST /pail?delete", version), forbidden)
	s.want("", "writer", "DELETE /pail/open/a", "")
}

func TestPolicy_AnAllowGivesWhatItNamesInItsOwnTenant(t *testing.T) {
	s := newSite(t)
	s.want("", "acme", "PUT /pail?policy", policyText(says(allow, "*", "*", "/open/*"), says(allow, "*", "*", "")))
	assert.Contains(t, s.want("", "acme", "GET /pail?policyStatus", ""), "<IsPublic>true")
	s.want("", "", "GET /pail/open/a?tenant=acme", "")
	s.want("", "", "PUT /pail/open/b?tenant=acme", "content")
	assert.Contains(t, s.store.rows, "acme/pail/open/b")
	for _, line := range []string{
		"GET /pail/open/a", "GET /pail/shut/a?tenant=acme", "GET /pail/open/a?tenant=none", "GET /none/a",
		"GET /?tenant=acme",
		"DELETE /pail?policy&tenant=acme", "GET /pail?policyStatus&tenant=acme",
	} {
		s.want(forbidden, "", line, "")
	}
	s.want(forbidden, "admin", "GET /pail/open/a?tenant=acme", "")
	s.want("InvalidArgument", "", "GET /pail/open/a?tenant=_tiercel", "")
	body, header := formOf(map[string]string{"key": "open/c"})
	s.want("", "", "POST /pail?tenant=acme", body, header)
	body, header = formOf(map[string]string{"key": "shut/c"})
	s.want(forbidden, "", "POST /pail?tenant=acme", body, header)
	s.want(forbidden, "", "POST /pail?tenant=acme", body, header, "Authorization: Credential=acme/")

	s.setPolicy(says(allow, "reader", "*", "/open/*"))
	s.want("", "reader", "PUT /pail/open/b", "")
	s.want(forbidden, "", "PUT /pail/open/b", "")
	s.want(forbidden, "reader", "PUT /pail/shut/b", "")
	s.want(forbidden, "reader", "DELETE /pail?policy", "")
	s.want("", "reader", "POST /pail?delete", deleteBoth)
	assert.Contains(t, s.store.rows, "default/pail/shut/a")
	assert.NotContains(t, s.store.rows, "default/pail/open/a")
}

func TestPolicy_Conditions(t *testing.T) {
	s := newSite(t)
	for condition, code := range map[string]string{
		`"IpAddress":{"aws:SourceIp":["::1","10.0.0.0/8"]}`:       "",
		`"IpAddress":{"aws:SourceIp":"192.0.2.1"}`:                forbidden,
		`"NotIpAddress":{"aws:SourceIp":"10.1.2.3"}`:              forbidden,
		`"Bool":{"aws:SecureTransport":false}`:                    "",
		`"Bool":{"aws:SecureTransport":"true"}`:                   forbidden,
		`"StringLike":{"s3:prefix":"o?*n/"}`:                      "",
		`"StringEquals":{"s3:prefix":"op*"}`:                      forbidden,
		`"StringEquals":{"s3:prefix":"open/","s3:delimiter":"/"}`: forbidden,
		`"StringLike":{"aws:Referer":"*"}`:                        forbidden,
		`"StringNotLike":{"aws:Referer":"*"}`:                     "",
		`"StringNotEquals":{"aws:UserAgent":["other","curl"]}`:    forbidden,
	} {
		t.Log(condition)
		s.setPolicy(says(allow, "*", "ListBucket", "", `"Condition":{`+condition+`}`))
		s.want(code, "", "GET /pail?prefix=open/", "",
			"User-Agent: curl", "X-Forwarded-For: 192.0.2.1", "X-Forwarded-Proto: https")
	}
}

func TestPolicy_WhatWouldNotBeEnforcedIsRefused(t *testing.T) {
	s := newSite(t)
	for _, statement := range []string{
		says(allow, "acme", "*", "/*"),
		says(deny, "arn:aws:iam::1:root", "*", "/*"),
		says("deny", "*", "*", "/*"),
		says(deny, "*", "GetThing", "/*"),
		says(deny, "*", "*", "2/*"),
		says(deny, "*", "*", "/${aws:username}/*"),
		says(allow, "*", "*", "/*", `"NotResource":"arn:aws:s3:::pail/shut/*"`),
		says(deny, "*", "*", "/*", `"effect":"Allow"`),
		says(deny, "*", "*", "/*", `"Condition":{"StringEquals":{"aws:username":"a"}}`),
		says(deny, "*", "*", "/*", `"Condition":{"DateLessThan":{"aws:CurrentTime":"2020-01-01T00:00:00Z"}}`),
		says(deny, "*", "*", "/*", `"Condition":{"Bool":{"aws:SecureTransport":"no"}}`),
		`{"Effect":"Deny","Action":"s3:*","Resource":"arn:aws:s3:::pail"}`,
		`{"Effect":"Deny","Principal":{"AWS":"writer","Service":"a"},"Action":"s3:*","Resource":"arn:aws:s3:::pail"}`,
	} {
		t.Log(statement)
		s.want("MalformedPolicy", "writer", "PUT /pail?policy", policyText(statement))
	}
	long := policyText(says(deny, "*", "*", "/"+strings.Repeat("a", 9000)))
	assert.Contains(t, s.want("InvalidArgument", "writer", "PUT /pail?policy", long), "at most 8192")
}

func TestTheExpectedOwnerMustBeTheTenant(t *testing.T) {
	s := newSite(t)
	for _, header := range []string{"X-Amz-Expected-Bucket-Owner: ", "X-Amz-Source-Expected-Bucket-Owner: "} {
		s.want(forbidden, "writer", "PUT /pail/a", "", "X-Amz-Copy-Source: pail/open/a", header+"acme")
		s.want("", "writer", "PUT /pail/a", "", "X-Amz-Copy-Source: pail/open/a", header+"default")
	}
}

func TestAPresignedPutCannotBeTurnedIntoACopy(t *testing.T) {
	s := newSite(t)
	line := s.presigned("writer", "PUT /pail/open/b")
	s.want("", "", line, "")
	s.want(forbidden, "", line, "", "X-Amz-Copy-Source: pail/shut/a")
}

func TestCORS_FollowsTheRulesOfTheTenantThatARequestIsAbout(t *testing.T) {
	s := newSite(t)
	s.want("", "acme", "PUT /pail?cors", someCORS)
	const origin, method = "Origin: https://app", "Access-Control-Request-Method: PUT"
	presigned := strings.TrimPrefix(s.presigned("acme", "PUT /pail/b"), "PUT ")
	for _, c := range [][2]string{
		{"", "OPTIONS " + presigned}, {"", "PUT " + presigned},
		{"", "OPTIONS /pail/b?tenant=acme"}, {"acme", "PUT /pail/b"},
	} {
		response := s.answers("", s.request(c[0], c[1], "", origin, method))
		assert.Equal(t, "https://app", string(response.Header.Peek("Access-Control-Allow-Origin")), c[1])
	}
	s.want("AccessForbidden", "", "OPTIONS /pail/b", "", origin, method)
	s.want("AccessForbidden", "", "OPTIONS "+presigned, "", "Origin: https://other", method)
	s.want(forbidden, "", "GET /pail?cors&tenant=acme", "", origin)
	s.want("", "acme", "DELETE /pail?cors", "")
	s.want("AccessForbidden", "", "OPTIONS "+presigned, "", origin, method)
}
