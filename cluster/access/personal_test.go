package access

import (
	"fmt"
	"math/rand/v2"
	"slices"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	"google.golang.org/protobuf/proto"

	"tiercel/cluster/access/policy"
	"tiercel/cluster/model"
	"tiercel/messages"
)

const day = 24 * time.Hour

// office is a table with a principal that has a token, and to which an issuer maps two groups. It applies changes
// through a Follower, so that the caches of successive tables take part.
type office struct {
	t        *testing.T
	now      time.Time
	team     party
	follower Follower
	table    *Table
	page     messages.AccessPage
}

func newOffice(t *testing.T) *office {
	o := &office{t: t, now: time.Unix(1e9, 0)}
	o.team = newParty(20, &model.Principal{Tenant: "acme", Role: model.RoleReadWrite})
	o.follower.Unseal = func(*messages.AccessRow) ([]byte, error) { return []byte("secret"), nil }
	o.page.Totals, o.page.SelfServiceSeconds = &messages.AccessTotals{}, uint64(90*day/time.Second)
	o.apply(&messages.ChangeAccess{Put: []*messages.AccessRow{o.team.row, o.team.token}}, nil)
	o.apply(o.admin().SetIssuer("corp", &messages.IssuerRow{
		Url: "https://a", Audiences: []string{"a", "b"}, ClientId: "a",
		Mappings: []*messages.ClaimMapping{mappingOf("groups=ml"), mappingOf("groups=ops")},
	}))
	return o
}

func (o *office) apply(change *messages.ChangeAccess, err error) {
	o.t.Helper()
	require.NoError(o.t, err)
	totals := o.page.Totals
	o.page.Rows, o.page.Deleted = nil, nil
	for _, row := range change.GetDelete() {
		totals.Digest -= RowDigest(o.table.ByID(row.Id))
		o.page.Deleted = append(o.page.Deleted, row.Id)
	}
	for _, row := range change.GetPut() {
		row = proto.CloneOf(row)
		if o.table != nil && o.table.ByID(row.Id) != nil {
			totals.Digest -= RowDigest(o.table.ByID(row.Id))
		}
		totals.Version++
		if row.Version = totals.Version; row.Id == 0 {
			row.Id, row.CreatedUnixMs = 1000+totals.Version, o.now.UnixMilli()
		}
		totals.Digest += RowDigest(row)
		o.page.Rows = append(o.page.Rows, row)
	}
	o.page.Through = totals.Version
	o.table = o.follower.Apply(&o.page)
	require.NotNil(o.t, o.table)
}

func (o *office) admin() *Delegator {
	return &Delegator{table: o.table, who: &model.Principal{Name: "root", Role: model.RoleAdmin}}
}

func (o *office) issuer() *messages.AccessRow {
	return o.table.Row(messages.AccessKind_ACCESS_ISSUER, "", "corp")
}

func (o *office) editIssuer(edit func(*messages.IssuerRow)) {
	issuer := proto.CloneOf(o.issuer().GetIssuer())
	edit(issuer)
	o.apply(o.admin().SetIssuer("corp", issuer))
}

func (o *office) limitTo(lifetime time.Duration) {
	o.page.SelfServiceSeconds = uint64(lifetime / time.Second)
	o.apply(nil, nil)
}

func (o *office) suspend(row *messages.AccessRow) {
	row = proto.CloneOf(row)
	row.Suspended = true
	o.apply(&messages.ChangeAccess{Put: []*messages.AccessRow{row}}, nil)
}

func (o *office) revoke(person string) {
	aliases := o.admin().Aliases("", person)
	for _, name := range aliases {
		o.apply(o.admin().EndSessions("", name, o.now))
	}
	changes, err := o.admin().Revoke("", aliases...)
	require.NoError(o.t, err)
	for _, change := range changes {
		o.apply(change, nil)
	}
}

// signIn returns a member of the first group.
func (o *office) signIn(name string) *model.Principal {
	return o.signInWith(Claims{"sub": "id-of-" + name, "email": name, "email_verified": true})
}

func (o *office) signInWith(claims Claims) *model.Principal {
	mappings := o.issuer().GetIssuer().Mappings[:1]
	jwt := VerifiedJWT{o.issuer(), claims.Subject(), o.now, o.now.Add(time.Minute), mappings, claims.SignIn()}
	all, err := jwt.Principals(o.table, o.now)
	require.NoError(o.t, err)
	return &all[0]
}

func (o *office) plan(who *model.Principal, name string, limit *model.Principal) (*messages.ChangeAccess, error) {
	self, err := NewSelfService(o.table, who, o.now)
	if err != nil {
		return nil, err
	}
	key := &messages.S3KeyRow{Principal: who.Name, AccessKey: Person(who) + name, SealedSecret: []byte("x")}
	return self.Create(&messages.AccessRow{Name: name, Kind: &messages.AccessRow_Key{Key: key}}, limit, 0)
}

// createKey returns the access key of a new personal key.
func (o *office) createKey(who *model.Principal, name string, limit *model.Principal) string {
	o.apply(o.plan(who, name, limit))
	return Person(who) + name
}

func (o *office) holder(accessKey string) *model.Principal {
	_, who, err := o.table.Key(accessKey, o.now)
	require.NoError(o.t, err)
	return who
}

func TestPersonal_CredentialsSessionsAndLinksEndWithTheirOrigin(t *testing.T) {
	drop := func(i int) func(*office) {
		return func(o *office) {
			o.editIssuer(func(r *messages.IssuerRow) { r.Mappings = slices.Delete(r.Mappings, i, i+1) })
		}
	}
	for name, c := range map[string]struct {
		afterSignIn, afterToken bool // whether they still work
		event                   func(*office)
	}{
		"the JWT expires":            {true, true, func(o *office) { o.now = o.now.Add(time.Hour / 2) }},
		"a month passes":             {false, false, func(o *office) { o.now = o.now.Add(30 * day) }},
		"another mapping is removed": {true, true, drop(1)},
		"the mapping is removed":     {false, true, drop(0)},
		"the mapping is removed and added again": {false, true, func(o *office) {
			drop(0)(o)
			o.editIssuer(func(r *messages.IssuerRow) { r.Mappings = append(r.Mappings, mappingOf("groups=ml")) })
		}},
		"the issuer is widened, then loses another mapping": {true, true, func(o *office) {
			o.editIssuer(func(r *messages.IssuerRow) { r.Mappings = append(r.Mappings, mappingOf("groups=x")) })
			drop(1)(o)
			drop(1)(o)
		}},
		"an audience is withdrawn": {false, true, func(o *office) {
			o.editIssuer(func(r *messages.IssuerRow) { r.Audiences = r.Audiences[:1] })
		}},
		"the issuer is deleted and set again": {false, true, func(o *office) {
			old := o.issuer()
			o.apply(o.admin().Delete(old))
			o.apply(o.admin().SetIssuer("corp", old.GetIssuer()))
		}},
		"the issuer is suspended": {false, true, func(o *office) { o.suspend(o.issuer()) }},
		"the token is suspended":  {true, false, func(o *office) { o.suspend(o.team.token) }},
		"the token is revoked":    {true, false, func(o *office) { o.apply(o.admin().Delete(o.team.token)) }},
		"the token is replaced during the creation": {true, false, func(o *office) {
			again := proto.CloneOf(o.team.token)
			again.Id, again.GetToken().Sha256[9] = 0, 1
			o.apply(&messages.ChangeAccess{Delete: []*messages.AccessRow{o.team.token}}, nil)
			o.apply(&messages.ChangeAccess{Put: []*messages.AccessRow{again}}, nil)
		}},
		"the person is revoked":                  {false, true, func(o *office) { o.revoke("corp:alice") }},
		"the person is revoked by the claim sub": {false, true, func(o *office) { o.revoke("corp:id-of-alice") }},
		"the person is revoked by a later address": {false, true, func(o *office) {
			o.createKey(o.signInWith(Claims{"sub": "id-of-alice", "email": "new", "email_verified": true}), "new", nil)
			o.revoke("corp:new")
		}},
		"self-service is turned off": {false, false, func(o *office) { o.limitTo(0) }},
		"the longest lifetime is lowered": {false, false, func(o *office) {
			o.limitTo(time.Minute)
			o.now = o.now.Add(time.Minute)
		}},
	} {
		for _, signedIn := range []bool{true, false} {
			t.Run(fmt.Sprint(name, " ", signedIn), func(t *testing.T) {
				o := newOffice(t)
				who, want := o.team.Principal, c.afterToken
				link := ShareLink{Token: o.team.token.GetToken().Sha256, Created: o.now.UnixMilli()}
				link.Expires = o.now.Add(day).UnixMilli()
				if signedIn {
					who, want = o.signIn("alice"), c.afterSignIn
					var err error
					link, err = NewShareLink(o.table, who, "", 0, o.now)
					require.NoError(t, err)
				}
				key := o.createKey(who, "laptop", nil)
				session := SessionOfKey(key, "secret", o.holder(key), o.now)
				c.event(o)
				_, _, ofKey := o.table.Key(key, o.now)
				_, ofSession := session.Principal(o.table, o.table.Key, o.now)
				_, ofLink := link.Principal(o.table, o.table.Token, o.now)
				for i, err := range []error{ofKey, ofSession, ofLink} {
					assert.Equal(t, want, err == nil, "%d: %v", i, err)
					assert.True(t, err == nil || model.CodeOf(err) == model.CodeUnauthenticated, "%d: %v", i, err)
				}
			})
		}
	}
}

func TestPersonal_HasExactlyTheRightsThatBothThePrincipalAndTheLimitHave(t *testing.T) {
	r := rand.New(rand.NewPCG(0, 0))
	for range 4000 {
		owner, limit := randomParty(r, 10), randomParty(r, 20)
		limit.Tenant = owner.Tenant
		narrow := Narrowed(owner.Principal, &messages.Personal{Limit: GrantRows(Rights(limit.Principal))})
		for _, path := range []string{"/", "/x", "/a", "/a/", "/a/x", "/a/b", "/a/b/x", "/ab", "/ab/x"} {
			require.Equal(t, owner.Granted(path)&limit.Granted(path)&personalActions, narrow.Granted(path),
				"%s\nowner %+v\nlimit %+v", path, owner.Principal, limit.Principal)
		}
	}
}

func TestPersonal_ABucketPolicyAllowsNothingBeyondTheLimit(t *testing.T) {
	o := newOffice(t)
	who := o.holder(o.createKey(o.signIn("alice"), "loader", &model.Principal{Role: model.RoleReadOnly}))
	who = new(Narrowed(&model.Principal{Name: who.Name, Tenant: who.Tenant}, // the principal has lost its grants
		&messages.Personal{Limit: GrantRows(who.Personal.Limit)}))
	allowsAll, err := policy.Parse([]byte(`{"Statement":{"Effect":"Allow","Principal":"*","Action":"s3:*",
		"Resource":"arn:aws:s3:::b/*"}}`), "b")
	require.NoError(t, err)
	for action, actions := range map[string]model.Actions{s3Get: model.ActionRead, s3Put: model.ActionWrite} {
		d := Decide(&Request{
			Who: who, Actions: actions, Path: "/b/k", Policy: allowsAll,
			S3: &S3Request{Action: action, Resource: "arn:aws:s3:::b/k"},
		})
		assert.Equal(t, action == s3Get, d.Allowed, action)
	}
}

func TestPersonal_PeopleOfOnePrincipalShareNoNamesAndNoStagingAreas(t *testing.T) {
	o := newOffice(t)
	alice, bob := o.signIn("alice"), o.signIn("bob")
	key := o.createKey(alice, "laptop", nil)
	ofAlice, ofBob := o.holder(key), o.holder(o.createKey(bob, "laptop", nil))
	session, err := SessionOfKey(key, "secret", ofAlice, o.now).Narrow("bob", "", o.now.Add(time.Hour))
	require.NoError(t, err)
	ofSession, err := session.Principal(o.table, o.table.Key, o.now)
	require.NoError(t, err)
	assert.Equal(t, StagingOwner(alice), StagingOwner(ofAlice))
	assert.Equal(t, StagingOwner(alice), StagingOwner(ofSession))
	assert.Equal(t, StagingOwner(bob), StagingOwner(ofBob))

	self, err := NewSelfService(o.table, bob, o.now)
	require.NoError(t, err)
	change, _ := self.Delete(messages.AccessKind_ACCESS_KEY, "laptop")
	assert.Equal(t, ofBob.CredentialID, change.Delete[0].Id)
	assert.Len(t, self.Rows(messages.AccessKind_ACCESS_KEY), 1)
}

func TestSelfService_IsOnlyForPeopleAndWithinTheirRights(t *testing.T) {
	o := newOffice(t)
	denied := func(says string, who *model.Principal, limit *model.Principal) {
		t.Helper()
		_, err := o.plan(who, "x", limit)
		assert.ErrorContains(t, err, says)
	}
	o.apply(o.admin().SetPrincipal(&model.Principal{Name: "p20", Tenant: "acme", Role: model.RoleAdmin}))
	alice := o.signIn("alice")
	personal := o.holder(o.createKey(alice, "laptop", nil))
	denied("a personal token cannot", personal, nil)
	_, err := NewDelegator(o.table, personal, o.now)
	assert.Error(t, err, "its principal is an admin")
	denied("cannot have the action admin", alice, &model.Principal{Role: model.RoleAdmin})
	denied("token file", &model.Principal{Name: "ops", Role: model.RoleAdmin, Source: model.SourceFile}, nil)

	o.apply(o.admin().SetPrincipal(&model.Principal{Name: "p20", Tenant: "acme", Role: model.RoleLink}))
	denied("none of the rights", alice, nil)
	readsA := []model.Grant{{Prefix: "/a/", Actions: model.ActionRead}}
	denied("nobody can grant more", alice, &model.Principal{Grants: readsA})

	o.editIssuer(func(r *messages.IssuerRow) { r.Scopes = []string{"email"} })
	denied("lacks a verified email", o.signInWith(Claims{"sub": "id-of-alice"}), nil)
	denied("lacks a verified email", o.signInWith(Claims{"sub": "id-of-alice", "email": "alice@example.com"}), nil)

	o.editIssuer(func(r *messages.IssuerRow) { r.ClientId = "" })
	self, err := NewSelfService(o.table, o.signIn("alice"), o.now)
	require.NoError(t, err)
	assert.Len(t, self.Rows(messages.AccessKind_ACCESS_KEY), 1, "she can still revoke it")
	denied("no client id", o.signIn("pod"), nil)
	_, err = NewShareLink(o.table, o.signIn("pod"), "", 0, o.now)
	assert.ErrorContains(t, err, "no client id")
}

func TestSelfService_ALaterTableShowsWhatACreationHasRaced(t *testing.T) {
	o := newOffice(t)
	alice := o.signIn("alice")
	late, err := o.plan(alice, "late", nil)
	require.NoError(t, err)
	for i := range MaxPersonal {
		o.createKey(alice, fmt.Sprint(i), nil)
	}
	_, err = o.plan(alice, "more", nil)
	assert.ErrorContains(t, err, "at most 20 keys")
	o.apply(late, nil)
	self, err := NewSelfService(o.table, alice, o.now)
	require.NoError(t, err)
	assert.Error(t, self.Confirm(late.Put[0]))

	o.apply(o.admin().EndSessions("", "corp:alice", o.now))
	_, err = NewSelfService(o.table, alice, o.now)
	assert.Equal(t, model.CodeUnauthenticated, model.CodeOf(err))
}

func TestPersonal_NoRevocationDependsOnARowThatItsTargetCanDelete(t *testing.T) {
	o := newOffice(t)
	o.createKey(o.team.Principal, "laptop", nil)
	token := o.table.ByID(o.team.token.Id)
	alone, err := o.admin().Delete(token)
	require.NoError(t, err)
	changes, err := o.admin().Revoke("", "acme/p20")
	require.NoError(t, err)
	for _, change := range []*messages.ChangeAccess{alone, changes[0]} {
		require.Len(t, change.Delete, 1)
		assert.Equal(t, token.Id, change.Delete[0].Id)
	}
	assert.Len(t, changes, 2)
}

func TestShareLink_OfANodeThatHasMissedARevocationIsRevoked(t *testing.T) {
	o := newOffice(t)
	alice, stale := o.signIn("alice"), o.table
	o.revoke("corp:alice")
	o.now = o.now.Add(time.Hour)
	link, err := NewShareLink(stale, alice, "", 0, o.now)
	require.NoError(t, err)
	_, err = link.Principal(o.table, o.table.Token, o.now)
	assert.ErrorContains(t, err, "an admin has revoked")
}
