package api

// The states of a disk. If several apply, it has the last one.
const (
	DiskHealthy  = "healthy"
	DiskSlow     = "slow"     // much slower than comparable disks
	DiskDraining = "draining" // an operator is emptying it or its worker
	DiskFailed   = "failed"   // it returns errors or hangs
	DiskMissing  = "missing"  // its worker runs, and does not find it
)

// Disk is a disk on which a worker keeps volumes. While the worker is down, it has its last known state. Fields that
// the master does not know are null.
type Disk struct {
	DiskID     string   `json:"disk_id"` // the data directory has the id of its worker
	Path       string   `json:"path"`    // at which it was last seen
	DiskType   string   `json:"disk_type"`
	State      string   `json:"state"`
	Cause      string   `json:"cause,omitempty" names:""` // why it is failed or missing
	TotalBytes *int64   `json:"total_bytes"`
	UsedBytes  *int64   `json:"used_bytes"`
	FreeBytes  *int64   `json:"free_bytes"`
	Volumes    int      `json:"volumes"` // of which it has a copy
	IOLoad     *float64 `json:"io_load"` // 0 to 1
	// OldestCheckSeconds is the longest time for which one of its copies has been neither scrubbed nor written.
	OldestCheckSeconds *int64 `json:"oldest_check_seconds"`
}

// StatusDisks counts disks by their logged states. Each disk is in one count.
type StatusDisks struct {
	Total    int `json:"total"`
	Healthy  int `json:"healthy"`
	Slow     int `json:"slow"`
	Draining int `json:"draining"`
	Failed   int `json:"failed"`
	Missing  int `json:"missing"`
	Offline  int `json:"offline"` // their workers are unreachable or decommissioned
	// OldestCheckSeconds is the highest Disk.OldestCheckSeconds.
	OldestCheckSeconds int64 `json:"oldest_check_seconds"`
}

// DiskRequest adds a disk to a running worker.
type DiskRequest struct {
	Path          string `json:"path"`                     // absolute, on the worker's host
	DiskType      string `json:"disk_type,omitempty"`      // nvme, ssd, hdd; absent: detected
	CapacityBytes int64  `json:"capacity_bytes,omitempty"` // absent: the whole file system
}

// AddedDisk is the response to a DiskRequest.
type AddedDisk struct {
	WorkerID string `json:"worker_id"`
	DiskID   string `json:"disk_id"`
}
