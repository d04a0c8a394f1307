package procs

import (
	"tiercel/cluster/election"
	"tiercel/cluster/voters"
	"tiercel/messages"
)

// listedWorker is an entry of /cluster/workers.
type listedWorker struct {
	State, Role, Host, Rack, DC string

	ID          string `json:"worker_id"`
	DiskType    string `json:"disk_type"`
	DiskError   string `json:"disk_error"`
	Maintenance string `json:"maintenance_until"`
	Free        uint64 `json:"free_bytes"`
	Total       uint64 `json:"total_bytes"`
	Draining    bool
}

// voteMoveDue reports whether the master has yet to move a vote to an SSD.
func voteMoveDue(workers []listedWorker) bool {
	var in voters.Input
	for i, w := range workers {
		c := election.Candidate{
			Node: w.ID, RaftID: uint64(i + 1), Host: w.Host, Rack: w.Rack, DC: w.DC, DiskType: w.DiskType,
			Free: w.Free, Total: w.Total, Maintenance: w.Maintenance != "", Leaving: w.Draining || w.DiskError != "",
		}
		if w.Total == 0 { // not reported yet
			c.Free = 1
			c.Total = 1
		}
		if w.State == "healthy" {
			c.State = messages.WorkerState_HEALTHY
		}
		if w.Role == "master" {
			in.Self = c.RaftID
		}
		if w.Role == "master" || w.Role == "voter" {
			in.Voters = append(in.Voters, c.RaftID)
		}
		in.Workers = append(in.Workers, c)
	}
	return voters.MoveDue(in)
}
