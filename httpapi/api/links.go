package api

// LinkRequest adds a link from this cluster to another one.
type LinkRequest struct {
	Name      string   `json:"name"`      // the same in both clusters
	Endpoints []string `json:"endpoints"` // URLs of nodes of the other cluster
	// an entry of the nodes' --link-secrets; absent: no token
	TokenName string `json:"token_name,omitempty"`
	Tenant    string `json:"tenant,omitempty"` // absent: default
	// directories; absent: all files of the tenant
	Prefixes []string `json:"prefixes,omitempty"`
	Mode     string   `json:"mode,omitempty"`                             // one_way (the default) or two_way
	Limit    int64    `json:"bandwidth_limit_bytes_per_second,omitempty"` // 0: no limit
}

// LinkChange changes a link. Absent fields keep their values.
type LinkChange struct {
	// only in the cluster in which the link was added
	Endpoints []string `json:"endpoints,omitempty"`
	TokenName *string  `json:"token_name,omitempty"`                       // only in that cluster, too; empty: no token
	Limit     *int64   `json:"bandwidth_limit_bytes_per_second,omitempty"` // 0: no limit
}

// LinkList is all links of a cluster.
type LinkList struct {
	Links []Link `json:"links"` // by name
}

// Link is a link as one of its two clusters sees it.
type Link struct {
	Name string `json:"name"` // the same in both clusters
	// the first that applies: paused, disconnected, switching, held, copying, syncing, comparing, in_sync
	State string `json:"state"`
	Role  string `json:"role"` // of this cluster: source, target, or peer in a two-way link
	Peer  string `json:"peer"` // id of the other cluster
	Mode  string `json:"mode"` // one_way or two_way

	Tenant    string   `json:"tenant"`     // whose files are linked
	Prefixes  []string `json:"prefixes"`   // the linked directories
	Endpoints []string `json:"endpoints"`  // empty: the other cluster connects to this one
	TokenName string   `json:"token_name"` // empty: no token is sent

	Limit int64 `json:"bandwidth_limit_bytes_per_second"` // 0: no limit

	Paused    bool    `json:"paused"`    // changes are queued, and not sent
	Switching bool    `json:"switching"` // neither cluster takes writes until the switch ends
	Comparing bool    `json:"comparing"` // a comparison is in progress or due
	Error     *string `json:"error"`     // why there is no contact; null: there is

	LagSeconds    float64         `json:"lag_seconds"`    // age of the oldest change that may not have arrived
	CompleteUntil *Timestamp      `json:"complete_until"` // all older changes have arrived; null during a copy
	Backlog       LinkAmount      `json:"backlog"`        // not sent yet, in both directions
	Copy          LinkCopy        `json:"copy"`           // progress of the first copy
	Held          int64           `json:"held"`           // files that cannot be sent, in both clusters
	Conflicts     int64           `json:"conflicts"`      // losing versions that are kept, in both clusters
	Comparison    *LinkComparison `json:"comparison"`     // the newest one; null: none since the first copy
	Promoted      bool            `json:"promoted"`       // the source got its role by a promotion
	PromotedUntil *Timestamp      `json:"promoted_until"` // its complete_until at the promotion; null: it had none
}

// LinkAmount is a number of files with their size: a backlog, or what a new link would copy.
type LinkAmount struct {
	Files int64 `json:"files"` // in a backlog, deletions count too
	Bytes int64 `json:"bytes"` // of content
}

// LinkCopy is the progress of the first copy.
type LinkCopy struct {
	DoneBytes  int64    `json:"done_bytes"`  // of the files that have arrived whole
	TotalBytes int64    `json:"total_bytes"` // of all linked files
	ETASeconds *float64 `json:"eta_seconds"` // null: done, or not known
}

// LinkComparison is a comparison of all linked paths in both clusters.
type LinkComparison struct {
	StartedAt    *Timestamp `json:"started_at"`     // null: not known
	EndedAt      *Timestamp `json:"ended_at"`       // null while in progress
	Checked      int64      `json:"checked"`        // files
	Differences  int64      `json:"differences"`    // paths that differed although no change was on its way
	OnlyInTarget int64      `json:"only_in_target"` // of these, files that a one-way link leaves alone
}

// LinkRemoval is the answer to the removal of a link.
type LinkRemoval struct {
	Name          string `json:"name"`            // of the link
	RemovedInPeer bool   `json:"removed_in_peer"` // false: remove it in the other cluster, too
}

// LinkFileList is one page of the files of this cluster that need attention.
type LinkFileList struct {
	Files      []LinkFile `json:"files"`       // held files come first
	NextCursor string     `json:"next_cursor"` // asks for the next page; empty at the end
}

// LinkFile is a file that cannot be sent or has not arrived, or a version that lost a conflict.
type LinkFile struct {
	Path      string `json:"path"`       // where it is in this cluster
	State     string `json:"state"`      // held, missing or conflict
	SizeBytes int64  `json:"size_bytes"` // 0 for a deletion
	Reason    string `json:"reason"`     // for people
}
