package access

import (
	"fmt"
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

// watching returns a table in which the tenant acme audits reads of some prefixes.
func watching(t *testing.T, prefixes ...string) *Table {
	table := TableOf()
	for _, prefix := range prefixes {
		change, err := table.SetAuditRule("acme", false, model.Grant{Prefix: prefix, Actions: model.ActionRead})
		require.NoError(t, err)
		table = TableOf(change.Put...)
	}
	return table
}

func TestAuditRule_WatchesAStagedFileUnderBothItsPaths(t *testing.T) {
	area := model.StagingAddress("/m/", 1)
	for _, prefix := range []string{area, "/m/f"} {
		assert.NotZero(t, watching(t, prefix).Watched("acme", area+"f", false), prefix)
	}
}

func TestAuditRule_AFullListOnlyRejectsNewPrefixes(t *testing.T) {
	var prefixes []string
	for i := range model.MaxGrants {
		prefixes = append(prefixes, fmt.Sprint("/", i))
	}
	full := watching(t, prefixes...)
	_, err := full.SetAuditRule("acme", false, model.Grant{Prefix: "/new", Actions: model.ActionRead})
	assert.Equal(t, model.CodeQuotaExceeded, model.CodeOf(err))
	_, err = full.SetAuditRule("acme", false, model.Grant{Prefix: "/new"})
	assert.Equal(t, model.CodeNotFound, model.CodeOf(err))
}

func TestAuditRule_RemovingTheLastOneDeletesTheRow(t *testing.T) {
	change, err := watching(t, "/a").SetAuditRule("acme", false, model.Grant{Prefix: "/a"})
	require.NoError(t, err)
	assert.Len(t, change.Delete, 1)
}
