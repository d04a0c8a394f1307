package releases

import (
	"tiercel/cluster/catalog/uploads"
	"tiercel/store/kv"
)

// State adds releases to the files.
type State struct{ uploads.State }

// New returns the state of an index, before any row is loaded.
func New(ix kv.Index) State { return State{uploads.New(ix)} }
