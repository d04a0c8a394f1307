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
