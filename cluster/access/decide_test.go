package access

import (
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"tiercel/cluster/access/policy"
	"tiercel/cluster/model"
)

func granted(tenant, prefix string, actions model.Actions) *model.Principal {
	return &model.Principal{Name: "p", Tenant: tenant, Grants: []model.Grant{{Prefix: prefix, Actions: actions}}}
}

func TestCheckGrants_RejectsWhatWouldMislead(t *testing.T) {
	for _, prefix := range []string{"", "a/", "//", "/a/../b", "/a/*", model.RecordsDir,
		model.StagingAddress("/a/", 1)} {
		assert.Error(t, CheckGrants(granted("", prefix, model.ActionRead).Grants), prefix)
	}
	for _, actions := range []model.Actions{0, model.ActionAdmin, 1 << 20} {
		assert.Error(t, CheckGrants(granted("", "/a/", actions).Grants), actions)
	}
	assert.NoError(t, CheckGrants(granted("", "/a", model.FileActions).Grants))
}

func TestIncludes_NeverAddsARight(t *testing.T) {
	var all []*model.Principal
	tenants := []string{"", model.DefaultTenant, "acme"}
	for _, tenant := range tenants {
		for _, prefix := range []string{"/", "/a", "/a/", "/ab/"} {
			all = append(all, granted(tenant, prefix, model.ActionRead), granted(tenant, prefix, model.FileActions))
		}
		for _, role := range []model.Role{model.RoleReadOnly, model.RoleAdmin, model.RoleLink, model.RoleMetrics} {
			all = append(all, &model.Principal{Tenant: tenant, Role: role})
		}
	}
	exceeds := func(other, holder *model.Principal) bool {
		for i := range 10 * 2 * 4 {
			r := Request{Who: other, Actions: 1 << (i % 10), Tenant: tenants[1+i/10%2]}
			r.Path = []string{"/x", "/a", "/a/x", "/ab/x"}[i/20]
			may := Decide(&r).Allowed
			if r.Who = holder; may && !Decide(&r).Allowed {
				return true
			}
		}
		return false
	}
	for _, holder := range all {
		for _, other := range all {
			if included := Includes(holder, other) == nil; included || holder.Tenant == other.Tenant {
				require.NotEqual(t, included, exceeds(other, holder), "%+v and %+v", holder, other)
			}
		}
	}
}

func TestDecide_ADenyHoldsUnderEveryNameOfAFile(t *testing.T) {
	p, err := policy.Parse([]byte(`{"Statement":{"Effect":"Deny","Principal":"*","Action":"s3:GetObject",
		"Resource":["arn:aws:s3:::bkt/s?cret/*","arn:aws:s3:::bkt/a//b"]}}`), "bkt")
	require.NoError(t, err)
	check := func(allowed bool, scope Scope, paths ...string) {
		for _, path := range paths {
			assert.Equal(t, allowed, Decide(&Request{
				Who: &model.Anonymous, Actions: Read.Actions, Like: &Read.Like, Path: path, Scope: scope,
				Policies: map[string]*policy.Policy{"bkt": p},
			}).Allowed, path)
		}
	}
	check(false, File, "/bkt/secret/x", "/bkt/a/.~/b", "/lost+found/x", model.StagingAddress("/bkt/", 1)+"secret/x")
	check(true, File, "/bkt", "/bkt/secret", "/bkt2/secret/x", "/bkt/a/b")
	check(false, Tree, "", "/", "/b", "/bkt", "/bkt/", "/bkt/séc", "/bkt/secret/x/", "/bkt/a/.", "/lost")
	check(true, Tree, "/c", "/bkt2", "/bkt/secrets", "/bkt/a/b", "/bkt/a/.~/bc")
}
