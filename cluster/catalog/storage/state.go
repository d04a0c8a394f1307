package storage

import (
	"tiercel/cluster/catalog/core"
	"tiercel/messages"
	"tiercel/store/kv"
)

// State adds workers, jobs and volumes to the cluster.
type State struct {
	core.State
	WorkerByNode  map[string]*messages.WorkerRow
	WorkersShared bool                        // a view has the map, so a change needs a copy
	RaftIDs       map[uint64]string           // node by Raft id
	Labels        map[string]int              // workers that have not left, by datacenter
	JobByID       map[uint64]*messages.JobRow // never changed in place
	// OnWorkerGone is called when a worker is decommissioned or leaves.
	OnWorkerGone func(node string)

	VolumeByID map[uint64]*Volume
	VolumeIDs  []uint64 // ascending
	Feed       VolumeFeed
	LostAt     uint64 // log index of the newest lost range
	DamagedAt  uint64 // index at which a volume last lost or regained its only good copy; not part of the state

	nodes       []string // of workers
	ordered     bool     // nodes is sorted
	volumeIndex volumeIndex
	faulty      map[uint64]bool // volumes
}

// New returns the state of an index, before any row is loaded.
func New(ix kv.Index) State {
	return State{
		State:        core.New(ix),
		WorkerByNode: map[string]*messages.WorkerRow{},
		RaftIDs:      map[uint64]string{},
		Labels:       map[string]int{},
		JobByID:      map[uint64]*messages.JobRow{},
		VolumeByID:   map[uint64]*Volume{},
		volumeIndex:  newVolumeIndex(),
		faulty:       map[uint64]bool{},
	}
}

// Storage returns this layer of a higher state.
func (c *State) Storage() *State { return c }
