package namespace

import (
	"tiercel/cluster/catalog/storage"
	"tiercel/cluster/lifecycle"
	"tiercel/messages"
	"tiercel/store/kv"
)

// Planner applies lifecycle rules. They depend on all layers, so the top layer implements it.
type Planner interface {
	// Schedule replaces the deadlines of the row at a key.
	Schedule(key string)
	// CheckDueMove rejects a change of tier by a rule if no rule asks for it now.
	CheckDueMove(file *messages.FileAttributes, old *messages.FileRow) *messages.CommandResult
}

// State adds files and tenants to the volumes.
type State struct {
	storage.State
	TenantByName   map[string]*Tenant
	LimitedTenants map[string]bool
	ByTier         TierUse
	SystemUse      TierUse                  // of the files of the system itself
	Charges        map[uint64]*SharedCharge // those that this batch has changed
	NewestCharge   uint64                   // id of the last one that this entry has made, or 0
	OpenSurvey     *Survey                  // or nil; not part of the state
	Garbage        int                      // rows under table.PrefixGarbage
	KeysHeld       uint64                   // idempotency keys of all tenants
	KeyShares      map[keyOwner]*keyShare   // those of each owner
	// LastRemoval is the index of the newest command that deleted or renamed a client's file, or the index at which
	// this catalog was loaded. It is not part of the state.
	LastRemoval uint64
	// ProposedUnixMs is the master's time in the command that is being applied. It is not part of the state.
	ProposedUnixMs int64
	// UnreadableManifests has the results of Unreadable since this entry began. It is not part of the state.
	UnreadableManifests map[uint64]bool

	Versioning map[string]map[string]*messages.VersioningRow // by tenant and prefix; never changed in place
	Lifecycle  map[string]lifecycle.Rules                    // by tenant
	Encodings  map[string]*messages.EncodingRules            // by tenant; never changed in place
	Scans      int                                           // rows under table.PrefixScan
	Planner    Planner

	lastKey *keyRow
	records []storage.LiveRecord // for Account
	moving  []*messages.Extent   // of the file that Relocate moves; their records stay live
	file    *messages.FileRow    // for NewRow
}

// New returns the state of an index, before any row is loaded.
func New(ix kv.Index) State {
	return State{
		State:          storage.New(ix),
		TenantByName:   map[string]*Tenant{},
		LimitedTenants: map[string]bool{},
		Versioning:     map[string]map[string]*messages.VersioningRow{},
		Lifecycle:      map[string]lifecycle.Rules{},
		Encodings:      map[string]*messages.EncodingRules{},
		KeyShares:      map[keyOwner]*keyShare{},
		file:           &messages.FileRow{},
	}
}
