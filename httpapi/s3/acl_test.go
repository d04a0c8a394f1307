package s3

import (
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"
)

func TestACL_OtherGrantsAreRejected(t *testing.T) {
	s := newSite(t)
	for _, path := range []string{"/pail", "/pail/open/a"} {
		acl := s.want("", "reader", "GET "+path+"?acl", "")
		s.want("", "writer", "PUT "+path+"?acl", acl)
		s.want("", "writer", "PUT "+path+"?acl", "", "X-Amz-Acl: private")
		s.want(forbidden, "reader", "PUT "+path+"?acl", acl)
		s.want(errOtherACL.Code, "writer", "PUT "+path+"?acl", strings.ReplaceAll(acl, "default", "acme"))
		s.want(errOtherACL.Code, "writer", "PUT "+path, "", "X-Amz-Acl: public-read-write")
		s.want(errOtherACL.Code, "writer", "PUT "+path, "", "X-Amz-Grant-Read: id=acme")
	}
	s.want("NoSuchKey", "reader", "GET /pail/none?acl", "")
}

const public = "X-Amz-Acl: public-read"

func blockOf(flag string) string {
	return "<PublicAccessBlockConfiguration><" + flag + ">true</" + flag + "></PublicAccessBlockConfiguration>"
}

func TestACL_PublicReadGivesOnlyReadsOfThatObject(t *testing.T) {
	s := newSite(t)
	s.want("", "writer", "PUT /pail/a", "", public)
	s.want("", "", "GET /pail/a", "")
	for _, line := range []string{
		"GET /pail/open/a", "GET /pail/none", "GET /pail", "PUT /pail/a", "DELETE /pail/a", "GET /pail/a?tagging",
		"GET /pail/a?acl", "GET /pail/a?tenant=acme",
	} {
		s.want(forbidden, "", line, "")
	}
	s.want("", "writer", "PUT /pail/copy", "", "X-Amz-Copy-Source: pail/a")
	s.want(forbidden, "", "GET /pail/copy", "")

	s.want("", "writer", "PUT /pail/copy?acl", s.want("", "writer", "GET /pail/a?acl", ""))
	s.want("", "", "GET /pail/copy", "")
	s.setPolicy(says(deny, "*", "GetObject", "/copy"))
	s.want(forbidden, "", "GET /pail/copy", "")
	s.want("", "writer", "PUT /pail/a?acl", "", "X-Amz-Acl: private")
	s.want(forbidden, "", "GET /pail/a", "")
}

func TestACL_APublicBucketCanBeListedButNotRead(t *testing.T) {
	s := newSite(t)
	s.want("", "writer", "PUT /pail?acl", "", public)
	s.want("", "", "GET /pail", "")
	s.want("NoSuchKey", "", "GET /pail/none", "")
	s.want(forbidden, "", "GET /pail/open/a", "")
	assert.Contains(t, s.want("", "writer", "GET /pail?policyStatus", ""), "<IsPublic>true")
}

func TestACL_PublicReadNeedsThePermissionToSetIt(t *testing.T) {
	s := newSite(t)
	s.setPolicy(says(allow, "*", "PutObject", "/*"))
	s.want("", "", "PUT /pail/a", "")
	s.want(forbidden, "", "PUT /pail/a", "", public)
	s.want(forbidden, "reader", "POST /pail/a?uploads", "", public)
}

func TestPublicAccessBlock_EachFlagIsEnforced(t *testing.T) {
	const putBlock = "PUT /pail?publicAccessBlock"
	open := policyText(says(allow, "*", "GetObject", "/open/*"))
	for _, flag := range []string{"BlockPublicAcls", "IgnorePublicAcls", "BlockPublicPolicy", "RestrictPublicBuckets"} {
		s := newSite(t)
		s.want("", "writer", "PUT /pail/a", "", public)
		s.want("", "writer", "PUT /pail?policy", open)
		acl := s.want("", "writer", "GET /pail/a?acl", "")
		s.want("", "writer", putBlock, blockOf(flag))
		unless := func(name string) string { return map[string]string{name: forbidden}[flag] }
		s.want(unless("IgnorePublicAcls"), "", "GET /pail/a", "")
		s.want(unless("RestrictPublicBuckets"), "", "GET /pail/open/a", "")
		s.want(unless("BlockPublicAcls"), "writer", "PUT /pail/b", "", public)
		s.want(unless("BlockPublicAcls"), "writer", "PUT /pail?acl", "", public)
		s.want(unless("BlockPublicAcls"), "writer", "PUT /pail/shut/a?acl", acl)
		s.want(unless("BlockPublicPolicy"), "writer", "PUT /pail?policy", open)
		assert.Contains(t, s.want("", "writer", "GET /pail?publicAccessBlock", ""), "<"+flag+">true")
	}
}

func TestOwnership_BucketOwnerEnforcedDisablesACLs(t *testing.T) {
	s := newSite(t)
	const enforced = "<OwnershipControls><Rule><ObjectOwnership>BucketOwnerEnforced</ObjectOwnership></Rule>" +
		"</OwnershipControls>"
	s.want("", "writer", "PUT /pail/a", "", public)
	s.want("", "writer", "PUT /pail?acl", "", public)
	s.want(errACLWithOwnership.Code, "writer", "PUT /pail?ownershipControls", enforced)
	s.want("", "writer", "PUT /pail?acl", "", "X-Amz-Acl: private")
	s.want("", "writer", "PUT /pail?ownershipControls", enforced)
	s.want(forbidden, "", "GET /pail/a", "")
	s.want(errOtherACL.Code, "writer", "PUT /pail/b", "", public)
}

func TestPublicAccessBlock_StopsAPublicUploadThatBeganEarlier(t *testing.T) {
	s := newSite(t)
	_, id, _ := strings.Cut(s.want("", "writer", "POST /pail/a?uploads", "", public), "<UploadId>")
	s.want("", "writer", "PUT /pail?publicAccessBlock", blockOf("BlockPublicAcls"))
	s.want(forbidden, "writer", "POST /pail/a?uploadId="+id[:2*uploadIDBytes], onePart)
}
