package links

import (
	"cmp"
	"context"
	"sync/atomic"
	"time"

	"tiercel/cluster/model"
	"tiercel/messages"
)

// maxMisses is how many fetches in a row may reach nodes without the pin before a transfer starts again.
const maxMisses = 128

const noRoomForParts = "the tenant's limit on files in the receiving cluster has no room for its parts"

// sendInParts sends a large file from where an earlier try has stopped. It returns an error only if ctx has ended or a
// cluster is unavailable. Any other failure holds only this file.
func (l *sender) sendInParts(ctx context.Context, t *transfer) error {
	key := l.to.cluster + t.entry.Path
	if _, busy := l.sending.LoadOrStore(key, true); busy { // an older version is being sent; this one stays queued
		l.cfg.Env.Sleep(ctx, time.Second)
		return nil
	}
	defer l.sending.Delete(key)
	switch err := l.sendParts(ctx, t); {
	case err == nil:
		t.done("")
	case ctx.Err() != nil || model.CodeOf(err) == model.CodeUnavailable || model.CodeOf(err) == model.CodeNoMaster:
		return err
	default:
		t.done(cmp.Or(reason(err), "it was refused"))
	}
	return nil
}

// open pins the version of a file that is current in the sending cluster, and makes it the one to send. Choosing and
// pinning it in one call leaves no round trip in which it can be replaced.
func (l *sender) open(ctx context.Context, t *transfer) error {
	// No content is read, but checkPieces rejects an empty part.
	opened, err := l.from.fetch(ctx, []*messages.LinkPiece{{Entry: t.entry, Part: true, Open: true, Length: 1}})
	if err := refusal(opened, err); err != nil {
		return err
	}
	if e := opened[0].Entry; e.GetRow() == nil || e.Stamp == nil || e.Path != t.entry.Path {
		return errMalformed()
	}
	t.entry = opened[0].Entry
	return nil
}

// missed reports whether a part should be fetched again. Calls to the other cluster are spread over its nodes, and only
// those that have pinned a replaced file can read it.
func (t *transfer) missed(fetched *messages.LinkPiece) bool {
	if !fetched.Replaced {
		t.misses.Store(0)
		return false
	}
	return t.misses.Add(1) < maxMisses
}

func (l *sender) sendParts(ctx context.Context, t *transfer) error {
	atOnce := window
	if t.entry.Pending.GetReason() == noRoomForParts {
		atOnce = 1 // the receiver can join only parts that arrive in order
	}
	// With reuse, the receiver copies the content from its own file in another tier, so the sender has nothing to pin.
	if !t.reuse {
		if err := l.open(ctx, t); err != nil {
			return err
		}
	}
	again := t.missed
	// ends[0] is the driver's own cluster. Its fetches all reach this node, so repeating one cannot find another pin,
	// and the pin can be released as soon as the transfer ends.
	if l.from == l.ends[0] { // this node reads all parts
		again = nil
		defer l.opened.close(ctx, t.entry)
	}
	// open may have replaced the entry by a newer version.
	if t.entry.Row.SizeBytes == 0 { // it was emptied, and has no parts
		return refusal(l.to.store(ctx, []*messages.LinkPiece{{Entry: t.entry}}))
	}
	begun, err := l.to.call(ctx, &messages.LinkCall{Kind: &messages.LinkCall_Begin{Begin: t.entry}})
	if err != nil {
		return err
	}
	size := t.entry.Row.SizeBytes
	var taken atomic.Uint64 // bytes claimed beyond begun.Offset
	err = l.each(ctx, atOnce, atOnce, func(ctx context.Context, _ int) error {
		for {
			// Parts exceed the stride if the file would otherwise have more than maxParts.
			piece := max(l.stride.Load(), size/maxParts+1)
			offset := min(size, begun.Offset) + taken.Add(piece) - piece
			if offset >= size {
				return nil
			}
			part := &messages.LinkPiece{
				Entry: t.entry, Part: true, Offset: offset, Length: min(piece, size-offset), Reuse: t.reuse,
			}
			if err := refusal(l.carry(ctx, []*messages.LinkPiece{part}, again)); err != nil {
				return err
			}
		}
	})
	if err == nil {
		_, err = l.repeat(ctx, l.to, &messages.LinkCall{Kind: &messages.LinkCall_Finish{Finish: t.entry}})
	}
	return err
}

// refusal returns the error of a call with one piece, or else the error of that piece.
func refusal(pieces []*messages.LinkPiece, err error) error {
	if err == nil && pieces[0].Error != "" {
		return conflict("%s", pieces[0].Error)
	}
	return err
}
