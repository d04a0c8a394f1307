package access

import (
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"

	"tiercel/cluster/model"
	"tiercel/messages"
)

func TestClaims_TheSubjectIsAVerifiedAddressOrAValidSub(t *testing.T) {
	long := strings.Repeat("a", maxSubjectBytes+1)
	for name, c := range map[string]struct {
		claims   Claims
		subject  string
		hasEmail bool
	}{
		"verified, as a string":   {Claims{"sub": "s", "email": "a@b", "email_verified": "true"}, "a@b", true},
		"the address is too long": {Claims{"sub": "s", "email": long, "email_verified": true}, "s", false},
		"an address without sub":  {Claims{"email": "a@b", "email_verified": true}, "", false},
		"no claims":               {Claims{}, "", false},
		"sub is too long":         {Claims{"sub": long}, "", false},
		"sub imitates a session":  {Claims{"sub": chosenSubject + "a"}, "", false},
	} {
		assert.Equal(t, c.subject, c.claims.Subject(), name)
		assert.Equal(t, c.hasEmail, c.claims.SignIn().HasEmail, name)
	}
}

func TestClaims_OnlyASlashSeparatesNestedNames(t *testing.T) {
	assert.Empty(t, Claims{"a": map[string]any{"b": "c"}}.Matching([]*messages.ClaimMapping{mappingOf("a.b=c")}))
}

func TestPrincipals_NeedAnUnexpiredTokenAndOneUsableMapping(t *testing.T) {
	o := newOffice(t)
	o.apply(o.admin().EndSessions("", "corp:eve", o.now))
	usable, revoked, deleted := mappingOf("a=b"), mappingOf("a=b"), mappingOf("a=b")
	revoked.CreatedBy = []string{"corp:eve"}
	deleted.PrincipalId = 99
	for name, c := range map[string]struct {
		lasts    time.Duration
		mappings []*messages.ClaimMapping
		want     string
	}{
		"one of two is usable":     {time.Minute, []*messages.ClaimMapping{usable, revoked}, ""},
		"the token has expired":    {0, []*messages.ClaimMapping{usable}, ErrJWTExpired.Error()},
		"its creator was revoked":  {time.Minute, []*messages.ClaimMapping{revoked}, "has revoked"},
		"the principal is deleted": {time.Minute, []*messages.ClaimMapping{deleted}, ErrUnmapped.Error()},
	} {
		jwt := VerifiedJWT{o.issuer(), "ann", o.now, o.now.Add(c.lasts), c.mappings, model.SignIn{}}
		_, err := jwt.Principals(o.table, o.now)
		assertOutcome(t, c.want, err, name)
	}
}
