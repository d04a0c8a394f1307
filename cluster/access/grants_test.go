package access

import (
	"slices"
	"testing"

	"github.com/stretchr/testify/assert"

	"tiercel/cluster/model"
	"tiercel/messages"
)

func TestDecide_ReachesAnotherTenantOnlyAsAnAdminOrALinkOfTheCluster(t *testing.T) {
	for name, c := range map[string]struct {
		who     model.Principal
		tenant  string
		actions model.Actions
		want    bool
	}{
		"an admin of the cluster": {model.Principal{Role: model.RoleAdmin}, "other", model.ActionRead, true},
		"a reader of the cluster": {model.Principal{Role: model.RoleReadOnly}, "other", model.ActionRead, false},
		"a link of the cluster":   {model.Principal{Role: model.RoleLink}, "other", model.ActionLink, true},
		"a link of a tenant": {
			model.Principal{Role: model.RoleLink, Tenant: "a"}, "other", model.ActionLink, false,
		},
		"the content of a restore": {
			model.Principal{Role: model.RoleAdmin}, messages.RestoreTenant, model.ActionRead, false,
		},
	} {
		assert.Equal(t, c.want, Decide(&Request{Who: &c.who, Tenant: c.tenant, Actions: c.actions}).Allowed, name)
	}
}

func TestDecide_ATreeNeedsAGrantOnAllItsPathsAndSomewhereOnOne(t *testing.T) {
	const read, write = model.ActionRead, model.ActionWrite
	who := &model.Principal{Grants: []model.Grant{
		{Prefix: "/a/b", Actions: read}, {Prefix: "/a/b/c/", Actions: write},
		{Prefix: "/d/e/", Actions: read}, {Prefix: "/d/f/", Actions: write}, {Actions: model.ActionDelete},
	}}
	for name, c := range map[string]struct {
		path    string
		scope   Scope
		actions model.Actions
		want    bool
	}{
		"the granted file":              {"/a/b", File, read, true},
		"a tree with longer names":      {"/a/b", Tree, read, false},
		"a grant within the prefix":     {"/a/", Somewhere, read, true},
		"no grant within the prefix":    {"/x/", Somewhere, read, false},
		"two grants on one path":        {"/a/", Somewhere, read | write, true},
		"two grants on different paths": {"/d/", Somewhere, read | write, false},
		"a grant without a prefix":      {"", Somewhere, model.ActionDelete, false},
	} {
		request := &Request{Who: who, Actions: c.actions, Path: c.path, Scope: c.scope}
		assert.Equal(t, c.want, Decide(request).Allowed, name)
	}
}

func TestCheckGrants_TheRootTakesAllKnownActionsAndTheListIsLimited(t *testing.T) {
	root := []model.Grant{{Prefix: "/", Actions: model.AllActions}}
	assert.NoError(t, CheckGrants(slices.Repeat(root, model.MaxGrants)))
	assert.Error(t, CheckGrants(slices.Repeat(root, model.MaxGrants+1)))
	assert.Error(t, CheckGrants([]model.Grant{{Prefix: "/", Actions: 1 << 20}}))
}

func TestReadableAndGrantedWithin_ConsiderOnlyTheGrantsBelowAPrefix(t *testing.T) {
	who := &model.Principal{Grants: []model.Grant{
		{Prefix: "/a/b", Actions: model.ActionRead}, {Prefix: "/a/b/c/", Actions: model.ActionRead},
		{Prefix: "/a/d/", Actions: model.ActionRead}, {Prefix: "/a/e/", Actions: model.ActionWrite},
		{Prefix: "/x/", Actions: model.ActionRead | model.ActionDelete},
	}}
	assert.Equal(t, []string{"/a/b", "/a/b/", "/a/d/"}, Readable(who, "/a/"))
	assert.Equal(t, model.ActionRead|model.ActionWrite, GrantedWithin(who, "/a/"))
	assert.Zero(t, GrantedWithin(nil, "/a/"))
}

func TestUsesContent_ExcludesNamesAndAttributes(t *testing.T) {
	assert.True(t, Read.UsesContent())
	assert.False(t, Describe.UsesContent())
	assert.False(t, List.UsesContent())
}

func TestTypical_CombinesTheOperationsOfSomeActions(t *testing.T) {
	assert.Equal(t, Equivalent{Objects: []string{s3Get, s3Put}}, Typical(model.ActionRead|model.ActionWrite).Like)
	assert.Equal(t, Activate.Like, Typical(model.ActionPublish).Like)
}
