package api

// TierList has the three tiers.
type TierList struct {
	Tiers []TierInfo `json:"tiers"`
}

// TierInfo is one tier as it is in force, with its defaults filled in.
type TierInfo struct {
	ID          int    `json:"id"`          // 1, 2, 3
	Name        string `json:"name"`        // critical, important, rebuildable
	Replication string `json:"replication"` // sync, async, none
	Copies      int    `json:"copies"`
	// Consistency is what an acknowledged write means. strong: every copy is durable;
	// eventual: the primary is, and followers catch up; best_effort: the primary has it.
	Consistency    string   `json:"consistency"`
	MinCopies      int      `json:"min_copies"`      // below which writes are refused
	DiskPreference string   `json:"disk_preference"` // any, nvme, ssd, hdd
	Prefixes       []string `json:"prefixes"`        // of paths that belong to it
	Suffixes       []string `json:"suffixes"`        // of file names that belong to it
	Defaults       []string `json:"defaults"`        // fields that have their default
	Files          *int64   `json:"files"`           // stored in it; null: not known now
	LogicalBytes   *int64   `json:"logical_bytes"`   // of these files; null: not known now

	// Only in the answer to a change:

	JobID    *string  `json:"job_id,omitempty"`   // of the job that adapts the copies; absent: none does
	Warnings []string `json:"warnings,omitempty"` // shortages that the change causes
}

// TierChange names the fields of a tier to change: copies, min_copies, disk_preference,
// prefixes, suffixes. A field that is not named stays; null takes it back to its default.
type TierChange map[string]any
