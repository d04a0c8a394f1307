package catalog

import (
	"bytes"
	"encoding/hex"

	"google.golang.org/protobuf/proto"

	"tiercel/cluster/catalog/core"
	"tiercel/cluster/catalog/refusal"
	"tiercel/cluster/catalog/storage"
	"tiercel/cluster/license"
	"tiercel/cluster/upgrade"
	"tiercel/messages"
)

// bootstrap creates the cluster: its id, and every default, so that later programs with other defaults do not change
// it. It works once in the life of a cluster.
func (c *Catalog) bootstrap(e core.Entry, boot *messages.Bootstrap) *messages.CommandResult {
	if c.state.ClusterRow != nil {
		return refusal.New("already_bootstrapped", "cluster_id", c.state.ClusterRow.ClusterId)
	}
	c.state.CheckVersion(boot.GetClusterVersion())
	if c.state.Halted != nil {
		return nil
	}
	field := ""
	switch {
	case !core.ValidName(boot.GetClusterId()):
		field = "cluster_id"
	case boot.ReplicationFactor < 1 || boot.ReplicationFactor >= core.MaxReplicas:
		field = "replication_factor"
	case boot.ClusterVersion == 0:
		field = "cluster_version"
	case boot.IdempotencyKeysPerTenant > core.MaxIdempotencyKeysPerTenant:
		field = "idempotency_keys_per_tenant"
	case !validTiers(boot.Tiers):
		field = "tiers"
	case boot.Settings != nil && wrongSetting(boot.Settings) != "":
		field = "settings"
	case boot.License != nil && wrongLicense(boot.License) != "":
		field = "license"
	}
	if field != "" {
		return refusal.New("bad_bootstrap", "field", field)
	}
	row := &messages.ClusterRow{
		ClusterId:                boot.ClusterId,
		Generation:               1,
		NextVolume:               1,
		NextReplicaGen:           1,
		ClusterVersion:           boot.ClusterVersion,
		ReplicationFactor:        boot.ReplicationFactor,
		CreatedUnixMs:            e.Cmd.ProposedUnixMs,
		IdempotencyKeysPerTenant: boot.IdempotencyKeysPerTenant,
		Failover:                 boot.Failover,
	}
	if boot.Settings != nil {
		row.Settings = proto.CloneOf(boot.Settings)
		row.Settings.Version = e.Index
	}
	if boot.License != nil {
		row.License, _, _ = license.Install(nil, boot.License, e.Index) // nil if it has expired
	}
	for _, tier := range boot.Tiers {
		row.Tiers = append(row.Tiers, proto.CloneOf(tier))
	}
	c.state.SetCluster(row)
	c.state.RecordEvent(e, messages.EventRow_FOUNDED, &core.Event{Subject: row.ClusterId})
	return &messages.CommandResult{Version: e.Index, Created: true}
}

// validTiers reports whether a table of tiers is valid: known tiers, with patterns that can match a path.
func validTiers(rows []*messages.TierRow) bool {
	total := len(rows)
	for _, row := range rows {
		if !core.ValidTier(row.GetTier()) {
			return false
		}
		total += len(row.Prefixes) + len(row.Suffixes)
		for _, p := range row.Prefixes {
			if !core.ValidName(p) || p[0] != '/' {
				return false
			}
		}
		for _, p := range row.Suffixes {
			if !core.ValidName(p) {
				return false
			}
		}
	}
	return total <= core.MaxTierPatterns
}

// masterStarted records the master of a term. Raft has one leader in a term, so the same term from another node is
// refused like an older term.
func (c *Catalog) masterStarted(e core.Entry, started *messages.MasterStarted) *messages.CommandResult {
	node, term, old := started.GetNode(), started.GetTerm(), c.state.ClusterRow
	switch {
	case !core.ValidName(node):
		return refusal.BadField("node")
	case term == 0:
		return refusal.BadField("term")
	case started.Generation != 0 && started.Generation != old.Generation:
		return refusal.New("stale_generation_of_cluster", "generation", refusal.Decimal(old.Generation))
	case term < old.Term, term == old.Term && node != old.Master:
		return refusal.New("stale_term", "term", refusal.Decimal(old.Term), "master", old.Master)
	case term == old.Term:
		return &messages.CommandResult{Version: e.Index}
	}
	row := c.state.NextCluster()
	row.Term, row.Master, row.MasterSinceUnixMs = term, node, e.Cmd.ProposedUnixMs
	if row.KeptMaster != node {
		row.KeptMaster = "" // the node that an operator chose has failed, or could not become master
	}
	if old.Term != 0 {
		storage.SkipVolumeIDs(row, row.NextVolume+min(started.Skip, storage.MaxSkip))
		storage.SkipReplicaGens(row, row.NextReplicaGen+min(started.Skip, storage.MaxSkip))
	}
	row.TermStarts = append(row.TermStarts, &messages.TermStart{Term: term, Index: e.Index})
	if n := len(row.TermStarts); n > maxTermStarts {
		row.TermStarts = row.TermStarts[n-maxTermStarts:]
	}
	c.state.InheritPins(e, row)
	c.state.SetCluster(row)
	c.state.RecordEvent(e, messages.EventRow_MASTER_ELECTED,
		&core.Event{Worker: node, Subject: old.Master, Election: started.Election})
	return &messages.CommandResult{Version: e.Index}
}

// maxTermStarts limits ClusterRow.term_starts.
const maxTermStarts = 64

// ReplacedFrom returns the first index from which the cluster's log has other entries than a log in which the entry at
// index was committed in term. It returns 0 if there is none, as far as the row can tell. Normally a later master has
// all entries that were committed before it. It lacks some only if the voters that elected it had lost a part of their
// logs.
func ReplacedFrom(cluster *messages.ClusterRow, term, index uint64) uint64 {
	for _, s := range cluster.GetTermStarts() {
		if s.Term > term && s.Index <= index {
			return s.Index
		}
	}
	return 0
}

// MasterOf returns the fields of a row that Follows compares.
func MasterOf(row *messages.ClusterRow) *messages.ClusterRow {
	return &messages.ClusterRow{
		Term: row.Term, Generation: row.Generation, Master: row.Master, MasterSinceUnixMs: row.MasterSinceUnixMs,
	}
}

// Follows reports whether a catalog with the row own, whose newest entry is of term, has applied a prefix of the log of
// the master with the row master. Only then does an index mean the same in both. A term alone does not identify a log:
// a takeover, or voters with restored disks, can use it again.
func Follows(own *messages.ClusterRow, term uint64, master *messages.ClusterRow) bool {
	return term == master.GetTerm() && own.GetTerm() == term && own.GetGeneration() == master.GetGeneration() &&
		own.GetMaster() == master.GetMaster() && own.GetMasterSinceUnixMs() == master.GetMasterSinceUnixMs()
}

// keepMaster records which node an operator wants as master. Without a node, the best candidate leads.
func (c *Catalog) keepMaster(e core.Entry, keep *messages.KeepMaster) *messages.CommandResult {
	node := keep.GetNode()
	if refused := c.state.CheckWorker(node); node != "" && refused != nil {
		return refused
	}
	if c.state.ClusterRow.KeptMaster != node {
		row := c.state.NextCluster()
		row.KeptMaster = node
		c.state.SetCluster(row)
		c.state.RecordEvent(e, messages.EventRow_MASTER_CHOSEN, &core.Event{Worker: node})
	}
	return &messages.CommandResult{Version: e.Index}
}

// raiseVersion raises the cluster version. All nodes switch to the new rules at the same log entry. The row
// records that entry, so that each node takes a snapshot after it, and the master archives a checkpoint. No entry of
// the old version then has to be applied again, and the next release can do without the old forms of the rules.
func (c *Catalog) raiseVersion(e core.Entry, raise *messages.RaiseVersion) *messages.CommandResult {
	version := raise.GetVersion()
	if c.state.Since(version) {
		return &messages.CommandResult{Version: e.Index}
	}
	nodes, rows := c.state.Workers()
	switch older := upgrade.Older(version, nodes, rows); {
	case len(nodes) == 0:
		return refusal.New("no_worker", "node", "that knows version "+refusal.Decimal(uint64(version)))
	case len(older) > 0:
		return refusal.New("older_nodes", "node", older[0], "version", refusal.Decimal(uint64(version)))
	}
	// All nodes knew the version when they started last. If this one does not, it runs an older program again.
	if c.state.CheckVersion(version); c.state.Halted != nil {
		return nil
	}
	row := c.state.NextCluster()
	row.ClusterVersion, row.FinalizedAt = version, e.Index
	c.state.SetCluster(row)
	c.state.RecordEvent(e, messages.EventRow_VERSION_RAISED, &core.Event{Number: uint64(version)})
	return &messages.CommandResult{Version: e.Index, Created: true}
}

// hashAt is the state hash after a log entry.
type hashAt struct {
	index uint64
	hash  []byte
}

// checkStateHash compares the proposer's hash of the state after entry at_index with this node's. If they differ, one
// of the two nodes is wrong, and this node stops: it must not vote with a different state.
//
// Under load, other entries lie between at_index and the check. Each node then remembers its present hash, and the
// result has it, so that the master can log a second check for that index. A node that restarts meanwhile skips that.
func (c *Catalog) checkStateHash(e core.Entry, check *messages.CheckStateHash) *messages.CommandResult {
	at, theirs := check.GetAtIndex(), check.GetHash()
	switch {
	case len(theirs) != len(c.state.Hash.Bytes()):
		return refusal.BadField("hash")
	case at >= e.Index:
		return refusal.New("future_hash")
	}
	previous := c.checked
	c.checked = hashAt{c.state.AppliedIndex, c.StateHash()}
	for _, ours := range []hashAt{previous, c.checked} {
		if ours.index == at && ours.hash != nil && !bytes.Equal(ours.hash, theirs) {
			c.state.Halt("corrupt", "the state after entry %d is %x here and %x at the master; "+
				"this node has diverged. Start it with the master's program: see \"Voters diverge\" in "+
				"docs/operations/recover.md", at, ours.hash, theirs)
			return nil
		}
	}
	if at == c.checked.index {
		return &messages.CommandResult{Details: map[string]string{"compared": "true"}}
	}
	details := map[string]string{"compared": "false", "hash": hex.EncodeToString(c.checked.hash)}
	return &messages.CommandResult{Id: c.checked.index, Details: details}
}
