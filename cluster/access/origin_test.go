package access

import (
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"tiercel/cluster/model"
	"tiercel/messages"
)

func TestCheckOrigin_NeedsATokenOrAMappingOfThisVeryPrincipal(t *testing.T) {
	o := newOffice(t)
	byToken := &messages.AccessOrigin{TokenId: o.team.token.Id}
	bySignIn, err := o.table.originOf(o.signIn("alice"))
	require.NoError(t, err)
	for name, c := range map[string]struct {
		origin    *messages.AccessOrigin
		principal model.Principal
		want      string
	}{
		"its token":                      {byToken, *o.team.Principal, ""},
		"the token of another name":      {byToken, model.Principal{Tenant: "acme", Name: "other"}, "was revoked"},
		"the token of another tenant":    {byToken, model.Principal{Tenant: "other", Name: o.team.Name}, "was revoked"},
		"its mapping":                    {bySignIn, *o.team.Principal, ""},
		"a mapping to another principal": {bySignIn, model.Principal{ID: 99}, "has withdrawn"},
	} {
		_, err := o.table.checkOrigin(c.origin, &c.principal, o.now)
		assertOutcome(t, c.want, err, name)
	}
}

func TestSelfService_NeedsAnAddressOnlyIfTheIssuerHasTheScopeEmail(t *testing.T) {
	o := newOffice(t)
	o.createKey(o.signInWith(Claims{"sub": "bob"}), "laptop", nil)
	o.editIssuer(func(r *messages.IssuerRow) { r.Scopes = []string{"email"} })
	o.createKey(o.signIn("alice"), "laptop", nil)
}

func TestSelfService_RejectsANameOrALimitThatCannotBeStored(t *testing.T) {
	o := newOffice(t)
	alice := o.signIn("alice")
	o.createKey(alice, "laptop", nil)
	for name, want := range map[string]string{
		"laptop": "choose another name", "a:b": "a colon", strings.Repeat("n", maxPersonalNameBytes+1): "a colon",
	} {
		_, err := o.plan(alice, name, nil)
		assert.ErrorContains(t, err, want, name)
	}
	long := model.Grant{Prefix: "/" + strings.Repeat("d", 100), Actions: model.ActionRead}
	_, err := o.plan(alice, "desktop", &model.Principal{Grants: slices.Repeat([]model.Grant{long}, 20)})
	assert.ErrorContains(t, err, "the grants are too long")
}

func TestSelfService_CreatesNothingThatOutlivesTheCaller(t *testing.T) {
	o := newOffice(t)
	o.team.Expires = o.now.Add(time.Hour)
	self, err := NewSelfService(o.table, o.team.Principal, o.now)
	require.NoError(t, err)
	_, err = self.Create(keyOf(o.team, 0), nil, time.Hour)
	assert.NoError(t, err)
	_, err = self.Create(keyOf(o.team, 0), nil, time.Hour+time.Second)
	assert.ErrorContains(t, err, "at most 3600 seconds")
}

func TestCreatorOf_IsKnownOnlyForAPersonalCredential(t *testing.T) {
	personal := &messages.Personal{Origin: &messages.AccessOrigin{TokenId: 1}}
	assert.Equal(t, "/b", creatorOf(&messages.AccessRow{Personal: personal, CreatedBy: []string{"/a", "/b"}}))
	assert.Empty(t, creatorOf(&messages.AccessRow{Personal: personal}))
	assert.Empty(t, creatorOf(&messages.AccessRow{CreatedBy: []string{"/a"}}))
}

func TestCheckPersonal_ReportsARevocationEvenAfterTheExpiry(t *testing.T) {
	for _, deleted := range []uint64{20, 21} { // The principal, and its token.
		o := newOffice(t)
		row := o.table.KeyRow(o.createKey(o.team.Principal, "laptop", nil))
		o.apply(o.admin().Delete(o.table.ByID(deleted)))
		_, err := o.table.CheckPersonal(row, o.now.Add(100*day))
		assert.ErrorContains(t, err, "was revoked")
	}
}
