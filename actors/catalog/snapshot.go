package catalog

import (
	"time"

	"github.com/asynkron/protoactor-go/actor"

	"tiercel/actors/runtime"
	"tiercel/cluster/model"
	"tiercel/messages"
	"tiercel/store/kv"
	"tiercel/store/snapshot"
	"tiercel/store/vfs"
)

// The pace of a snapshot. While entries are being applied, it pauses after each step, to leave processor and disk to
// clients. Otherwise, or if the log tells it to hurry, it runs at full speed.
const (
	pauseFactor     = 3 // a pause is this many times as long as the step before it
	maxPause        = 50 * time.Millisecond
	busyFor         = 100 * time.Millisecond // after an applied entry
	fullSpeedChunks = 4                      // a step at full speed collects this many times Config.ChunkBytes
	reportEvery     = time.Second            // between two SnapshotAdvanced
)

// A step handles one more chunk for each entriesPerChunk that were applied since the previous step. So the log grows by
// a bounded share of the catalog during a snapshot, however fast entries are applied.
const (
	entriesPerChunk = 128
	maxStepChunks   = 128
)

// snapshotting is a snapshot in progress. It is written and then read back in steps, outside the mailbox, while entries
// are applied. While a step runs, only that step reads walk, and uses existing, out, check and verified.
type snapshotting struct {
	to       *actor.PID
	walk     kv.Walk
	flushed  func() error // waits until the index on disk includes the snapshot
	meta     snapshot.Meta
	existing *snapshot.Reader // of an earlier snapshot at the same index, until that turns out to be bad
	out      *snapshot.Writer
	check    *snapshot.Reader // nil until the file is complete
	verified bool

	hurried    bool
	applied    uint64 // of the catalog after the previous step
	more       uint64 // chunks that the next step adds to its first
	busyUntil  time.Time
	reportedAt time.Time
}

func (s *snapshotting) paced(now time.Time) bool { return !s.hurried && now.Before(s.busyUntil) }

type stepDone struct {
	snap         *snapshotting
	began, ended time.Time
	err          error
}

type stepDue struct{ snap *snapshotting }

func (c *Catalog) onTakeSnapshot(ctx *runtime.Context) {
	if c.cat == nil || c.snap != nil || c.cat.Applied() == 0 {
		ctx.Reply(&messages.SnapshotTaken{Error: messages.FromError(
			model.Errorf(model.CodeUnavailable, "snapshot",
				"the catalog is not loaded or is empty, or a snapshot is in progress"))})
		return
	}
	s := &snapshotting{to: ctx.Sender(), applied: c.cat.Applied(), reportedAt: ctx.Now()}
	s.walk.View = c.ix.Snapshot()
	s.meta = snapshot.Meta{
		Index: c.cat.Applied(), Term: c.term, Conf: c.encodedConf,
		StateHash: c.cat.StateHash(), ClusterVersion: c.cat.Cluster().GetClusterVersion(),
	}
	if s.meta.Index == c.meta.Index {
		// The log doubts the newest snapshot. A new file is verified only after its rename, so an intact one stays.
		s.existing = snapshot.NewReader(ctx.Runtime().FS(), s.meta.Index, nil)
	}
	c.snap = s
	s.flushed = c.ix.Flush()
	c.nextStep(ctx, s)
}

func (c *Catalog) onHurrySnapshot() {
	if c.snap != nil {
		c.snap.hurried = true
	}
}

func (c *Catalog) nextStep(ctx *runtime.Context, s *snapshotting) {
	if s != c.snap {
		return
	}
	if c.meta.Index > s.meta.Index { // the walk has ended with its index
		c.finish(ctx, model.Errorf(model.CodeUnavailable, "snapshot", "a newer one was installed meanwhile"))
		return
	}
	rt := ctx.Runtime()
	began := ctx.Now()
	bytes := c.cfg.ChunkBytes
	if !s.paced(began) {
		bytes *= fullSpeedChunks
	}
	more := s.more
	ctx.Offload(func() any {
		err := s.advance(rt.FS(), bytes)
		// The further chunks end after reportEvery, so that the log still hears of the progress in time.
		for ; more > 0 && err == nil && !s.verified && rt.Now().Sub(began) < reportEvery; more-- {
			err = s.advance(rt.FS(), bytes)
		}
		return &stepDone{snap: s, began: began, ended: rt.Now(), err: err}
	})
}

// advance does the next unit of work: it creates the file, writes a chunk of about that many bytes, completes the file,
// or reads back a chunk. If a file of this index exists, it reads that first, and writes a new one only if it is bad.
func (s *snapshotting) advance(fs vfs.FS, bytes int) (err error) {
	if s.existing != nil {
		if s.verified, err = s.existing.Next(); err != nil {
			s.existing = nil
			s.verified = false
		}
		return nil
	}
	var pairs []kv.Pair
	if s.out != nil && s.check == nil {
		err = kv.Try(func() { pairs = s.walk.Next(bytes) })
	}
	switch {
	case err != nil:
	case s.out == nil:
		s.out, err = snapshot.Create(fs, s.meta)
	case pairs != nil:
		err = s.out.WriteChunk(pairs)
	case s.check == nil:
		s.walk.Close()
		if err = s.flushed(); err == nil { // else a restart would find the index too old, and rebuild it
			s.check = snapshot.NewReader(fs, s.meta.Index, nil)
			err = s.out.Finish()
		}
	default:
		s.verified, err = s.check.Next()
	}
	return err
}

func (c *Catalog) onStepDone(ctx *runtime.Context, m *stepDone) {
	s := m.snap
	now := ctx.Now()
	switch {
	case s != c.snap:
		return
	// If a newer snapshot was installed meanwhile, the result of the step does not count, and nextStep ends this one.
	case c.meta.Index <= s.meta.Index && (m.err != nil || s.verified):
		c.finish(ctx, m.err)
		return
	}
	if now.Sub(s.reportedAt) >= reportEvery {
		s.reportedAt = now
		ctx.Send(s.to, &messages.SnapshotAdvanced{})
	}
	s.more = min((c.cat.Applied()-s.applied)/entriesPerChunk, maxStepChunks)
	if applied := c.cat.Applied(); applied != s.applied {
		s.applied = applied
		s.busyUntil = now.Add(busyFor)
	}
	// The time that m has waited in the mailbox counts as part of the pause.
	if pause := min(pauseFactor*m.ended.Sub(m.began), maxPause) - now.Sub(m.ended); pause > 0 && s.paced(now) {
		ctx.After(pause, stepDue{s})
		return
	}
	c.nextStep(ctx, s)
}

// finish ends the snapshot and reports to the log. After a success it removes all but the newest two snapshots and
// those that are being fetched. After a failure it removes the unfinished file.
func (c *Catalog) finish(ctx *runtime.Context, err error) {
	s := c.snap
	previous := c.meta.Index
	s.walk.Close()
	c.snap = nil
	reply := &messages.SnapshotTaken{
		Index: s.meta.Index, Term: s.meta.Term, ConfState: s.meta.Conf, Error: messages.FromError(err),
	}
	reply.Rows = uint64(c.ix.Len())
	switch {
	case err == nil && s.meta.Index == previous: // the newest two are the same as before
	case err == nil:
		c.meta = s.meta
		fs := ctx.Runtime().FS()
		log := ctx.Log()
		// The previous snapshot stays, because a start falls back to it if the new one is damaged.
		previous = c.pins.below(previous, ctx.Now())
		ctx.Offload(func() any {
			if err := snapshot.RemoveBelow(fs, previous); err != nil {
				log.Error("old snapshots could not be removed; they take space until the next one", "error", err)
			}
			return nil
		})
	// The snapshot has failed while it was only reading an earlier file, so there is nothing to remove.
	case s.existing != nil:
		s.existing.Close()
	case s.out != nil:
		ctx.Offload(func() any {
			if s.check != nil {
				s.check.Close()
			}
			_ = s.out.Abort()
			return nil
		})
	}
	ctx.Send(s.to, reply)
}

func (c *Catalog) abortSnapshot() {
	if c.snap != nil {
		c.snap.walk.Close()
		c.snap = nil
	}
}
