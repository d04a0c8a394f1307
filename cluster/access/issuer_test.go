package access

import (
	"encoding/json"
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	"google.golang.org/protobuf/proto"

	"tiercel/cluster/model"
	"tiercel/messages"
)

// mappingOf maps to the party with the id 20.
func mappingOf(conditions string) *messages.ClaimMapping {
	m := &messages.ClaimMapping{Tenant: "acme", Principal: "p20", PrincipalId: 20}
	for condition := range strings.FieldsSeq(conditions) {
		claim, pattern, _ := strings.Cut(condition, "=")
		m.Claims = append(m.Claims, &messages.ClaimMatch{Claim: claim, Pattern: pattern})
	}
	return m
}

func TestClaims_MatchAMappingIfAllItsPatternsDo(t *testing.T) {
	for _, c := range []struct {
		claims, conditions string
		want               bool
	}{
		{`{"sub":"a"}`, "", false},
		{`{"sub":"ab"}`, "sub=a", false},
		{`{"sub":"A"}`, "sub=a", false},
		{`{"sub":"*"}`, "sub=a", false},
		{`{"sub":"repo:a/b:main"}`, "sub=repo:?/*", true},
		{`{"sub":"a"}`, "sub=a team=*", false},
		{`{"team":""}`, "team=*", false},
		{`{"team":{"a":"b"}}`, "team=*", false},
		{`{"groups":["a","ml"]}`, "groups=ml", true},
		{`{"groups":["a","ml"]}`, "groups=a*ml", false},
		{`{"id":9007199254740993,"ok":true}`, "id=9007199254740993 ok=true", true},
		{`{"kubernetes.io":{"pod":{"name":"a"}}}`, "kubernetes.io/pod/name=a", true},
		{`{"https://a.example/b":{"c":["d"]}}`, "https://a.example/b/c=d", true},
		{`{"email":"a@b"}`, "email=*@b", false},
		{`{"email":"a@b","email_verified":"false"}`, "email=*@b", false},
		{`{"email":"a@b","email_verified":[]}`, "email=*@b", false},
		{`{"email":"a@b","email_verified":true}`, "email=*@b", true},
	} {
		var claims Claims
		decoder := json.NewDecoder(strings.NewReader(c.claims))
		decoder.UseNumber()
		require.NoError(t, decoder.Decode(&claims))
		assert.Equal(t, c.want, claims.Matching([]*messages.ClaimMapping{mappingOf(c.conditions)}) != nil, "%v", c)
	}
	assert.Equal(t, "s", Claims{"sub": "s", "email": "a@b"}.Subject())
}

func TestSetIssuer_WithdrawingChangesTheIDAndWideningNeedsALastingAdmin(t *testing.T) {
	type row = messages.IssuerRow
	old := &row{Url: "https://a", Audiences: []string{"a", "b"}, Jwks: `{"keys":[1,2]}`,
		Mappings: []*messages.ClaimMapping{mappingOf("sub=a"), mappingOf("sub=b")}}
	table := TableOf(newParty(20, &model.Principal{Tenant: "acme"}).row,
		&messages.AccessRow{Name: "idp", Id: 5, Version: 1, Kind: &messages.AccessRow_Issuer{Issuer: old}})
	set := func(who model.Principal, edit func(*row)) (*messages.ChangeAccess, error) {
		issuer := proto.CloneOf(old)
		edit(issuer)
		return (&Delegator{table: table, who: &who}).SetIssuer("idp", issuer)
	}
	admin := model.Principal{Role: model.RoleAdmin}
	for i, c := range []struct {
		withdraws, widens bool
		edit              func(*row)
	}{
		{false, false, func(r *row) { r.ClientId = "a" }},
		{false, true, func(r *row) { r.Mappings = append(r.Mappings, mappingOf("sub=c")) }},
		{false, true, func(r *row) { r.Jwks = `{"keys":[3,2,1]}` }},
		{true, false, func(r *row) { r.Jwks = `{"keys":[2]}` }},
		{true, false, func(r *row) { r.Mappings = r.Mappings[1:] }},
		{true, false, func(r *row) { r.Audiences = r.Audiences[1:] }},
		{true, true, func(r *row) { r.Jwks = "" }},
		{true, true, func(r *row) { r.Url = "https://b" }},
		{true, true, func(r *row) { r.CaPem = "other" }},
	} {
		change, err := set(admin, c.edit)
		require.NoError(t, err)
		require.Len(t, change.Put, 2)
		assert.False(t, change.Put[0].GetPrincipal().Implicit)
		assert.Equal(t, c.withdraws, change.Put[1].Id != 5, "case %d", i)
		_, err = set(model.Principal{Role: model.RoleAdmin, Expires: time.Unix(100, 0)}, c.edit)
		assert.Equal(t, c.widens, err != nil, "case %d", i)
	}
	for _, who := range []model.Principal{
		{Role: model.RoleAdmin, Tenant: "acme"},
		{Grants: []model.Grant{{Prefix: "/", Actions: model.ActionAdmin | model.ActionManage}}},
	} {
		_, err := set(who, func(*row) {})
		assert.Equal(t, model.CodePermissionDenied, model.CodeOf(err))
	}
	for want, edit := range map[string]func(*row){
		"give an audience": func(r *row) { r.Audiences = nil },
		"1 to 512 bytes":   func(r *row) { r.Audiences[0] = "" },
		"1 to 8 claims":    func(r *row) { r.Mappings[1].Claims = nil },
		"the client id":    func(r *row) { r.ClientId = "c" },
		"has no principal": func(r *row) { r.Mappings[1].Tenant = "other" },
		"needs 1 to 8":     func(r *row) { r.Mappings[1] = mappingOf(strings.Repeat("a=b ", maxMappingClaims+1)) },
		"16 audiences":     func(r *row) { r.Audiences = slices.Repeat([]string{"a"}, maxIssuerTexts+1) },
		"as many scopes":   func(r *row) { r.Scopes = slices.Repeat([]string{"a"}, maxIssuerTexts+1) },
		"needs 1 to 200":   func(r *row) { r.Mappings = nil },
		"200 mappings":     func(r *row) { r.Mappings = slices.Repeat(r.Mappings[:1], maxMappings+1) },
		"512 bytes":        func(r *row) { r.Url = strings.Repeat("a", maxIssuerText+1) },
	} {
		_, err := set(admin, edit)
		assert.ErrorContains(t, err, want)
	}
}

func TestDelegator_ASignInCreatesNothingThatOutlivesItsIssuer(t *testing.T) {
	who := &model.Principal{Role: model.RoleAdmin, Source: model.SourceIssuer, CredentialID: 5}
	who.Expires = time.Unix(2, 0)
	for _, unixMs := range []int64{0, 9000} {
		issuer := &messages.AccessRow{Name: "idp", Id: 5, ExpiresUnixMs: unixMs, Kind: &messages.AccessRow_Issuer{}}
		d, err := NewDelegator(TableOf(issuer), who, time.Unix(1, 0))
		require.NoError(t, err)
		latest, err := d.Expiry(time.Time{})
		require.NoError(t, err)
		assert.Equal(t, expiryOf(issuer), latest)
	}
}

func TestRevoke_EndsTheMappingsSignInsAndSessionsOfOnePerson(t *testing.T) {
	now, owner := time.Unix(1000, 0), newParty(20, &model.Principal{Tenant: "acme"}).row
	table, issuer := TableOf(owner), &messages.IssuerRow{Url: "https://a", Audiences: []string{"a"}}
	as := func(name string) *Delegator {
		return &Delegator{table: table, who: &model.Principal{Name: name, Role: model.RoleAdmin}}
	}
	for _, name := range []string{"ops", "eve", "bob"} { // each adds a mapping
		issuer.Mappings = append(issuer.Mappings, mappingOf("sub="+name))
		change, err := as(name).SetIssuer("idp", issuer)
		require.NoError(t, err)
		change.Put[1].Id = 5
		table = TableOf(owner, change.Put[1])
	}
	row := table.ByID(5)
	changes, err := as("root").Revoke("", "/eve")
	require.NoError(t, err)
	assert.NotContains(t, changes[0].Put[0].String(), "eve")
	assert.Len(t, changes[0].Put[0].GetIssuer().Mappings, 2)
	changes, err = as("root").Revoke("", "/ops")
	require.NoError(t, err)
	assert.Equal(t, "idp", changes[0].Delete[0].Name)

	jwt := &VerifiedJWT{row, "a:b", now, now.Add(time.Hour), row.GetIssuer().Mappings[1:2], model.SignIn{Sub: "u1"}}
	who, err := jwt.Principals(table, now)
	require.NoError(t, err)
	parent := SessionOfIssuer(&who[0], now.Add(5*revocationSkew)) // on a node that has missed the revocation
	parent.Access = "PARENT"
	session, err := parent.Narrow("", "", jwt.Expires)
	require.NoError(t, err)
	session.Access = "CHILD"
	for _, c := range []struct {
		tenant, person  string
		at              time.Time
		signIn, session bool // they end
	}{
		{"", "idp:a:b", now, true, true}, {"acme", "idp", now, true, true}, {"", "/eve", now, true, true},
		{"", "PARENT", now, false, true}, {"", "CHILD", now, false, true}, {"", "idp:a", now, false, false},
		{"", "/bob", now, false, false}, {"lab", "idp", now, false, false}, {"", "idp", time.Unix(1, 0), false, false},
		{"", "idp:u1", now, true, true},
	} {
		change, err := as("root").EndSessions(c.tenant, c.person, c.at)
		require.NoError(t, err)
		after := TableOf(owner, row, change.Put[0])
		_, err = jwt.Principals(after, now)
		assert.Equal(t, c.signIn, err != nil, c)
		_, err = session.Principal(after, nil, now)
		assert.Equal(t, c.session, err != nil, c)
	}
}

func TestSimilar_OffersThePeopleWhomAWrongNameMayMean(t *testing.T) {
	token := &messages.AccessRow{
		Id: 1, Tenant: "acme", Name: "ci", CreatedBy: []string{"/ops", "corp:alice@example.com"},
		Kind: &messages.AccessRow_Token{Token: &messages.TokenRow{Principal: "ci"}},
	}
	issuer := &messages.AccessRow{
		Id: 2, Name: "corp", Kind: &messages.AccessRow_Issuer{Issuer: &messages.IssuerRow{}},
	}
	d := &Delegator{table: TableOf(token, issuer)}
	for person, want := range map[string]string{
		"alice@example.com": "corp:alice@example.com", "default/alice@example.com": "corp:alice@example.com",
		"crop:alice@example.com": "corp:alice@example.com", "corp:Alice@example.com": "corp:alice@example.com",
		"crop:bob@example.com": "corp:bob@example.com", "default/ops": "/ops", "/ci": "acme/ci",
		"corp:bob@example.com": "", "/eve": "",
	} {
		assert.Equal(t, want, strings.Join(d.Similar("", person), " "), person)
	}
	assert.Empty(t, d.Similar("lab", "alice@example.com"), "the people of another tenant")

	d.who = &model.Principal{Name: "root", Role: model.RoleAdmin}
	change, err := d.EndSessions("", "/ci", time.Now())
	require.NoError(t, err)
	d.table = TableOf(token, change.Put[0])
	assert.Empty(t, d.Similar("", "/ci"), "a repeated revocation")
}

func TestRevoke_FindsWhatASignInHasStoredByItsAddressAndItsSub(t *testing.T) {
	var rows []*messages.AccessRow
	for sub, subject := range map[string]string{"u1": "alice@example.com", "u2": "u2"} {
		d := &Delegator{table: TableOf(), who: &model.Principal{
			Name: "admins", Role: model.RoleAdmin, Source: model.SourceIssuer, Credential: "corp", Subject: subject,
			SignIn: model.SignIn{Sub: sub},
		}}
		token := &messages.TokenRow{Principal: sub, Sha256: []byte(strings.Repeat(sub, 16))}
		change, err := d.Create(&messages.AccessRow{
			Tenant: "acme", Name: sub, Kind: &messages.AccessRow_Token{Token: token},
		}, &model.Principal{Role: model.RoleReadOnly}, time.Time{})
		require.NoError(t, err)
		for _, row := range change.Put {
			row.Id = uint64(len(rows) + 1)
			rows = append(rows, row)
		}
	}
	root := &Delegator{table: TableOf(rows...), who: &model.Principal{Name: "root", Role: model.RoleAdmin}}
	for person, token := range map[string]string{"corp:alice@example.com": "u1", "corp:u1": "u1", "corp:u2": "u2"} {
		changes, err := root.Revoke("", person)
		require.NoError(t, err)
		require.Len(t, changes, 1, person)
		require.Len(t, changes[0].Delete, 1, person)
		assert.Equal(t, token, changes[0].Delete[0].Name)
	}
	assert.Equal(t, []string{"corp:u2"}, root.WithoutAddress("", "corp:bob@example.com"))
	assert.Empty(t, root.WithoutAddress("", "corp:u1"))
	assert.Empty(t, root.WithoutAddress("lab", "corp:bob@example.com"))
}

func TestHasUsableClient_IgnoresSuspendedAndExpiredCredentials(t *testing.T) {
	kind, now := &messages.AccessRow_Token{Token: &messages.TokenRow{}}, time.Now()
	assert.False(t, (*Table)(nil).HasUsableClient(now))
	assert.False(t, TableOf(&messages.AccessRow{Kind: kind, Suspended: true}).HasUsableClient(now))
	assert.False(t, TableOf(&messages.AccessRow{Kind: kind, ExpiresUnixMs: 1}).HasUsableClient(now))
	assert.True(t, TableOf(&messages.AccessRow{Kind: kind}).HasUsableClient(now))
}

func TestHasAdminEntry_CountsOnlyAnUnexpiredAdminOfTheCluster(t *testing.T) {
	now := time.Now()
	for name, c := range map[string]struct {
		entry Entry
		want  bool
	}{
		"an admin":         {Entry{Role: model.RoleAdmin, Cluster: true}, true},
		"not expired yet":  {Entry{Role: model.RoleAdmin, Cluster: true, Expires: now.Add(time.Second)}, true},
		"expired":          {Entry{Role: model.RoleAdmin, Cluster: true, Expires: now}, false},
		"a tenant's admin": {Entry{Role: model.RoleAdmin, Tenant: "acme"}, false},
		"a writer":         {Entry{Role: model.RoleReadWrite, Cluster: true}, false},
	} {
		c.entry.Name, c.entry.Hash = "a", Hash{1}
		withToken, problems := NewTable([]Entry{c.entry})
		require.Empty(t, problems)
		assert.Equal(t, c.want, withToken.HasAdminEntry(now), name)
		withKey, problems := NewTable(nil, Key{Entry: c.entry, Access: "admin", Secret: "a-secret-of-16-characters"})
		require.Empty(t, problems)
		assert.Equal(t, c.want, withKey.HasAdminEntry(now), name)
	}
}

func TestSetIssuer_ANewOneEndsWithItsCreatorAndTheirNumberIsLimited(t *testing.T) {
	o := newOffice(t)
	for i := 1; i < maxIssuers; i++ {
		d := o.admin()
		d.who.Expires = o.now.Add(day)
		change, err := d.SetIssuer(fmt.Sprint("idp", i), o.issuer().GetIssuer())
		o.apply(change, err)
		require.Len(t, change.Put, 1, "an explicit principal is not stored again")
		require.Equal(t, d.who.Expires.UnixMilli(), change.Put[0].ExpiresUnixMs)
	}
	_, err := o.admin().SetIssuer("more", o.issuer().GetIssuer())
	assert.ErrorContains(t, err, "at most 32 issuers")
}

func TestSetIssuer_ContinuesTrustOnlyInAnUnsuspendedIssuerAndTheSamePrincipals(t *testing.T) {
	other := newParty(30, &model.Principal{Tenant: "acme"})
	remap := func(r *messages.IssuerRow) {
		for _, m := range r.Mappings {
			m.Principal = other.Name
		}
	}
	for name, c := range map[string]struct {
		before               func(*office)
		edit                 func(*messages.IssuerRow)
		keepsID, keepsOrigin bool
	}{
		"nothing changes":   {func(*office) {}, func(*messages.IssuerRow) {}, true, true},
		"it was suspended":  {func(o *office) { o.suspend(o.issuer()) }, func(*messages.IssuerRow) {}, false, false},
		"another principal": {func(*office) {}, remap, false, false},
		"its principal was deleted": {
			func(o *office) { o.apply(o.admin().Delete(o.table.ByID(o.team.ID))) }, remap, false, false,
		},
	} {
		o := newOffice(t)
		o.apply(&messages.ChangeAccess{Put: []*messages.AccessRow{other.row}}, nil)
		old := o.issuer()
		c.before(o)
		o.editIssuer(c.edit)
		assert.Equal(t, c.keepsID, o.issuer().Id == old.Id, name)
		assert.Equal(t, c.keepsOrigin, o.issuer().GetIssuer().Mappings[0].TrustedSince == old.Id, name)
	}
}

func TestSetIssuer_RecordsTheAdminWhoLetsItAcceptMoreTokens(t *testing.T) {
	o := newOffice(t)
	d, issuer := o.admin(), proto.CloneOf(o.issuer().GetIssuer())
	d.who.Name = "second"
	issuer.Audiences = append(issuer.Audiences, "c")
	o.apply(d.SetIssuer("corp", issuer))
	assert.Equal(t, []string{"/root", "/second"}, o.issuer().CreatedBy)
}

func TestHasAllKeys_IsNotCertainOfKeysThatComeFromDiscovery(t *testing.T) {
	assert.False(t, hasAllKeys("", `{"keys":[]}`))
}

// A restore can bring the principal back under its id, and a new mapping to it would then revive the old sessions.
func TestSetIssuer_EndsTheSessionsOfAMappingWhosePrincipalWasDeleted(t *testing.T) {
	orphan := mappingOf("sub=*")
	orphan.PrincipalId = 0
	old := &messages.IssuerRow{Url: "https://a", Audiences: []string{"a"}, Mappings: []*messages.ClaimMapping{orphan}}
	table := TableOf(newParty(20, &model.Principal{Tenant: "acme"}).row,
		&messages.AccessRow{Name: "idp", Id: 5, Version: 1, Kind: &messages.AccessRow_Issuer{Issuer: old}})
	change, err := (&Delegator{table: table, who: &model.Principal{Role: model.RoleAdmin}}).SetIssuer("idp", old)
	require.NoError(t, err)
	assert.Zero(t, change.Put[len(change.Put)-1].Id)
}
