package api

// ClusterStatus is the state of the cluster. Unavailable parts are null and are listed in Unknown.
type ClusterStatus struct {
	ClusterID string `json:"cluster_id,omitempty"`
	Epoch     string `json:"epoch,omitempty"` // generation.term
	// ClusterVersion selects the rules and formats that all nodes use. Finalizing an upgrade raises it.
	ClusterVersion int                `json:"cluster_version,omitempty"`
	State          string             `json:"state"`       // healthy, degraded, read_only, no_master
	Master         *StatusMaster      `json:"master"`      // null: there is none, or it is not known
	Workers        *StatusWorkers     `json:"workers"`     // null: not known
	Capacity       *StatusCapacity    `json:"capacity"`    // null: not known
	Files          *StatusFiles       `json:"files"`       // null: not known
	Replication    *StatusReplication `json:"replication"` // null: not known
	StormBrake     *StormBrake        `json:"storm_brake"` // null: not known
	// absent: there is none, or the master did not answer soon
	Archive *StatusArchive `json:"archive,omitempty"`
	// LastBackup is absent until a backup with content was complete.
	LastBackup *LastBackup  `json:"last_backup,omitempty"`
	Space      *StatusSpace `json:"space,omitempty"` // absent: the master has not reported it
	License    *License     `json:"license"`         // null: not known; without its features
	// absent: there is no content, or no master
	Encoding *StatusEncoding `json:"encoding,omitempty"`
	// Unchecked is true if no quorum confirmed the answer, so it may be stale.
	Unchecked bool      `json:"unchecked,omitempty"`
	Warnings  []Warning `json:"warnings"` // the most severe first
	Unknown   []string  `json:"unknown"`

	Disks      *StatusDisks `json:"disks,omitempty"`      // absent: there is no master
	Encryption *KeyAccount  `json:"encryption,omitempty"` // absent: not known

	// Survives is for tier 1 and the log together. It and SurvivesByTier are absent if there is no master.
	Survives       *Survival           `json:"survives,omitempty"`
	SurvivesByTier map[string]Survival `json:"survives_by_tier,omitempty"` // by "1", "2", "3"; each with the log
}

// StatusMaster is the node that leads the cluster.
type StatusMaster struct {
	WorkerID   string     `json:"worker_id"`
	WorkerName string     `json:"worker_name,omitempty" names:"WorkerID"`
	Address    string     `json:"address"` // host:port for other nodes
	Since      *Timestamp `json:"since"`   // null: not known
}

// StatusWorkers counts workers by state, without those that left. A count that is not
// known is null.
type StatusWorkers struct {
	Total          int  `json:"total"`
	Healthy        *int `json:"healthy"`
	Degraded       *int `json:"degraded"`
	Unreachable    *int `json:"unreachable"`
	Decommissioned *int `json:"decommissioned"`
	Draining       int  `json:"draining"` // of any state
}

// StatusCapacity is the room on all disks together, each disk counted once.
type StatusCapacity struct {
	TotalBytes int64 `json:"total_bytes"`
	UsedBytes  int64 `json:"used_bytes"`
	FreeBytes  int64 `json:"free_bytes"` // what every tier may write
	// ReservedBytes is further space that tier 1 may write, and tier 2 half of.
	ReservedBytes int64                    `json:"reserved_bytes"`
	ByDiskType    map[string]*DiskCapacity `json:"by_disk_type"` // by nvme, ssd, hdd
	// ForecastFullAt is when the free bytes are used up at the growth of the last day; null: not known.
	ForecastFullAt *Timestamp `json:"forecast_full_at"`
}

// DiskCapacity is the room on all disks of one type.
type DiskCapacity struct {
	TotalBytes     int64      `json:"total_bytes"`
	UsedBytes      int64      `json:"used_bytes"`
	FreeBytes      int64      `json:"free_bytes"`
	ForecastFullAt *Timestamp `json:"forecast_full_at"` // as in StatusCapacity
}

// StatusFiles sums up the files of all tenants.
type StatusFiles struct {
	Count        int64 `json:"count"`
	LogicalBytes int64 `json:"logical_bytes"` // of content
	RawBytes     int64 `json:"raw_bytes"`     // on disk, copies and deleted content included
}

// StatusReplication sums up the missing copies.
type StatusReplication struct {
	// DebtBytes are, by tier ("1", "2", "3"), the bytes in use times the copies they lack.
	DebtBytes map[string]int64 `json:"debt_bytes"`
	// OldestDebtSeconds is for how long copies have been missing; null: only the master
	// knows, and it did not answer.
	OldestDebtSeconds *float64 `json:"oldest_debt_seconds"`
	PendingOperations int64    `json:"pending_operations"` // copies in progress or needed
}

// StormBrake suspends mass repair when many workers go missing at the same time.
type StormBrake struct {
	Engaged        bool    `json:"engaged"`
	Reason         *string `json:"reason"` // null: it is not engaged
	WouldMoveBytes int64   `json:"would_move_bytes"`
}

// LastBackup is the newest complete backup with content. One of the whole cluster outranks newer ones of a part.
type LastBackup struct {
	ID         string    `json:"id"`
	Target     string    `json:"target"`
	At         Timestamp `json:"at"` // the point in time that it has saved
	AgeSeconds float64   `json:"age_seconds"`
	Whole      bool      `json:"whole"` // it is not limited to a tenant or a prefix
}

// StatusArchive is the state of the catalog's archive. If all voters were lost now, a recovery would miss at most the
// last LagSeconds of changes.
type StatusArchive struct {
	CheckpointIndex uint64     `json:"checkpoint_index"` // log index; 0: none yet
	CheckpointBytes int64      `json:"checkpoint_bytes"`
	CheckpointAt    *Timestamp `json:"checkpoint_at"` // null: an earlier master wrote it
	JournalIndex    uint64     `json:"journal_index"` // every change up to this log index is archived
	LagSeconds      float64    `json:"lag_seconds"`
	StoredBytes     int64      `json:"stored_bytes"`
	Failure         *string    `json:"failure"` // why the newest try failed; null: it did not
	// Copies is the number of disks that have the archive. It is absent until this master has written to it.
	Copies int `json:"copies,omitempty"`
	// IfLogIsLost says what the loss of the data directory would cost. Only a cluster of one worker has it.
	IfLogIsLost string `json:"if_log_is_lost,omitempty"`
}

// Master is the node that leads the cluster, and the candidates to succeed it.
type Master struct {
	WorkerID   string     `json:"worker_id"`
	WorkerName string     `json:"worker_name,omitempty" names:"WorkerID"`
	Address    string     `json:"address"` // host:port for other nodes
	Epoch      string     `json:"epoch"`   // generation.term
	Since      *Timestamp `json:"since"`   // null: not known
	// Promoted is true if an operator chose this master. It then stays although others rank higher.
	Promoted   bool        `json:"promoted"`
	Candidates []Candidate `json:"candidates"` // the next master first
}

// Candidate is a worker that could become master.
type Candidate struct {
	WorkerID   string             `json:"worker_id"`
	WorkerName string             `json:"worker_name,omitempty" names:"WorkerID"`
	Rank       int                `json:"rank"`                       // from 0, the best
	Score      float64            `json:"score"`                      // 0 to 1
	Terms      map[string]float64 `json:"terms"`                      // of which the score is made; null: none
	Refusal    string             `json:"refusal,omitempty" names:""` // why it cannot; absent: it can
}

// PromoteRequest asks for a worker to become master.
type PromoteRequest struct {
	WorkerID string `json:"worker_id"` // or its name
}

// Promotion is the response to a PromoteRequest. The worker becomes the leader shortly afterwards.
type Promotion struct {
	WorkerID   string `json:"worker_id"`
	WorkerName string `json:"worker_name,omitempty" names:"WorkerID"`
	Epoch      string `json:"epoch"`   // generation.term
	Already    bool   `json:"already"` // it was already the master
}

// Warning is something that an operator should know or do.
type Warning struct {
	Code     string `json:"code"`             // stable, for programs; docs/operations/warnings.md lists them
	Severity string `json:"severity"`         // info, warning, critical
	Text     string `json:"text" names:""`    // what is wrong and what to do
	Command  string `json:"command" names:""` // helps, or shows more; capitals are placeholders; empty: none
}
