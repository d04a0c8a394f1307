package s3

import (
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"

	"tiercel/cluster/model"
)

func condition(operator, key, value string) string {
	return `"Condition":{"` + operator + `":{"s3:` + key + `":"` + value + `"}}`
}

func TestCondition_OnAVersionHoldsForEverySpelling(t *testing.T) {
	s := newSite(t)
	row := s.store.rows["default/pail/open/a"]
	row.Version, row.Versioned = 16, true
	s.setPolicy(says(deny, "*", "DeleteObjectVersion", "/*", condition("StringEquals", "VersionId", "16")))
	s.want(forbidden, "writer", "DELETE /pail/open/a?versionId=016", "")
}

func TestCondition_OnAnACLHoldsForOneInTheBody(t *testing.T) {
	s := newSite(t)
	s.want("", "writer", "PUT /pail/a", "", public)
	s.setPolicy(says(deny, "*", "PutObjectAcl", "/*", condition("StringEquals", "x-amz-acl", publicRead)))
	s.want(forbidden, "writer", "PUT /pail/open/a?acl", s.want("", "writer", "GET /pail/a?acl", ""))
	s.want("", "writer", "PUT /pail/a?acl", s.want("", "writer", "GET /pail/open/a?acl", ""))
}

func TestCondition_OnTheSourceIsMetOnlyByACopy(t *testing.T) {
	s := newSite(t)
	s.setPolicy(says(deny, "*", "PutObject", "/*", condition("StringNotLike", "x-amz-copy-source", "pail/open/*")))
	body, header := signedForm(map[string]string{"key": "a", fieldCopySource: "pail/open/a"})
	s.want(forbidden, "", "POST /pail", body, header)
	s.want("", "writer", "PUT /pail/a", "", "X-Amz-Copy-Source: pail/open/a")
}

func TestCondition_OnTagsSeesThoseThatACopyStores(t *testing.T) {
	s := newSite(t)
	s.want("", "writer", "PUT /pail/a", "", "X-Amz-Tagging: class=public")
	s.setPolicy(says(deny, "*", "PutObject", "/*", condition("StringEquals", "RequestObjectTag/class", "public")))
	const source, private = "X-Amz-Copy-Source: pail/a", "X-Amz-Tagging: class=private"
	s.want(forbidden, "writer", "PUT /pail/b", "", source, private)
	s.want("", "writer", "PUT /pail/b", "", source, private, "X-Amz-Tagging-Directive: REPLACE")
}

func TestCondition_OnTagsSeesThoseInTheBody(t *testing.T) {
	s := newSite(t)
	s.setPolicy(says(deny, "*", "PutObjectTagging", "/*", condition("StringEquals", "RequestObjectTag/team", "blue")))
	s.want(forbidden, "writer", "PUT /pail/open/a?tagging", someTags, "X-Amz-Tagging: team=red")
	s.want("", "writer", "PUT /pail/open/a?tagging", strings.Replace(someTags, "blue", "red", 1))
}

func TestCondition_OnExistingTagsSeesThoseOfTheSourceOfACopy(t *testing.T) {
	s := newSite(t)
	s.want("", "writer", "PUT /pail/a", "", "X-Amz-Tagging: class=secret")
	s.setPolicy(says(deny, "*", "GetObject", "/*", condition("StringEquals", "ExistingObjectTag/class", "secret")))
	s.want(forbidden, "writer", "GET /pail/a", "")
	s.want(forbidden, "writer", "PUT /pail/b", "", "X-Amz-Copy-Source: pail/a")
	s.want("", "writer", "PUT /pail/a", "", "X-Amz-Copy-Source: pail/open/a")
}

// The second statement reads another fact, which must not clear the error of the first.
func TestCondition_OnTagsThatCannotBeReadFailsTheRequest(t *testing.T) {
	s := newSite(t)
	s.setPolicy(
		says(deny, "*", "PutObject*", "/*", condition("StringEquals", "ExistingObjectTag/class", "secret")),
		says(allow, "*", "PutObject", "/*", condition("StringEquals", "x-amz-acl", "private")))
	s.store.unavailable = "/pail/a"
	s.want("ServiceUnavailable", "writer", "PUT /pail/a", "")
	assert.NotContains(t, s.store.rows, "default/pail/a")
}

func TestCondition_IsCheckedAgainIfTheSourceOfACopyIsReplaced(t *testing.T) {
	s := newSite(t)
	s.want("", "writer", "PUT /pail/a", "", "X-Amz-Tagging: class=public")
	s.setPolicy(says(deny, "*", "PutObject", "/*", condition("StringEquals", "RequestObjectTag/class", "public")))
	s.store.beforePut = func(*model.PutRequest) error {
		s.store.rows["default/pail/open/a"], s.store.beforePut = s.store.rows["default/pail/a"], nil
		return model.Errorf(model.CodeConflict, "put", "replaced").With(model.DetailReason, "source_changed")
	}
	s.want(forbidden, "writer", "PUT /pail/b", "", "X-Amz-Copy-Source: pail/open/a")
}

func TestCondition_OnTheSourceHoldsForEverySpelling(t *testing.T) {
	s := newSite(t)
	s.setPolicy(says(deny, "*", "PutObject", "/*", condition("StringEquals", "x-amz-copy-source", "pail/shut/a")))
	for _, source := range []string{"pail/shut/a", "/pail/shut/a", "pail%2Fshut/%61", "pail/shut/a?versionId=null"} {
		s.want(forbidden, "writer", "PUT /pail/a", "", "X-Amz-Copy-Source: "+source)
	}
}

func TestCondition_OnTheStorageClassHoldsWhereverItIsSent(t *testing.T) {
	s := newSite(t)
	s.setPolicy(says(deny, "*", "PutObject", "/*", condition("StringEquals", fieldStorageClass, "STANDARD_IA")))
	s.want(forbidden, "writer", "PUT /pail/a", "", fieldStorageClass+": STANDARD_IA")
	s.want(forbidden, "writer", "PUT /pail/a?X-Amz-Storage-Class=STANDARD_IA", "")
	body, header := signedForm(map[string]string{"key": "a", fieldStorageClass: "STANDARD_IA"})
	s.want(forbidden, "", "POST /pail", body, header)
	s.want("", "writer", "PUT /pail/a", "", fieldStorageClass+": STANDARD")
}

func TestCondition_OnMaxKeysSeesTheDefault(t *testing.T) {
	s := newSite(t)
	s.setPolicy(says(allow, "*", "ListBucket", "", condition("NumericLessThanEquals", "max-keys", "10")))
	for query, code := range map[string]string{"max-keys=10": "", "max-keys=11": forbidden, "max-keys=": forbidden} {
		s.want(code, "", "GET /pail?"+query, "")
	}
}

func TestAHashOfTheBodyInTheQueryIsVerified(t *testing.T) {
	s := newSite(t)
	s.setPolicy(says(allow, "*", "PutObject", "/*"))
	s.want("XAmzContentSHA256Mismatch", "", "PUT /pail/a?"+fieldBodyHash+"="+strings.Repeat("0", 64), "content")
}

func TestDeleteObjects_DoesNotRepeatOversizedNames(t *testing.T) {
	s, long := newSite(t), strings.Repeat(`"`, 2000)
	for _, object := range []string{"<Key>" + long + "</Key>", "<Key>a</Key><VersionId>" + long + "</VersionId>"} {
		s.want("MalformedXML", "writer", "POST /pail?delete", "<Delete><Object>"+object+"</Object></Delete>")
	}
}
