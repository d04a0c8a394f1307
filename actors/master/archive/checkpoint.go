package archive

import (
	"tiercel/actors/runtime"
	rules "tiercel/cluster/archive"
	"tiercel/messages"
)

// checkpointing is a catalog snapshot that is being written to volumes, in parts.
type checkpointing struct {
	operation
	index  uint64 // 0: the snapshot is being taken
	offset uint64 // read so far
	total  uint64
	part   uint32
	body   []byte // of the part that is being read

	paused   bool // after a failure, until the next round
	failures int  // of the current part
}

// maxPartFailures is how often a part may fail before its checkpoint is given up, and the other parts are deleted.
const maxPartFailures = 8

// pause returns the state from which a failed checkpoint continues, or nil if it must start over. A part fails whenever
// its volume is sealed, which happens many times during a large checkpoint.
func (c *checkpointing) pause() *checkpointing {
	if c.index == 0 || c.failures+1 >= maxPartFailures {
		return nil
	}
	return &checkpointing{
		operation: operation{what: c.what}, index: c.index, part: c.part, offset: uint64(c.part) * rules.PartBytes,
		paused: true, failures: c.failures + 1,
	}
}

func (a *Archive) resumeCheckpoint(ctx *runtime.Context) {
	if c := a.checkpoint; c.paused {
		c.paused = false
		a.nextPiece(ctx, c)
	}
}

// An archive is oversized beyond oversizedCopies of the catalog plus oversizedBytes.
const (
	oversizedCopies = 6
	oversizedBytes  = 64 << 10
)

// onTrim replaces an oversized archive. Deletes add little to the journal, so they cause no checkpoint by themselves.
func (a *Archive) onTrim(ctx *runtime.Context, m *messages.TrimMetadata) {
	// The stored bytes are known only after the archive has listed its files.
	if a.listed && a.checkpoint == nil && a.storedBytes() > oversizedCopies*m.CatalogBytes+oversizedBytes {
		a.beginCheckpoint(ctx)
	}
}

// beginCheckpoint requests a snapshot. It is the same verified file that the log uses.
func (a *Archive) beginCheckpoint(ctx *runtime.Context) {
	a.checkpoint = &checkpointing{operation: operation{what: "write a checkpoint", since: ctx.Now()}}
	ctx.Request(ctx.Runtime().Local(messages.LogPath), &messages.WantSnapshot{Header: &messages.Header{}})
}

// onSnapshotAdvanced extends the waits for a snapshot, which may take any time as long as it makes progress.
func (a *Archive) onSnapshotAdvanced(ctx *runtime.Context) {
	if c := a.checkpoint; c != nil && c.index == 0 {
		c.since = ctx.Now()
	}
	a.extendBackups(ctx)
}

func (a *Archive) onSnapshot(ctx *runtime.Context, m *messages.SnapshotTaken) {
	a.backupTaken(ctx, m)
	c := a.checkpoint
	// No checkpoint waits for a snapshot. This one was requested for a backup.
	if c == nil || c.index != 0 {
		return
	}
	if m.Error != nil {
		a.fail(ctx, &c.operation, m.Error.Message)
		return
	}
	c.index = m.Index
	a.nextPiece(ctx, c)
}

func (a *Archive) nextPiece(ctx *runtime.Context, c *checkpointing) {
	ctx.Request(ctx.Runtime().Local(messages.CatalogPath), &messages.FetchSnapshot{
		Header: expectReply(a, ctx, &c.operation, a.onPiece), Index: c.index, Offset: c.offset,
	})
}

// onPiece collects pieces of the snapshot, and writes each complete part.
func (a *Archive) onPiece(ctx *runtime.Context, m *messages.FetchSnapshotReply) {
	c := a.checkpoint
	// The snapshot cannot be read, for example because newer ones have replaced it. A retry of this part cannot help.
	if m.Error != nil || len(m.Data) == 0 || m.TotalBytes == 0 {
		c.failures = maxPartFailures // the next one takes a new snapshot
		a.fail(ctx, &c.operation, "snapshot "+m.Error.GetMessage())
		return
	}
	c.total = m.TotalBytes
	c.offset += uint64(len(m.Data))
	c.body = append(c.body, m.Data...)
	if len(c.body) < rules.PartBytes && c.offset < c.total {
		a.nextPiece(ctx, c)
		return
	}
	item := rules.Item{
		Kind: rules.Checkpoint, Generation: a.cfg.Generation, Index: c.index, Part: c.part,
		Of: uint32((c.total + rules.PartBytes - 1) / rules.PartBytes),
	}
	body := c.body // the part size is a multiple of the piece size
	c.body = nil
	a.writeFile(ctx, &c.operation, item, body, func(ctx *runtime.Context) { a.partWritten(ctx, c, item) })
}

func (a *Archive) partWritten(ctx *runtime.Context, c *checkpointing, item rules.Item) {
	c.part++
	c.failures = 0
	if c.part < item.Of {
		a.nextPiece(ctx, c)
		return
	}
	a.checkpoint = nil
	a.checkpointFailure = ""
	a.checkpointAt = ctx.Now()
	// Entries were applied while the checkpoint was written, so it does not reset the lag.
	a.markCovered(ctx, c.index, a.upToDateAt)
	ctx.Log().Info("a checkpoint of the catalog is complete", "index", c.index, "bytes", c.total)
	if a.journalOp == nil && a.listed {
		a.startDueWork(ctx)
	}
}
