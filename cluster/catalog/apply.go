package catalog

import (
	"bytes"
	"maps"
	"slices"
	"strings"

	"tiercel/cluster/catalog/core"
	"tiercel/cluster/catalog/expiry"
	"tiercel/cluster/catalog/namespace"
	"tiercel/cluster/catalog/table"
	"tiercel/cluster/feed"
	"tiercel/cluster/model"
	"tiercel/messages"
	"tiercel/store/kv"
)

// Catalog applies commands to the rows of an index, and reads them.
type Catalog struct {
	Queries
	state expiry.State
	rules rules
	batch bool

	checked hashAt // before the newest CheckStateHash; not part of the state
}

// OnApply, if it is set, sees each command before any catalog of the process applies it. Only tests set it, to record
// the logs that tools/reference replays on the previous release. cluster is nil before the bootstrap.
var OnApply func(rows kv.Index, cluster *messages.ClusterRow, index uint64, cmd *messages.Command)

// Apply applies the entry at a log index, which must be above Applied. A command that is not allowed returns a result
// with a code, and changes nothing except its session. An error (model.Error, internal or corrupt) means that this node
// cannot follow the log any further: all later calls return it again.
func (c *Catalog) Apply(index uint64, cmd *messages.Command) (*messages.CommandResult, error) {
	if c.state.Halted == nil && cmd.GetKind() == nil {
		c.state.Halt(model.CodeInternal, "entry %d holds a command that this version does not know; upgrade this node",
			index)
	}
	if err := c.checkIndex(index); err != nil {
		return nil, err
	}
	if OnApply != nil {
		OnApply(c.state.Index, c.state.ClusterRow, index, cmd)
	}
	if !c.batch {
		c.Begin()
		defer c.End()
	}
	c.state.Principal = cmd.Principal
	c.state.Cause = feed.CauseOf(cmd)
	c.state.ProposedUnixMs = cmd.ProposedUnixMs
	c.state.Tick(cmd)
	// The master sets NoRoom while the disks have no room for metadata. CheckQuota then rejects more rows, and more
	// bytes unless the command also removes rows.
	c.state.NoRoom = cmd.NoRoom
	// Admit answers a repeated command from its session. A new one goes to DispatchLinked, which adds the rules of
	// links and calls dispatch.
	entry := core.Entry{Index: index, Cmd: cmd, Author: cmd.Author}
	res := c.state.Admit(entry, c.state.DispatchLinked)
	// Whatever the command was: audit the changes of releases that it has made, add those and the changes of files to
	// their feeds, and derive ClusterRow.SingleHost.
	c.state.RecordObserved()
	c.state.RecordChanges(entry)
	c.state.NoteSingleHost()
	c.state.NoRoom = false
	if err := c.finishEntry(index); err != nil {
		return nil, err
	}
	return res, nil
}

// Advance records a log entry without a command, such as the empty entry of a new leader or a change of voters. Its
// errors are those of Apply.
func (c *Catalog) Advance(index uint64) error {
	if err := c.checkIndex(index); err != nil {
		return err
	}
	if !c.batch {
		c.Begin()
		defer c.End()
	}
	return c.finishEntry(index)
}

// Resume continues a catalog that was loaded from the snapshot with this log index and state hash. It returns corrupt
// if the rows have another hash.
func (c *Catalog) Resume(index uint64, hash []byte) error {
	switch {
	case c.state.Err() != nil:
		return c.state.Err()
	case len(hash) > 0 && !bytes.Equal(hash, c.StateHash()):
		return model.Errorf(model.CodeCorrupt, "load catalog",
			"snapshot %d has the state hash %x, and its rows %x", index, hash, c.StateHash())
	case c.state.AppliedIndex < index: // the first snapshot of a data directory is empty
		return c.Advance(index)
	}
	return nil
}

// checkIndex begins an entry, and resets what is counted for each one. It returns an error if the entry was applied
// before, if this program lacks its rules, or if the catalog has stopped.
func (c *Catalog) checkIndex(index uint64) error {
	if c.state.Halted == nil && index <= c.state.AppliedIndex {
		c.state.Halt(model.CodeInternal, "entry %d was given to the catalog, which is at %d already", index,
			c.state.AppliedIndex)
	}
	// A program can load the catalog of an older cluster version, but may no longer have the rules to apply its log.
	if row := c.state.ClusterRow; c.state.Halted == nil && row != nil {
		c.state.Halted = model.CheckRules(row.ClusterVersion, index)
	}
	c.state.Applying = index
	c.state.UnreadableManifests = nil
	c.state.BeginWork()
	return c.state.Halted
}

// finishEntry records an entry as applied. Each entry, even one without a command, also frees some manifest garbage.
func (c *Catalog) finishEntry(index uint64) error {
	c.state.AppliedIndex = index
	c.state.NewestCharge = 0
	c.state.Principal = ""
	c.state.Sweep()
	return c.state.Halted
}

// Begin starts a batch of Apply calls, which share one transaction of the index and one write of each cached row. An
// Apply outside of a batch runs as a single-entry batch.
func (c *Catalog) Begin() {
	c.batch = true
	c.state.Index.Begin()
}

// End writes the cached rows that the batch has changed, and ends the batch.
func (c *Catalog) End() {
	c.flush()
	c.batch = false
	c.state.Index.End()
}

// StateHash returns the hash of all rows, 16 bytes. It depends only on the entries that were applied, not on their
// batches.
func (c *Catalog) StateHash() []byte {
	c.flush()
	return c.state.Hash.Bytes()
}

// Recompute computes StateHash again from every row, for checks.
func (c *Catalog) Recompute() []byte {
	c.flush()
	var m table.Multiset
	c.state.AscendFrom("", func(key, value string) bool {
		m.Add(key, value)
		return true
	})
	return m.Bytes()
}

// flush writes all changed cached rows and the applied index.
func (c *Catalog) flush() {
	if c.state.Halted != nil {
		return
	}
	c.state.PublishVolumes()
	c.state.WriteBack()
	// Shared charges are cached only for one batch, and WriteBack has just stored them.
	c.state.Charges = nil
	if c.state.ClockChanged {
		c.state.ClockChanged = false
		c.state.SetRow(table.KeyExpiry, c.state.Clock)
	}
	// Outside of a batch, the End of the last one has stored the index already.
	if c.batch && c.state.AppliedIndex > 0 {
		c.state.Set(table.KeyApplied, table.Hex(c.state.AppliedIndex, 16))
	}
}

// derive updates all that follows from a row after it has changed. A value is "" if there is no row.
func (c *Catalog) derive(key, before, after string) {
	// A survey recounts the usage of tenants over several calls, and must learn of changes to rows that it has passed.
	if c.state.OpenSurvey != nil {
		c.state.Surveyed(key, before, after)
	}
	c.state.TrackConfig(key, before, after)
	c.state.TrackHoldings(key, before, after)
	if namespace.HoldsExtents(key) {
		c.state.Account(key, before, after)
	}
	if strings.HasPrefix(key, table.PrefixFile) {
		c.state.Observe(key, before, after)
		c.state.IndexOrigin(key, before, after)
		c.state.ScheduleFile(key, after)
		// A new version can push an old one out of the newest versions that a rule keeps.
		if before == "" && after != "" {
			c.state.ScheduleOutnumbered(key, after)
		}
		// A delete marker may have waited for this row's removal. A write to a staging area restarts its idle time.
		if after == "" {
			c.state.ScheduleWaiting(key)
			c.state.NoteVacated(key, before)
		} else if tenant, path := namespace.SplitFileKey(key[len(table.PrefixFile):]); model.StagingOf(path) != "" {
			c.state.RenewStaging(tenant, path, c.state.DecodeFile(key, after).GetAgesFromMs())
		}
	}
	// The other rows with deadlines: staging areas, uploads, releases, and rows that state their own expiry.
	if strings.HasPrefix(key, table.Stagings.Prefix) || strings.HasPrefix(key, table.PrefixMultipart) ||
		expiry.OfReleases(key) || expiry.HasTerm(key) {
		c.state.Schedule(key)
	}
}

// noteClock records the master's time for all tenants with versioning, so that spans also cover idle periods,
// and for all links.
func (c *Catalog) noteClock(e core.Entry) {
	// Expire is logged periodically even in an idle cluster, and MasterStarted is the first reading of another clock.
	if (e.Cmd.GetExpire() == nil && e.Cmd.GetMasterStarted() == nil) || e.Cmd.ProposedUnixMs == 0 {
		return
	}
	for _, tenant := range slices.Sorted(maps.Keys(c.state.Versioning)) {
		c.state.ReadClock(e, tenant, c.state.TenantOf(tenant).Row.VersionClock)
	}
	for _, l := range c.state.Links {
		c.state.NoteLinkClock(l, e.Cmd.ProposedUnixMs)
	}
}
