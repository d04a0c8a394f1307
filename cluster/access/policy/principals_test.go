package policy

import (
	"errors"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
)

func TestBind_ReplacesAccessKeysAndRejectsUnknownPrincipals(t *testing.T) {
	errOffline := errors.New("offline")
	resolve := func(text string) (string, error) {
		if text == "offline" {
			return "", errOffline
		}
		return map[string]string{"ann": "ann", "KEY": "ann", UserARN("other", "ann"): "ann"}[text], nil
	}
	policyOf := func(principals string) string {
		return `{"Statement": {"Sid": "KEY", "Principal": ` + principals + `}}`
	}
	for principals, want := range map[string]error{
		`"*"`:                               nil,
		`"ann"`:                             nil,
		`"` + UserARN("acme", "new") + `"`:  nil,
		`"` + UserARN("other", "ann") + `"`: errPrincipal,
		`["KEY", "eve"]`:                    errPrincipal,
		`["eve", "ann"]`:                    errPrincipal,
		`5`:                                 errPrincipal,
		`"offline"`:                         errOffline,
	} {
		text, err := Bind([]byte(policyOf(principals)), "acme", resolve)
		assert.Equal(t, want, err, principals)
		assert.Equal(t, policyOf(principals), string(text), "the text must be unchanged")
	}
	text, err := Bind([]byte(policyOf(`"KEY"`)), "acme", resolve)
	require.NoError(t, err)
	assert.JSONEq(t, policyOf(`"`+UserARN("acme", "ann")+`"`), string(text))
}

func TestAllowsAndRestricts_ConsiderOnlyStatementsWithThatEffectAndName(t *testing.T) {
	p := parse(t, document(says(Allow, "ann", "s3:GetObject", "/*"), says(Allow, "ann", "s3:List*", ""),
		says(Deny, "bob", "s3:PutObject", "/*")))
	assert.True(t, p.AllowsPrincipal("ann"))
	assert.False(t, p.AllowsPrincipal("bob"))
	assert.True(t, p.AllowsByName("s3:GetObject"))
	assert.False(t, p.AllowsByName("s3:ListBucket"))
	assert.False(t, p.AllowsByName("s3:PutObject"))
	assert.True(t, p.Restricts("bob"))
	assert.False(t, p.Restricts("ann"))
	assert.True(t, DenyAll().Restricts("ann"))
}
