package s3

import (
	"fmt"
	"maps"
	"net/http"
	"regexp"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"tiercel/cluster/model"
)

// documentedNeeds has the table of docs/operations/s3-access.md, by the name of an operation. The first match counts.
var documentedNeeds = []struct {
	names   *regexp.Regexp
	actions model.Actions
}{
	{regexp.MustCompile("^(Get|Head|List)"), model.ActionRead},
	{regexp.MustCompile("Policy|PublicAccess|Ownership"), model.FileActions},
	{regexp.MustCompile("Lifecycle|^DeleteBucket$"), model.ActionConfigure | model.ActionDelete},
	{regexp.MustCompile("^DeleteObjects?$"), model.ActionDelete},
	{regexp.MustCompile("Object(Acl|Tagging)?$|Upload|CreateBucket"), model.ActionWrite},
	{regexp.MustCompile(""), model.ActionConfigure},
}

// modelGrants is the reference model for one grant and the request of requestFor.
func modelGrants(op *operation, g model.Grant) bool {
	var needs model.Actions
	for i := 0; needs == 0; i++ {
		if documentedNeeds[i].names.MatchString(op.name) {
			needs = documentedNeeds[i].actions
		}
	}
	has, whole := g.Actions&needs == needs, g.Prefix == "/" || g.Prefix == "/pail"
	inside := whole || strings.HasPrefix(g.Prefix, "/pail/")
	switch op.name {
	case "ListBuckets", "ListenNotification":
		return true
	case "HeadBucket", "GetBucketLocation":
		return inside
	case "ListObjects", "ListObjectVersions", "ListMultipartUploads", "ListenBucketNotification", "CreateBucket":
		return has && inside
	case "CopyObject", "UploadPartCopy":
		return has && whole && g.Actions&model.ActionRead != 0
	}
	onObject := strings.Contains(op.route, " object") || op.name == "PostObject" || op.name == "DeleteObjects"
	return has && (whole || (onObject && (g.Prefix == "/pail/shut/" || g.Prefix == "/pail/shut/a")))
}

func TestEveryOperationAndGrant_MatchesTheModel(t *testing.T) {
	var grants []model.Grant
	for a := model.ActionRead; a <= model.ActionConfigure; a <<= 1 {
		for _, prefix := range []string{"/pail", "/pail/shut/"} {
			grants = append(grants, model.Grant{Prefix: prefix, Actions: a},
				model.Grant{Prefix: prefix, Actions: model.FileActions &^ a})
		}
	}
	for _, prefix := range []string{"/", "/pail", "/pai", "/pail2/", "/pail/shu", "/pail/shut/a", "/pail/open/"} {
		grants = append(grants, model.Grant{Prefix: prefix, Actions: model.FileActions})
	}
	eachOperation(t, func(s *site, op *operation) {
		for _, g := range grants {
			s.keys["app"] = model.Principal{Grants: []model.Grant{g}}
			require.Equal(s.t, !modelGrants(op, g), s.isDenied(op, "app", "", ""), "%v", g)
		}
	})
}

// conditionCase has a condition, what makes it true, and the operations for which it does.
type conditionCase struct{ condition, header, query, operations string }

func conditionCases() []conditionCase {
	const lists, writes = "^ListObject", "^(PutObject|CopyObject|CreateMultipartUpload)$"
	equals := func(key, value string) string { return condition("StringEquals", key, value) }
	cases := []conditionCase{
		{`"Condition":{"IpAddress":{"aws:SourceIp":"10.0.0.0/8"}}`, "", "", ""},
		{`"Condition":{"Bool":{"aws:SecureTransport":"false"}}`, "", "", ""},
		{`"Condition":{"StringEquals":{"aws:Referer":"a"}}`, "Referer: a", "", ""},
		{`"Condition":{"StringEquals":{"aws:UserAgent":"a"}}`, "User-Agent: a", "", ""},
		{equals("prefix", "a"), "", "&prefix=a", lists},
		{equals("delimiter", "/"), "", "&delimiter=/", lists},
		{equals("max-keys", "7"), "", "&max-keys=7", lists},
		{equals("VersionId", "null"), "", "&versionId=null", "^(Get|Head|Delete)Object(Acl|Tagging|Attributes)?$"},
		{equals("ExistingObjectTag/a", "b"), "", "", "^(Get|Head)Object(Acl|Tagging|Attributes)?$"},
		{equals("RequestObjectTag/a", "b"), "X-Amz-Tagging: a=b", "", "^(PutObject|CreateMultipartUpload)$"},
		{equals(fieldCopySource, "pail/open/a"), "", "", "Copy"},
		{equals("x-amz-metadata-directive", "COPY"), "X-Amz-Metadata-Directive: COPY", "", "CopyObject"},
	}
	const encryption = "x-amz-server-side-encryption"
	for _, field := range []string{
		fieldACL, fieldStorageClass, encryption, encryption + "-aws-kms-key-id", encryption + "-customer-algorithm",
	} {
		cases = append(cases, conditionCase{equals(field, "a"), field + ": a", "", writes})
	}
	return cases
}

func (c conditionCase) request(s *site, op *operation) *http.Request {
	req, key := s.requestFor(op, "", c.query), "writer"
	if op.body == bodyForm {
		body, header := signedForm(map[string]string{"key": "shut/a"})
		req, key = s.request("", "POST /pail", body, header), ""
	}
	if name, value, found := strings.Cut(c.header, ": "); found {
		req.Header.Set(name, value)
	}
	return s.signNow(req, key)
}

// policyCase has one conditional statement about all actions, in the policy of the bucket or of the session.
type policyCase struct{ granted, session, denies, holds bool }

// allowed is the reference model for policies.
func (c policyCase) allowed(op *operation) bool {
	switch {
	case op.name == "ListBuckets" || op.name == "ListenNotification":
		return !c.session || c.holds != c.denies
	case op.name == "PutBucketPolicy" || op.name == "DeleteBucketPolicy":
		return c.granted && !c.session && !c.denies
	case c.session:
		return c.granted && c.holds != c.denies
	case c.denies:
		return c.granted && !c.holds && op.name != "DeleteBucket"
	}
	return c.granted || c.holds
}

var negate = strings.NewReplacer("StringEquals", "StringNotEquals", "IpAddress", "NotIpAddress", "false", "true")

func (c policyCase) apply(s *site, condition string) {
	who, row, effect := model.Principal{}, &bucketRow{}, allow
	if c.granted {
		who.Grants = []model.Grant{{Prefix: "/pail/", Actions: model.FileActions}}
	}
	if !c.holds {
		condition = negate.Replace(condition)
	}
	if c.denies {
		effect = deny
	}
	statement := fmt.Sprintf(`{"Effect":%q,"Action":"*","Resource":"*",%s`, effect, condition)
	switch {
	case !c.session:
		row.Policy = policyText(statement + `,"Principal":"arn:aws:iam::default:user/writer"}`)
	case c.denies:
		who.SessionPolicy = policyText(statement+"}", allowAll)
	default:
		who.SessionPolicy = policyText(statement + "}")
	}
	s.keys["writer"], s.store.buckets["default/pail"] = who, row
	s.server.Buckets.drop(bucketID{"default", "pail"})
}

const allowAll = `{"Effect":"Allow","Action":"*","Resource":"*"}`

func TestEveryOperationAndConditionKey_MatchesTheModel(t *testing.T) {
	eachOperation(t, func(s *site, op *operation) {
		s.want("", "writer", "PUT /pail/shut/a", "", "X-Amz-Tagging: a=b")
		rows := s.store.rows
		for _, key := range conditionCases() {
			if !regexp.MustCompile(key.operations).MatchString(op.name) {
				continue
			}
			for bits := range 16 {
				c := policyCase{bits&1 != 0, bits&2 != 0, bits&4 != 0, bits&8 != 0}
				c.apply(s, key.condition)
				s.store.rows = maps.Clone(rows)
				response, _ := s.send(key.request(s, op))
				body := string(response.Body())
				require.Equal(s.t, !c.allowed(op), strings.Contains(body, forbidden), "%+v %v: %s", c, key, body)
			}
		}
	})
}
