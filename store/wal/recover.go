package wal

import (
	"errors"
	"fmt"
	"io/fs"
	"math"
	"path"
	"slices"

	"tiercel/cluster/model"
	"tiercel/store/internal/files"
	"tiercel/store/vfs"
)

// maxSpanBytes limits a span of several frames, and so how much is read to get one small entry.
const maxSpanBytes = 256 << 10

// Recovery describes the log as Open has recovered it.
type Recovery struct {
	State       HardState
	HasState    bool
	First, Last uint64 // First = Last+1: no entries
	Torn        int64  // bytes of an unfinished append that were dropped from the end
}

// Open reads the log, or begins an empty one at index 1.
//
// It reads the newest segment and the headers of the others, so its time does not depend on the length of the log.
// Unless Options.Verify is set, damage inside an older segment is reported by the first read that needs the segment.
//
// A damaged tail of the newest segment is an append that was never acknowledged and is dropped. Open returns corrupt,
// with file and offset, for a hole between segments and for damage to bytes that were provably durable: they are in an
// older segment, or a later frame records them as synced. It changes nothing then.
//
// The intact part of the newest segment is written again into a fresh one and synced before Open returns: a sync may
// have failed before the crash, and then bytes that can be read now may be gone after the next one.
func Open(fsys vfs.FS, opt Options) (*Log, *Recovery, error) {
	const op = "open log"
	if opt.SegmentBytes <= 0 {
		opt.SegmentBytes = 64 << 20
	}
	if opt.CacheBytes <= 0 {
		opt.CacheBytes = 16 << 20
	}
	for _, dir := range []string{files.LogDir, files.TmpDir} {
		if opt.ReadOnly {
			break
		}
		if err := fsys.MkdirAll(dir); err != nil {
			return nil, nil, files.Unavailable(err, op, "%s/ cannot be made", dir)
		}
	}
	r := recoverer{w: &Log{fs: fsys, opt: opt, index: logIndex{spanBytes: min(opt.SegmentBytes/4, maxSpanBytes)}}}
	err := r.run()
	if err != nil {
		for _, s := range r.open {
			err = errors.Join(err, s.file.Close())
		}
		return nil, nil, err
	}
	w := r.w
	return w, &Recovery{
		State: w.state, HasState: w.hasState, First: w.index.base + 1, Last: w.index.last, Torn: r.torn,
	}, nil
}

// recoverer builds a Log from what is on disk.
type recoverer struct {
	w    *Log
	open []*segment // every segment file that was opened and is not yet closed
	torn int64
}

func (r *recoverer) run() error {
	if err := r.openSegments(); err != nil {
		return err
	}
	void, live := splitSuperseded(r.open)
	for i, s := range live {
		err := r.beginSegment(s, i == 0)
		switch newest := i == len(live)-1; {
		case err != nil:
		case newest || r.w.opt.Verify || !live[i+1].isNextFileAfter(s):
			err = r.readSegment(s, newest)
		default:
			// The next header says where this segment ends, so it need not be read. If a file between the two is
			// missing, it is read instead, so that beginSegment finds the hole.
			r.w.index.addUnread(s, live[i+1])
		}
		if err != nil {
			return err
		}
	}
	// A commit index is never written before its entries (see appendFrame), so a torn append cannot cause this.
	if w := r.w; w.state.Commit > w.index.last {
		return model.Errorf(model.CodeCorrupt, "open log",
			"log/ ends at entry %d but entry %d is committed: its newest segment is missing or cut off. "+DamagedHelp,
			w.index.last, w.state.Commit)
	}
	r.w.segments = live
	for _, s := range void {
		if err := r.remove(s); err != nil {
			return err
		}
	}
	if r.w.opt.ReadOnly {
		// Nothing has failed. Poisoning is how the log rejects changes.
		r.w.poisoned = errReadOnly
		return nil
	}
	return r.renew()
}

// openSegments opens all segment files, oldest first, and checks their headers.
func (r *recoverer) openSegments() error {
	const op = "open log"
	names, err := r.w.fs.List(files.LogDir)
	if r.w.opt.ReadOnly && errors.Is(err, fs.ErrNotExist) {
		return nil
	}
	if err != nil {
		return files.Unavailable(err, op, "log/ cannot be listed")
	}
	open := r.w.fs.Open
	if r.w.opt.ReadOnly {
		open = r.w.fs.OpenReadOnly
	}
	for _, name := range names { // sorted, and so by sequence
		seq, first, ok := parseSegmentName(name)
		if !ok {
			continue // not ours
		}
		name = path.Join(files.LogDir, name)
		f, err := open(name)
		if err != nil {
			return files.Unavailable(err, op, "%s cannot be opened", name)
		}
		s := &segment{file: f}
		r.open = append(r.open, s)
		if s.size, err = f.Size(); err != nil {
			return files.Unavailable(err, op, "%s cannot be measured", name)
		}
		p := make([]byte, min(s.size, segmentHeader))
		if err := vfs.ReadFull(f, p, 0); err != nil {
			return files.Unavailable(err, op, "%s cannot be read", name)
		}
		s.header, err = decodeHeader(p)
		if err == nil && (s.seq != seq || s.first != first) {
			err = errors.New("its header belongs to another segment")
		}
		if err != nil {
			return damaged(name, 0, err)
		}
	}
	return nil
}

func damaged(name string, offset int64, err error) error {
	return model.Errorf(model.CodeCorrupt, "read log",
		"%s is damaged at byte %d, and entries there were durable: %w. "+DamagedHelp, name, offset, err)
}

// splitSuperseded separates the segments that a newer one supersedes.
func splitSuperseded(segments []*segment) (void, live []*segment) {
	lowest := uint64(math.MaxUint64) // lowest sequence that a newer segment supersedes
	for _, s := range slices.Backward(segments) {
		if s.seq >= lowest {
			void = append(void, s)
		} else {
			live = append(live, s)
		}
		if s.supersedes > 0 {
			lowest = min(lowest, s.supersedes)
		}
	}
	slices.Reverse(void)
	slices.Reverse(live)
	return void, live
}

// beginSegment checks that a segment continues the log, and applies its header.
func (r *recoverer) beginSegment(s *segment, oldest bool) error {
	w := r.w
	// A segment that replaced entries can begin before the oldest remaining one. Nothing read so far counts then.
	if oldest || s.first <= w.index.base {
		w.index.reset(s.first-1, s.prevTerm)
	}
	prevTerm, err := w.index.term(s.first - 1)
	if err != nil {
		return model.Errorf(model.CodeCorrupt, "open log",
			"there is a hole in log/: entries %d to %d are missing before %s; restore the missing segment",
			w.index.last+1, s.first-1, s.path())
	}
	// The term may be unknown if the previous segment was not read. This header then supplies it.
	if prevTerm != s.prevTerm && prevTerm != unknownTerm {
		return damaged(s.path(), 0,
			fmt.Errorf("it follows term %d but the log before it ends with term %d", s.prevTerm, prevTerm))
	}
	w.index.cutFrom(s.first)
	if prevTerm == unknownTerm {
		w.index.setLastTerm(s.prevTerm)
	}
	if s.hasState {
		w.state = s.state
		w.hasState = true
	}
	return nil
}

// readSegment adds a segment's entries to the index.
func (r *recoverer) readSegment(s *segment, newest bool) error {
	end, err := r.readFrames(s, newest)
	if err != nil {
		return err
	}
	if !isPadding(s, end) {
		r.torn += s.size - end
	}
	// Keep the size of the file, including any torn tail or padding, for renew.
	s.padded = s.size
	s.size = end
	return nil
}

// readFrames adds frames up to the end of the file, or up to a torn tail in the newest segment.
func (r *recoverer) readFrames(s *segment, newest bool) (end int64, err error) {
	win := files.NewWindow(s.file, s.size)
	for off := int64(segmentHeader); off != s.size; {
		f, bytes, err := frameAt(win, off)
		switch {
		case files.IsReadFailure(err):
			return 0, files.Unavailable(err, "open log", "%s cannot be read at byte %d", s.path(), off)
		case err != nil && !newest:
			return 0, damaged(s.path(), off, err)
		case err != nil:
			// An intact frame after the bad one proves nothing by itself: unsynced writes reach the disk in any order.
			durable, scanErr := durableBeyond(win, off)
			if scanErr != nil {
				return 0, files.Unavailable(scanErr, "open log", "%s cannot be read", s.path())
			}
			if durable {
				return 0, damaged(s.path(), off, err)
			}
			return off, nil
		}
		if err := r.addFrame(s, &f, off, bytes); err != nil {
			return 0, err
		}
		off += int64(bytes)
	}
	return s.size, nil
}

func (r *recoverer) addFrame(s *segment, f *frame, off int64, bytes int) error {
	x := &r.w.index
	if n := len(f.entries); n > 0 {
		first := f.entries[0].Index
		if first < s.first || first > x.last+1 {
			return damaged(s.path(), off, fmt.Errorf("entry %d does not follow entry %d", first, x.last))
		}
		x.cutFrom(first)
		last := first + uint64(n) - 1
		x.add([]span{{first: first, last: last, segment: s, offset: off, bytes: int64(bytes)}}, f.entries)
	}
	if f.hasState {
		r.w.state = f.state
		r.w.hasState = true
	}
	return nil
}

// renew leaves the log with an active segment of which every byte was written
// and synced by this process, or was synced before it got its name.
func (r *recoverer) renew() error {
	w := r.w
	if len(w.segments) == 0 {
		w.index.reset(0, 0)
		s := &segment{header: header{seq: 1, first: 1}}
		if err := w.createSegment(s, nil); err != nil {
			return err
		}
		w.segments = []*segment{s}
		return nil
	}
	old := w.active()
	// readSegment has set padded to the size of the file. The file has only its header, which was synced before the
	// file got its name. Only the name may not be durable.
	if old.padded == segmentHeader {
		old.durable = old.size
		return files.SyncDir(w.fs, "open log", files.LogDir)
	}
	s := &segment{header: old.header}
	s.seq++
	// The copy supersedes the original. An existing value is lower and is kept, so that the copy also supersedes all
	// that the original did.
	if s.supersedes == 0 {
		s.supersedes = old.seq
	}
	if err := w.createSegment(s, old); err != nil {
		return err
	}
	w.segments[len(w.segments)-1] = s
	for i := range w.index.spans {
		if w.index.spans[i].segment == old {
			w.index.spans[i].segment = s
		}
	}
	r.open = append(r.open, s)
	return r.remove(old)
}

// remove closes a segment that is void, and deletes it unless the log is read-only.
func (r *recoverer) remove(s *segment) error {
	r.open = slices.DeleteFunc(r.open, func(o *segment) bool { return o == s })
	if err := s.file.Close(); err != nil || r.w.opt.ReadOnly {
		return files.Unavailable(err, "open log", "%s cannot be closed", s.path())
	}
	return removeSegment(r.w.fs, s.path())
}

// frameAt returns the frame at off and its length. files.IsReadFailure tells an I/O error from an invalid frame.
func frameAt(win *files.Window, off int64) (frame, int, error) {
	p, err := win.Need(off, frameHeader)
	if err != nil {
		return frame{}, 0, files.ReadFailure(err)
	}
	n, err := frameLength(p)
	if err != nil {
		return frame{}, 0, err
	}
	if p, err = win.Need(off, n); err != nil {
		return frame{}, 0, files.ReadFailure(err)
	}
	f, err := decodeFrame(p)
	return f, n, err
}

// durableBeyond reports whether the damage at off is followed by an intact frame that was written when the segment was
// already durable beyond off.
func durableBeyond(win *files.Window, off int64) (bool, error) {
	for at := off; ; {
		var err error
		if at, err = win.Find(at+1, frameMagic); err != nil || at+frameHeader > win.Size {
			return false, err
		}
		f, _, err := frameAt(win, at)
		if files.IsReadFailure(err) {
			return false, err
		}
		if err == nil && f.durable > uint64(off) {
			return true, nil
		}
	}
}

// HoldsEntries reports whether log/ holds anything. The log of a member starts after a snapshot, so a segment's name
// usually answers that. Only a log that starts at index 1 is read.
func HoldsEntries(fsys vfs.FS) (bool, error) {
	names, err := files.ListIfExists(fsys, files.LogDir)
	if err != nil {
		return false, files.Unavailable(err, "open log", "log/ cannot be listed")
	}
	found := false
	for _, name := range names {
		_, first, ok := parseSegmentName(name)
		if ok && first > 1 {
			return true, nil
		}
		found = found || ok
	}
	if !found {
		return false, nil
	}
	wal, rec, err := Open(fsys, Options{ReadOnly: true})
	// A damaged log must not be taken for an empty one.
	if model.CodeOf(err) == model.CodeCorrupt {
		return true, nil
	}
	if err != nil {
		return false, err
	}
	return rec.Last > 0, wal.Close()
}
