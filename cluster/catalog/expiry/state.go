package expiry

import (
	"tiercel/cluster/catalog/links"
	"tiercel/cluster/catalog/principals"
	"tiercel/store/kv"
)

// State adds expiry and eviction to all other layers.
type State struct{ links.State }

// New returns the state of an index, before any row is loaded.
func New(ix kv.Index) State { return State{links.New(ix)} }

// Access returns the access table.
func (c *State) Access() principals.Table { return principals.Of(c.Core()) }
