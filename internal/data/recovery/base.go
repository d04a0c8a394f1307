package recovery

import (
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

// This file finds the newest catalog that the inputs of a recovery can give. Two rules always hold:
//
//   - A base is the state after some entry of the old log. Its snapshot must have the right state hash, and entries are
//     applied in order, never across a gap.
//   - Damage makes the recovery fall back to an older state, with a note in the report if it is in the archive. A
//     checkpoint that needs another version of this program is not damaged, and stops the recovery instead.

// base is a catalog that was loaded from a checkpoint, a backup or a snapshot, and to which later entries are applied.
type base struct {
	op          string    // the name of the operation, for errors
	index       kv.Stored // holds the rows of cat
	cat         *catalog.Catalog
	loadedAt    uint64    // the log index of the checkpoint, backup or snapshot
	term        uint64    // the highest Raft term of that snapshot and of the applied entries
	endsLog     bool      // the newest entry is the last one that fromLog has found
	lastWritten time.Time // when the newest applied command was proposed; zero if that is not known
}

// generation returns the cluster generation of the catalog, or 0 if it has no cluster yet.
func (b *base) generation() uint64 { return b.cat.Cluster().GetGeneration() }

// olderThan reports whether the catalog is older than the one at a log index of a cluster generation. The generation
// decides first. A nil base is older than any catalog.
func (b *base) olderThan(generation, index uint64) bool {
	if b == nil {
		return true
	}
	if b.generation() != generation {
		return b.generation() < generation
	}
	return b.cat.Applied() < index
}

// chooseBase returns the catalog to recover, with the journal applied. That is the backup, if the operator has named
// one. Otherwise it is the checkpoint or the rest of a log from which the journal reaches furthest.
func (s *sources) chooseBase(backup Dir) (*base, error) {
	if backup.Name != "" {
		return s.fromBackup(backup)
	}

	var choice baseChoice
	for _, dir := range s.dirs {
		s.step("reading the log of " + dir.name)
		s.consider(&choice, "the log of "+dir.name, dir.fromLog(s.scratch), nil)
	}
	for _, candidate := range archive.Candidates(s.sorted()) {
		// Reaches is the index up to which the journal continues this checkpoint if all its segments are intact.
		// Loading is slow, and is skipped unless that would beat the best so far.
		if !choice.best.olderThan(candidate.Generation, candidate.Reaches) && !s.abandoned(choice.best) {
			continue
		}
		s.step(fmt.Sprintf("loading the checkpoint at %d", candidate.Index))
		loaded, err := s.fromCheckpoint(candidate.Item)
		s.consider(&choice, fmt.Sprintf("the checkpoint at %d", candidate.Index), loaded, err)
	}

	if choice.formatErr != nil {
		return nil, choice.formatErr
	}
	if choice.best == nil {
		return nil, model.Errorf(model.CodeNotFound, op,
			"there is no complete checkpoint of the catalog in these directories (%d pieces were seen); "+
				"name the directories of more nodes, or a backup with --catalog", len(s.items))
	}
	return choice.best, nil
}

// baseChoice is the outcome of the candidates that chooseBase has tried so far.
type baseChoice struct {
	best *base // nil if none was usable
	// formatErr is set if a candidate needs another version of this program. That candidate is not damaged, so
	// recovering an older state in its place would lose changes for no reason.
	formatErr error
}

// consider applies the journal to a candidate, and makes it the best one if it then is the newest. name describes it
// in the report. candidate is nil if there is none, or if loading it has failed with err. If an entry of the journal
// cannot be applied, the whole candidate is dropped, and not used up to that entry.
func (s *sources) consider(choice *baseChoice, name string, candidate *base, err error) {
	if candidate != nil {
		err = s.replayJournal(candidate)
	}
	switch {
	case model.ReasonOf(err) == model.ReasonFormat:
		choice.formatErr = err
	case err != nil:
		s.report.note("%s cannot be used: %s", name, plainMessage(err))
	case candidate != nil && s.prefers(candidate, choice.best):
		choice.best = candidate
	}
}

// prefers reports whether a candidate is a better base than the best one so far, which may be nil.
func (s *sources) prefers(candidate, best *base) bool {
	if best != nil && best.generation() == candidate.generation() && s.abandoned(best) != s.abandoned(candidate) {
		return s.abandoned(best)
	}
	return best.olderThan(candidate.generation(), candidate.cat.Applied())
}

// abandoned reports whether a catalog belongs to another attempt at the generation that the nodes were in. Two restores
// of a catalog can begin the same generation, and both leave their archives in the volumes. Their log indexes say
// nothing about which one came later. The first directory that knows the fork of that generation decides.
//
// A catalog is also abandoned if it continues a data directory that was rolled back and then ran without its disks.
func (s *sources) abandoned(b *base) bool {
	for _, d := range s.dirs {
		for _, disk := range d.disks {
			if b.contradicts(datadir.ReadCommitMark(disk.FS, d.node)) {
				return true
			}
		}
	}
	for _, d := range s.dirs {
		if d.node.Generation == b.generation() && d.node.Fork != "" {
			return d.node.Fork != b.cat.Cluster().GetFork()
		}
	}
	return false
}

// contradicts reports whether the catalog's log cannot have had the entry of a commit mark, or lead to it.
func (b *base) contradicts(mark datadir.CommitMark) bool {
	switch {
	case mark.Index == 0 || mark.Generation != b.generation():
		return false
	case mark.Index > b.cat.Applied():
		return b.cat.Cluster().GetTerm() > mark.Term
	}
	// A log can end between the first entry of a term and its MasterStarted.
	beforeItsStart := mark.Term == b.term && mark.Term > b.cat.Cluster().GetTerm()
	return !beforeItsStart && !catalog.MayHaveEntry(b.cat.Cluster().GetTermStarts(), mark.Term, mark.Index)
}

// fromCheckpoint joins the parts of a checkpoint in tmp/ of the first directory, and loads it. part is the first part.
func (s *sources) fromCheckpoint(part archive.Item) (*base, error) {
	fs := s.dirs[0].dir.FS
	var offset uint64
	for ; part.Part < part.Of; part.Part++ {
		s.scratch.Poll() // ends the recovery if the operator has interrupted it
		body, err := s.read(part)
		if err == nil {
			err = snapshot.WritePiece(fs, part.Index, offset, body)
		}
		if err != nil {
			return nil, fmt.Errorf("part %d of %d: %w", part.Part+1, part.Of, err)
		}
		offset += uint64(len(body))
	}

	b, err := load(op, s.scratch, snapshot.LoadPieces, fs, part.Index)
	if err != nil {
		return nil, err
	}
	// The candidates were ranked by the generation in their names, so the content must agree with it.
	if b.generation() != part.Generation {
		return nil, model.Errorf(model.CodeCorrupt, op,
			"it is of generation %d, not %d", b.generation(), part.Generation)
	}
	return b, nil
}

// fromBackup loads a backup of the catalog, and applies the journal that the directories have for it.
func (s *sources) fromBackup(file Dir) (*base, error) {
	s.step("loading " + file.Name)
	b, err := load(s.op, s.scratch, snapshot.LoadFile, file.FS, file.Name)
	if err != nil {
		return nil, err
	}
	if b.generation() == 0 {
		return nil, model.Errorf(model.CodeInvalidArgument, s.op, "%s holds no cluster", file.Name)
	}
	return b, s.replayJournal(b)
}

// fromLog loads a log that no takeover can continue: what is left of the log of a sole voter, or the log of a node that
// was removed. Such a log may reach further than the journal, which is written with a delay. It returns nil if the
// directory has no such log, or if it is unusable; a checkpoint may still be intact then.
func (d *source) fromLog(scratch *lsm.Scratch) *base {
	// A sole voter commits every entry that it makes durable, so its log mark is a commit index. It is 0 if the node
	// has never been the sole voter under its current Raft id, or if the mark is lost.
	committed := datadir.ReadLogMark(d.dir.FS, d.node)
	if committed == 0 {
		committed = d.committedIfRemoved()
	}
	if committed == 0 {
		return nil
	}

	b, err := newestSnapshot(op, scratch, d.dir.FS)
	if err != nil {
		return nil
	}
	// The log is expected to be damaged or incomplete. If it cannot be read further, the state reached so far is still
	// valid, and the journal may continue it. Only an error of the catalog itself makes that state unusable.
	if err := b.applyLog(d.dir.FS, committed, nil); err != nil && b.cat.Err() != nil {
		return nil
	}
	if b.cat.Cluster() == nil {
		return nil // the first snapshot is empty, and the entry that creates the cluster is lost
	}
	b.endsLog = true
	return b
}

// committedIfRemoved returns the commit index of an intact log whose own entries have removed its node, from the
// members of the log or from the cluster. It returns 0 for any other log: that one would allow a takeover, so an
// operator who discards it may have a reason to distrust it.
func (d *source) committedIfRemoved() uint64 {
	const readOnly = true
	end, err := ReadLog(op, d.dir.FS, d.node, readOnly)
	if err != nil {
		return 0
	}
	if !logconf.Contains(end.Conf, d.node.RaftID) {
		return end.Committed
	}
	// The catalog can have a node as removed while the Raft configuration still lists it. LeftBehind builds that
	// catalog. Only its list of removed nodes is used, which needs no disks and no lost members.
	left, err := LeftBehind(op, d.dir.FS, nil, d.node.RaftID, nil)
	if err != nil || !slices.Contains(left.Removed, d.node.RaftID) {
		return 0
	}
	return end.Committed
}

// withNewestSnapshot calls fn with the newest intact snapshot of a data directory. The base is valid only until fn
// returns, because its index is temporary.
func withNewestSnapshot(op string, fs vfs.FS, fn func(*base) error) error {
	return lsm.WithScratch(catalog.LargeTables, func(scratch *lsm.Scratch) error {
		b, err := newestSnapshot(op, scratch, fs)
		if err != nil {
			return err
		}
		return fn(b)
	})
}

// newestSnapshot loads the newest intact snapshot of a data directory. If all of them fail, it returns the error of the
// oldest.
func newestSnapshot(op string, scratch *lsm.Scratch, fs vfs.FS) (b *base, err error) {
	indexes, err := snapshot.List(fs)
	for _, index := range slices.Backward(indexes) {
		b, err = load(op, scratch, snapshot.Load, fs, index)
		if err == nil {
			return b, nil
		}
	}
	if err != nil {
		return nil, err
	}
	return nil, model.Errorf(model.CodeCorrupt, op, "there is no snapshot")
}

// loader is a function of package snapshot that passes the rows of a snapshot to a callback. Name identifies the
// snapshot: it is a log index or a file name.
type loader[Name any] = func(vfs.FS, Name, func([]kv.Pair) error) (snapshot.Meta, error)

// load reads a snapshot into a temporary index, and verifies its state hash. The base is nil if there is an error.
func load[Name any](op string, scratch *lsm.Scratch, read loader[Name], fs vfs.FS, name Name) (*base, error) {
	b := &base{op: op, index: scratch.NewIndex()}
	meta, err := read(fs, name, func(pairs []kv.Pair) error {
		b.index.Load(pairs)
		return nil
	})
	if err == nil {
		b.cat = catalog.New(b.index)
		b.loadedAt = meta.Index
		b.term = meta.Term
		err = b.cat.Resume(meta.Index, meta.StateHash)
	}

	switch {
	case err == nil:
		return b, nil
	case model.ReasonOf(err) == model.ReasonFormat:
		return nil, err // a new error would lose the reason, by which consider tells this case from damage
	default:
		return nil, model.Errorf(model.CodeOf(err), op, "%s", plainMessage(err))
	}
}

// replayJournal applies the journal until no readable segment has the next entry. The end of the journal is no error,
// but the report says if damage has caused it. An error means that an entry could not be decoded or applied.
func (s *sources) replayJournal(b *base) error {
	s.step("replaying the journal")
	items := s.sorted()
	segments, _ := archive.Follow(items, b.generation(), b.cat.Applied())
	var damaged archive.Item // of the unreadable segments, the one that reaches furthest
	var damage error         // why it is unreadable

	for len(segments) > 0 {
		item := segments[0]
		segment, err := s.readSegment(item, b.cat.Cluster())
		if err != nil {
			// Segments overlap, because the master merges small ones into a large one, and the small ones may still
			// exist. So the search is repeated without this segment.
			items = slices.DeleteFunc(items, func(other archive.Item) bool { return other == item })
			segments, _ = archive.Follow(items, b.generation(), b.cat.Applied())
			if item.To > damaged.To {
				damaged = item
				damage = err
			}
			continue
		}

		segments = segments[1:]
		afterGap, err := b.applyBatch(segment.Entries)
		if err != nil {
			return err
		}
		if afterGap != 0 {
			s.report.note("the journal ends at %d: entry %d follows", b.cat.Applied(), afterGap)
			return nil
		}
	}

	// Damage has cost nothing if other segments had all of its entries.
	if damaged.To > b.cat.Applied() {
		s.report.note("the journal ends at %d: the segment from %d to %d cannot be read: %s", b.cat.Applied(),
			damaged.From, damaged.To, plainMessage(damage))
	}
	return nil
}

// readSegment reads and decodes a segment of the journal. It returns corrupt unless the segment belongs to the cluster
// and its fork, and has the generation and the range that its name promises.
func (s *sources) readSegment(item archive.Item, cluster *messages.ClusterRow) (*messages.JournalSegment, error) {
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

	if segment.Fork != "" && segment.Fork != cluster.GetFork() {
		return nil, model.Errorf(model.CodeCorrupt, op, "it belongs to another recovery or restore, %s", segment.Fork)
	}
	sameLog := segment.ClusterId == cluster.GetClusterId() && segment.Generation == item.Generation
	sameRange := segment.From == item.From && segment.To == item.To
	if !sameLog || !sameRange {
		return nil, model.Errorf(model.CodeCorrupt, op, "its content does not match its name")
	}
	return segment, nil
}

// applyBatch applies entries in one batch of the catalog. It skips those that the catalog has already, because a
// segment can begin before the base or overlap the previous segment. If an entry is missing, it stops and returns the
// index of the first entry after the gap; otherwise afterGap is 0.
func (b *base) applyBatch(entries []*messages.LogEntry) (afterGap uint64, err error) {
	b.cat.Begin()
	for _, entry := range entries {
		if entry.Index <= b.cat.Applied() {
			continue
		}
		if entry.Index > b.cat.Applied()+1 {
			afterGap = entry.Index
			break
		}
		if err = b.apply(entry); err != nil {
			break
		}
	}
	b.cat.End()
	return afterGap, err
}

// apply applies one entry as a voter would. A command that the catalog refuses is no error: the voters refused it, too.
func (b *base) apply(entry *messages.LogEntry) error {
	cmd, err := entry.Command()
	if err != nil {
		return err
	}
	// Each term begins with an empty entry. Otherwise the log was rolled back, and has parted from the journal.
	if b.endsLog && cmd != nil && entry.Term != b.term {
		return model.Errorf(model.CodeConflict, b.op, "the journal does not continue it at entry %d", entry.Index)
	}
	b.endsLog = false
	b.term = max(b.term, entry.Term)
	if cmd == nil { // an entry of Raft itself, such as a change of voters
		return b.cat.Advance(entry.Index)
	}
	if cmd.ProposedUnixMs != 0 {
		b.lastWritten = time.UnixMilli(cmd.ProposedUnixMs)
	}
	_, err = b.cat.Apply(entry.Index, cmd)
	return err
}
