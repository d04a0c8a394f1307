package recovery

import (
	"cmp"
	"fmt"
	"slices"
	"time"

	"tiercel/cluster/archive"
	"tiercel/cluster/catalog"
	"tiercel/cluster/logconf"
	"tiercel/cluster/model"
	"tiercel/messages"
	"tiercel/store/datadir"
	"tiercel/store/kv"
	"tiercel/store/kv/lsm"
	"tiercel/store/snapshot"
	"tiercel/store/vfs"
)

// base is a catalog at a log index, which a recovery starts from.
type base struct {
	op      string // name of the operation, for errors
	ix      kv.Stored
	cat     *catalog.Catalog
	from    uint64 // log index of the checkpoint, backup or snapshot
	term    uint64
	written time.Time // of the newest command
}

func (b *base) generation() uint64 { return b.cat.Cluster().GetGeneration() }

// before reports whether the catalog is older than the one at a log index of a generation. A nil base is older.
func (b *base) before(generation, index uint64) bool {
	return b == nil || cmp.Or(cmp.Compare(b.generation(), generation), cmp.Compare(b.cat.Applied(), index)) < 0
}

// base returns the backup, or else the checkpoint or rest of a log that reaches furthest, with the journal applied.
func (s *sources) base(backup Dir) (best *base, err error) {
	if backup.Name != "" {
		return s.fromBackup(backup)
	}
	var newer error // the catalog is not damaged, so an older state must not take its place
	consider := func(what string, b *base, err error) {
		if b != nil {
			err = s.replay(b)
		}
		if model.ReasonOf(err) == model.ReasonFormat {
			newer = err
		} else if err != nil {
			s.report.note("%s cannot be used: %s", what, text(err))
		} else if b != nil && best.before(b.generation(), b.cat.Applied()) {
			best = b
		}
	}
	for _, d := range s.dirs {
		s.step("reading the log of " + d.name)
		consider("the log of "+d.name, d.fromLog(s.scratch), nil)
	}
	for _, c := range archive.Candidates(s.sorted()) {
		if best.before(c.Generation, c.Reaches) {
			s.step(fmt.Sprintf("loading the checkpoint at %d", c.Index))
			b, err := s.fromCheckpoint(c.Item)
			consider(fmt.Sprintf("the checkpoint at %d", c.Index), b, err)
		}
	}
	if newer != nil {
		return nil, newer
	}
	if best == nil {
		return nil, model.Errorf(model.CodeNotFound, op,
			"there is no complete checkpoint of the catalog in these directories (%d pieces were seen); "+
				"name the directories of more nodes, or a backup with --catalog", len(s.items))
	}
	return best, nil
}

// fromCheckpoint joins the parts of a checkpoint in tmp/, and loads it.
func (s *sources) fromCheckpoint(c archive.Item) (*base, error) {
	fs, offset := s.dirs[0].dir.FS, uint64(0)
	for ; c.Part < c.Of; c.Part++ {
		s.scratch.Poll()
		body, err := s.read(c)
		if err == nil {
			err = snapshot.WritePiece(fs, c.Index, offset, body)
		}
		if err != nil {
			return nil, fmt.Errorf("part %d of %d: %w", c.Part+1, c.Of, err)
		}
		offset += uint64(len(body))
	}
	b, err := load(op, s.scratch, snapshot.LoadPieces, fs, c.Index)
	if err == nil && b.generation() != c.Generation {
		return nil, model.Errorf(model.CodeCorrupt, op, "it is of generation %d, not %d", b.generation(), c.Generation)
	}
	return b, err
}

func (s *sources) fromBackup(file Dir) (*base, error) {
	s.step("loading " + file.Name)
	b, err := load(s.op, s.scratch, snapshot.LoadFile, file.FS, file.Name)
	if err != nil {
		return nil, err
	}
	if b.generation() == 0 {
		return nil, model.Errorf(model.CodeInvalidArgument, s.op, "%s holds no cluster", file.Name)
	}
	return b, s.replay(b)
}

// fromLog loads a log that no takeover can continue: what is left of that of a sole voter, or that of a node which was
// removed. It returns nil if there is no such log. The log may reach further than the journal, which is written with a
// delay.
func (d *source) fromLog(scratch *lsm.Scratch) *base {
	committed := datadir.ReadLogMark(d.dir.FS, d.node)
	if committed == 0 {
		committed = d.committedIfRemoved()
	}
	if committed == 0 {
		return nil
	}
	b, err := newestSnapshot(op, scratch, d.dir.FS)
	if err != nil || b.applyLog(d.dir.FS, committed, nil) != nil && b.cat.Err() != nil || b.cat.Cluster() == nil {
		return nil // a checkpoint may be intact
	}
	return b
}

// committedIfRemoved returns the last committed entry of an intact log that its own entries exclude from a takeover. It
// returns 0 for any other log, because the operator may be discarding that for a reason.
func (d *source) committedIfRemoved() uint64 {
	end, err := ReadLog(op, d.dir.FS, d.node, true)
	if err != nil {
		return 0
	}
	if !logconf.Contains(end.Conf, d.node.RaftID) {
		return end.Committed
	}
	left, err := LeftBehind(op, d.dir.FS, nil, d.node.RaftID, nil)
	if err != nil || !slices.Contains(left.Removed, d.node.RaftID) {
		return 0
	}
	return end.Committed
}

// withNewestSnapshot calls fn with the newest intact snapshot.
func withNewestSnapshot(op string, fs vfs.FS, fn func(*base) error) error {
	return lsm.WithScratch(catalog.LargeTables, func(scratch *lsm.Scratch) error {
		b, err := newestSnapshot(op, scratch, fs)
		if err != nil {
			return err
		}
		return fn(b)
	})
}

// newestSnapshot returns the newest intact snapshot.
func newestSnapshot(op string, scratch *lsm.Scratch, fs vfs.FS) (b *base, err error) {
	indexes, err := snapshot.List(fs)
	for _, index := range slices.Backward(indexes) {
		if b, err = load(op, scratch, snapshot.Load, fs, index); err == nil {
			return b, nil
		}
	}
	return nil, cmp.Or[error](err, model.Errorf(model.CodeCorrupt, op, "there is no snapshot"))
}

// loader is one of the functions of package snapshot that read a snapshot.
type loader[Name any] = func(vfs.FS, Name, func([]kv.Pair) error) (snapshot.Meta, error)

// load reads a snapshot, and verifies the hash of its state.
func load[Name any](op string, scratch *lsm.Scratch, read loader[Name], fs vfs.FS, name Name) (*base, error) {
	b := &base{op: op, ix: scratch.NewIndex()}
	meta, err := read(fs, name, func(pairs []kv.Pair) error {
		b.ix.Load(pairs)
		return nil
	})
	if err == nil {
		b.cat, b.from, b.term = catalog.New(b.ix), meta.Index, meta.Term
		err = b.cat.Resume(meta.Index, meta.StateHash)
	}
	if model.ReasonOf(err) == model.ReasonFormat {
		return nil, err
	} else if err != nil {
		return nil, model.Errorf(model.CodeOf(err), op, "%s", text(err))
	}
	return b, nil
}

// replay applies the journal until no readable segment has the next entry. Nothing after such a gap may be applied.
func (s *sources) replay(b *base) error {
	s.step("replaying the journal")
	items := s.sorted()
	segments, _ := archive.Follow(items, b.generation(), b.cat.Applied())
	var damaged archive.Item // the unreadable segment that reaches furthest
	var damage error
	for len(segments) > 0 {
		item := segments[0]
		segment, err := s.segment(item, b.cat.Cluster().GetClusterId())
		if err != nil { // the segments that it was merged from may still exist
			items = slices.DeleteFunc(items, func(other archive.Item) bool { return other == item })
			segments, _ = archive.Follow(items, b.generation(), b.cat.Applied())
			if item.To > damaged.To {
				damaged, damage = item, err
			}
			continue
		}
		segments = segments[1:]
		if gap, err := b.applyAll(segment.Entries); err != nil {
			return err
		} else if gap != 0 {
			s.report.note("the journal ends at %d: entry %d follows", b.cat.Applied(), gap)
			return nil
		}
	}
	if damaged.To > b.cat.Applied() {
		s.report.note("the journal ends at %d: the segment from %d to %d cannot be read: %s", b.cat.Applied(),
			damaged.From, damaged.To, text(damage))
	}
	return nil
}

// applyAll applies the new entries in one batch. If an entry is missing, it stops and returns the index after the gap.
func (b *base) applyAll(entries []*messages.LogEntry) (gap uint64, err error) {
	b.cat.Begin()
	for _, e := range entries {
		if e.Index > b.cat.Applied()+1 {
			gap = e.Index
		} else if e.Index > b.cat.Applied() {
			err = b.apply(e)
		}
		if gap != 0 || err != nil {
			break
		}
	}
	b.cat.End()
	return gap, err
}

func (s *sources) segment(item archive.Item, cluster string) (*messages.JournalSegment, error) {
	body, err := s.read(item)
	if err != nil {
		return nil, err
	}
	raw, err := snapshot.UnpackArchive(body)
	if err != nil {
		return nil, err
	}
	segment := &messages.JournalSegment{}
	if err := messages.FromBackup.Decode(raw, segment); err != nil {
		return nil, err
	}
	if segment.ClusterId != cluster || segment.Generation != item.Generation || segment.From != item.From ||
		segment.To != item.To {
		return nil, model.Errorf(model.CodeCorrupt, op, "its content does not match its name")
	}
	return segment, nil
}

// apply applies one entry as a voter would.
func (b *base) apply(e *messages.LogEntry) error {
	b.term = max(b.term, e.Term)
	cmd, err := e.Command()
	if err != nil {
		return err
	}
	if cmd == nil {
		return b.cat.Advance(e.Index)
	}
	if cmd.ProposedUnixMs != 0 {
		b.written = time.UnixMilli(cmd.ProposedUnixMs)
	}
	_, err = b.cat.Apply(e.Index, cmd)
	return err
}
