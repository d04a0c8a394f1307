package uploads

import (
	"tiercel/cluster/catalog/feeds"
	"tiercel/store/kv"
)

// State adds sessions and uploads to the files.
type State struct {
	feeds.State
	Sessions map[uint64]*GatewaySession
	Uploads  map[uint64]*Upload
}

// New returns the state of an index, before any row is loaded.
func New(ix kv.Index) State {
	return State{State: feeds.New(ix), Sessions: map[uint64]*GatewaySession{}, Uploads: map[uint64]*Upload{}}
}
