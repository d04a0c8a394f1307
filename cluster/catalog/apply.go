package catalog

import (
	"bytes"

	"tiercel/cluster/lifecycle"
	"tiercel/cluster/model"
	"tiercel/messages"
	"tiercel/store/kv"
)

// Catalog applies commands to the rows of an index, and reads them.
type Catalog struct {
	reader
	ix      kv.Index
	hash    multiset
	applied uint64
	// applying is the index of the entry that is being applied.
	applying uint64
	batch    bool
	knows    uint32 // newest cluster version of this program

	cluster       *messages.ClusterRow // never changed in place; nil before bootstrap
	workers       map[string]*messages.WorkerRow
	workersShared bool              // a View has the map, so a change needs a copy
	nodes         []string          // of workers
	ordered       bool              // nodes is sorted
	raftIDs       map[uint64]string // node by Raft id
	labels        map[string]int    // workers that have not left, by datacenter
	volumes       map[uint64]*volume
	order         []uint64 // ids of volumes, ascending
	volumeIndex   volumeIndex
	feed          volumeFeed
	tenants       map[string]*tenant
	sessions      map[uint64]*session
	uploads       map[uint64]*upload
	jobs          map[uint64]*messages.JobRow // never changed in place
	garbage       int                         // rows under prefixGarbage
	lostAt        uint64                      // log index of the newest lost range
	limited       map[string]bool             // tenants with a limit
	survey        *survey                     // the survey in progress, or nil; not part of the state
	byTier        tierUse
	rules         map[string]map[string]*messages.VersioningRow // by tenant and prefix; never changed in place
	links         []*linkEnd                                    // by name
	expiry        *messages.ExpiryRow
	expiryChanged bool                       // the row in the index is behind
	lifecycle     map[string]lifecycle.Rules // by tenant
	scans         int                        // rows under prefixScan
	event         *messages.EventRow         // the newest, or nil
	// removedAt is the index of the newest command that deleted or renamed a client's file, or the index at which this
	// catalog was loaded. It is not part of the state.
	removedAt uint64
	origin    struct { // link.Origin of a cluster row
		of *messages.ClusterRow
		is uint64
	}
	damagedAt uint64 // index at which a volume last lost its only good copy; not part of the state
	stampedAt uint64 // index of the entry that got the newest stamp; not part of the state

	charges      map[uint64]*sharedCharge // those that this batch has changed
	newestCharge uint64                   // id of the last one that this entry has made, or 0

	dirty   []cachedRow
	buf     []byte           // for encoding
	records []record         // for account
	file    messages.FileRow // for encoding
}

// reader is the part of a catalog that looks up files. It needs only rows, so it also reads a View.
type reader struct {
	rows    kv.Reader
	scratch []byte // for decoding
	halted  error
}

// entry is a command with its log index.
type entry struct {
	index  uint64
	cmd    *messages.Command
	byRule bool // cmd stands for a deletion by a lifecycle rule
}

// Apply applies the entry at a log index, which must be above Applied. A command that is not allowed returns a result
// with a code, and changes nothing except its session. An error (model.Error, internal or corrupt) means that this node
// cannot follow the log any further: all later calls return it again.
func (c *Catalog) Apply(index uint64, cmd *messages.Command) (*messages.CommandResult, error) {
	if c.halted == nil && cmd.GetKind() == nil {
		c.halt(model.CodeInternal, "entry %d holds a command that this version does not know; upgrade this node", index)
	}
	if err := c.checkIndex(index); err != nil {
		return nil, err
	}
	if !c.batch {
		c.Begin()
		defer c.End()
	}
	c.tick(cmd)
	res := c.admit(entry{index: index, cmd: cmd})
	if err := c.passed(index); err != nil {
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
	return c.passed(index)
}

// Resume continues a catalog that was loaded from the snapshot with this log index and state hash. It returns corrupt
// if the rows have another hash.
func (c *Catalog) Resume(index uint64, hash []byte) error {
	switch {
	case c.Err() != nil:
		return c.Err()
	case len(hash) > 0 && !bytes.Equal(hash, c.StateHash()):
		return model.Errorf(model.CodeCorrupt, "load catalog",
			"snapshot %d has the state hash %x, and its rows %x", index, hash, c.StateHash())
	case c.applied < index: // the first snapshot of a data directory is empty
		return c.Advance(index)
	}
	return nil
}

// checkIndex returns an error if an entry was applied before, or if the catalog has stopped.
func (c *Catalog) checkIndex(index uint64) error {
	if c.halted == nil && index <= c.applied {
		c.halt(model.CodeInternal, "entry %d was given to the catalog, which is at %d already", index, c.applied)
	}
	c.applying = index
	return c.halted
}

// passed completes an entry.
func (c *Catalog) passed(index uint64) error {
	c.applied, c.newestCharge = index, 0
	c.sweep()
	return c.halted
}

// Begin starts a batch of Apply calls, which share one transaction of the index and one write of each cached row. An
// Apply outside of a batch runs as a single-entry batch.
func (c *Catalog) Begin() {
	c.batch = true
	c.ix.Begin()
}

// End writes the cached rows that the batch has changed, and ends the batch.
func (c *Catalog) End() {
	c.flush()
	c.batch = false
	c.ix.End()
}

// Applied returns the log index of the last entry that was applied.
func (c *Catalog) Applied() uint64 { return c.applied }

// RemovedAt returns a log index after which no file of a client was deleted or renamed.
func (c *Catalog) RemovedAt() uint64 { return c.removedAt }

// Err returns why the catalog has stopped, or nil. After an error the rows may be wrong, so no snapshot may be taken.
func (c *Catalog) Err() error { return c.halted }

// StateHash returns the hash of all rows, 16 bytes. It depends only on the entries that were applied, not on their
// batches.
func (c *Catalog) StateHash() []byte {
	c.flush()
	return c.hash.bytes()
}

// Recompute computes StateHash again from every row, for checks.
func (c *Catalog) Recompute() []byte {
	c.flush()
	var m multiset
	c.ix.Ascend("", func(key, value string) bool {
		m.add(key, value)
		return true
	})
	return m.bytes()
}

// halt stops the catalog permanently. Only the first reason is kept.
func (c *reader) halt(code model.Code, format string, args ...any) {
	if c.halted == nil {
		c.halted = model.Errorf(code, "catalog", format, args...)
	}
}

// dispatch calls the function for the command's kind.
func (c *Catalog) dispatch(e entry) *messages.CommandResult {
	kind := e.cmd.GetKind()
	if boot, ok := kind.(*messages.Command_Bootstrap); ok {
		return c.bootstrap(e, boot.Bootstrap)
	}
	if c.cluster == nil {
		return refuse("not_bootstrapped")
	}
	c.noteClock(e)
	switch k := kind.(type) {
	case *messages.Command_OpenSession:
		return c.openSession(e, k.OpenSession)
	case *messages.Command_PutFile:
		return c.putFile(e, k.PutFile)
	case *messages.Command_CommitUpload:
		return c.commitUpload(e, k.CommitUpload)
	case *messages.Command_DeleteFile:
		return c.deleteFile(e, k.DeleteFile)
	case *messages.Command_MoveFile:
		return c.moveFile(e, k.MoveFile)
	case *messages.Command_ComposeFile:
		return c.composeFile(e, k.ComposeFile)
	case *messages.Command_ChangeVersion:
		return c.changeVersion(e, k.ChangeVersion)
	case *messages.Command_ChangeRelease:
		return c.changeRelease(e, k.ChangeRelease)
	case *messages.Command_MoveDirectory:
		return c.moveDirectory(e, k.MoveDirectory)
	case *messages.Command_Expire:
		return c.expire(e)
	case *messages.Command_StageExtents:
		return c.stageExtents(e, k.StageExtents)
	case *messages.Command_AbortUpload:
		return c.abortUpload(e, k.AbortUpload)
	case *messages.Command_CreateVolume:
		return c.createVolume(e, k.CreateVolume)
	case *messages.Command_SealVolume:
		return c.sealVolume(e, k.SealVolume)
	case *messages.Command_ReopenVolume:
		return c.reopenVolume(e, k.ReopenVolume)
	case *messages.Command_TruncateVolume:
		return c.truncateVolume(e, k.TruncateVolume)
	case *messages.Command_RegisterWorker:
		return c.registerWorker(e, k.RegisterWorker)
	case *messages.Command_ChangeWorkerState:
		return c.changeWorkerState(e, k.ChangeWorkerState)
	case *messages.Command_RemoveWorker:
		return c.removeWorker(e, k.RemoveWorker)
	case *messages.Command_VerifyMember:
		return c.verifyMember(k.VerifyMember)
	case *messages.Command_SetStormBrake:
		return c.setStormBrake(e, k.SetStormBrake)
	case *messages.Command_RaiseGeneration:
		return c.raiseGeneration(e, k.RaiseGeneration)
	case *messages.Command_ChangeMembers:
		return c.changeMembers(k.ChangeMembers)
	case *messages.Command_MarkDamaged:
		return c.markDamaged(e, k.MarkDamaged)
	case *messages.Command_CreateJob:
		return c.createJob(e, k.CreateJob)
	case *messages.Command_UpdateJob:
		return c.updateJob(e, k.UpdateJob)
	case *messages.Command_ChangeJobState:
		return c.changeJobState(e, k.ChangeJobState)
	case *messages.Command_SetMaintenance:
		return c.setMaintenance(e, k.SetMaintenance)
	case *messages.Command_SetDraining:
		return c.setDraining(e, k.SetDraining)
	case *messages.Command_SetSettings:
		return c.setSettings(e, k.SetSettings)
	case *messages.Command_SetTier:
		return c.setTier(e, k.SetTier)
	case *messages.Command_MasterStarted:
		return c.masterStarted(e, k.MasterStarted)
	case *messages.Command_CheckStateHash:
		return c.checkStateHash(e, k.CheckStateHash)
	}
	return c.dispatchSpace(e)
}

// dispatchSpace is dispatch for the commands that free or keep space.
func (c *Catalog) dispatchSpace(e entry) *messages.CommandResult {
	switch k := e.cmd.Kind.(type) {
	case *messages.Command_RetireVolume:
		return c.retireVolume(e, k.RetireVolume)
	case *messages.Command_MoveRecord:
		return c.moveRecord(k.MoveRecord)
	case *messages.Command_DropVolume:
		return c.dropVolume(k.DropVolume)
	case *messages.Command_Evict:
		return c.evict(e, k.Evict)
	case *messages.Command_SetPin:
		return c.setPin(e, k.SetPin)
	}
	return c.dispatchOperator(e)
}

// dispatchOperator is dispatch for decisions of operators.
func (c *Catalog) dispatchOperator(e entry) *messages.CommandResult {
	kind := e.cmd.Kind
	switch k := kind.(type) {
	case *messages.Command_KeepMaster:
		return c.keepMaster(e, k.KeepMaster)
	case *messages.Command_RaiseVersion:
		return c.raiseVersion(e, k.RaiseVersion)
	case *messages.Command_SetVersioning:
		return c.setVersioning(e, k.SetVersioning)
	case *messages.Command_SetLifecycle:
		return c.setLifecycle(e, k.SetLifecycle)
	case *messages.Command_ChangeLink:
		return c.changeLink(e, k.ChangeLink)
	case *messages.Command_SetQuota:
		return c.setQuota(e, k.SetQuota)
	case *messages.Command_RemoveQuota:
		return c.removeQuota(e, k.RemoveQuota)
	case *messages.Command_SetFileLimit:
		return c.setFileLimit(e, k.SetFileLimit)
	case *messages.Command_SetLicense:
		return c.setLicense(e, k.SetLicense)
	case *messages.Command_NoteLicenseTime:
		return c.noteLicenseTime(e, k.NoteLicenseTime)
	case *messages.Command_RecoverCatalog:
		return c.recoverCatalog(e, k.RecoverCatalog)
	case *messages.Command_AdoptCopy:
		return c.adoptCopy(k.AdoptCopy)
	case *messages.Command_AdoptVolume:
		return c.adoptVolume(e, k.AdoptVolume)
	case *messages.Command_MarkScanned:
		return c.markScanned(k.MarkScanned)
	}
	c.halt(model.CodeInternal,
		"entry %d holds a command of kind %T that has no rule here; upgrade this node", e.index, kind)
	return nil
}
