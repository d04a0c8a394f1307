package catalog

import (
	"strings"

	"tiercel/cluster/catalog/core"
	"tiercel/cluster/catalog/table"
	"tiercel/messages"
)

var longKey = table.PrefixFile + strings.Repeat("x", table.BudgetBytes)

// Spend makes each command begin with so many bytes of its budget used, so that a few files need several steps.
func Spend(c *Catalog, bytes int) {
	c.state.ApplyLocal = func(e core.Entry) *messages.CommandResult {
		c.state.Value(longKey[:len(table.PrefixFile)+bytes])
		return c.dispatch(e)
	}
}

// ActivationOf returns the unfinished activation of a directory, or nil.
func ActivationOf(c *Catalog, tenant, dir string) *messages.ActivationRow {
	return c.state.Activation(tenant, dir)
}

// NeedsDelete reports whether a record from a link needs the right to delete the releases of a directory.
func NeedsDelete(c *Catalog, r *messages.Release, dir string) bool {
	return c.state.NeedsDelete("default", r, dir)
}
