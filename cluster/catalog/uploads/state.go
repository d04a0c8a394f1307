package uploads

import (
	"tiercel/cluster/catalog/versions"
	"tiercel/store/kv"
)

// State adds sessions and uploads to the files.
type State struct {
	versions.State
	Sessions map[uint64]*GatewaySession
	Uploads  map[uint64]*Upload
}

// New returns the state of an index, before any row is loaded.
func New(ix kv.Index) State {
	return State{State: versions.New(ix), Sessions: map[uint64]*GatewaySession{}, Uploads: map[uint64]*Upload{}}
}
