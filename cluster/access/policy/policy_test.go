package policy

import (
	"fmt"
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"tiercel/cluster/model"
)

var vocabulary = Vocabulary{
	BucketActions: []string{"s3:ListBucket", "s3:ListBucketMultipartUploads"},
	ObjectActions: []string{"s3:GetObject", "s3:PutObject", "s3:ListMultipartUploadParts"},
}

// says returns a statement about the bucket pail. Its path follows the bucket's ARN.
func says(effect Effect, principal, action, path string, conditions ...string) string {
	return fmt.Sprintf(`{"Effect":%q,"Principal":{"AWS":%q},"Action":%q,"Resource":%q,"Condition":{%s}}`,
		effect, principal, action, ARNPrefix+"pail"+path, strings.Join(conditions, ","))
}

func document(statements ...string) string {
	return `{"Statement":[` + strings.Join(statements, ",") + `]}`
}

func parse(t *testing.T, text string) *Policy {
	p, err := Parse([]byte(text), "pail")
	require.NoError(t, err, text)
	return p
}

func get(accessKey, path string, facts map[string]string) *Attempt {
	return &Attempt{accessKey, "s3:GetObject", ARNPrefix + "pail" + path, func(key string) (string, bool) {
		value, ok := facts[key]
		return value, ok
	}}
}

func TestDenyOverridesAllow(t *testing.T) {
	p := parse(t, document(says(Allow, "*", "s3:Get*", "/open/*"), says(Deny, "*", "*", "/*.key"),
		says(Allow, "ann", "s3:*", "/*"), says(Deny, "*", "s3:PutObject", "/*")))
	require.NoError(t, p.Check(vocabulary))
	for _, c := range []struct {
		key, path  string
		all, named Effect
	}{
		{"", "/open/a", Allow, ""}, {"bob", "/open/a", Allow, ""}, {"ann", "/open/a", Allow, Allow},
		{"", "/a", "", ""}, {"bob", "/a", "", ""}, {"ann", "/a", Allow, Allow},
		{"", "/open/a.key", Deny, Deny}, {"ann", "/a.key", Deny, Deny},
	} {
		assert.Equal(t, c.all, p.Decide(get(c.key, c.path, nil)), "Decide %v", c)
		assert.Equal(t, c.named, p.DecideNamed(get(c.key, c.path, nil)), "DecideNamed %v", c)
	}
	assert.True(t, p.Public())
	assert.False(t, parse(t, document(says(Deny, "*", "*", ""), says(Allow, "ann", "*", ""))).Public())
}

func TestActionsIgnoreCaseAndResourcesDoNot(t *testing.T) {
	for _, action := range []string{"s3:getobject", "S3:GETOBJECT", "s3:gET*", "S3:*"} {
		p := parse(t, document(says(Deny, "*", action, "/a", `"Null":{"s3:ExistingObjectTag/a":true}`)))
		require.NoError(t, p.Check(vocabulary), action)
		assert.Equal(t, Deny, p.Decide(get("", "/a", nil)), action)
		assert.Empty(t, p.Decide(get("", "/A", nil)), action)
	}
}

func TestSingleStatementWithWildcardsOnly(t *testing.T) {
	p := parse(t, `{"Version":"2012-10-17","Id":"a",
		"Statement":{"Sid":"b","Effect":"Deny","Principal":"*","Action":"*","Resource":"*"}}`)
	require.NoError(t, p.Check(vocabulary))
	assert.Equal(t, Deny, p.Decide(&Attempt{Action: "s3:ListBucket", Resource: ARNPrefix + "pail"}))
}

func TestConditions(t *testing.T) {
	facts := map[string]string{
		KeySourceIP: "10.1.2.3", KeySecureTransport: "false", KeyUserAgent: "curl", KeyMaxKeys: "10",
		KeyExistingTag + "Team": "blue",
	}
	for condition, want := range map[string]truth{
		`"IpAddress":{"aws:SourceIp":["::1","10.0.0.0/8"]}`:          yes,
		`"IpAddress":{"aws:SourceIp":"192.0.2.1"}`:                   no,
		`"NotIpAddress":{"aws:SourceIp":"10.1.2.3"}`:                 no,
		`"Bool":{"aws:SecureTransport":false}`:                       yes,
		`"Bool":{"aws:SecureTransport":"true"}`:                      no,
		`"StringLike":{"aws:UserAgent":"c?*l"}`:                      yes,
		`"StringEquals":{"aws:UserAgent":"cu*"}`:                     no,
		`"StringEquals":{"aws:UserAgent":"CURL"}`:                    no,
		`"StringEqualsIgnoreCase":{"aws:UserAgent":"CURL"}`:          yes,
		`"StringNotEqualsIgnoreCase":{"aws:UserAgent":"CURL"}`:       no,
		`"StringEquals":{"aws:UserAgent":"curl","s3:delimiter":"/"}`: no,
		`"StringNotEquals":{"aws:UserAgent":["other","curl"]}`:       no,
		`"StringLike":{"aws:Referer":"*"}`:                           no,
		`"StringNotLike":{"aws:Referer":"*"}`:                        yes,
		`"StringLikeIfExists":{"aws:Referer":"a"}`:                   yes,
		`"StringLikeIfExists":{"aws:UserAgent":"a"}`:                 no,
		`"Null":{"aws:Referer":true,"aws:UserAgent":false}`:          yes,
		`"Null":{"aws:Referer":false}`:                               no,
		`"Null":{"aws:UserAgent":true}`:                              no,
		`"StringEquals":{"s3:ExistingObjectTag/Team":"blue"}`:        yes,
		`"StringEquals":{"s3:ExistingObjectTag/team":"blue"}`:        no,
		`"NumericEquals":{"s3:max-keys":10}`:                         yes,
		`"NumericNotEquals":{"s3:max-keys":10}`:                      no,
		`"NumericLessThan":{"s3:max-keys":[9,10]}`:                   no,
		`"NumericLessThan":{"s3:max-keys":11}`:                       yes,
		`"NumericLessThanEquals":{"s3:max-keys":"10"}`:               yes,
		`"NumericGreaterThan":{"s3:max-keys":[10,11]}`:               no,
		`"NumericGreaterThanEquals":{"s3:max-keys":10}`:              yes,
		`"NumericEquals":{"aws:UserAgent":1}`:                        unknown,
		`"NumericNotEquals":{"aws:UserAgent":1}`:                     unknown,
		`"NumericEquals":{"aws:UserAgent":1,"s3:max-keys":1}`:        no,
	} {
		assertCondition(t, want, condition, facts)
	}
}

func assertCondition(t *testing.T, want truth, condition string, facts map[string]string) {
	for effect, applies := range map[Effect]bool{Allow: want == yes, Deny: want != no} {
		p := parse(t, document(says(effect, "*", "*", "/*", condition)))
		require.NoError(t, p.Check(vocabulary))
		assert.Equal(t, applies, p.Decide(get("", "/a", facts)) == effect, "%s with %.80s", effect, condition)
	}
}

func TestFactTooLongToMatchFailsClosed(t *testing.T) {
	costly := `{"aws:UserAgent":"*` + strings.Repeat("?", maxPasses-1) + `b*"}`
	agent := func(n int) map[string]string { return map[string]string{KeyUserAgent: strings.Repeat("a", n)} }
	assertCondition(t, no, `"StringLike":`+costly, agent(exactBytes))
	assertCondition(t, unknown, `"StringLike":`+costly, agent(exactBytes+1))
	assertCondition(t, unknown, `"StringNotLike":`+costly, agent(exactBytes+1))
	assertCondition(t, no, `"StringLike":{"aws:UserAgent":"*`+strings.Repeat("a", 7000)+`b"}`, agent(22_000))
}

func TestStoredPolicyAboveTheCostLimitIsEnforcedWithinOneBudget(t *testing.T) {
	p := parse(t, document(says(Deny, "*", "*", "/"+`*x*`),
		says(Deny, "*", "*", "/*", `"StringLike":{"aws:Referer":[`+strings.Repeat(`"*b*",`, 1000)+`"c"]}`)))
	require.ErrorContains(t, p.Check(vocabulary), "have a cost of 1001")
	for referer, want := range map[string]Effect{"a": "", "c": Deny, strings.Repeat("a", 200): Deny} {
		assert.Equal(t, want, p.Decide(get("", "/a", map[string]string{KeyReferer: referer})), "shared budget")
	}
}

func TestUnenforceablePolicyIsRejected(t *testing.T) {
	deny := func(action, path string, conditions ...string) string {
		return document(says(Deny, "*", action, path, conditions...))
	}
	edit := func(old, new string) string { return strings.Replace(deny("*", "/*"), old, new, 1) }
	for message, texts := range map[string][]string{
		"the first byte must be '{'":       {"", "false"},
		"contains invalid Json":            {"{true}", deny("*", "") + "x"},
		"Missing required field Statement": {"{}"},
		"Statement is empty!":              {document()},
		"valid version string":             {edit("{", `{"Version":"",`)},
		"cannot exceed":                    {deny("*", "/"+strings.Repeat("a", maxBytes))},
		"Invalid effect: deny":             {edit("Deny", "deny")},
		"given twice":                      {edit(`"Effect"`, `"effect":"Allow","Effect"`)},
		"unknown field":                    {edit(`"Action"`, `"NotAction"`), edit("AWS", "Service")},
		"variables are not supported":      {deny("*", "/${aws:username}/*")},
		"Invalid principal in policy": {
			edit(`"*"`, `""`), edit(`"*"`, `[]`), edit(`"*"`, `["*","ann"]`), edit(`"*"`, `["ann","eve"]`),
		},
		"Policy has invalid resource": {
			deny("*", "2/*"), edit("s3:::", "iam:::"), edit("s3:::", "*"), edit(`"`+ARNPrefix+`pail/*"`, "[]"),
		},
		"Policy has invalid action": {deny("", ""), deny("*GetObject", "/*"), edit(`"Action":"*"`, `"Action":[]`)},
		`action: "s3:GetThing"`:     {edit(`"Action":"*"`, `"Action":["s3:GetObject","s3:GetThing"]`)},
		"Action does not apply": {
			deny("s3:GetObjec?", ""), deny("s3:*Multipart*", ""), deny("s3:ListBucket", "/*"),
		},
		"Invalid Condition type : NullIfExists": {deny("*", "", `"NullIfExists":{"aws:Referer":true}`)},
		"invalid condition key": {
			deny("*", "", `"StringEquals":{"aws:username":"a"}`), deny("*", "", `"Null":{"aws:Referer/a":true}`),
			deny("*", "", `"Null":{"s3:RequestObjectTag/":true}`),
			deny("*", "", `"Null":{"s3:RequestObjectTag/${a}":true}`),
		},
		"Invalid IP address in Conditions": {
			deny("*", "", `"IpAddress":{"aws:SourceIp":"::ffff:1.2.3.4"}`),
			deny("*", "", `"Null":{"aws:SourceIp":true}`),
		},
		"is not supported": {
			deny("*", "", `"Bool":{"aws:Referer":true}`), deny("*", "", `"StringLike":{"aws:SourceIp":"::1"}`),
		},
		"cannot have the values": {
			deny("*", "", `"Bool":{"aws:SecureTransport":"no"}`), deny("*", "", `"StringLike":{"aws:Referer":[]}`),
			deny("*", "", `"NumericEquals":{"s3:max-keys":"a"}`), deny("*", "", `"Null":{"aws:Referer":1}`),
		},
		"Conditions do not apply": {deny("s3:GetObject", "/*", `"StringEquals":{"s3:prefix":"a"}`)},
		"have a cost of 65":       {deny("*", "/*"+strings.Repeat("?", maxPasses+1)+"*")},
	} {
		for _, text := range texts {
			p, err := Parse([]byte(text), "pail")
			if err == nil {
				err = p.Check(vocabulary)
			}
			if err == nil {
				_, err = Bind([]byte(text), "acme", func(name string) (string, error) {
					return map[string]string{"ann": "ann", "bob": "bob"}[name], nil
				})
			}
			assert.Equal(t, model.CodeInvalidArgument, model.CodeOf(err), text)
			assert.ErrorContains(t, err, message, text)
		}
	}
	assert.NoError(t, parse(t, deny("s3:List*", "")).Check(vocabulary))
}

func TestPolicyWhoseEveryPartHasAnEffectIsAccepted(t *testing.T) {
	both := func(first, second string) string {
		return fmt.Sprintf(`{"Effect":"Deny","Principal":["ann","bob"],"Action":["s3:ListBucket","s3:GetObject"],
			"Resource":[%q,%q]}`, ARNPrefix+first, ARNPrefix+second)
	}
	for _, statement := range []string{
		both("pail", "pail/a"), both("pail/a", "pail"), says(Deny, "*", "s3:*", ""), says(Deny, "*", "s3:*Bucket", ""),
		says(Deny, "*", "s3:GetObject", "/*", `"Null":{"aws:Referer":true}`),
	} {
		assert.NoError(t, parse(t, `{"Version":"2008-10-17","Statement":`+statement+`}`).Check(vocabulary), statement)
	}
}

func TestParseRejectsAnARNThatNamesNoSingleUser(t *testing.T) {
	for _, principal := range []string{UserARN("", "ann"), UserARN("acme", "a*"), iamPrefix + "acme:root"} {
		_, err := Parse([]byte(document(says(Deny, principal, "*", ""))), "pail")
		assert.Equal(t, errPrincipal, err, principal)
	}
}

func TestSessionPolicyHasNoPrincipalsAndOnlyItsDeniesAreChecked(t *testing.T) {
	for statement, valid := range map[string]bool{
		`"Effect":"Allow","Action":"ec2:Run","Resource":"*"`:                     true,
		`"Effect":"Deny","Action":"ec2:Run","Resource":"*"`:                      false,
		`"Effect":"Deny","Action":"s3:ListBucket","Resource":"arn:aws:s3:::a"`:   true,
		`"Effect":"Deny","Action":"s3:ListBucket","Resource":"arn:aws:s3:::a/b"`: false,
		`"Effect":"Allow","Action":"*","Resource":"*","Principal":"ann"`:         false,
	} {
		p, err := ParseSession(document("{" + statement + "}"))
		if err == nil {
			err = p.Check(vocabulary)
		}
		assert.Equal(t, valid, err == nil, "%s: %v", statement, err)
	}
	assert.Error(t, parse(t, document(says(Allow, "*", "ec2:Run", ""))).Check(vocabulary), "in a bucket policy")
}

func TestNumberWithTooManyDigitsFailsClosed(t *testing.T) {
	padded := map[string]string{KeyMaxKeys: strings.Repeat("0", 20) + "1"}
	assertCondition(t, unknown, `"NumericEquals":{"s3:max-keys":1}`, padded)
}

func TestDecisionRequestsEachFactAtMostOnce(t *testing.T) {
	statement := says(Allow, "*", "*", "/*", `"Null":{"aws:Referer":true}`)
	p, attempt := parse(t, document(statement, statement)), get("", "/a", nil)
	calls := 0
	attempt.Fact = func(string) (string, bool) {
		calls++
		return "", false
	}
	assert.Equal(t, Allow, p.Decide(attempt))
	assert.Equal(t, 1, calls)
	parse(t, document(says(Allow, "*", "s3:PutObject", "/*", `"Null":{"aws:Referer":true}`))).Decide(attempt)
	assert.Equal(t, 1, calls, "a statement about another action needs no fact")
	attempt.Fact = nil
	assert.Equal(t, Allow, p.Decide(attempt))
}

func TestStatementAboutAnotherActionUsesNoBudget(t *testing.T) {
	costly := "/*" + strings.Repeat("?", maxPasses) + "*"
	p := parse(t, document(says(Deny, "*", "s3:PutObject", costly), says(Allow, "*", "s3:GetObject", costly)))
	assert.Equal(t, Allow, p.Decide(get("", "/"+strings.Repeat("a", exactBytes*3/4), nil)))
}

func FuzzParse(f *testing.F) {
	f.Add(document(says(Allow, "*", "s3:Get*", "/*", `"NumericLessThanIfExists":{"s3:max-keys":[1]}`)), "5")
	f.Add(document(says(Deny, "ann", "*", "/*a?*", `"NotIpAddress":{"aws:SourceIp":"::/8"}`)), "::1")
	f.Fuzz(func(t *testing.T, text, value string) {
		p, err := Parse([]byte(text), "pail")
		if err != nil {
			require.Equal(t, model.CodeInvalidArgument, model.CodeOf(err))
			return
		}
		require.Contains(t, []model.Code{"", model.CodeInvalidArgument}, model.CodeOf(p.Check(vocabulary)))
		unsigned := get("", "/"+value, nil)
		unsigned.Fact = func(string) (string, bool) { return value, value != "" }
		require.NotEqual(t, Allow, p.DecideNamed(unsigned))
		require.True(t, p.Decide(unsigned) != Allow || p.Public())
	})
}
