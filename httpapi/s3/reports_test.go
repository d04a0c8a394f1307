package s3

import (
	"crypto/hmac"
	"crypto/sha1"
	"encoding/base64"
	"fmt"
	"net/url"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
)

// These tests repeat faults that users of other S3 servers have reported.

func TestSignatureV2_AParameterCannotBeHidden(t *testing.T) {
	s := newSite(t)
	until, h := time.Now().Add(time.Hour).Unix(), hmac.New(sha1.New, []byte("secret"))
	fmt.Fprintf(h, "GET\n\n\n%d\n/pail/open/a?response-content-type=a&b&versionId=1", until)
	line := fmt.Sprintf("GET /pail/open/a?AWSAccessKeyId=reader&Expires=%d&Signature=%s&response-content-type",
		until, url.QueryEscape(base64.StdEncoding.EncodeToString(h.Sum(nil))))
	s.want("", "", line+"=a%26b&versionId=1", "")
	for _, rest := range []string{"=a%26b%26versionId=1", "=a%26b&versionId%3D1", "%3Da%26b&versionId=1"} {
		s.want("SignatureDoesNotMatch", "", line+rest, "")
	}
}

func TestAttributesInTheQueryAreKept(t *testing.T) {
	s := newSite(t)
	const line = "PUT /pail/a?x-amz-meta-team=blue&X-Amz-Tagging=a%3Db"
	s.want("", "writer", line, "")
	require.Subset(t, s.store.rows["default/pail/a"].Meta, map[string]string{"team": "blue", string(metaTags): "a=b"})
	s.want("InvalidArgument", "writer", "PUT /pail/a?x-amz-meta-a%0Ab=c", "")
	s.setPolicy(says(deny, "*", "PutObjectTagging", "/*"))
	s.want(forbidden, "writer", line, "")
}

func TestACopyChecksConditionsOnItsTarget(t *testing.T) {
	s := newSite(t)
	const source, replace = "X-Amz-Copy-Source: pail/open/a", "X-Amz-Metadata-Directive: REPLACE"
	for _, path := range []string{"/pail/shut/a", "/pail/open/a"} {
		s.want("PreconditionFailed", "writer", "PUT "+path, "", source, replace, "If-None-Match: *")
		s.want("PreconditionFailed", "writer", "PUT "+path, "", source, replace, `If-Match: "00"`)
		s.want("", "writer", "PUT "+path, "", source, replace, "If-Match: "+etagOf(s.store.rows["default"+path]))
	}
	s.want("", "writer", "PUT /pail/new", "", source, "If-None-Match: *")
}

func TestACopyOntoItselfMayRepeatItsStorageClass(t *testing.T) {
	s := newSite(t)
	const line, source = "PUT /pail/a", "X-Amz-Copy-Source: pail/a"
	s.want("", "writer", line, "content", "X-Amz-Meta-Team: blue")
	s.want("InvalidRequest", "writer", line, "", source)
	s.want("", "writer", line, "", source, "X-Amz-Storage-Class: STANDARD")
	require.Equal(t, "blue", s.store.rows["default/pail/a"].Meta["team"])
}

func TestTheStorageClassFollowsTheRealTierAndStandardLeavesTier3(t *testing.T) {
	s := newSite(t)
	shows := func(class string) {
		t.Helper()
		head := s.answers("", s.request("reader", "HEAD /pail/a", ""))
		require.Equal(t, class, string(head.Header.Peek(fieldStorageClass)))
		for _, line := range []string{"?prefix=a", "?prefix=a&list-type=2", "?prefix=a&versions", "/a?attributes"} {
			got := s.want("", "reader", "GET /pail"+line, "", "X-Amz-Object-Attributes: StorageClass")
			require.Contains(t, got, "<StorageClass>"+class+"<", line)
		}
	}
	s.want("", "writer", "PUT /pail/a", "content")
	for i, class := range []string{"STANDARD", "STANDARD_IA", "REDUCED_REDUNDANCY"} {
		s.store.rows["default/pail/a"].Tier = uint32(i + 1)
		shows(class)
	}
	s.want("", "writer", "PUT /pail/a", "", "X-Amz-Copy-Source: pail/a", fieldStorageClass+": STANDARD")
	shows("STANDARD")
}

func TestOnlyAnEmptyLoggingConfigurationIsAccepted(t *testing.T) {
	s := newSite(t)
	const line, root = "PUT /pail?logging", "BucketLoggingStatus"
	s.want("", "writer", line, "<"+root+"/>")
	s.want("", "writer", line, "<"+root+` xmlns="`+namespace+`">`+"\n</"+root+">")
	s.want("NotImplemented", "writer", line, "<"+root+"><LoggingEnabled/></"+root+">")
	s.want("NotImplemented", "writer", "PUT /pail?requestPayment", "<RequestPaymentConfiguration/>")
}

func TestAnEmptyVersionOrSourceIsRefused(t *testing.T) {
	s := newSite(t)
	s.want("InvalidArgument", "writer", "DELETE /pail/open/a?versionId=", "")
	s.want("InvalidArgument", "writer", "PUT /pail/open/a", "", "X-Amz-Copy-Source: ")
}

func TestAQuietDeleteReportsOnlyErrors(t *testing.T) {
	s := newSite(t)
	s.setPolicy(says(deny, "*", "*", "/shut/*"))
	got := s.want("", "writer", "POST /pail?delete", strings.Replace(deleteBoth, ">", "><Quiet>true</Quiet>", 1))
	require.Contains(t, got, "shut/a")
	require.NotContains(t, got, "open/a")
}

func TestListsEncodeKeysOnRequest(t *testing.T) {
	s := newSite(t)
	const key = "d/%20%2B%25%EF%BF%BF"
	s.want("", "writer", "PUT /pail/"+key, "")
	s.want("", "writer", "POST /pail/"+key+"?uploads&x-amz-storage-class=STANDARD_IA", "")
	for _, list := range []string{"marker=", "list-type=2", "versions", "uploads"} {
		line := "GET /pail?prefix=d/%20&" + list
		got := s.want("", "reader", line+"&encoding-type=url", "")
		for _, want := range []string{"<Key>" + key + "<", "<Prefix>d/%20<", "<EncodingType>url<"} {
			require.Contains(t, got, want)
		}
		require.Contains(t, s.want("", "reader", line, ""), "<Key>d/ +%")
		s.want("InvalidArgument", "reader", line+"&encoding-type=other", "")
	}
}

func TestVersionsAndDeleteMarkersAreListedInOneOrder(t *testing.T) {
	s := newSite(t)
	s.want("", "writer", "PUT /pail/z", "")
	s.store.rows["default/pail/shut/a"].DeleteMarker = true
	require.Regexp(t, "<Version>.*<DeleteMarker>.*<Version>", s.want("", "reader", "GET /pail?versions", ""))
	s.want("InvalidArgument", "reader", "GET /pail?versions&version-id-marker=1", "")
}
