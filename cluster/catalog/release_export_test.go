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

// Rebinds reports whether a record from a link has a ref that its author could not have used here.
func Rebinds(c *Catalog, r *messages.Release) bool { return c.state.Rebinds("default", r) }

// SpendWork is Spend for rows, and for more than one budget.
func SpendWork(c *Catalog, w table.Work) {
	c.state.ApplyLocal = func(e core.Entry) *messages.CommandResult {
		for range w.Rows {
			c.state.Value(table.PrefixFile)
		}
		for left := w.Bytes; left > 0; left -= table.BudgetBytes {
			c.state.Value(longKey[:len(table.PrefixFile)+min(left, table.BudgetBytes)])
		}
		return c.dispatch(e)
	}
}

// FirstPage returns the files that a pass over a directory reads first.
func FirstPage(c *Catalog, dir string) []*messages.ListedFile {
	files, _ := c.state.Page("default", dir, "")
	return files
}

// FitsOneEntry reports whether a directory is small enough for an atomic change of at most so many files.
func FitsOneEntry(c *Catalog, dir string, most int) bool {
	_, refused := c.state.AtomicContent("default", dir, most)
	return refused == nil
}
