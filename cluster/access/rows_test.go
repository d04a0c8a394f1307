package access

import (
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"google.golang.org/protobuf/proto"

	"tiercel/cluster/model"
	"tiercel/messages"
)

// keyOf returns an S3 key of a party, with the name "key" and the access key "KEY".
func keyOf(p party, id uint64) *messages.AccessRow {
	key := &messages.S3KeyRow{Principal: p.Name, AccessKey: "KEY", SealedSecret: []byte("x")}
	return &messages.AccessRow{Id: id, Tenant: p.Tenant, Name: "key", Kind: &messages.AccessRow_Key{Key: key}}
}

// edited returns a changed copy of a row.
func edited(row *messages.AccessRow, edit func(*messages.AccessRow)) *messages.AccessRow {
	row = proto.CloneOf(row)
	edit(row)
	return row
}

// assertOutcome checks that an error contains a text, or that there is none if the text is empty.
func assertOutcome(t *testing.T, want string, err error, name string) {
	t.Helper()
	if want == "" {
		assert.NoError(t, err, name)
	} else {
		assert.ErrorContains(t, err, want, name)
	}
}

func TestBadField_NamesEachFieldThatTheCatalogMustNotStore(t *testing.T) {
	type row = messages.AccessRow
	team := newParty(20, &model.Principal{Tenant: "acme", Role: model.RoleReadOnly})
	principal, token, key := team.row, team.token, keyOf(team, 30)
	join := edited(JoinToken{}.Row("join", time.Unix(1, 0)), func(r *row) { r.Id = 1 })
	grants := func(n int, prefix string, actions model.Actions) []*messages.AccessGrant {
		return GrantRows(slices.Repeat([]model.Grant{{Prefix: prefix, Actions: actions}}, n))
	}
	granting := func(grants []*messages.AccessGrant) *row {
		return edited(principal, func(r *row) { r.GetPrincipal().Grants = grants })
	}
	personal := func(base *row, expires int64, limit []*messages.AccessGrant) *row {
		return edited(base, func(r *row) {
			r.Personal = &messages.Personal{Limit: limit}
			r.ExpiresUnixMs = expires
		})
	}
	padded := func(base *row, bytes int) *row {
		return edited(base, func(r *row) { r.CreatedBy = []string{strings.Repeat("x", bytes)} })
	}
	suspend := func(r *row) { r.Suspended = true }
	for want, rows := range map[string][]*row{
		"": {
			principal, token, key, join, padded(principal, maxCredentialBytes), personal(token, 1, nil),
			edited(token, suspend), edited(key, suspend), edited(join, suspend),
			{Id: 1, Name: "a", Suspended: true, Kind: &messages.AccessRow_Issuer{}},
			edited(key, func(r *row) { r.GetKey().AccessKey, r.GetKey().Adopted = "a@b", true }),
		},
		"kind": {{Id: 1, Name: "a"}},
		"name": {edited(token, func(r *row) { r.Name = "a b" })},
		"tenant": {
			edited(token, func(r *row) { r.Tenant = "a b" }), edited(join, func(r *row) { r.Tenant = "acme" }),
			{
				Id: 1, Name: "a", Tenant: "acme",
				Kind: &messages.AccessRow_Authority{Authority: &messages.AuthorityRow{}},
			},
			{
				Id: 1, Name: "a", Tenant: "acme",
				Kind: &messages.AccessRow_SealingKey{SealingKey: &messages.SealingKeyRow{}},
			},
		},
		"id":         {edited(token, func(r *row) { r.Id = 0 })},
		"expiry":     {edited(token, func(r *row) { r.ExpiresUnixMs = -1 })},
		"suspension": {edited(principal, suspend)},
		"size":       {padded(principal, MaxRowBytes), padded(token, maxCredentialBytes)},
		"role":       {edited(principal, func(r *row) { r.GetPrincipal().Role = "owner" })},
		"list of grants": {
			granting(grants(model.MaxGrants+1, "/", model.ActionRead)), granting(grants(1, "", model.ActionRead)),
			granting(grants(1, "a/", model.ActionRead)), granting(grants(1, "/", 1<<20)),
			{Id: 1, Name: "a", Kind: &messages.AccessRow_AuditRule{
				AuditRule: &messages.AuditRuleRow{Watched: grants(1, "", model.ActionRead)},
			}},
		},
		"limit":     {personal(principal, 1, nil), personal(token, 0, nil), personal(token, 1, grants(1, "", 0))},
		"principal": {edited(token, func(r *row) { r.GetToken().Principal = "" })},
		"hash": {
			edited(token, func(r *row) { r.GetToken().Sha256 = nil }),
			edited(join, func(r *row) { r.GetJoinToken().Sha256 = nil }),
		},
		"key pair": {
			edited(key, func(r *row) { r.GetKey().AccessKey = "a@b" }),
			edited(key, func(r *row) { r.GetKey().SealedSecret = nil }),
		},
	} {
		for i, r := range rows {
			assert.Equal(t, want, BadField(r), "case %d", i)
			assert.Equal(t, want == "", CheckRow(r) == nil, "%q, case %d", want, i)
		}
	}
}

func TestEffective_SuspendsCredentialsButNoPrincipals(t *testing.T) {
	team := newParty(20, &model.Principal{})
	assert.True(t, Effective(team.token, 5).Suspended)
	assert.False(t, Effective(team.row, 5).Suspended)
}

func TestUsable_NamesAnExpiredCredentialAsItsCreatorDid(t *testing.T) {
	row := edited(keyOf(newParty(20, &model.Principal{}), 30), func(r *messages.AccessRow) { r.ExpiresUnixMs = 1 })
	assert.ErrorContains(t, Usable(row, time.Unix(1, 0)), `the key "key" has expired`)
	row.Personal, row.Name = &messages.Personal{}, personalPrefix("ann")+"laptop"
	assert.ErrorContains(t, Usable(row, time.Unix(1, 0)), `the personal key "laptop" has expired`)
}

func TestRetains_NeedsTheSamePrincipalWithAllItsRights(t *testing.T) {
	was := &model.Principal{ID: 1, Name: "a", Tenant: "acme", Role: model.RoleReadOnly}
	assert.NoError(t, Retains(&model.Principal{ID: 1, Name: "a", Tenant: "acme", Role: model.RoleAdmin}, was))
	for name, current := range map[string]*model.Principal{
		"another id":     {ID: 2, Name: "a", Tenant: "acme", Role: model.RoleReadOnly},
		"another name":   {ID: 1, Name: "b", Tenant: "acme", Role: model.RoleReadOnly},
		"another tenant": {ID: 1, Name: "a", Tenant: "other", Role: model.RoleReadOnly},
		"no role":        {ID: 1, Name: "a", Tenant: "acme"},
	} {
		assert.Error(t, Retains(current, was), name)
	}
}
