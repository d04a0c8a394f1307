package catalog

import (
	"bytes"
	"encoding/hex"
	"slices"

	"google.golang.org/protobuf/proto"

	"tiercel/cluster/catalog/core"
	"tiercel/cluster/catalog/refusal"
	"tiercel/cluster/catalog/storage"
	"tiercel/cluster/license"
	"tiercel/cluster/upgrade"
	"tiercel/messages"
)

// This file has the commands that create the cluster row, record its master and raise its version, and the check that
// all nodes have the same state. Each command is a method that gets its log entry e and returns one of three results:
//
//   - a success, whose Version is usually the index of the entry;
//   - a refusal, which has changed nothing;
//   - nil, if this node's catalog has halted and must apply nothing more.
//
// All nodes compute the same success or refusal, whichever release they run. So the rules here, including the order of
// their checks, change only together with the cluster version (docs/howto/format.md).

// maxTermStarts is how many masters ClusterRow.TermStarts remembers, the newest last.
const maxTermStarts = 64

// bootstrap creates the cluster row, once in the life of a cluster. The command carries the defaults of the first node,
// so that a later program with other defaults does not change the cluster.
func (c *Catalog) bootstrap(e core.Entry, boot *messages.Bootstrap) *messages.CommandResult {
	if c.state.ClusterRow != nil {
		return refusal.New("already_bootstrapped", "cluster_id", c.state.ClusterRow.ClusterId)
	}
	// The version comes before the fields. A program that does not know the version cannot judge them, and must halt
	// instead of refusing what other nodes accept.
	c.state.CheckVersion(boot.GetClusterVersion())
	if c.state.Halted != nil {
		return nil
	}
	if field := wrongBootstrapField(boot); field != "" {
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
		// If the licence has expired, the result is nil, and the cluster starts without one.
		row.License, _, _ = license.Install(nil, boot.License, e.Index)
	}
	for _, tier := range boot.Tiers {
		row.Tiers = append(row.Tiers, proto.CloneOf(tier))
	}
	c.state.SetCluster(row)
	c.state.RecordEvent(e, messages.EventRow_FOUNDED, &core.Event{Subject: row.ClusterId})
	return &messages.CommandResult{Version: e.Index, Created: true}
}

// wrongBootstrapField returns the name of the first invalid field of a Bootstrap command, or "" if it is valid.
func wrongBootstrapField(boot *messages.Bootstrap) string {
	switch {
	case !core.ValidName(boot.GetClusterId()):
		return "cluster_id"
	case boot.ReplicationFactor < 1 || boot.ReplicationFactor >= core.MaxReplicas: // tier 1 gets one more copy
		return "replication_factor"
	case boot.ClusterVersion == 0:
		return "cluster_version"
	case boot.IdempotencyKeysPerTenant > core.MaxIdempotencyKeysPerTenant:
		return "idempotency_keys_per_tenant"
	case !validTiers(boot.Tiers):
		return "tiers"
	case boot.Settings != nil && wrongSetting(boot.Settings) != "":
		return "settings"
	case boot.License != nil && wrongLicense(boot.License) != "":
		return "license"
	}
	return ""
}

// validTiers reports whether a table that assigns paths to tiers is valid: it has only known tiers, its patterns can
// match a path, and its rows and patterns together stay within their limit.
func validTiers(rows []*messages.TierRow) bool {
	size := len(rows)
	for _, row := range rows {
		if !core.ValidTier(row.GetTier()) {
			return false
		}
		size += len(row.Prefixes) + len(row.Suffixes)
		for _, prefix := range row.Prefixes {
			if !core.ValidName(prefix) || prefix[0] != '/' { // a valid name is not empty
				return false
			}
		}
		for _, suffix := range row.Suffixes {
			if !core.ValidName(suffix) {
				return false
			}
		}
	}
	return size <= core.MaxTierPatterns
}

// masterStarted records the master of a Raft term. Each new master logs this command before it changes any file.
func (c *Catalog) masterStarted(e core.Entry, started *messages.MasterStarted) *messages.CommandResult {
	node := started.GetNode()
	term := started.GetTerm()
	old := c.state.ClusterRow
	switch {
	case !core.ValidName(node):
		return refusal.BadField("node")
	case term == 0:
		return refusal.BadField("term")
	case started.Generation != 0 && started.Generation != old.Generation: // 0: it names no cluster generation
		return refusal.New("stale_generation_of_cluster", "generation", refusal.Decimal(old.Generation))
	case term < old.Term || (term == old.Term && node != old.Master): // Raft has only one leader in a term
		return refusal.New("stale_term", "term", refusal.Decimal(old.Term), "master", old.Master)
	case term == old.Term: // the same master has repeated its command
		return &messages.CommandResult{Version: e.Index}
	}

	row := c.state.NextCluster()
	row.Term = term
	row.Master = node
	row.MasterSinceUnixMs = e.Cmd.ProposedUnixMs
	if row.KeptMaster != node {
		row.KeptMaster = "" // an operator's choice (keepMaster) lasts only until another node becomes master
	}

	// The voters may have lost the last entries of an earlier master, for example if their disks were restored. Workers
	// can still have volumes and copies with the numbers that those entries gave out. Each master but the first skips a
	// random count of numbers, which makes it unlikely that one is given out twice. The count comes with the command,
	// because the catalog draws no random numbers.
	if hadMaster := old.Term != 0; hadMaster {
		skip := min(started.Skip, storage.MaxSkip)
		storage.SkipVolumeIDs(row, row.NextVolume+skip)
		storage.SkipReplicaGens(row, row.NextReplicaGen+skip)
	}

	// From these starts, a node can later tell where its log differs from the cluster's. See ReplacedFrom.
	row.TermStarts = append(row.TermStarts, &messages.TermStart{Term: term, Index: e.Index})
	if n := len(row.TermStarts); n > maxTermStarts {
		row.TermStarts = row.TermStarts[n-maxTermStarts:]
	}

	c.state.InheritPins(e, row) // shortens the pins of unfinished backups, whose ids may have reached no client
	c.state.SetCluster(row)
	c.state.RecordEvent(e, messages.EventRow_MASTER_ELECTED,
		&core.Event{Worker: node, Subject: old.Master, Election: started.Election})
	return &messages.CommandResult{Version: e.Index}
}

// ReplacedFrom compares the masters of a leader's log with those of a node, whose catalog has applied the entry at
// index, which is of term. It returns the index from which the leader's log has other entries, or 0 if there is no
// such difference.
//
// In Raft, a later master has all entries that were committed before it. So the node knows each master that has started
// up to index, unless the voters that elected that master had lost a part of their logs.
func ReplacedFrom(leader, own []*messages.TermStart, term, index uint64) uint64 {
	for _, start := range leader {
		if start.Index > index {
			break
		}
		known := slices.ContainsFunc(own, func(s *messages.TermStart) bool {
			return s.Term == start.Term && s.Index == start.Index
		})
		forgotten := len(own) == maxTermStarts && start.Index < own[0].Index
		if start.Term > term || !(known || forgotten) {
			return start.Index
		}
	}
	return 0
}

// MayHaveEntry reports whether a log with these masters can have had an entry of a term at an index, which it has
// applied.
func MayHaveEntry(starts []*messages.TermStart, term, index uint64) bool {
	next := slices.IndexFunc(starts, func(s *messages.TermStart) bool { return s.Index > index })
	if next < 0 {
		return len(starts) == 0 || starts[len(starts)-1].Term == term
	}
	if next == 0 || starts[next-1].Term == term {
		return true
	}
	// A term begins a few entries before its MasterStarted, and that of a master that has failed early has none.
	return starts[next-1].Term < term && term <= starts[next].Term && starts[next].Index-index <= beforeStart
}

// MasterOf returns a row with only the fields that Follows compares, to be sent to another node.
func MasterOf(row *messages.ClusterRow) *messages.ClusterRow {
	return &messages.ClusterRow{
		Term: row.Term, Generation: row.Generation, Master: row.Master, MasterSinceUnixMs: row.MasterSinceUnixMs,
	}
}

// Follows reports whether a catalog is known to have applied a prefix of a master's log. Only then may it answer a read
// at a log index that this master has confirmed. It is false, too, while the catalog has not applied the master's
// start. own is the cluster row of that catalog, term the Raft term of its newest entry, and master the master's row.
func Follows(own *messages.ClusterRow, term uint64, master *messages.ClusterRow) bool {
	// A row gets its term from a MasterStarted, which is not the first entry of that term. So the row and the newest
	// entry can have different terms, and both must be the master's.
	sameTerm := term == master.GetTerm() && own.GetTerm() == term
	// A term alone does not identify a log: a takeover, or voters with restored disks, can use it again.
	sameMaster := own.GetGeneration() == master.GetGeneration() && own.GetMaster() == master.GetMaster() &&
		own.GetMasterSinceUnixMs() == master.GetMasterSinceUnixMs()
	return sameTerm && sameMaster
}

// keepMaster records which node an operator wants as master. Without a node it clears that choice, and the best
// candidate leads again.
func (c *Catalog) keepMaster(e core.Entry, keep *messages.KeepMaster) *messages.CommandResult {
	node := keep.GetNode()
	if node != "" {
		if refused := c.state.CheckWorker(node); refused != nil {
			return refused
		}
	}
	if c.state.ClusterRow.KeptMaster != node {
		row := c.state.NextCluster()
		row.KeptMaster = node
		c.state.SetCluster(row)
		c.state.RecordEvent(e, messages.EventRow_MASTER_CHOSEN, &core.Event{Worker: node})
	}
	return &messages.CommandResult{Version: e.Index}
}

// raiseVersion raises the cluster version, which finalizes an upgrade. All nodes switch to the new rules at this entry.
// It is refused while a worker that has not left runs a program that does not know the version. The result has Created
// only if this command has raised the version.
func (c *Catalog) raiseVersion(e core.Entry, raise *messages.RaiseVersion) *messages.CommandResult {
	version := raise.GetVersion()
	if c.state.Since(version) { // the cluster has this version or a higher one, and never goes back
		return &messages.CommandResult{Version: e.Index}
	}
	// Without workers, the next check would pass for any version, even one that halts every node. The fact completes
	// the sentence "there is no worker {node}".
	nodes, rows := c.state.Workers()
	if len(nodes) == 0 {
		return refusal.New("no_worker", "node", "that knows version "+refusal.Decimal(uint64(version)))
	}
	if older := upgrade.Older(version, nodes, rows); len(older) > 0 {
		return refusal.New("older_nodes", "node", older[0], "version", refusal.Decimal(uint64(version)))
	}

	// By their rows, all nodes knew the version at their last start. If this one does not, it was started with an older
	// program since, and must halt. This check follows the refusals, so that a refused command halts no node.
	c.state.CheckVersion(version)
	if c.state.Halted != nil {
		return nil
	}

	// FinalizedAt makes each node take a snapshot after this entry, and the master archive a checkpoint. No entry of
	// the old version then has to be applied again, so the next release can do without the old forms of the rules.
	row := c.state.NextCluster()
	row.ClusterVersion = version
	row.FinalizedAt = e.Index
	c.state.SetCluster(row)
	c.state.RecordEvent(e, messages.EventRow_VERSION_RAISED, &core.Event{Number: uint64(version)})
	return &messages.CommandResult{Version: e.Index, Created: true}
}

// hashAt is the state hash after a log entry. hash is nil if none was recorded.
type hashAt struct {
	index uint64
	hash  []byte
}

// checkStateHash compares the master's hash of the state after the entry AtIndex with this node's. If they differ, one
// of the two nodes is wrong, and this node halts: it must not vote with a different state.
//
// A node knows only its present hash, so it can compare directly only if AtIndex is the entry just before the check.
// Under load, other entries come between the two. The comparison then takes two checks: at the first, each node
// remembers its present hash, and the result gives that hash and its index to the master, which logs them as the second
// check. A node that restarts between the two has forgotten its hash, and skips that comparison.
func (c *Catalog) checkStateHash(e core.Entry, check *messages.CheckStateHash) *messages.CommandResult {
	index := check.GetAtIndex()
	mastersHash := check.GetHash()
	switch {
	case len(mastersHash) != len(c.state.Hash.Bytes()):
		return refusal.BadField("hash")
	case index >= e.Index:
		return refusal.New("future_hash")
	}

	remembered := c.checked
	present := hashAt{c.state.AppliedIndex, c.StateHash()} // the state after the entry just before this one
	c.checked = present
	for _, own := range []hashAt{remembered, present} {
		if own.index == index && own.hash != nil && !bytes.Equal(own.hash, mastersHash) {
			c.state.Halt("corrupt", "the state after entry %d is %x here and %x at the master; "+
				"this node has diverged. Start it with the master's program: see \"Voters diverge\" in "+
				"docs/operations/recover.md", index, own.hash, mastersHash)
			return nil
		}
	}

	// The result does not say whether the remembered hash was compared. That hash is not part of the state, and the
	// result must be the same on a node that has restarted.
	if index == present.index {
		return &messages.CommandResult{Details: map[string]string{"compared": "true"}}
	}
	details := map[string]string{"compared": "false", "hash": hex.EncodeToString(present.hash)}
	return &messages.CommandResult{Id: present.index, Details: details}
}
