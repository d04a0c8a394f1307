package api

// EventList is one page of the cluster's events.
type EventList struct {
	Events   []Event `json:"events"`    // oldest first
	OldestID uint64  `json:"oldest_id"` // of the events that the cluster still keeps; 0: there is none
	NewestID uint64  `json:"newest_id"` // 0: there is none
	// There is no master, and newer events may exist that this node does not know.
	Unchecked bool `json:"unchecked,omitempty"`
}

// Event is something that happened to the cluster.
type Event struct {
	ID uint64    `json:"id"` // counts from 1 without gaps, the same on every node
	At Timestamp `json:"at"` // by the clock of the master
	// master, worker, job, brake, volume, config, license, link, cluster
	Kind       string `json:"kind"`
	Severity   string `json:"severity"`                 // info, warning, critical
	Text       string `json:"text" names:""`            // what happened
	Cause      string `json:"cause,omitempty" names:""` // why
	WorkerID   string `json:"worker_id,omitempty"`      // the worker that it is about
	WorkerName string `json:"worker_name,omitempty" names:"WorkerID"`
	JobID      string `json:"job_id,omitempty"` // the job that it is about
	// Of an election: the time from the last message of the old master until the new one started.
	WritesWaitedMs int64 `json:"writes_waited_ms,omitempty"`
}

// History is the main figures of the cluster over the last hour or day.
type History struct {
	StepSeconds int            `json:"step_seconds"` // length of a point
	Points      []HistoryPoint `json:"points"`       // oldest first; a step without a master has no point
}

// HistoryPoint is one step of the history.
type HistoryPoint struct {
	At             Timestamp        `json:"at"`              // start of the step
	TotalBytes     int64            `json:"total_bytes"`     // of all disks
	UsedBytes      int64            `json:"used_bytes"`      // raw: on disk, copies and deleted content included
	FreeBytes      int64            `json:"free_bytes"`      // what new content may take
	LogicalBytes   int64            `json:"logical_bytes"`   // of content
	Files          int64            `json:"files"`           // of all tenants
	DebtBytes      map[string]int64 `json:"debt_bytes"`      // by tier ("1", "2", "3"): the highest in the step
	Workers        int              `json:"workers"`         // without those that left
	HealthyWorkers int              `json:"healthy_workers"` // the lowest in the step
	REST           Traffic          `json:"rest"`
	S3             Traffic          `json:"s3"`
}

// Traffic is the requests about files that one interface of all nodes has answered.
type Traffic struct {
	Reads  RequestRates `json:"reads"`
	Writes RequestRates `json:"writes"`
}

// RequestRates describes the requests of one kind in one step.
type RequestRates struct {
	PerSecond       float64  `json:"per_second"`        // requests
	ErrorsPerSecond float64  `json:"errors_per_second"` // requests answered with a status from 500 on
	BytesPerSecond  float64  `json:"bytes_per_second"`  // received and sent, with headers
	P50Ms           *float64 `json:"p50_ms"`            // median time until the answer began; null: no request
	P99Ms           *float64 `json:"p99_ms"`            // null: there was no request
	MaxMs           *float64 `json:"max_ms"`            // the longest that a client waited; null: no request
}

// Actors is the response of GET /cluster/actors.
type Actors struct {
	Actors      []Actor  `json:"actors"`
	Unreachable []string `json:"unreachable" names:""`
}

// Actor is one running actor.
type Actor struct {
	Node     string `json:"node"`
	NodeName string `json:"node_name,omitempty" names:"Node"`
	Path     string `json:"path"`
	Restarts uint64 `json:"restarts"`
	Mailbox  uint64 `json:"mailbox"`
}
