package catalog

import (
	"reflect"

	"tiercel/cluster/catalog/core"
	"tiercel/cluster/catalog/table"
	"tiercel/messages"
)

// RenameWork applies a command. It returns its forecast and its work, without the garbage that each entry collects.
func RenameWork(c *Catalog, cmd *messages.Command) (expected, work table.Work) {
	c.Begin()
	defer c.End()
	e := core.Entry{Index: c.Applied() + 1, Cmd: cmd}
	cmd.RunningMs = e.Index * 1000
	c.checkIndex(e.Index)
	defer c.finishEntry(e.Index)
	c.state.Tick(cmd)
	c.state.DispatchLinked(e)
	return c.state.ExpectedWork(), c.Work()
}

// SameCaches reports whether two catalogs hold the same data in memory.
func SameCaches(a, b *Catalog) bool {
	data := func(c *Catalog) any {
		s := c.state
		s.OnChange, s.OnWorkerGone, s.Planner, s.ApplyLocal, s.Linker = nil, nil, nil, nil, nil
		return s
	}
	return reflect.DeepEqual(data(a), data(b))
}

// TablesOf returns the lowest layer of a catalog.
func TablesOf(c *Catalog) *table.State { return c.state.Tables() }
