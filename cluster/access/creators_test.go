package access

import (
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"tiercel/cluster/model"
	"tiercel/messages"
)

func TestPerson_NamesTheCredentialOnlyIfItHasAnotherName(t *testing.T) {
	for credential, want := range map[string]string{"": "acme/ann", "ann": "acme/ann", "laptop": "acme/ann:laptop"} {
		assert.Equal(t, want, Person(&model.Principal{Tenant: "acme", Name: "ann", Credential: credential}))
	}
}

func TestCreate_RejectsACallerWhoseCreatorsDoNotFitIntoARow(t *testing.T) {
	o := newOffice(t)
	d := o.admin()
	d.who.CreatedBy = []string{strings.Repeat("a", maxCreatorBytes)}
	_, err := d.Create(keyOf(o.team, 0), nil, time.Time{})
	assert.ErrorContains(t, err, "delegated too often")
}

func TestEndSessions_KeepsOneRecentEntryForEachPerson(t *testing.T) {
	o := newOffice(t)
	o.apply(o.admin().EndSessions("", "corp:old", o.now.Add(-keepRevocations-day)))
	for _, person := range []string{"corp:ann", "corp:bob", "corp:ann"} {
		o.apply(o.admin().EndSessions("", person, o.now))
	}
	assert.Len(t, o.table.Row(messages.AccessKind_ACCESS_REVOCATIONS, "", revocationsName).GetRevocations().Entries, 2)
}

func TestRevoke_RefusesToDeleteTheCallersOwnCredential(t *testing.T) {
	for name, c := range map[string]struct {
		credentialID uint64
		person, want string
	}{
		"the caller":                   {5, "/root", "your own credential"},
		"another person":               {5, "/ann", ""},
		"the caller of the token file": {0, "/root", ""},
	} {
		d := newOffice(t).admin()
		d.who.CredentialID = c.credentialID
		_, err := d.Revoke("", c.person)
		assertOutcome(t, c.want, err, name)
	}
}

func TestRevoke_FindsThePersonalCredentialsOfOnlyThatPerson(t *testing.T) {
	o := newOffice(t)
	o.createKey(o.signIn("alice"), "laptop", nil)
	o.createKey(o.signIn("bob"), "laptop", nil)
	assert.Equal(t, []string{"corp:alice", "corp:id-of-alice"}, o.admin().Aliases("", "corp:alice"))
}

// createdBy returns a delegator of two issuers, and of a token with some creators.
func createdBy(names ...string) *Delegator {
	team := newParty(20, &model.Principal{Tenant: "acme"})
	team.token.CreatedBy = names
	return &Delegator{table: TableOf(team.token,
		&messages.AccessRow{Id: 5, Name: "corp", Kind: &messages.AccessRow_Issuer{}},
		&messages.AccessRow{Id: 6, Name: "second", Kind: &messages.AccessRow_Issuer{}})}
}

func TestSimilar_OffersTheIssuersOnlyAsALastResort(t *testing.T) {
	d := createdBy("old:a@b")
	for person, want := range map[string][]string{
		"x:a@b":    {"old:a@b"},
		"x:c@d":    {"corp:c@d", "second:c@d"},
		"corp:c@d": nil,
		"corp:":    nil,
	} {
		assert.ElementsMatch(t, want, d.Similar("", person), person)
	}
}

func TestWithoutAddress_ListsOnlySignInsOfTheIssuerThatNoAddressOfItFollows(t *testing.T) {
	for name, c := range map[string]struct {
		creators []string
		person   string
		want     []string
	}{
		"another person follows":    {[]string{"corp:1", "acme/bob"}, "corp:a@b", []string{"corp:1"}},
		"a foreign address follows": {[]string{"corp:1", "other:c@d"}, "corp:a@b", []string{"corp:1"}},
		"the name is a principal's": {[]string{"acme/ann:1"}, "acme/ann:a@b", nil},
	} {
		assert.ElementsMatch(t, c.want, createdBy(c.creators...).WithoutAddress("", c.person), name)
	}
}

func TestWidenedBy_ListsTheExplicitPrincipalsToWhoseRightsAPersonHasAdded(t *testing.T) {
	o := newOffice(t)
	set := func(person string, role model.Role) {
		d := o.admin()
		d.who.Name = person
		o.apply(d.SetPrincipal(&model.Principal{Name: o.team.Name, Tenant: "acme", Role: role}))
	}
	set("widens", model.RoleAdmin)
	set("narrows", model.RoleReadOnly)
	assert.Len(t, o.admin().WidenedBy("", "/widens"), 1)
	assert.Empty(t, o.admin().WidenedBy("", "/narrows"))

	implicit := newParty(30, &model.Principal{}).row
	require.Equal(t, []string{"/p30"}, implicit.CreatedBy)
	assert.Empty(t, (&Delegator{table: TableOf(implicit)}).WidenedBy("", "/p30"))
}
