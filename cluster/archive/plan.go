package archive

import (
	"cmp"
	"slices"
)

// Limits of what is kept.
const (
	// MinCheckpointBytes is the journal size that triggers a checkpoint. The journal must also be as large as the
	// newest checkpoint, which bounds write amplification.
	MinCheckpointBytes = 16 << 20
	// MaxSegments is the number of journal segments that triggers a checkpoint. A recovery must read them all.
	MaxSegments = 512
	// A large checkpoint allows one segment for each bytesPerSegment. Merges keep segments at about that size.
	bytesPerSegment = 256 << 10
	// KeepCheckpoints is the number of complete checkpoints to keep, with the journal since the oldest. If the newest
	// is damaged, a recovery uses the one before.
	KeepCheckpoints = 2
)

// Input is what Plan looks at.
type Input struct {
	Generation uint64 // of the cluster now
	Items      []Item // the catalog's rows of the system's tenant
	// Under is the log index of a checkpoint that is being written; 0: none.
	Under uint64
	// Segments overrides MaxSegments unless it is 0.
	Segments int
	// Gone is a log index up to which the log is known to have been truncated; 0: none.
	Gone uint64
	// MergeAfter is a log index up to which segments cannot be merged.
	MergeAfter uint64
	// FinalizedAt is the log index at which the newest upgrade was finalized, or 0. A checkpoint must follow it,
	// because the next release cannot replay the journal before it.
	FinalizedAt uint64
	// Unreadable are the items whose content is lost, damaged, or only on failed disks.
	Unreadable []Item
	// SingleCopy are the items that have one copy, although new ones get more.
	SingleCopy []Item
}

// Output is the state of the archive and the work that is due.
type Output struct {
	// Newest is the log index of the newest complete checkpoint of this generation, or 0. Bytes is its size.
	Newest, Bytes uint64
	// Journaled is the log index after which the next segment starts. It may be lower than Newest, because the previous
	// checkpoint also needs a journal without gaps.
	Journaled uint64
	// Checkpoint says that another one is due.
	Checkpoint bool
	// SingleCopy says that the newest checkpoint or its journal has an item of Input.SingleCopy.
	SingleCopy bool
	// Merge are consecutive segments that one segment should replace.
	Merge []Item
	// Retire are files that no recovery needs any more, the oldest first.
	Retire []Item
}

// compareCheckpoints orders checkpoints by age, the oldest first.
func compareCheckpoints(a, b Item) int {
	return cmp.Or(cmp.Compare(a.Generation, b.Generation), cmp.Compare(a.Index, b.Index), cmp.Compare(a.Of, b.Of))
}

// whole returns the checkpoint that a part belongs to: a value that is equal for all of its parts.
func (i Item) whole() Item {
	i.Part = 0
	i.Bytes = 0
	return i
}

// complete lists the checkpoints of which every part is there, the newest first. Each item must be listed once.
func complete(items []Item) (points []Item) {
	parts := make(map[Item]uint32)
	for _, i := range items {
		parts[i.whole()]++
		if i.Kind == Checkpoint && parts[i.whole()] == i.Of {
			points = append(points, i.whole())
		}
	}
	slices.SortFunc(points, func(a, b Item) int { return compareCheckpoints(b, a) })
	return points
}

// keptCheckpoints returns the newest complete checkpoint and its spares. An unreadable one is a spare only if there are
// not enough others.
func keptCheckpoints(in Input) []Item {
	var readable, unreadable []Item
	for n, p := range complete(in.Items) {
		// The newest one (n == 0) stays first even if it is unreadable. Plan then asks for a new checkpoint.
		if n > 0 && slices.ContainsFunc(in.Unreadable, func(part Item) bool { return part.whole() == p }) {
			unreadable = append(unreadable, p)
		} else {
			readable = append(readable, p)
		}
	}
	points := append(readable, unreadable...)
	return points[:min(len(points), KeepCheckpoints)]
}

// sortedSegments returns the journal segments in the order of the log. A segment precedes those that it includes.
func sortedSegments(items []Item) []Item {
	segments := slices.DeleteFunc(slices.Clone(items), func(i Item) bool { return i.Kind != Journal })
	slices.SortFunc(segments, func(a, b Item) int {
		return cmp.Or(cmp.Compare(a.Generation, b.Generation), cmp.Compare(a.From, b.From), cmp.Compare(b.To, a.To))
	})
	return segments
}

// Follow returns the segments of a generation that continue a log index without a gap, and the last index they cover.
func Follow(items []Item, generation, from uint64) (segments []Item, to uint64) {
	to = from
	for _, s := range sortedSegments(items) {
		if s.Generation != generation {
			continue
		}
		if s.From > to+1 {
			break
		}
		if s.To > to {
			segments = append(segments, s)
			to = s.To
		}
	}
	return segments, to
}

// Plan decides whether a checkpoint or a merge is due, and which files can be deleted.
func Plan(in Input) Output {
	points := keptCheckpoints(in)
	out := Output{Retire: retire(in, points)}
	// A journal continues only a checkpoint of its own generation, so each generation begins with one.
	if len(points) == 0 || points[0].Generation != in.Generation {
		out.Checkpoint = in.Under == 0
		return out
	}
	out.Newest = points[0].Index
	for _, i := range in.Items {
		if i.whole() == points[0] {
			out.Bytes += i.Bytes
		}
	}
	segments, to := Follow(in.Items, in.Generation, out.Newest)
	out.Journaled = to
	for _, p := range points {
		if p.Generation != in.Generation {
			continue
		}
		// The journal of a spare checkpoint may end before the newest one. Continue it from there, so that the spare
		// stays usable, unless the log no longer has those entries.
		if _, older := Follow(in.Items, in.Generation, p.Index); older < out.Newest && older >= in.Gone {
			out.Journaled = older
		}
	}
	bytes := uint64(0)
	for _, s := range segments {
		bytes += s.Bytes
	}
	most := cmp.Or(in.Segments, max(MaxSegments, int(out.Bytes/bytesPerSegment)))
	needed := func(i Item) bool { return slices.Contains(points, i.whole()) || neededBy(points, i) }
	// Only a new checkpoint helps if the log was truncated beyond the journal's end, if an upgrade was finalized after
	// the newest checkpoint, or if a needed file cannot be read.
	broken := to < in.Gone || out.Newest < in.FinalizedAt || slices.ContainsFunc(in.Unreadable, needed)
	out.SingleCopy = slices.ContainsFunc(in.SingleCopy, func(i Item) bool {
		return i.whole() == points[0] || slices.Contains(segments, i)
	})
	long := len(segments) >= most || bytes >= max(MinCheckpointBytes, out.Bytes)
	// Only one checkpoint is written at a time; Under is 0 if none is in progress.
	out.Checkpoint = in.Under == 0 && (broken || out.SingleCopy || long)
	// A journal that has outgrown its checkpoint is not merged. A new checkpoint is due as soon as the journal reaches
	// MinCheckpointBytes.
	if in.Under == 0 && !out.Checkpoint && bytes < out.Bytes {
		out.Merge = merge(segments, in.MergeAfter)
	}
	return out
}

// retire returns the files that belong neither to the kept checkpoints nor to their journal, and the
// segments that a merge has replaced.
func retire(in Input, kept []Item) (out []Item) {
	if len(kept) == 0 {
		return nil // without a complete checkpoint, a recovery may need any file
	}
	// The empty cases below keep a file.
	replaced := merged(in.Items, in.Unreadable)
	for _, i := range in.Items {
		switch {
		case slices.Contains(kept, i.whole()):
		case i.Kind == Checkpoint && i.Generation == in.Generation && i.Index == in.Under && in.Under != 0:
		case i.Kind == Checkpoint && compareCheckpoints(i, kept[0]) > 0 && in.Under != 0:
			// Newer than the newest complete one, and not being written by this node. It is left for the next pass,
			// when no write is in progress.
		case i.Kind == Journal && neededBy(kept, i) && !replaced[i]:
		default:
			out = append(out, i)
		}
	}
	slices.SortFunc(out, func(a, b Item) int {
		return cmp.Or(cmp.Compare(a.Generation, b.Generation), cmp.Compare(max(a.Index, a.To), max(b.Index, b.To)),
			cmp.Compare(a.Part, b.Part))
	})
	return out
}

// neededBy reports whether a segment goes beyond a kept checkpoint of its generation,
// or is of a generation that has none yet.
func neededBy(kept []Item, segment Item) bool {
	if segment.Generation > kept[0].Generation {
		return true
	}
	return slices.ContainsFunc(kept, func(p Item) bool {
		return p.Generation == segment.Generation && segment.To > p.Index
	})
}
