package core

import (
	"tiercel/cluster/catalog/table"
	"tiercel/messages"
	"tiercel/store/kv"
)

// State adds the cluster row, the expiry clock and the events to the tables.
type State struct {
	table.State
	Knows        uint32               // newest cluster version of this program
	ClusterRow   *messages.ClusterRow // never changed in place; nil before bootstrap
	LastEvent    *messages.EventRow   // or nil
	Clock        *messages.ExpiryRow
	ClockChanged bool   // the row in the index is behind
	NoRoom       bool   // as in the command that is being applied
	Principal    string // likewise

	configChanges map[string]rowChange // by key; nil outside of ApplyAudited
}

// New returns the state of an index, before any row is loaded.
func New(ix kv.Index) State { return State{State: table.New(ix), Clock: &messages.ExpiryRow{}} }

// Core returns this layer of a higher state.
func (c *State) Core() *State { return c }
