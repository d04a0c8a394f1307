package access

import (
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"tiercel/cluster/model"
)

func TestAuditRule_ATenantAddsToTheOperatorsAndCannotRemoveIt(t *testing.T) {
	first, err := TableOf().SetAuditRule("acme", true, model.Grant{Prefix: "/a/b", Actions: model.ActionRead})
	require.NoError(t, err)
	first.Put[0].Id = 1
	table := TableOf(first.Put...)
	_, err = table.SetAuditRule("acme", false, model.Grant{Prefix: "/a/b"})
	assert.Equal(t, model.CodeNotFound, model.CodeOf(err))
	second, err := table.SetAuditRule("acme", false, model.Grant{Prefix: "/a/b", Actions: model.ActionWrite})
	require.NoError(t, err)
	second.Put[0].Id = 2

	table = TableOf(first.Put[0], second.Put[0])
	assert.Equal(t, "read,write", table.Watched("acme", "/a/b/c", false).String())
	assert.NotZero(t, table.Watched("acme", "/a/", true), "a move or a listing of the parent")
	assert.Zero(t, table.Watched("acme", "/a", false))
	assert.Zero(t, table.Watched("acme", "/a/bc", true))
	assert.Zero(t, table.Watched("other", "/a/b", true))
	var tenants []string
	table.EachWatched(func(tenant, _ string) { tenants = append(tenants, tenant) })
	assert.Equal(t, []string{"acme", "acme"}, tenants)
}
