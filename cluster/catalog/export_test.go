package catalog

import "reflect"

// SameCaches reports whether two catalogs hold the same data in memory.
func SameCaches(a, b *Catalog) bool {
	data := func(c *Catalog) any {
		s := c.state
		s.OnChange, s.OnWorkerGone, s.Planner, s.ApplyLocal = nil, nil, nil, nil
		return s
	}
	return reflect.DeepEqual(data(a), data(b))
}
