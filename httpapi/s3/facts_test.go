package s3

import (
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"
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

func TestAHashOfTheBodyInTheQueryIsVerified(t *testing.T) {
	s := newSite(t)
	s.setPolicy(says(allow, "*", "PutObject", "/*"))
	s.want("XAmzContentSHA256Mismatch", "", "PUT /pail/a?"+fieldBodyHash+"="+strings.Repeat("0", 64), "content")
}

func TestCheckShape_LimitsWhatDecodingCosts(t *testing.T) {
	assert.NoError(t, checkShape([]byte("<a>"+strings.Repeat("<b/>", 99)+"</a>"), 100))
	for _, text := range []string{
		strings.Repeat("<b/>", 101), strings.Repeat("<a>", maxDepth+1), "<a" + strings.Repeat(` b=""`, 9) + "/>",
		"<a" + strings.Repeat(" ", maxTagBytes) + "/>",
	} {
		assert.Error(t, checkShape([]byte(text), 100), "%.20s", text)
	}
}

func TestDeleteObjects_DoesNotRepeatOversizedNames(t *testing.T) {
	s, long := newSite(t), strings.Repeat(`"`, 2000)
	for _, object := range []string{"<Key>" + long + "</Key>", "<Key>a</Key><VersionId>" + long + "</VersionId>"} {
		s.want("MalformedXML", "writer", "POST /pail?delete", "<Delete><Object>"+object+"</Object></Delete>")
	}
}
