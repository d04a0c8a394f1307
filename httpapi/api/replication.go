package api

// Replication reports the missing copies and the lag of all tiers.
type Replication struct {
	PendingOperations int64             `json:"pending_operations"` // copies in progress or needed
	Tiers             []TierReplication `json:"tiers"`
}

// TierReplication reports the missing copies and the lag of one tier.
type TierReplication struct {
	Tier              int          `json:"tier"`
	Name              string       `json:"name"` // critical, important, rebuildable
	Volumes           VolumeCounts `json:"volumes"`
	DebtBytes         int64        `json:"debt_bytes"`          // bytes in use times the copies they lack
	OldestDebtSeconds float64      `json:"oldest_debt_seconds"` // 0: there is none
	Followers         []Follower   `json:"followers"`
}

// VolumeCounts counts volumes. Each is open, sealed or retiring; some are degraded,
// stranded or lost besides.
type VolumeCounts struct {
	Open     int64 `json:"open"`     // takes writes
	Sealed   int64 `json:"sealed"`   // takes no more writes
	Retiring int64 `json:"retiring"` // compaction empties it
	Degraded int64 `json:"degraded"` // has fewer good copies than wanted
	Stranded int64 `json:"stranded"` // its good copies are all on workers that do not answer
	Lost     int64 `json:"lost"`     // has no good copy any more
}

// Follower is a worker whose copies of open volumes follow those of the primaries.
type Follower struct {
	WorkerID   string `json:"worker_id"`
	WorkerName string `json:"worker_name,omitempty" names:"WorkerID"`
	LagBytes   int64  `json:"lag_bytes"`
	LagMs      int64  `json:"lag_ms"`
}

// AffectedFileList is one page of files with content that cannot be read.
type AffectedFileList struct {
	Files      []AffectedFile `json:"files"`       // by tenant and path
	NextCursor string         `json:"next_cursor"` // asks for the next page; empty at the end
}

// AffectedFile is a file with content that cannot be read.
type AffectedFile struct {
	Tenant    string   `json:"tenant"`
	Path      string   `json:"path"`
	Version   uint64   `json:"version"`
	SizeBytes int64    `json:"size_bytes"`
	Tier      int      `json:"tier"`
	State     string   `json:"state"`         // of its worst piece: stranded, damaged, lost
	VolumeIDs []uint64 `json:"volume_ids"`    // that hold such pieces, the first 64
	Old       bool     `json:"old,omitempty"` // an old version, not the current file
	// ReleaseID and ReleaseDirectory are set for a file of a release, which is not the plain file at Path.
	ReleaseID        string `json:"release_id,omitempty"`
	ReleaseDirectory string `json:"release_directory,omitempty"`
}
