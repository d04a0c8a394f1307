package api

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
