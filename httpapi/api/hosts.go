package api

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
