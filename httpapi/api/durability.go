package api

// Survival says how many simultaneous losses of each kind are survived, whichever they are. The kinds are alternatives:
// two disks or one host, but not both. -1: something is unavailable already.
type Survival struct {
	Disks       int `json:"disks"`
	Hosts       int `json:"hosts"`
	Racks       int `json:"racks"`
	Datacenters int `json:"datacenters"`
}

// WhatIf says what would happen if parts of the cluster were lost, besides those that are down or in maintenance.
type WhatIf struct {
	LossEffect
	ByTier  map[string]LossEffect `json:"by_tier"`          // by "1", "2", "3"
	Reasons []string              `json:"reasons" names:""` // why writes would stop, or the repair would not fit
	Partial bool                  `json:"partial"`          // more files would be unreadable than were counted
}

// LossEffect is the effect of a loss on one tier, or on all of them.
type LossEffect struct {
	Writable        bool  `json:"writable"`
	UnreadableBytes int64 `json:"unreadable_bytes"` // the sizes of the unreadable files
	UnreadableFiles int64 `json:"unreadable_files"` // including old versions, files of releases and parts of uploads
	// SamplePaths names some of them: PATH in the default tenant, else TENANT:PATH. It is empty unless the caller may
	// read all tenants.
	SamplePaths   []string `json:"sample_paths"`
	RepairBytes   int64    `json:"repair_bytes"`   // that must be written to restore the readable content
	RepairFits    bool     `json:"repair_fits"`    // the remaining hosts are enough for that, and have the space
	RepairSeconds float64  `json:"repair_seconds"` // an estimate
}
