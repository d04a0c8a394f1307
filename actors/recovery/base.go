package recovery

import (
	"bytes"
	"fmt"
	"time"

	"go.etcd.io/raft/v3/raftpb"
	"google.golang.org/protobuf/proto"

	"tiercel/cluster/archive"
	"tiercel/cluster/catalog"
	"tiercel/cluster/model"
	"tiercel/messages"
	"tiercel/store/datadir"
	"tiercel/store/kv"
	"tiercel/store/snapshot"
)

// tmpCheckpoint is where the parts of a checkpoint are joined. Every start empties tmp/.
const tmpCheckpoint = "tmp/recovered-checkpoint"

// base is a catalog at a log index, which a recovery starts from.
type base struct {
	op         string // name of the operation, for errors
	ix         kv.Index
	cat        *catalog.Catalog
	generation uint64
	from       uint64 // log index of the checkpoint, backup or snapshot
	term       uint64
	conf       []byte    // encoded voters of the snapshot
	written    time.Time // of the newest command
}

// fromCheckpoint joins the parts of a checkpoint and applies the journal.
func (s *sources) fromCheckpoint(c archive.Base, report *Report) (*base, error) {
	fs := s.dirs[0].dir.FS
	if err := fs.MkdirAll("tmp"); err != nil {
		return nil, model.Errorf(model.CodeUnavailable, op, "tmp/ cannot be made: %w", err)
	}
	_ = fs.Remove(tmpCheckpoint) // of an earlier try
	f, err := fs.Create(tmpCheckpoint)
	if err != nil {
		return nil, model.Errorf(model.CodeUnavailable, op, "%s cannot be made: %w", tmpCheckpoint, err)
	}
	defer func() { _ = fs.Remove(tmpCheckpoint) }()
	offset := int64(0)
	for part := range c.Of {
		item := archive.Item{Kind: archive.Checkpoint, Generation: c.Generation, Index: c.Index, Part: part, Of: c.Of}
		body, err := s.read(s.items[item])
		if err == nil {
			_, err = f.WriteAt(body, offset)
		}
		if err != nil {
			_ = f.Close()
			return nil, fmt.Errorf("part %d of %d: %w", part+1, c.Of, err)
		}
		offset += int64(len(body))
	}
	if err := f.Close(); err != nil {
		return nil, err
	}
	b, err := load(op, Dir{Name: tmpCheckpoint, FS: fs})
	if err != nil {
		return nil, err
	}
	if b.from != c.Index || b.generation != c.Generation {
		return nil, model.Errorf(model.CodeCorrupt, op,
			"it is of index %d and generation %d, not %d and %d", b.from, b.generation, c.Index, c.Generation)
	}
	return b, s.replay(b, c.Segments, report)
}

// fromBackup loads a backup and applies the journal of the same generation from there on.
func (s *sources) fromBackup(file Dir, items []archive.Item, report *Report) (*base, error) {
	b, err := load(s.op, file)
	if err != nil {
		return nil, err
	}
	if b.generation == 0 {
		return nil, model.Errorf(model.CodeInvalidArgument, s.op, "%s holds no cluster", file.Name)
	}
	report.Backup = true
	return b, s.replay(b, archive.Follow(items, b.generation, b.from), report)
}

// fromLog loads what is left of the log of a node that was the only voter, and applies the journal from there on. It
// returns nil if there is no such log. The log may reach further than the journal, which is written with a delay.
func (s *sources) fromLog(d *source, items []archive.Item, report *Report) (*base, error) {
	committed := datadir.ReadLogMark(d.dir.FS, d.node)
	if committed == 0 {
		return nil, nil
	}
	b, err := newestSnapshot(op, d.dir.FS)
	usable := err == nil && (b.applyLog(d.dir.FS, committed, nil) == nil || b.cat.Err() == nil) &&
		b.cat.Cluster() != nil
	if !usable {
		return nil, nil // a checkpoint may be intact
	}
	b.generation = b.cat.Cluster().Generation
	return b, s.replay(b, archive.Follow(items, b.generation, b.cat.Applied()), report)
}

// load reads a snapshot file and verifies it, with the hash of its state.
func load(op string, file Dir) (*base, error) {
	return loadFrom(op, file.Name, func(add func([]kv.Pair) error) (snapshot.Meta, error) {
		return snapshot.LoadFile(file.FS, file.Name, add)
	})
}

// loadFrom is load for the rows that read returns.
func loadFrom(op, name string, read func(add func([]kv.Pair) error) (snapshot.Meta, error)) (*base, error) {
	b := &base{op: op, ix: kv.NewIndex()}
	meta, err := read(func(pairs []kv.Pair) error {
		kv.Load(b.ix, pairs)
		return nil
	})
	if err != nil {
		return nil, model.Errorf(model.CodeOf(err), op, "%s", text(err))
	}
	b.cat = catalog.New(b.ix)
	if err := b.cat.Err(); err != nil {
		return nil, err
	}
	if len(meta.StateHash) > 0 && !bytes.Equal(meta.StateHash, b.cat.StateHash()) {
		return nil, model.Errorf(model.CodeCorrupt, op,
			"%s has the state hash %x, and its rows %x", name, meta.StateHash, b.cat.StateHash())
	}
	if b.cat.Applied() < meta.Index {
		if err := b.cat.Advance(meta.Index); err != nil {
			return nil, err
		}
	}
	b.from, b.term, b.conf, b.generation = meta.Index, meta.Term, meta.Conf, b.cat.Cluster().GetGeneration()
	return b, nil
}

// replay applies the journal until a segment is missing or cannot be read. Nothing after such a gap may be applied.
func (s *sources) replay(b *base, segments []archive.Item, report *Report) error {
	for _, item := range segments {
		segment, err := s.segment(item, b.cat.Cluster().GetClusterId())
		if err != nil {
			report.note("the journal ends at %d: the segment from %d to %d cannot be read: %s", b.cat.Applied(),
				item.From, item.To, text(err))
			return nil
		}
		for _, e := range segment.Entries {
			if e.Index <= b.cat.Applied() {
				continue
			}
			if e.Index != b.cat.Applied()+1 {
				report.note("the journal ends at %d: entry %d follows", b.cat.Applied(), e.Index)
				return nil
			}
			if err := b.apply(e); err != nil {
				return err
			}
		}
	}
	return nil
}

func (s *sources) segment(item archive.Item, cluster string) (*messages.JournalSegment, error) {
	body, err := s.read(s.items[item])
	if err != nil {
		return nil, err
	}
	raw, err := snapshot.UnpackArchive(body)
	if err != nil {
		return nil, err
	}
	segment := &messages.JournalSegment{}
	if err := proto.Unmarshal(raw, segment); err != nil {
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
	if raftpb.EntryType(e.Kind) != raftpb.EntryNormal || len(e.Data) == 0 {
		return b.cat.Advance(e.Index)
	}
	cmd := &messages.Command{}
	if err := proto.Unmarshal(e.Data, cmd); err != nil {
		return model.Errorf(model.CodeCorrupt, op, "entry %d of the journal is not a command: %w", e.Index, err)
	}
	if cmd.ProposedUnixMs != 0 {
		b.written = time.UnixMilli(cmd.ProposedUnixMs)
	}
	_, err := b.cat.Apply(e.Index, cmd)
	return err
}
