package versions

import (
	"tiercel/cluster/catalog/namespace"
	"tiercel/store/kv"
)

// State adds the commands and listings of versions to the files.
type State struct{ namespace.State }

// New returns the state of an index, before any row is loaded.
func New(ix kv.Index) State { return State{namespace.New(ix)} }
