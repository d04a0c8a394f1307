package api

// JobList has jobs, the newest first.
type JobList struct {
	Jobs []Job `json:"jobs"`
	// Unchecked is true if there is no master, so the answer may be stale.
	Unchecked bool `json:"unchecked,omitempty"`
}

// RebalanceList has the rebalances that are remembered, the newest first.
type RebalanceList struct {
	Current *Job  `json:"current"` // null if no job is in progress
	Jobs    []Job `json:"jobs"`
}

// Job is something that the cluster does in the background.
type Job struct {
	JobID          string       `json:"job_id"`
	Kind           string       `json:"kind"`    // such as repair; the schema JobKind of /openapi.json has all
	State          string       `json:"state"`   // running, paused, done, cancelled, failed
	Subject        string       `json:"subject"` // worker that it is about; empty: the cluster
	SubjectName    string       `json:"subject_name,omitempty" names:"Subject"`
	DiskID         string       `json:"disk_id,omitempty"` // present if it is about one disk of that worker
	DiskName       string       `json:"disk_name,omitempty" names:"DiskID"`
	Tier           int          `json:"tier,omitempty"` // whose copies are adapted; absent for other kinds
	Cause          string       `json:"cause" names:""`
	Progress       Progress     `json:"progress"`
	EtaSeconds     *float64     `json:"eta_seconds"` // null: not known
	BytesPerSecond float64      `json:"bytes_per_second"`
	Limit          *int64       `json:"bandwidth_limit_bytes_per_second"` // per job; null: only the cluster's applies
	Blockers       []string     `json:"blockers" names:""`                // why it cannot continue
	Quarantined    []Quarantine `json:"quarantined"`
	Moves          []Move       `json:"moves"` // in progress
	CreatedAt      *Timestamp   `json:"created_at"`
	ChangedAt      *Timestamp   `json:"changed_at"`
	EndedAt        *Timestamp   `json:"ended_at"` // null: it has not ended
	// Warnings lists the shortages that the job will cause. Only the answer that starts it has them.
	Warnings []string `json:"warnings,omitempty" names:""`
	// Unchecked is true in the answer about one job if there is no master, so the answer may be stale.
	Unchecked bool `json:"unchecked,omitempty"`
}

// Progress is how far a job has come.
type Progress struct {
	DoneBytes  int64   `json:"done_bytes"`
	TotalBytes int64   `json:"total_bytes"`
	DoneItems  int64   `json:"done_items"`
	TotalItems int64   `json:"total_items"`
	Percent    float64 `json:"percent"` // of the bytes or, where there are none, of the items; 100 only when it is done
}

// Quarantine is an item that failed. The job continues without it.
type Quarantine struct {
	VolumeID uint64     `json:"volume_id"`
	Reason   string     `json:"reason" names:""`
	Since    *Timestamp `json:"since"` // null: not known
}

// Move is a copy of a volume that goes from one disk to another. From and To are their workers.
type Move struct {
	VolumeID uint64 `json:"volume_id"`
	From     string `json:"from"` // empty: a copy is made that was missing
	To       string `json:"to"`   // empty: a copy is removed
	FromName string `json:"from_name,omitempty" names:"From"`
	ToName   string `json:"to_name,omitempty" names:"To"`
	Bytes    int64  `json:"bytes"`
	Why      string `json:"why" names:""`

	FromDiskID   string `json:"from_disk_id,omitempty"`
	ToDiskID     string `json:"to_disk_id,omitempty"`
	FromDiskName string `json:"from_disk_name,omitempty" names:"FromDiskID"`
	ToDiskName   string `json:"to_disk_name,omitempty" names:"ToDiskID"`
}

// Plan is what a job would do: the answer to a dry run, and to a request for a job that
// has nothing to do.
type Plan struct {
	DryRun          bool     `json:"dry_run"`
	Plan            []Move   `json:"plan"` // the first 1,000 moves
	PlanBytes       int64    `json:"plan_bytes"`
	PlanItems       int64    `json:"plan_items"`       // all moves
	EstimateSeconds *float64 `json:"estimate_seconds"` // null: not known
	Blockers        []string `json:"blockers" names:""`
	Warnings        []string `json:"warnings" names:""` // shortages that the job would cause
}

// RebalanceRequest starts a rebalance, or asks what it would move.
type RebalanceRequest struct {
	DryRun bool `json:"dry_run"`
	// Limit caps the job's bandwidth. The cluster's own limit always applies.
	Limit int64 `json:"bandwidth_limit_bytes_per_second,omitempty"`
}

// JobRequest starts a job that takes nothing but a limit.
type JobRequest struct {
	// Limit caps the job's bandwidth; that of a scrub on each disk. The cluster's own limit always applies.
	Limit int64 `json:"bandwidth_limit_bytes_per_second,omitempty"`
}
