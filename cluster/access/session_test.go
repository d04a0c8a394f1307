package access

import (
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"tiercel/cluster/model"
	"tiercel/messages"
)

func TestNarrow_RejectsASessionWithAPolicyOrTooManyCreators(t *testing.T) {
	until := time.Unix(1e9, 0)
	_, err := STSSession{Policy: "{}"}.Narrow("", "", until)
	assert.ErrorContains(t, err, "a session with a policy")
	_, err = STSSession{CreatedBy: make([]string, maxSessionCreators)}.Narrow("", "", until)
	assert.ErrorContains(t, err, "delegated too often")
}

func TestNarrow_MarksASubjectThatTheCallerHasChosen(t *testing.T) {
	for name, want := range map[string]string{"job": chosenSubject + "job", "": ""} {
		s, err := STSSession{}.Narrow(name, "", time.Unix(1e9, 0))
		require.NoError(t, err)
		assert.Equal(t, want, s.Subject)
	}
}

func TestCreatorsOfOrigin_OmitsTheHolderAndTheSessionsInBetween(t *testing.T) {
	assert.Equal(t, []string{"/root"}, CreatorsOfOrigin([]string{"/root", "corp:ann", "SESSIONKEY"}))
}

func TestSession_EndsWhenItsKeyIsReplaced(t *testing.T) {
	now := time.Unix(1e9, 0)
	session := SessionOfKey("KEY", "secret", &model.Principal{ID: 1, CredentialID: 2}, now)
	for name, c := range map[string]struct {
		secret            string
		principal, keyRow uint64
		want              string
	}{
		"the same key":      {"secret", 1, 2, ""},
		"another secret":    {"other", 1, 2, "was replaced"},
		"another principal": {"secret", 3, 2, "was replaced"},
		"another row":       {"secret", 1, 3, "was replaced"},
	} {
		_, err := session.Principal(TableOf(), func(string, time.Time) (string, *model.Principal, error) {
			return c.secret, &model.Principal{ID: c.principal, CredentialID: c.keyRow}, nil
		}, now)
		assertOutcome(t, c.want, err, name)
	}
}

func TestSession_OfASignInNeedsTheRowsOfAnIssuerAndAPrincipal(t *testing.T) {
	o := newOffice(t)
	for name, c := range map[string]struct {
		session STSSession
		want    string
	}{
		"both exist":            {STSSession{CredentialID: o.issuer().Id, PrincipalID: o.team.ID}, ""},
		"the issuer is a token": {STSSession{CredentialID: o.team.token.Id, PrincipalID: o.team.ID}, "or replaced"},
		"the principal is a token": {STSSession{CredentialID: o.issuer().Id,
			PrincipalID: o.team.token.Id}, "or replaced"},
	} {
		_, err := c.session.Principal(o.table, nil, o.now)
		assertOutcome(t, c.want, err, name)
	}
}

func TestChooseRole_TakesTheNamedPrincipalAndAPlaceholderOnlyWithoutAChoice(t *testing.T) {
	both := []model.Principal{{Name: "a", Tenant: "acme"}, {Name: "b", Tenant: "acme"}}
	for _, c := range []struct {
		arn   string
		among []model.Principal
		want  *model.Principal
	}{
		{"", both, &both[0]},
		{"arn:aws:iam::acme:user/b", both, &both[1]},
		{"arn:aws:iam::acme:role/b", both, &both[1]},
		{"arn:aws:iam::acme:role/b", both[:1], nil},
		{"arn:minio:iam:::role/x", both[:1], &both[0]},
		{"arn:minio:iam:::role/x", both, nil},
		{"x", both[:1], nil},
	} {
		got, err := ChooseRole(c.arn, c.among)
		assert.Same(t, c.want, got, c.arn)
		assert.Equal(t, c.want == nil, err != nil, c.arn)
	}
}

func TestShareLink_OfATokenEndsWithARevocationOnlyIfThatCannotDeleteTheToken(t *testing.T) {
	o := newOffice(t)
	o.apply(o.admin().EndSessions("", "acme/ann", o.now))
	link := ShareLink{Token: make([]byte, len(Hash{})), Created: o.now.UnixMilli(), Expires: o.now.Add(day).UnixMilli()}
	for source, want := range map[model.CredentialSource]string{model.SourceFile: "revoked", model.SourceCluster: ""} {
		_, err := link.Principal(o.table, func(Hash, time.Time) (*model.Principal, error) {
			return &model.Principal{Name: "ann", Tenant: "acme", Source: source}, nil
		}, o.now)
		assertOutcome(t, want, err, string(source))
	}
}

func TestShareLink_EndsWithSelfServiceEvenOnANodeWhoseClockIsBehind(t *testing.T) {
	o := newOffice(t)
	link, err := NewShareLink(o.table, o.signIn("alice"), "", 0, o.now)
	require.NoError(t, err)
	o.limitTo(0)
	_, err = link.Principal(o.table, nil, o.now.Add(-time.Second))
	assert.ErrorContains(t, err, "has expired")
}

func TestShareLink_EndsWithItsPrincipal(t *testing.T) {
	o := newOffice(t)
	link, err := NewShareLink(o.table, o.signIn("alice"), "", 0, o.now)
	require.NoError(t, err)
	o.apply(&messages.ChangeAccess{Delete: []*messages.AccessRow{o.team.row}}, nil)
	_, err = link.Principal(o.table, nil, o.now)
	assert.ErrorContains(t, err, "was revoked")
}

func TestSession_OfASignInEndsWhenARestoreUnbindsItsPrincipal(t *testing.T) {
	o := newOffice(t)
	session := STSSession{CredentialID: o.issuer().Id, PrincipalID: o.team.ID}
	for _, m := range o.issuer().GetIssuer().Mappings {
		m.PrincipalId = 0
	}
	_, err := session.Principal(o.table, nil, o.now)
	assertOutcome(t, "no longer maps", err, "an unbound principal")
}
