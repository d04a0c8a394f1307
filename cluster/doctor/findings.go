package doctor

import (
	"time"

	"tiercel/cluster/logconf"
)

// Findings is what Advise looks at.
type Findings struct {
	Directories []Directory `json:"directories"`
	// Disks are the disks that the operator has named.
	Disks []Disk `json:"disks"`
	// Cluster is nil if no node has reported a status.
	Cluster *Cluster `json:"cluster"`
	// Listening has the addresses of other nodes that accept connections, if Cluster is nil.
	Listening []string `json:"listening"`
	// Recovery is the preview of `tiercel recover` over all stopped directories and the disks. It is nil unless
	// NeedsRecovery is true.
	Recovery *Recovery `json:"recovery"`
}

// State is that of a data directory.
type State string

// The states.
const (
	Unreadable State = "unreadable" // it cannot be examined
	Empty      State = "empty"      // it is missing, or has no node yet
	Running    State = "running"    // a process uses it, so its log was not read
	Stopped    State = "stopped"
)

// LogState is that of the log in a stopped directory.
type LogState string

// The states of a log.
const (
	NoLog    LogState = "none"     // the node is no member of the log
	Intact   LogState = "intact"   // it can be read to its end
	Unusable LogState = "unusable" // it is lost, incomplete or damaged
)

// Directory is a data directory.
type Directory struct {
	Path    string `json:"path"`
	State   State  `json:"state"`
	Problem string `json:"problem,omitempty"` // why it is unreadable, or why its log is unusable
	// WaitingFor says why a running node has not started yet.
	WaitingFor string `json:"waiting_for,omitempty"`

	// The other fields are set only if it is stopped.
	Node         string   `json:"node,omitempty"`
	ClusterID    string   `json:"cluster_id,omitempty"`
	Generation   uint64   `json:"generation,omitempty"`
	SupersededBy uint64   `json:"superseded_by,omitempty"` // a higher generation that the node has met
	ByTakeover   bool     `json:"by_takeover,omitempty"`   // that generation is known to come from a takeover
	Stale        bool     `json:"stale,omitempty"`         // the cluster has rejected it as a copy
	Peers        []string `json:"peers,omitempty"`         // the last known addresses of other nodes
	MissingDisks []string `json:"missing_disks,omitempty"` // each with the reason

	Log LogState `json:"log,omitempty"`
	// End, Removed and Takeover describe an intact log.
	End      logconf.End `json:"-"`
	Removed  []uint64    `json:"-"`                  // the Raft ids of the workers that it has as permanently removed
	Takeover *Takeover   `json:"takeover,omitempty"` // nil if the node may not take over
}

// Takeover is the preview of `tiercel takeover` on a directory.
type Takeover struct {
	LogEnd    uint64    `json:"log_end"`
	LastWrite time.Time `json:"last_write_at,omitzero"`
	// Files and Bytes are only on the other members of the log. Unknown says why they could not be counted.
	Files   int64  `json:"files_elsewhere"`
	Bytes   uint64 `json:"bytes_elsewhere"`
	Unknown string `json:"unknown,omitempty"`
	// Adoptable is false if the takeover would record those files as lost.
	Adoptable bool `json:"adoptable"`
}

// Recovery is the preview of `tiercel recover`.
type Recovery struct {
	Problem   string    `json:"problem,omitempty"` // why it would fail; the other fields are then zero
	LogIndex  uint64    `json:"log_index"`         // of the archive's last change
	Files     int64     `json:"files"`
	Elsewhere int64     `json:"files_elsewhere"` // with a part on none of the examined disks
	LastWrite time.Time `json:"last_write_at,omitzero"`
}

// Disk is a directory that was named as a disk.
type Disk struct {
	Path      string `json:"path"`
	Problem   string `json:"problem,omitempty"` // why it is no disk; the other fields are then empty
	InUse     bool   `json:"in_use,omitempty"`  // by a running node
	ID        string `json:"id,omitempty"`
	Node      string `json:"node,omitempty"`
	ClusterID string `json:"cluster_id,omitempty"`
}

// Cluster is the status that a node has reported.
type Cluster struct {
	ID         string `json:"id"`
	HasMaster  bool   `json:"has_master"`
	Master     string `json:"master,omitempty"` // its address for other nodes
	Generation uint64 `json:"generation,omitempty"`
	// Removed has the ids of the workers that have left.
	Removed []string `json:"removed,omitempty"`
	// Members has the ids of the content disks of each worker that has not left.
	Members map[string][]string `json:"members,omitempty"`
	// Problems are its warnings, without the notices.
	Problems []Step `json:"-"`
}

// Step is one thing for the operator to do.
type Step struct {
	Text    string `json:"text"`
	Command string `json:"command,omitempty"` // capitals are placeholders
	// Loses says what the step costs, or is empty if it loses nothing.
	Loses string `json:"loses,omitempty"`
}
