package access

import (
	"fmt"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"tiercel/cluster/access/policy"
	"tiercel/cluster/model"
	"tiercel/messages"
)

// party is a principal with one token.
type party struct {
	*model.Principal
	row, token *messages.AccessRow
}

func newParty(id uint64, p *model.Principal) party {
	p.Name, p.ID, p.CredentialID, p.Source = fmt.Sprint("p", id), id, id+1, model.SourceCluster
	row := (&Delegator{who: p}).newPrincipal(p, true)
	hash := Hash{byte(id), byte(id >> 8)}
	token := &messages.AccessRow{
		Tenant: p.Tenant, Name: p.Name,
		Kind: &messages.AccessRow_Token{Token: &messages.TokenRow{Principal: p.Name, Sha256: hash[:]}},
	}
	row.Id, token.Id = p.ID, p.CredentialID
	if !p.Expires.IsZero() {
		token.ExpiresUnixMs = p.Expires.UnixMilli()
	}
	return party{p, row, token}
}

func randomParty(r *rand.Rand, id uint64) party {
	p := &model.Principal{
		Tenant:  []string{"", "", "acme", "acme", "default"}[r.IntN(5)],
		Role:    []model.Role{"", "", "read-only", "read-write", "admin", "metrics", "link"}[r.IntN(7)],
		Expires: []time.Time{{}, time.Unix(100, 0), time.Unix(200, 0)}[r.IntN(3)],
	}
	for range r.IntN(4) {
		g := model.Grant{Prefix: []string{"/", "/", "/a", "/a/", "/a/b/", "/ab/"}[r.IntN(6)]}
		g.Actions = model.Actions(r.Uint32()) & model.AllActions
		if g.Prefix != "/" {
			g.Actions &= model.FileActions
		}
		p.Grants = append(p.Grants, g)
	}
	return newParty(id, p)
}

// exceeds is the reference model: it reports whether p may do something on a sample path that other may not.
func (p party) exceeds(other party) bool {
	paths := []string{"/x", "/a", "/a/x", "/a/b", "/a/b/x", "/ab", "/ab/x"}
	return slices.ContainsFunc(paths, func(path string) bool { return p.Granted(path)&^other.Granted(path) != 0 })
}

func (p party) controls(other party) bool {
	own := (other.Tenant != "" && other.Tenant == p.Tenant) || (p.Cluster() && other.Tenant == "default")
	return (own || p.Granted("/")&model.ActionManage != 0) && !other.exceeds(p)
}

func (p party) outlives(other party) bool {
	return !other.Expires.IsZero() && (p.Expires.IsZero() || p.Expires.After(other.Expires))
}

func TestDelegator_AllowsExactlyWhatTheCallerHasAndRequiresTheRowsThatItRead(t *testing.T) {
	r, seen := rand.New(rand.NewPCG(0, 0)), map[string]bool{}
	for range 4000 {
		caller, old, fresh := randomParty(r, 10), randomParty(r, 20), randomParty(r, 30)
		table := TableOf(caller.row, caller.token, old.row, old.token)
		d, err := NewDelegator(table, caller.Principal, time.Unix(1, 0))
		require.Equal(t, caller.Granted("/")&model.ActionAdmin != 0, err == nil)
		if err != nil {
			continue
		}
		expect := func(what string, allowed bool, read ...*messages.AccessRow) func(*messages.ChangeAccess, error) {
			return func(change *messages.ChangeAccess, err error) {
				seen[fmt.Sprint(what, allowed)] = true
				require.Equal(t, allowed, err == nil, "%s: %v\ncaller %+v\nold %+v\nnew %+v",
					what, err, caller.Principal, old.Principal, fresh.Principal)
				if !allowed {
					return
				}
				for _, row := range append(read, caller.row, caller.token) {
					require.True(t, slices.ContainsFunc(slices.Concat(change.Require, change.Put),
						func(r *messages.AccessRow) bool { return r.Id == row.Id }), "%s must require %v", what, row)
				}
				if end := caller.token.ExpiresUnixMs; end != 0 && (what == "create" || what == "rotate") {
					made := change.Put[len(change.Put)-1]
					require.True(t, made.ExpiresUnixMs > 0 && made.ExpiresUnixMs <= end)
				}
			}
		}
		inTime := fresh.Expires.IsZero() || !fresh.outlives(caller)
		expect("create", caller.controls(fresh) && inTime)(d.Create(fresh.token, fresh.Principal, fresh.Expires))
		expect("revoke", caller.controls(old), old.row)(d.Delete(old.token))
		expect("delete", caller.controls(old), old.row)(d.Delete(old.row))
		resumed, err := d.Resume([]*messages.AccessRow{old.token})
		expect("resume", caller.controls(old), old.row)(append(resumed, nil)[0], err)

		second := &messages.AccessRow{Tenant: old.Tenant, Name: "second", Kind: old.token.Kind}
		fresh.Tenant, fresh.Name = old.Tenant, old.Name
		equal, prolongs := !fresh.exceeds(old) && !old.exceeds(fresh), fresh.exceeds(old) && old.outlives(caller)
		expect("rotate", caller.controls(old) && inTime, old.row)(d.Create(second, nil, fresh.Expires))
		expect("share", caller.controls(old) && equal, old.row)(d.Create(second, fresh.Principal, time.Time{}))
		expect("set", caller.controls(old) && caller.controls(fresh) && !prolongs, old.row)(
			d.SetPrincipal(fresh.Principal))
	}
	assert.Len(t, seen, 14, "each operation was both allowed and denied")
}

func TestNewDelegator_RejectsSessionsAndCallersWhoHaveLostTheirRights(t *testing.T) {
	admin := newParty(10, &model.Principal{Role: model.RoleAdmin})
	narrowed := newParty(10, &model.Principal{Role: model.RoleReadWrite})
	code := func(rows ...*messages.AccessRow) model.Code {
		_, err := NewDelegator(TableOf(rows...), admin.Principal, time.Unix(1, 0))
		return model.CodeOf(err)
	}
	assert.Equal(t, model.CodeUnauthenticated, code(admin.row))
	assert.Equal(t, model.CodePermissionDenied, code(narrowed.row, admin.token))
	admin.Source = model.SourceSession
	assert.Equal(t, model.CodePermissionDenied, code(admin.row, admin.token))
}

func TestDelegator_ResumesInChangesOfLimitedSize(t *testing.T) {
	var principals, tokens []*messages.AccessRow
	for i := range uint64(300) {
		p := newParty(2*i+2, &model.Principal{Role: model.RoleReadOnly})
		p.token.Suspended = true
		principals, tokens = append(principals, p.row), append(tokens, p.token)
	}
	d, err := NewDelegator(TableOf(append(principals, tokens...)...), &model.Anonymous, time.Unix(1, 0))
	require.NoError(t, err)
	changes, err := d.Resume(tokens)
	require.NoError(t, err)
	resumed := 0
	for _, change := range changes {
		assert.LessOrEqual(t, len(change.Put)+len(change.Require), MaxChangeRows)
		resumed += len(slices.DeleteFunc(change.Put, (*messages.AccessRow).GetSuspended))
	}
	assert.Equal(t, len(tokens), resumed)
	assert.True(t, tokens[0].Suspended, "the table's rows stay as they are")
}

func TestDelegator_ANameThatABucketPolicyAllowsNeedsFullRightsOnTheBucket(t *testing.T) {
	p, err := policy.Parse([]byte(`{"Statement":[{"Effect":"Allow","Principal":{"AWS":"auditor"},
		"Action":"s3:GetObject","Resource":"arn:aws:s3:::payroll/*"}]}`), "payroll")
	require.NoError(t, err)
	policies := map[string]*policy.Policy{"payroll": p}
	for prefix, covers := range map[string]bool{"/payroll/": true, "/payroll/2026/": false, "/models/": false} {
		grants := []model.Grant{{Prefix: prefix, Actions: model.FileActions}}
		d := &Delegator{who: &model.Principal{Name: "lead", Tenant: "acme", Grants: grants}}
		assert.Equal(t, covers, d.CoversPolicies("acme", "auditor", policies) == nil, prefix)
		assert.NoError(t, d.CoversPolicies("acme", "trainer", policies))
	}
}

func TestDelegator_NeedsNoRightsOnTheBucketForItsOwnName(t *testing.T) {
	_, p := policyOf(t, "Allow ann * *")
	d, policies := &Delegator{who: ann(0)}, map[string]*policy.Policy{"bkt": p}
	assert.NoError(t, d.CoversPolicies("acme", "ann", policies))
	assert.Error(t, d.CoversPolicies("other", "ann", policies))
}

func TestDelegator_CreatesNoCredentialWithATakenNameOrWithoutAPrincipal(t *testing.T) {
	o := newOffice(t)
	_, err := o.admin().Create(o.team.token, nil, time.Time{})
	assert.ErrorContains(t, err, "is taken in tenant acme")
	_, err = o.admin().Create(newParty(30, &model.Principal{}).token, nil, time.Time{})
	assert.ErrorContains(t, err, `no principal "p30" for the cluster`)
}

func TestDelegator_AnExpiringAdminCannotWidenAPrincipalWithALastingCredentialOrMapping(t *testing.T) {
	team := newParty(20, &model.Principal{Tenant: "acme"})
	mapping := func(tenant, name string) *messages.AccessRow {
		issuer := &messages.IssuerRow{Mappings: []*messages.ClaimMapping{{Tenant: tenant, Principal: name}}}
		return &messages.AccessRow{Id: 5, Name: "corp", Kind: &messages.AccessRow_Issuer{Issuer: issuer}}
	}
	for name, c := range map[string]struct {
		lasting *messages.AccessRow
		want    string
	}{
		"its token":                   {team.token, "outlives"},
		"the token of another name":   {newParty(30, &model.Principal{Tenant: "acme"}).token, ""},
		"the token of another tenant": {newParty(20, &model.Principal{Tenant: "other"}).token, ""},
		"a mapping to it":             {mapping("acme", team.Name), "outlives"},
		"a mapping to another name":   {mapping("acme", "other"), ""},
		"a mapping to another tenant": {mapping("other", team.Name), ""},
	} {
		admin := &model.Principal{Role: model.RoleAdmin, Expires: time.Unix(1e9, 0)}
		d := &Delegator{table: TableOf(team.row, c.lasting), who: admin}
		_, err := d.SetPrincipal(&model.Principal{Name: team.Name, Tenant: "acme", Role: model.RoleReadOnly})
		assertOutcome(t, c.want, err, name)
	}
}

func TestDelegator_ResumesRowsTogetherUnlessTheyAreLarge(t *testing.T) {
	d := &Delegator{table: TableOf(), who: &model.Principal{Role: model.RoleAdmin}}
	for bytes, want := range map[int]int{1: 1, MaxRowBytes: 2} {
		row := &messages.AccessRow{CreatedBy: []string{strings.Repeat("x", bytes)}}
		changes, err := d.Resume([]*messages.AccessRow{row, row, row})
		require.NoError(t, err)
		assert.Len(t, changes, want)
	}
}
