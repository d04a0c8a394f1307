package core

import (
	"maps"

	"google.golang.org/protobuf/proto"

	"tiercel/cluster/catalog/refusal"
	"tiercel/cluster/catalog/table"
	"tiercel/cluster/license"
	"tiercel/cluster/model"
	"tiercel/messages"
)

// CheckVersion halts the catalog if the log is for a newer version than this program knows.
func (c *State) CheckVersion(version uint32) {
	if c.Halted == nil {
		c.Halted = model.CheckClusterVersion(version, c.Knows)
	}
}

// Since reports whether the cluster has at least this version. A rule that changes with a version asks it, so that the
// rule changes at the same entry on all nodes.
func (c *State) Since(version uint32) bool { return c.ClusterRow.GetClusterVersion() >= version }

// Cluster returns the cluster row, nil before bootstrap. It is shared and never changes.
func (c *State) Cluster() *messages.ClusterRow { return c.ClusterRow }

// NextCluster returns a copy of the cluster row, to change and pass to SetCluster.
func (c *State) NextCluster() *messages.ClusterRow { return proto.CloneOf(c.ClusterRow) }

// SetCluster replaces the cluster row. The old row stays unchanged for its readers.
func (c *State) SetCluster(row *messages.ClusterRow) {
	c.ClusterRow = row
	c.SetRow(table.KeyCluster, row)
}

// Grant returns what the licence allows at this log entry.
func (c *State) Grant() license.Grant { return license.Of(c.ClusterRow.GetLicense()) }

// Unlicensed returns the refusal for what the licence denies, or nil if d is nil.
func (c *State) Unlicensed(d *license.Denial) *messages.CommandResult {
	if d == nil {
		return nil
	}
	res := refusal.New("unlicensed")
	maps.Copy(res.Details, d.Facts())
	return refusal.Explain(res)
}

// VersionAt returns the version that the entry with a log index gives to files.
func (c *State) VersionAt(index uint64) uint64 { return index + c.ClusterRow.GetVersionOffset() }

// SetVersion gives a row the version of the entry with a log index. The two differ only after a restore, which sets an
// offset. Only then does the row also store the index.
func (c *State) SetVersion(row *messages.FileRow, index uint64) {
	row.Version = c.VersionAt(index)
	row.LoggedAt = 0
	if row.Version != index {
		row.LoggedAt = index
	}
}
