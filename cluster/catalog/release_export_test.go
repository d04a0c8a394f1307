package catalog

import "tiercel/messages"

// ActivationOf returns the unfinished activation of a directory, or nil.
func ActivationOf(c *Catalog, tenant, dir string) *messages.ActivationRow {
	return c.state.Activation(tenant, dir)
}
