package api

// The kinds of a Pin.
const (
	PinDownload = "download"
	PinLink     = "link"
	PinBackup   = "backup"
	PinReplay   = "replay"
)

// StatusSpace is the disk space of deleted content. All copies are counted.
type StatusSpace struct {
	DeadBytes   int64 `json:"dead_bytes"`   // no file, version or upload refers to them
	PinnedBytes int64 `json:"pinned_bytes"` // the part of DeadBytes that cannot be freed until pins end
	// PinnedBytesByKind can add up to more than PinnedBytes, because several pins may hold the same bytes.
	PinnedBytesByKind map[string]int64 `json:"pinned_bytes_by_kind"`
	Pins              []Pin            `json:"pins"` // the 16 largest
	// UnpurgedVolumes is set while the setting compaction.purge is. The purge is complete at 0.
	UnpurgedVolumes *uint64 `json:"unpurged_volumes,omitempty"`
}

// Pin is a download, a link transfer, a backup or a replay that keeps deleted content on disk.
type Pin struct {
	Kind       string     `json:"kind"`
	Bytes      int64      `json:"bytes"`
	BackupID   uint64     `json:"backup_id,omitempty"`
	Until      *Timestamp `json:"until,omitempty"`     // of a backup
	WorkerID   string     `json:"worker_id,omitempty"` // the node that serves the download or the link, or replays
	WorkerName string     `json:"worker_name,omitempty" names:"WorkerID"`
	Tenant     string     `json:"tenant,omitempty"` // only for an admin of the cluster
	Path       string     `json:"path,omitempty"`   // only for an admin of the cluster
}

// Backup is a backup whose content the cluster still keeps.
type Backup struct {
	ID              uint64     `json:"id"`
	Index           uint64     `json:"index"`            // log index of its catalog; 0 while it is being made
	RestorableUntil *Timestamp `json:"restorable_until"` // at least; null: not known
}

// BackupList has the backups that are still restorable, oldest first.
type BackupList struct {
	Backups []Backup `json:"backups"`
}

// KeyAccount divides the live content by its encryption keys. Shared content counts once.
type KeyAccount struct {
	Keys             []KeyVersion `json:"keys"`
	UnencryptedBytes int64        `json:"unencrypted_bytes"`
	CustomerKeyBytes int64        `json:"customer_key_bytes"` // SSE-C
}

// KeyVersion is one version of an encryption key.
type KeyVersion struct {
	Name         string   `json:"name"`
	Version      int64    `json:"version"`
	Fingerprint  string   `json:"fingerprint"`
	State        string   `json:"state"` // active, replaced, in_backups, retired, unknown
	ContentBytes int64    `json:"content_bytes"`
	BackupIDs    []uint64 `json:"backup_ids,omitempty"` // with in_backups
	SavedIn      string   `json:"saved_in,omitempty"`   // id and target of the newest backup that needs it
}

// SealingRotation is the result of a rotation of the sealing key.
type SealingRotation struct {
	Key        string `json:"key"`
	Wrapped    bool   `json:"wrapped"`
	Sealed     int    `json:"sealed"`
	Unreadable int    `json:"unreadable"`
}
