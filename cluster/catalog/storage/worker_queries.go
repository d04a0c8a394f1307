package storage

import (
	"slices"

	"tiercel/cluster/catalog/table"
	"tiercel/messages"
)

func workerKey(node string) string { return table.PrefixWorker + node }

// Workers returns all workers by node id; rows[i] is the row of nodes[i]. Rows are shared and never change.
func (c *State) Workers() (nodes []string, rows []*messages.WorkerRow) {
	if !c.ordered {
		slices.Sort(c.nodes)
		c.ordered = true
	}
	nodes = slices.Clone(c.nodes)
	rows = make([]*messages.WorkerRow, 0, len(c.nodes))
	for _, node := range nodes {
		rows = append(rows, c.WorkerByNode[node])
	}
	return nodes, rows
}

// Worker returns a worker's row, which is shared and never changes.
func (c *State) Worker(node string) (*messages.WorkerRow, bool) {
	row, ok := c.WorkerByNode[node]
	return row, ok
}
