package s3

import (
	"net/http"
	"regexp"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
)

const (
	oneKey  = "<Delete><Object><Key>shut/a</Key>%s</Object></Delete>"
	onePart = "<CompleteMultipartUpload><Part><PartNumber>1</PartNumber><ETag>a</ETag></Part></CompleteMultipartUpload>"
)

// requestFor returns an unsigned request for an operation, about the bucket "pail" or its object shut/a.
func (s *site) requestFor(op *operation, version, query string) *http.Request {
	route, subresource, _ := strings.Cut(op.route, "?")
	method, scope, _ := strings.Cut(route, " ")
	var body string
	var headers []string
	switch {
	case op.body == bodyForm:
		var header string
		body, header = formOf(map[string]string{"key": "shut/a"})
		headers = append(headers, header)
	case op.access == eachKey:
		body = strings.Replace(oneKey, "%s", "<VersionId>"+version+"</VersionId>", 1)
	case version != "":
		query += "&versionId=" + version
	case subresource == "uploadId" && method == http.MethodPost:
		body = onePart
	}
	if subresource == "uploadId" {
		subresource += "=1"
		if method == http.MethodPut {
			subresource += "&partNumber=1"
		}
	}
	if op.access == copiesObject {
		headers = append(headers, "X-Amz-Copy-Source: pail/open/a")
	}
	path := map[string]string{"service": "/", "bucket": "/pail", "object": "/pail/shut/a"}[scope]
	return s.request("", method+" "+path+"?"+strings.Trim(subresource+query, "&"), body, headers...)
}

func (s *site) signNow(req *http.Request, key string) *http.Request {
	if key == "" {
		return req
	}
	return s.sign(req, key, Region, time.Now())
}

// isDenied sends an operation with a key, and reports whether it was denied. A denial must be audited, and must neither
// change nor read anything.
func (s *site) isDenied(op *operation, key, version, query string) bool {
	req := s.signNow(s.requestFor(op, version, query), key)
	if op.body == bodyForm && key != "" {
		body, header := signedForm(map[string]string{"key": "shut/a"})
		req = s.request("", "POST /pail?"+query, strings.Replace(body, "\r\nwriter\r\n", "\r\n"+key+"\r\n", 1), header)
	}
	writes, audited := s.store.writes, len(s.refused)
	response, _ := s.send(req)
	body := string(response.Body())
	denied := strings.Contains(body, "<Code>"+forbidden) || strings.Contains(body, "<Code>InvalidAccessKeyId")
	if denied {
		assert.Equal(s.t, writes, s.store.writes, "%s has changed something", op.name)
		assert.Len(s.t, s.refused, audited+1, "%s was not audited", op.name)
	}
	return denied
}

// eachOperation runs a test for each operation that needs permission, on a new site.
func eachOperation(t *testing.T, test func(s *site, op *operation)) {
	for _, op := range operations() {
		if op.access != preflight {
			t.Run(op.name, func(t *testing.T) { test(newSite(t), &op) })
		}
	}
}

// everywhere returns a statement about the bucket "pail" and all its objects.
func everywhere(effect, principal string, actions ...string) string {
	return `{"Effect":"` + effect + `","Principal":{"AWS":"` + principal + `"},"Action":["` +
		strings.Join(actions, `","`) + `"],"Resource":["arn:aws:s3:::pail","arn:aws:s3:::pail/*"]}`
}

func TestEveryOperation_IsDeniedWithoutTheRole(t *testing.T) {
	eachOperation(t, func(s *site, op *operation) {
		assert.True(s.t, s.isDenied(op, "", "", ""), "no key")
		assert.True(s.t, s.isDenied(op, "revoked", "", ""), "an unknown key")
		assert.True(s.t, s.isDenied(op, "acme", "", "&tenant=default"), "a key of another tenant")
		assert.Equal(s.t, !reads(strings.Fields(op.route)[0]), s.isDenied(op, "reader", "", ""), "a read-only key")
		assert.False(s.t, s.isDenied(op, "writer", "", ""))
	})
}

func TestEveryOperation_IsDeniedByADenyOfItsAction(t *testing.T) {
	eachOperation(t, func(s *site, op *operation) {
		for _, denial := range [][2]string{{op.action, ""}, {op.action, "null"}, {op.versionAction, "null"}} {
			if denial[0] == "" || (denial[1] != "" && op.versionAction == "") {
				continue
			}
			s.setPolicy(everywhere("Allow", "*", "s3:*"), everywhere("Deny", "*", "s3:"+denial[0]))
			assert.True(s.t, s.isDenied(op, "", denial[1], ""), "no key, %v", denial)
			assert.True(s.t, s.isDenied(op, "writer", denial[1], ""), "read-write, %v", denial)
			assert.Equal(s.t, op.access != managesPolicy, s.isDenied(op, "admin", denial[1], ""), "admin, %v", denial)
		}
	})
}

func TestEveryOperation_IsAllowedOnlyByItsOwnAction(t *testing.T) {
	eachOperation(t, func(s *site, op *operation) {
		if op.action == "" {
			return
		}
		all := slices.Concat(s.server.actions.bucket, s.server.actions.object)
		key, public := "", op.access == standard || op.access == writesObject
		if !public {
			s.setPolicy(everywhere("Allow", "*", "s3:*"))
			assert.True(s.t, s.isDenied(op, "", "", ""), "no key, although the operation needs one")
			if key = "reader"; reads(strings.Fields(op.route)[0]) {
				return
			}
		}
		others := slices.DeleteFunc(all, func(action string) bool { return action == "s3:"+op.action })
		s.setPolicy(everywhere("Allow", "*", others...))
		assert.True(s.t, s.isDenied(op, key, "", ""), "all other actions are allowed")
		own := []string{"s3:" + op.action}
		if op.action == getAttributes {
			own = append(own, "s3:"+getObject)
		}
		s.setPolicy(everywhere("Allow", "*", own...))
		if op.versionAction != "" && op.versionAction != op.action {
			assert.True(s.t, s.isDenied(op, key, "null", ""), "only the current version is allowed")
		}
		assert.Equal(s.t, op.access == managesPolicy, s.isDenied(op, key, "", ""), "no policy allows its own change")
	})
}

func TestEveryCopy_IsDeniedByADenyOnItsSource(t *testing.T) {
	eachOperation(t, func(s *site, op *operation) {
		for action, source := range map[string]string{getObject: "", getVersion: "?versionId=null"} {
			if op.access == copiesObject {
				s.setPolicy(says(deny, "*", action, "/open/*"))
				req := s.requestFor(op, "", "")
				req.Header.Set("X-Amz-Copy-Source", "pail/open/a"+source)
				s.answers(forbidden, s.signNow(req, "writer"))
			}
		}
	})
}

// The tests above take the actions from the table. This one checks them against S3's documentation: an action has the
// name of its operation, with these exceptions.
func TestOperations_HaveTheActionsThatS3Documents(t *testing.T) {
	exceptions := map[string]string{
		"ListBuckets": "", "Preflight": "", "HeadBucket": "ListBucket", "ListObjects": "ListBucket",
		"ListObjectVersions": "ListBucketVersions", "ListMultipartUploads": "ListBucketMultipartUploads",
		"ListParts": "ListMultipartUploadParts", "HeadObject": "GetObject", "DeleteObjects": "DeleteObject",
		"PostObject": "PutObject", "CopyObject": "PutObject", "CreateMultipartUpload": "PutObject",
		"UploadPart": "PutObject", "UploadPartCopy": "PutObject", "CompleteMultipartUpload": "PutObject",
		"ListenNotification": "", "GetBucketNotificationConfiguration": "GetBucketNotification",
		"PutBucketNotificationConfiguration": "PutBucketNotification",

		"GetBucketCors": "GetBucketCORS", "PutBucketCors": "PutBucketCORS", "DeleteBucketCors": "PutBucketCORS",
		"DeleteBucketTagging": "PutBucketTagging", "DeleteBucketOwnershipControls": "PutBucketOwnershipControls",
		"GetBucketLifecycleConfiguration": "GetLifecycleConfiguration",
		"PutBucketLifecycleConfiguration": "PutLifecycleConfiguration",
		"DeleteBucketLifecycle":           "PutLifecycleConfiguration",
		"GetBucketEncryption":             "GetEncryptionConfiguration",
		"PutBucketEncryption":             "PutEncryptionConfiguration",
		"DeleteBucketEncryption":          "PutEncryptionConfiguration",
		"GetPublicAccessBlock":            "GetBucketPublicAccessBlock",
		"PutPublicAccessBlock":            "PutBucketPublicAccessBlock",
		"DeletePublicAccessBlock":         "PutBucketPublicAccessBlock",
		"GetObjectLockConfiguration":      "GetBucketObjectLockConfiguration",
		"PutObjectLockConfiguration":      "PutBucketObjectLockConfiguration",
	}
	all := operations()
	for _, op := range all[:len(all)-len(absentOperations())] {
		want, listed := exceptions[op.name]
		if !listed {
			want = op.name
		}
		assert.Equal(t, want, op.action, op.name)
		if !strings.HasSuffix(want, "Retention") && !strings.HasSuffix(want, "LegalHold") {
			want = strings.Replace(want, "Object", "ObjectVersion", 1)
		}
		assert.Contains(t, []string{"", want}, op.versionAction, op.name)
	}
}

// The tests above also take from the table which operations need a key. This one has the list of the documentation.
func TestOperations_ThatAlwaysNeedAKey(t *testing.T) {
	needsKey := regexp.MustCompile("Copy|DeleteObjects|Create|ListBuckets|Policy|Ownership|PublicAccess|" +
		"PutObjectLock|(Put|Delete)BucketEncryption|Listen|PutBucketNotification")
	eachOperation(t, func(s *site, op *operation) {
		if needsKey.MatchString(op.name) {
			s.setPolicy(everywhere("Allow", "*", "s3:*"))
			assert.True(s.t, s.isDenied(op, "", "", ""), "allowed without a key")
		}
	})
}

func TestAbsentFeatures_AreNotConfiguredAndCannotBe(t *testing.T) {
	s := newSite(t)
	for _, f := range absentFeatures {
		if f.root == "" {
			s.want(f.code, "reader", "GET /pail?"+f.subresource, "")
		} else {
			assert.Contains(t, s.want("", "reader", "GET /pail?"+f.subresource, ""), "<"+f.root)
		}
		s.want("NotImplemented", "writer", "PUT /pail?"+f.subresource, "<Anything/>")
	}
}
