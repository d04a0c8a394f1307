package s3

import (
	"bytes"
	"context"
	"crypto/md5"
	"encoding/base64"
	"net"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"tiercel/cluster/encoding"
	"tiercel/cluster/model"
	"tiercel/messages"
)

func (s *rowStore) EncodingRules(context.Context, string) ([]*messages.EncodingRule, error) {
	return s.encodings, nil
}

func (s *rowStore) SetEncoding(_ context.Context, set *messages.SetEncoding) (bool, error) {
	s.writes++
	s.encodings = encoding.After(s.encodings, set).Rules
	return false, nil
}

const (
	sseHeader    = "x-amz-server-side-encryption"
	withDefault  = sseHeader + ": AES256"
	notEncrypted = "ServerSideEncryptionConfigurationNotFoundError"
	encryptAll   = "<ServerSideEncryptionConfiguration><Rule><ApplyServerSideEncryptionByDefault>" +
		"<SSEAlgorithm>AES256</SSEAlgorithm></ApplyServerSideEncryptionByDefault></Rule>" +
		"</ServerSideEncryptionConfiguration>"
)

func withNamed(name string) []string {
	return []string{sseHeader + ": aws:kms", sseHeader + "-aws-kms-key-id: " + name}
}

// withKey returns the headers of a customer's key that repeats one byte: algorithm, key and MD5.
func withKey(b byte) []string {
	key, text := bytes.Repeat([]byte{b}, 32), base64.StdEncoding.EncodeToString
	sum, prefix := md5.Sum(key), sseHeader+"-customer-"
	return []string{prefix + "algorithm: AES256", prefix + "key: " + text(key), prefix + "key-MD5: " + text(sum[:])}
}

// fromA returns the headers of a copy of pail/a, with those of the source's key.
func fromA(key ...string) []string {
	headers := []string{"x-amz-copy-source: pail/a"}
	for _, h := range key {
		headers = append(headers, strings.Replace(h, "x-amz-", "x-amz-copy-source-", 1))
	}
	return headers
}

func loopbackSite(t *testing.T) *site {
	s := newSite(t)
	s.from = net.IPv6loopback
	return s
}

// encrypted sends a request that must succeed, and returns the headers about encryption in its response.
func (s *site) encrypted(line, body string, headers ...string) (found []string) {
	s.t.Helper()
	for name, value := range s.answers("", s.request("writer", line, body, headers...)).Header.All() {
		if bytes.HasPrefix(name, []byte(sseHeader)) {
			found = append(found, string(name)+": "+string(value))
		}
	}
	return found
}

// beginA begins an upload of pail/a, and returns the request lines of its first part and of its completion.
func (s *site) beginA(headers ...string) (part, complete string) {
	id := regexp.MustCompile("[0-9a-f]{32}").FindString(s.want("", "writer", "POST /pail/a?uploads", "", headers...))
	return "PUT /pail/a?partNumber=1&uploadId=" + id, "POST /pail/a?uploadId=" + id
}

// sendPart stores a part, and returns the body of a completion that lists it.
func (s *site) sendPart(line string, headers ...string) string {
	etag := s.answers("", s.request("writer", line, "x", headers...)).Header.Peek("ETag")
	return strings.Replace(onePart, ">a<", ">"+string(etag)+"<", 1)
}

func TestEncryption_IsStoredAndReportedByEveryKindOfWrite(t *testing.T) {
	key := withKey(1)
	for _, c := range []struct{ asks, repeats, shown []string }{
		{},
		{asks: []string{withDefault}, shown: []string{withDefault}},
		{asks: withNamed("k"), shown: withNamed("k")},
		{asks: key, repeats: key, shown: []string{key[0], key[2]}},
	} {
		s, fields := loopbackSite(t), map[string]string{"key": "form"}
		for _, h := range c.asks {
			name, value, _ := strings.Cut(h, ": ")
			fields[name] = value
		}
		body, form := signedForm(fields)
		s.want("", "", "POST /pail", body, form)
		assert.Equal(t, c.shown, s.encrypted("PUT /pail/empty", "", c.asks...))
		part, complete := s.beginA(c.asks...)
		assert.Equal(t, c.shown, s.encrypted(complete, s.sendPart(part, c.repeats...), c.repeats...))
		assert.Equal(t, c.shown, s.encrypted("PUT /pail/copy", "", append(fromA(c.repeats...), c.asks...)...))
		part, _ = s.beginA(c.asks...)
		assert.Equal(t, c.shown, s.encrypted(part, "", append(fromA(c.repeats...), c.repeats...)...))
		for _, name := range []string{"form", "empty", "a", "copy"} {
			assert.Equal(t, c.shown, s.encrypted("GET /pail/"+name, "", c.repeats...), name)
		}
	}
}

func TestEncryption_RejectsBadHeadersWithoutRepeatingAKey(t *testing.T) {
	s, key := loopbackSite(t), withKey(1)
	_, secret, _ := strings.Cut(key[1], ": ")
	for _, headers := range [][]string{
		key[:1], key[:2], key[1:], {key[0], key[1], withKey(2)[2]}, {key[0], key[1] + "AAAA", key[2]},
		append(key, withDefault), {sseHeader + ": DES"}, withNamed("k")[:1], withNamed("k")[1:], withNamed("unknown"),
	} {
		assert.NotContains(t, s.want("InvalidArgument", "writer", "POST /pail/a?uploads", "", headers...), secret)
	}
	s.want("InvalidArgument", "writer", "GET /pail/open/a", "", withDefault)
	s.want("InvalidRequest", "writer", "GET /pail/open/a", "", key...)
	forged := s.request("writer", "PUT /pail/a", "", key...)
	forged.URL.Path += "b"
	assert.NotContains(t, string(s.answers("SignatureDoesNotMatch", forged).Body()), secret)
	for _, headers := range [][]string{key, fromA(key...)} {
		assert.Contains(t, newSite(t).want("InvalidArgument", "writer", "PUT /pail/b", "", headers...), "secure")
	}
}

func TestCustomerKey_IsNeededByEveryReadEvenOfAnEmptyObject(t *testing.T) {
	s := loopbackSite(t)
	s.want("", "writer", "PUT /pail/a", "", withKey(1)...)
	part, _ := s.beginA()
	for _, key := range [][]string{nil, withKey(2)} {
		for _, line := range []string{"GET /pail/a", "HEAD /pail/a", "GET /pail/a?attributes"} {
			s.want("InvalidRequest", "writer", line, "", append(key, "x-amz-object-attributes: ETag")...)
		}
		for _, line := range []string{"PUT /pail/a", "PUT /pail/b", part} {
			s.want("InvalidRequest", "writer", line, "", append(fromA(key...), "x-amz-metadata-directive: REPLACE")...)
		}
	}
}

func TestCustomerKey_RowsDoNotRevealEqualKeysOrTheMD5(t *testing.T) {
	s := loopbackSite(t)
	s.want("", "writer", "PUT /pail/a", "", withKey(1)...)
	s.want("", "writer", "PUT /pail/b", "", append(withKey(1), "x-amz-copy-source: pail/open/a")...)
	s.want("", "writer", "PUT /pail/plain", "", fromA(withKey(1)...)...)
	a, b, sum := s.store.rows["default/pail/a"], s.store.rows["default/pail/b"], md5.Sum(nil)
	assert.NotEqual(t, a.Encryption.Verifier, b.Encryption.Verifier)
	assert.NotContains(t, [][]byte{a.Digests.Md5, sum[:]}, b.Digests.Md5)
	assert.Equal(t, sum[:], s.store.rows["default/pail/plain"].Digests.Md5)
}

func TestCopyOntoItself_WritesTheContentIfTheEncryptionChanges(t *testing.T) {
	s, replace := loopbackSite(t), append(fromA(), "x-amz-metadata-directive: REPLACE")
	written := func(headers ...string) (req *model.PutRequest) {
		s.store.beforePut = func(r *model.PutRequest) error { req = r; return nil }
		s.want("", "writer", "PUT /pail/a", "", headers...)
		return req
	}
	written(withKey(1)...)
	assert.Nil(t, written(slices.Concat(fromA(withKey(1)...), withKey(2))...).CopyOf)
	assert.Nil(t, written(fromA(withKey(2)...)...).CopyOf)
	assert.Nil(t, written(replace...))
	s.want("", "writer", "PUT /pail?encryption", encryptAll)
	assert.NotNil(t, written(replace...), "the bucket has a default now")
	assert.NotNil(t, written(append(fromA(), withDefault)...))
	assert.Nil(t, written(replace...))
	assert.Equal(t, []string{withDefault}, s.encrypted("HEAD /pail/a", ""))
}

func TestUpload_KeepsTheEncryptionOfItsCreation(t *testing.T) {
	s := loopbackSite(t)
	part, complete := s.beginA(withKey(1)...)
	for _, headers := range [][]string{nil, withKey(2), {withDefault}} {
		s.want("InvalidRequest", "writer", part, "", headers...)
	}
	list := s.sendPart(part, withKey(1)...)
	assert.Equal(t, list, s.sendPart(part, withKey(1)...), "a repeated part has the same ETag")
	for range 2 {
		s.want("InvalidRequest", "writer", complete, list, withKey(2)...)
		s.want("", "writer", complete, list)
	}
	s.want("", "writer", "PUT /pail?encryption", encryptAll)
	part, _ = s.beginA()
	s.want("", "writer", "DELETE /pail?encryption", "")
	s.want("InvalidRequest", "writer", part, "", withKey(1)...)
	s.want("InvalidRequest", "writer", part, "", withNamed("k")...)
	assert.Equal(t, []string{withDefault}, s.encrypted(part, ""))
}

func TestPolicy_JudgesPartsByTheEncryptionOfTheirUpload(t *testing.T) {
	s := newSite(t)
	other, _ := s.beginA(withNamed("other")...)
	s.setPolicy(says(deny, "*", putObject, "/*",
		`"Condition":{"StringNotEquals":{"s3:x-amz-server-side-encryption-aws-kms-key-id":"k"}}`))
	s.want(forbidden, "writer", "PUT /pail/a", "", withDefault)
	s.want(forbidden, "writer", other, "", withNamed("k")...)
	part, complete := s.beginA(withNamed("k")...)
	list := s.sendPart(part)
	for range 2 {
		s.want("", "writer", complete, list)
	}
}

func TestBucketEncryption_EndsWithItsBucketUnlessAnOperatorHasSetIt(t *testing.T) {
	s := newSite(t)
	s.want("", "writer", "PUT /box", "")
	s.want(notEncrypted, "reader", "GET /box?encryption", "")
	s.want("", "writer", "PUT /box?encryption", encryptAll)
	s.want("", "writer", "DELETE /box", "")
	require.Empty(t, s.store.encodings)

	s.store.encodings = []*messages.EncodingRule{{Prefix: "/box/", Encrypt: true, KeyName: "k"}, {Prefix: "/box/raw/"}}
	for _, method := range []string{"PUT", "DELETE", "PUT"} {
		s.want("", "writer", method+" /box", "")
	}
	assert.Contains(t, s.want("", "reader", "GET /box?encryption", ""), "aws:kms</SSEAlgorithm><KMSMasterKeyID>k<")
	assert.Contains(t, s.want("InvalidRequest", "writer", "PUT /box?encryption", encryptAll), "/box/raw/")
}

func TestBucketEncryption_OnlyAnAdminEndsAnOperatorsRuleAndChangesAreAudited(t *testing.T) {
	s := newSite(t)
	s.store.encodings = []*messages.EncodingRule{{Prefix: "/pail/", Encrypt: true}}
	s.want("", "writer", "PUT /pail?encryption", encryptAll)
	s.want(forbidden, "writer", "DELETE /pail?encryption", "")
	s.want("", "admin", "DELETE /pail?encryption", "")
	assert.Len(t, s.takeRecords("Encryption"), 2)
}

func TestCustomerKey_IsNeededToSeeTheChecksumsOfAnUpload(t *testing.T) {
	s, key := loopbackSite(t), withKey(1)
	part, complete := s.beginA(append(key, "x-amz-checksum-algorithm: CRC64NVME")...)
	list := s.sendPart(part, key...)
	for _, r := range [][2]string{{strings.Replace(complete, "POST", "GET", 1)}, {complete, list}, {complete, list}} {
		assert.NotContains(t, s.want("", "writer", r[0], r[1]), "<ChecksumCRC", r[0])
		assert.Contains(t, s.want("", "writer", r[0], r[1], key...), "<ChecksumCRC", r[0])
	}
}

func TestGuards_OnlyAnAdminLiftsThoseOfAnAdmin(t *testing.T) {
	block := "<" + rootPublicBlock + "><BlockPublicAcls>true</BlockPublicAcls></" + rootPublicBlock + ">"
	owner := "<OwnershipControls><Rule><ObjectOwnership>" + ownerEnforced +
		"</ObjectOwnership></Rule></OwnershipControls>"
	named := strings.Replace(encryptAll, "AES256</SSEAlgorithm>",
		"aws:kms</SSEAlgorithm><KMSMasterKeyID>k</KMSMasterKeyID>", 1)
	for setting, c := range map[string]struct{ guard, weaker string }{
		"publicAccessBlock": {block, strings.ReplaceAll(block, "BlockPublicAcls", "BlockPublicPolicy")},
		"ownershipControls": {owner, strings.Replace(owner, ownerEnforced, "ObjectWriter", 1)},
		"encryption":        {named, encryptAll},
		"policy":            {policyText(says(deny, "reader", "*", "/*")), policyText(says(deny, "reader", "*", "/a"))},
	} {
		s, target := siteOf(t, &rowStore{rows: map[string]*messages.FileRow{}}), " /pail?"+setting
		s.want("", "writer", "PUT /pail", "")
		s.want("", "writer", "PUT"+target, c.guard)
		s.want("", "writer", "DELETE"+target, "")
		s.want("", "admin", "PUT"+target, c.guard)
		s.send(s.request("writer", "PUT"+target, c.guard)) // repeating it must not make it the writer's
		s.want(forbidden, "writer", "PUT"+target, c.weaker)
		s.want(forbidden, "writer", "DELETE"+target, "")
		s.want(forbidden, "writer", "DELETE /pail", "")
		s.want("", "admin", "DELETE"+target, "")
		s.want("", "writer", "DELETE /pail", "")
	}
}

func TestGuards_HeadersOfAWriteDoNotOverrideThem(t *testing.T) {
	s := loopbackSite(t)
	s.store.encodings = []*messages.EncodingRule{{Prefix: "/pail/", Encrypt: true, KeyName: "k", ByAdmin: true}}
	s.store.versioning = []*messages.VersioningRow{
		{Prefix: "/pail/", ByAdmin: true, Lock: &messages.LockRule{Mode: uint32(model.Compliance), Seconds: 60}},
	}
	until := fieldLockUntil + ": 2999-01-01T00:00:00Z"
	for _, h := range [][]string{{withDefault}, withNamed("x"), withKey(1), {until, fieldLockMode + ": GOVERNANCE"}} {
		s.want(forbidden, "writer", "PUT /pail/a", "", h...)
		s.want(forbidden, "writer", "POST /pail/a?uploads", "", h...)
		s.want(forbidden, "writer", "PUT /pail/a", "", append(h, "x-amz-copy-source: pail/open/a")...)
		s.want("", "admin", "PUT /pail/a", "", h...)
	}
	s.want("", "writer", "PUT /pail/a", "", append(withNamed("k"), until, fieldLockMode+": COMPLIANCE")...)
}

func TestCustomerKey_KeepsACopiedPartFromSharingRecords(t *testing.T) {
	s := loopbackSite(t)
	s.want("", "writer", "PUT /pail/a", "x", withKey(1)...)
	s.want("", "writer", "PUT /pail/plain", "x")
	const fromPlain = "x-amz-copy-source: pail/plain"
	keyed, _ := s.beginA(withKey(1)...)
	plain, _ := s.beginA()
	s.want("", "writer", keyed, "", append(fromA(withKey(1)...), withKey(1)...)...)
	s.want("", "writer", keyed, "", append(withKey(1), fromPlain)...)
	s.want("", "writer", plain, "", fromA(withKey(1)...)...)
	assert.Empty(t, s.store.offered)
	s.want("", "writer", plain, "", fromPlain)
	assert.Equal(t, []string{"/pail/plain"}, s.store.offered)
}
