package api

// WorkerList has every worker of the cluster, those that left included.
type WorkerList struct {
	Workers []Worker `json:"workers"`
	// Unchecked is true if there is no master, so the answer may be stale.
	Unchecked bool `json:"unchecked,omitempty"`
}

// Worker is the storage part of one node. Fields that the master does not know are null.
type Worker struct {
	WorkerID    string  `json:"worker_id"`
	Name        string  `json:"name,omitempty" names:"WorkerID"`
	Address     string  `json:"address"`      // host:port for other nodes
	HTTPAddress *string `json:"http_address"` // URL for clients
	// State is healthy, degraded (some heartbeats missed), unreachable, decommissioned (its copies have been replaced),
	// left (removed permanently) or unknown.
	State            string     `json:"state"`
	SilentSince      *Timestamp `json:"silent_since"` // time of its last heartbeat; null: it is healthy and reports
	MissedHeartbeats int        `json:"missed_heartbeats"`
	LastHeartbeatAt  *Timestamp `json:"last_heartbeat_at"`
	DiskType         string     `json:"disk_type"`  // nvme, ssd, hdd
	DiskError        *string    `json:"disk_error"` // why the disk takes nothing new; null: it does
	DC               string     `json:"dc"`
	Rack             string     `json:"rack"`
	Host             string     `json:"host"` // readable, and unique in the cluster
	// MaintenanceUntil is absent unless its host is in maintenance.
	MaintenanceUntil *Timestamp `json:"maintenance_until,omitempty"`
	WorkerReport
	IOLoad        *float64 `json:"io_load"`    // 0 to 1
	LatencyMs     *float64 `json:"latency_ms"` // to the master
	LagBytes      *int64   `json:"lag_bytes"`  // that its follower copies of open volumes lack
	LagMs         *int64   `json:"lag_ms"`     // for how long the oldest of them has been on its way
	Volumes       int      `json:"volumes"`    // of which it has a copy
	Role          string   `json:"role"`       // in the log: master, voter, learner, none, unknown
	CandidateRank *int     `json:"candidate_rank"`
	Draining      bool     `json:"draining"`
	Version       string   `json:"version"` // of its program
	Disks         []Disk   `json:"disks"`   // by path; the sizes above are their sums

	// Only in the answer about one worker:

	VolumeList  []WorkerVolume     `json:"volume_list,omitempty"`
	Transitions []WorkerTransition `json:"transitions,omitempty"` // the newest last
	// Unchecked is true if there is no master, so the answer may be stale.
	Unchecked bool `json:"unchecked,omitempty"`
}

// WorkerVolume is a volume of which a worker has a copy.
type WorkerVolume struct {
	VolumeID   uint64 `json:"volume_id"`
	DiskID     string `json:"disk_id"`
	Tier       int    `json:"tier"`
	State      string `json:"state"`    // open, sealed, retiring
	Primary    bool   `json:"primary"`  // the worker takes the writes of the volume
	Verified   bool   `json:"verified"` // the copy is complete and intact
	LiveBytes  int64  `json:"live_bytes"`
	TotalBytes int64  `json:"total_bytes"` // deleted content included
}

// WorkerTransition is a change of a worker's state.
type WorkerTransition struct {
	From             string    `json:"from"`
	To               string    `json:"to"`
	MissedHeartbeats int       `json:"missed_heartbeats"`
	Cause            string    `json:"cause" names:""`
	At               Timestamp `json:"at"`
}

// MaintenanceRequest starts the maintenance of a host, or replaces its period.
type MaintenanceRequest struct {
	DurationSeconds int64 `json:"duration_seconds"`
	DryRun          bool  `json:"dry_run,omitempty"` // only check the host
	Force           bool  `json:"force,omitempty"`   // start despite blockers
}

// MaintenanceList has the hosts in maintenance, by name.
type MaintenanceList struct {
	Hosts []Maintenance `json:"hosts"`
}

// Maintenance says whether a host can be stopped now.
type Maintenance struct {
	Host       string     `json:"host"`
	Until      *Timestamp `json:"until"` // null: it is not in maintenance
	Workers    int        `json:"workers"`
	WorkersUp  int        `json:"workers_up"`
	SafeToStop bool       `json:"safe_to_stop"`      // there are no blockers, and nothing is pending
	Blockers   []string   `json:"blockers"`          // what would fail without the host
	Pending    []string   `json:"pending"`           // what the cluster resolves by itself during the maintenance
	Warnings   []string   `json:"warnings" names:""` // other consequences
}

// HostDrain has the drain jobs of a host's workers.
type HostDrain struct {
	Jobs     []Job    `json:"jobs"`
	Warnings []string `json:"warnings"` // shortages that the drain causes
}
