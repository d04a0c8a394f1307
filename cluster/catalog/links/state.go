package links

import (
	"tiercel/cluster/catalog/core"
	"tiercel/cluster/catalog/releases"
	"tiercel/messages"
	"tiercel/store/kv"
)

// State adds links to the files and releases.
type State struct {
	releases.State
	Links []*End // by name
	// ApplyLocal applies a command as if there were no links.
	ApplyLocal func(core.Entry) *messages.CommandResult

	origin   uint64 // link.Origin of originOf
	originOf *messages.ClusterRow
}

// New returns the state of an index, before any row is loaded.
func New(ix kv.Index) State { return State{State: releases.New(ix)} }
