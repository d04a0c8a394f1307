package s3

import (
	"context"
	"crypto/rand"
	"crypto/sha256"
	"encoding/xml"
	"fmt"
	"net/http"
	"net/url"
	"strings"
	"testing"
	"time"

	"github.com/aws/aws-sdk-go-v2/aws"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"tiercel/cluster/access"
	"tiercel/cluster/model"
	"tiercel/httpapi/api"
	"tiercel/messages"
)

// stsSite is a site with STS. The identity token "jwt" is mapped to acme's principals "job" and "viewer".
type stsSite struct {
	*site
	sealed          map[string][]byte
	issuer, job     *messages.AccessRow
	stale, unleased bool
}

func newSTSSite(t *testing.T) *stsSite {
	s := &stsSite{site: newSite(t), sealed: map[string][]byte{}, job: principalRow(2, "job", model.RoleReadWrite)}
	s.issuer = &messages.AccessRow{Id: 1, Name: "idp", Kind: &messages.AccessRow_Issuer{Issuer: &messages.IssuerRow{
		Mappings: []*messages.ClaimMapping{{PrincipalId: 2}, {PrincipalId: 3}},
	}}}
	sessions := s.server.Sessions
	sessions.Sealer, sessions.Rows, sessions.Keys = s, s, s.keys.Key
	sessions.WebIdentity = func(jwt string, now time.Time) (mapped []model.Principal, _ error) {
		if jwt != "jwt" {
			return nil, model.Errorf(model.CodeUnauthenticated, "authenticate", "forged")
		}
		table, err := s.TableSince(now)
		for _, name := range []string{"job", "viewer"} {
			who := *table.Principal("acme", name)
			who.CredentialID, who.Subject, who.Expires = s.issuer.Id, "pod", now.Add(time.Minute)
			mapped = append(mapped, who)
		}
		return mapped, err
	}
	return s
}

func principalRow(id uint64, name string, role model.Role) *messages.AccessRow {
	return &messages.AccessRow{Id: id, Tenant: "acme", Name: name,
		Kind: &messages.AccessRow_Principal{Principal: &messages.PrincipalRow{Role: string(role)}}}
}

func (s *stsSite) Seal(_ context.Context, _ string, plain []byte) ([]byte, error) {
	handle := rand.Text()
	s.sealed[handle] = plain
	return []byte(handle), nil
}

func (s *stsSite) Open(_ string, sealed []byte) ([]byte, error) {
	if plain := s.sealed[string(sealed)]; plain != nil {
		return plain, nil
	}
	return nil, model.Errorf(model.CodeInvalidArgument, "unseal", "forged")
}

func (s *stsSite) Table(now time.Time) (*access.Table, error) {
	if s.stale {
		return access.TableOf(), nil
	}
	return s.TableSince(now)
}

func (s *stsSite) TableSince(time.Time) (*access.Table, error) {
	if s.unleased {
		return nil, model.Errorf(model.CodeUnavailable, "authenticate", "the lease has ended")
	}
	return access.TableOf(s.issuer, s.job, principalRow(3, "viewer", model.RoleReadOnly)), nil
}

const assume, assumeWeb = "Action=AssumeRole", "Action=AssumeRoleWithWebIdentity&WebIdentityToken=jwt%0A"

var noKey, writerKey = aws.Credentials{}, aws.Credentials{AccessKeyID: "writer", SecretAccessKey: "secret"}

func (s *stsSite) signAs(key aws.Credentials, req *http.Request, hash, service string) *http.Request {
	if key.HasKeys() {
		require.NoError(s.t, signer().SignHTTP(s.t.Context(), key, req, hash, service, Region, time.Now()))
	}
	return req
}

func (s *stsSite) stsRequest(form string, headers ...string) *http.Request {
	return s.request("", "POST /", form, append(headers, "Content-Type: application/x-www-form-urlencoded")...)
}

func hexHash(text string) string { return fmt.Sprintf("%x", sha256.Sum256([]byte(text))) }

// start calls STS and requires an error code, or success for "".
func (s *stsSite) start(code string, key aws.Credentials, form string) aws.Credentials {
	s.t.Helper()
	return s.started(code, s.signAs(key, s.stsRequest(form), hexHash(form), "sts"))
}

func (s *stsSite) started(code string, req *http.Request) aws.Credentials {
	s.t.Helper()
	response, _ := s.send(req)
	var out struct {
		Error  struct{ Code string }
		Result struct {
			Credentials struct {
				AccessKeyId, SecretAccessKey, SessionToken string
				Expiration                                 time.Time
			}
		} `xml:",any"`
	}
	require.NoError(s.t, xml.Unmarshal(response.Body(), &out))
	require.Equal(s.t, code, out.Error.Code, "%s", response.Body())
	c := out.Result.Credentials
	return aws.Credentials{
		AccessKeyID: c.AccessKeyId, SecretAccessKey: c.SecretAccessKey, SessionToken: c.SessionToken,
		Expires: c.Expiration,
	}
}

// use is want with the credentials of a session.
func (s *stsSite) use(code string, key aws.Credentials, line, body string, headers ...string) string {
	s.t.Helper()
	return string(s.answers(code, s.signAs(key, s.request("-", line, body, headers...), unsignedPayload, "s3")).Body())
}

func withPolicy(statements ...string) string {
	text := strings.ReplaceAll(policyText(statements...), `"Principal":{"AWS":""},`, "")
	return "&Policy=" + url.QueryEscape("\n"+text)
}

func TestSTS_RejectsWhatItWouldNotEnforce(t *testing.T) {
	s := newSTSSite(t)
	for code, forms := range map[string][]string{
		"": {
			"", "&RoleArn=arn:xxx:xxx:xxx:xxxx", "&RoleArn=arn:aws:iam::default:role/writer", "&PolicyArns=",
			"&DurationSeconds=900", "&DurationSeconds=43200",
			withPolicy(says(allow, "", "Unknown", ""), says(deny, "", listBucket, "")),
		},
		"ValidationError": {
			"&PolicyArns.member.1.arn=a", "&policy=a", "&DurationSeconds=899", "&DurationSeconds=43201",
			"&RoleSessionName=a+b", withPolicy(allowAll) + withPolicy(allowAll), strings.Repeat("&", 200),
			"&ExternalId=" + strings.Repeat("a", 32<<10),
		},
		"MalformedPolicyDocument": {
			"&Policy=", "&Policy={}", withPolicy(allowAll, says(deny, "", "GetObjcet", "/*")),
			withPolicy(allowAll, says(deny, "", getObject, "")), withPolicy(says(allow, "*", "*", "")),
		},
		"PackedPolicyTooLarge": {withPolicy(says(allow, "", "*", strings.Repeat("a", 2048)))},
		"MalformedQueryString": {"&Policy=%"},
		"InvalidAction":        {"WithSAML"},
		forbidden: {
			"&RoleArn=arn:aws:iam::default:user/admin", "&RoleArn=arn:aws:iam::acme:user/writer", "&RoleArn=reader",
		},
	} {
		for _, form := range forms {
			s.start(code, writerKey, assume+form)
		}
	}
}

func TestSTS_TheSignatureCoversTheServiceAndTheBody(t *testing.T) {
	s := newSTSSite(t)
	s.start("MissingAuthenticationToken", noKey, assume)
	s.start("InvalidClientTokenId", aws.Credentials{AccessKeyID: "other", SecretAccessKey: "secret"}, assume)
	for _, hash := range []string{unsignedPayload, hexHash(assume + withPolicy(allowAll))} {
		req := s.stsRequest(assume, "X-Amz-Content-Sha256: "+hash)
		s.started("SignatureDoesNotMatch", s.signAs(writerKey, req, hash, "sts"))
	}
	assert.Equal(t, []string{" /", " /", " /", " /"}, s.refused, "no principal is blamed")
	s.started("IncompleteSignature", s.signAs(writerKey, s.stsRequest(assume), hexHash(assume), "s3"))
	s.want("MethodNotAllowed", "writer", "POST /", "")
}

func TestSTS_RoleArnChoosesAmongTheMappedPrincipals(t *testing.T) {
	s := newSTSSite(t)
	s.use("", s.started("", s.request("", "POST /?"+assumeWeb, "")), "PUT /pail/a", "")
	viewer := s.start("", noKey, assumeWeb+"&RoleArn=arn:aws:iam::acme:user/viewer")
	s.use("", viewer, "GET /pail/a", "")
	s.use(forbidden, viewer, "PUT /pail/a", "")
	s.start(forbidden, viewer, assume+"&RoleArn=arn:aws:iam::acme:user/job")
	s.start(forbidden, noKey, assumeWeb+"&RoleArn=arn:minio:iam:::role/viewer")
	s.start("InvalidIdentityToken", noKey, assumeWeb+"x")
}

func TestSTS_ChainingNeitherWidensNorProlongs(t *testing.T) {
	s := newSTSSite(t)
	const longest = "&DurationSeconds=43200"
	first := s.start("", noKey, assumeWeb+longest)
	assert.WithinDuration(t, time.Now().Add(time.Hour), first.Expires, 5*time.Minute)
	second := s.start("", first, assume+longest+"&RoleSessionName=other"+withPolicy(allowAll))
	assert.Equal(t, first.Expires, second.Expires)
	s.use("", second, "GET /pail", "")
	assert.Equal(t, "pod", s.front.caller.Who.Subject)
	s.start(forbidden, second, assume)

	second.SessionToken = first.SessionToken
	s.use("InvalidToken", second, "GET /pail", "")
	second.SessionToken = ""
	s.use("InvalidAccessKeyId", second, "GET /pail", "")

	s.keys["writer"] = model.Principal{Expires: first.Expires}
	assert.Equal(t, first.Expires, s.start("", writerKey, assume+longest).Expires)
}

func TestSession_EndsWithItsOriginAlsoInFlight(t *testing.T) {
	const ended = "InvalidToken"
	for name, c := range map[string]struct {
		form, code string
		change     func(*stsSite)
	}{
		"key revoked":        {assume, ended, func(s *stsSite) { delete(s.keys, "writer") }},
		"key reassigned":     {assume, ended, func(s *stsSite) { s.keys["writer"] = s.keys["acme"] }},
		"secret changed":     {assume, ended, func(s *stsSite) { s.server.Sessions.Keys = rotatedKeys{s.keys}.Key }},
		"key demoted":        {assume, forbidden, func(s *stsSite) { s.keys["writer"] = s.keys["reader"] }},
		"sealing key":        {assume, ended, func(s *stsSite) { s.sealed, s.job.Id = nil, 9 }},
		"lease ended":        {assume, "ServiceUnavailable", func(s *stsSite) { s.unleased = true }},
		"issuer replaced":    {assumeWeb, ended, func(s *stsSite) { s.issuer.Id = 9 }},
		"issuer suspended":   {assumeWeb, ended, func(s *stsSite) { s.issuer.Suspended = true }},
		"principal replaced": {assumeWeb, ended, func(s *stsSite) { s.job.Id = 9 }},
		"principal expired":  {assumeWeb, ended, func(s *stsSite) { s.job.ExpiresUnixMs = 1 }},
		"principal demoted":  {assumeWeb, forbidden, func(s *stsSite) { s.job.GetPrincipal().Role = "read-only" }},
	} {
		t.Run(name, func(t *testing.T) {
			s := newSTSSite(t)
			session := s.start("", s.start("", writerKey, c.form), assume)
			for _, s.stale = range []bool{true, false} {
				s.use("", session, "PUT /pail/a", "")
			}
			check := s.front.caller.Check
			require.NoError(t, check(session.Expires.Add(-time.Second)))
			require.ErrorContains(t, check(session.Expires), "ExpiredToken")
			c.change(s)
			require.Error(t, check(time.Now()))
			s.use(c.code, session, "PUT /pail/a", "")
		})
	}
}

func TestSession_CannotEscapeItsPolicy(t *testing.T) {
	s := newSTSSite(t)
	s.setPolicy(says(allow, "*", "*", "/*"), says(allow, "writer", "*", ""))
	s.want("", "writer", "PUT /pail/shut/a?acl", "", public)
	narrow := s.start("", writerKey, assume+withPolicy(
		says(allow, "", "*", "/open/*", `"Condition":{"IpAddress":{"aws:SourceIp":"10.0.0.0/8"}}`),
		says(allow, "", "Put*", ""), says(allow, "", "List*", "", condition("StringNotLike", "prefix", "shut*"))))
	s.use("", narrow, "PUT /pail/open/b", "", "X-Amz-Copy-Source: pail/open/a")
	s.use("", narrow, "GET /pail?prefix=open/", "")
	s.use("", narrow, "PUT /pail?acl", "", "X-Amz-Acl: private")
	for _, line := range []string{
		"GET /", "GET /pail/shut/a", "GET /pail?prefix=shut/", "GET /pail?versions&prefix=shut/", "PUT /other",
		"POST /pail/shut/b?uploads", "PUT " + sharedArea("/pail/") + "shut/a",
	} {
		s.use(forbidden, narrow, line, "")
	}
	s.use(forbidden, narrow, "PUT /pail/open/b", "", "X-Amz-Copy-Source: pail/shut/a")
	s.use(forbidden, narrow, "PUT /pail?policy", policyText(says(allow, "*", "*", "")))
	s.use(forbidden, narrow, "PUT /pail?acl", "", public)
	s.use(forbidden, narrow, "PUT /pail/open/a?acl", "", public)
	s.use(forbidden, narrow, putLifecycle, configOf(enabled+oneDay))
	s.use("", narrow, "POST /pail?delete",
		"<Delete><Object><Key>open/b</Key></Object><Object><Key>shut/a</Key></Object></Delete>")
	s.want("NoSuchKey", "writer", "GET /pail/open/b", "")
	s.want("", "writer", "GET /pail/shut/a", "")

	whole := s.start("", writerKey, assume+withPolicy(says(allow, "", "*", ""), says(allow, "", "*", "/*")))
	s.use("", whole, putLifecycle, configOf(enabled+oneDay))
	s.use("", whole, "PUT /pail?acl", "", public)
}

func TestSTS_AuditsASessionWithoutItsSecrets(t *testing.T) {
	s := newSTSSite(t)
	s.audited = make(chan api.AuditRecord, 1)
	session := s.start("", noKey, assumeWeb+withPolicy(allowAll))
	require.Len(t, s.audited, 1)
	a := <-s.audited
	assert.Equal(t, []string{api.AuditRoutine, "job", "acme", policyText(allowAll)},
		[]string{a.Kind, a.Name, a.Affected, a.Body})
	assert.Contains(t, a.Detail, session.AccessKeyID)
	assert.NotRegexp(t, "jwt|"+session.SecretAccessKey+"|"+session.SessionToken, fmt.Sprint(a))
}

func TestSession_NeedsEachActionThatARequestIncludes(t *testing.T) {
	s := newSTSSite(t)
	const locked = "X-Amz-Bucket-Object-Lock-Enabled: true"
	for action, c := range map[string]struct{ line, header string }{
		"PutBucketAcl":                     {"PUT /new", public},
		"PutBucketVersioning":              {"PUT /new", locked},
		"PutBucketObjectLockConfiguration": {"PUT /new", locked},
		"PutBucketOwnershipControls":       {"PUT /new", "X-Amz-Object-Ownership: ObjectWriter"},
	} {
		denies := fmt.Sprintf(`{"Effect":"Deny","Action":"s3:%s","Resource":"*"}`, action)
		s.use(forbidden, s.start("", writerKey, assume+withPolicy(allowAll, denies)), c.line, "", c.header)
	}
	inOffice := s.start("", writerKey, assume+withPolicy(allowAll,
		says(deny, "", getVersion, "/*", `"Condition":{"NotIpAddress":{"aws:SourceIp":"10.0.0.0/8"}}`)))
	s.use("", inOffice, "GET /pail/shut/a?versionId=null", "")
	s.use(forbidden, inOffice, "PUT /pail/shut/a?acl&versionId=null", "", public)
}

func TestSession_ItsRecordsNameItAndTheVersion(t *testing.T) {
	s := newSTSSite(t)
	session := s.start("", writerKey, assume)
	s.server.Watched = func(string, string, bool) model.Actions { return model.FileActions }
	s.use("", session, "GET /pail/shut/a?versionId=null", "")
	records := s.takeRecords(getObject)
	require.Len(t, records, 1)
	assert.Equal(t, session.AccessKeyID+" version=null", records[0].Session+" "+records[0].Detail)
}
