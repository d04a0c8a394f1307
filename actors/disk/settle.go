package disk

import (
	"fmt"
	"strings"

	"github.com/asynkron/protoactor-go/actor"

	"tiercel/actors/runtime"
	"tiercel/cluster/model"
	"tiercel/cluster/pace"
	"tiercel/messages"
	"tiercel/store/volume"
)

// To settle a copy is to make it equal to what the catalog says of its sealed volume. The master orders that for a
// member that missed the seal or is damaged, and for a new member, which has no copy yet. The result must have the
// sealed length and, if the seal has one, its digest.
//
// The first disk step inspects the local copy, and trims it to the sealed length. Missing bytes are then fetched from
// other disks, one piece at a time:
//
//	nextPiece ──▶ the master grants bandwidth ──▶ fetchPiece ──▶ onPiece ──▶ writePiece ──▶ onSettled ──▶ nextPiece
//
// At its full length, the copy is compared with the digest of the seal. If it differs, it is fetched again from its
// beginning. An existing copy is never overwritten for that: a replacement is written next to it, and takes its place
// only when it is complete and verified, because even a damaged copy may be the last one of some records.
//
// settle_disk.go has the disk steps, which run outside the actor and return a settled. bandwidth.go handles the grants.
// rebuild.go computes the member of a coded volume from the other fragments, if no source has the same one.

// settling is the progress of one SettleVolume order. A disk has at most one for each volume.
type settling struct {
	req     *messages.SettleVolume // the first order; the results of its disk steps carry this pointer
	replyTo *actor.PID             // the sender of the newest retry of that order
	header  *messages.Header       // of that retry

	// The one event that it waits for. A reply or a timer with another request number is outdated.
	awaits     await
	requestID  uint64
	timeout    runtime.Timeout // of the request to a source
	unanswered int             // requests for the bandwidth of this piece that have timed out
	pieceBytes uint64          // the size of this piece

	// The copy.
	end           uint64              // its length after the newest disk step
	startsCopy    bool                // the next piece is the first of a new copy, so end does not apply
	fetchedAll    bool                // this order has begun the copy, so all its bytes are from the sources
	replaceReason string              // why the existing copy is being replaced; empty if it is not
	replacement   *volume.Replacement // the unfinished new copy, or nil; a running disk step owns it meanwhile

	// The sources are req.Sources, and after them the rebuild of a coded member.
	source        int    // the index of the current one
	discarded     int    // fetched copies that had a wrong digest; also the source with which the current copy began
	laggingSource string // a source that is asked for the previous volume generation, or ""; see nextSource
	rebuild       rebuild
}

// await is what a settling waits for.
type await uint8

const (
	awaitDisk      await = iota // the result of a disk step
	awaitGrant                  // the master's grant of bandwidth
	awaitTurn                   // the end of a pause that leaves this disk to the requests of clients
	awaitPiece                  // a piece from a source
	awaitHeader                 // in a rebuild, the header of the next record
	awaitFragments              // in a rebuild, the fragments of other members
)

// settleDue is the timer of a settling. settling.awaits says what it means.
type settleDue struct {
	volume, requestID uint64
}

// maxUnanswered is the number of requests for bandwidth after which a disk stops waiting for the master.
const maxUnanswered = 10

// settleVolume handles a SettleVolume order. The reply follows when the copy is verified, or cannot be completed.
func (d *Disk) settleVolume(ctx *runtime.Context, from *actor.PID, req *messages.SettleVolume) {
	running := d.settling[req.Volume]
	switch {
	case running == nil:
		// Each settling holds a piece in memory, so the disk and the node both limit their number.
		onNode := d.cfg.Budget.used[usedSettles].Load()
		if len(d.settling) >= maxSettling.Get(ctx) || onNode >= nodeCopies {
			d.settleReply(ctx, from, req.Header, &settled{req: req, err: model.Errorf(model.CodeOverloaded,
				"settle volume", "%d copies are being settled; order it again later", onNode)})
			return
		}
	case sameSettle(running.req, req):
		// A retry must not restart a copy that takes long. It only redirects the reply; the sources stay those of the
		// first order.
		running.replyTo = from
		running.header = req.Header
		return
	case running.req.ReplicaGen > req.ReplicaGen:
		// Replica generations only grow, so this order was delayed.
		d.settleReply(ctx, from, req.Header, &settled{req: req, err: model.Errorf(model.CodeConflict, "settle volume",
			"volume %d is being settled as replica generation %d, which is newer than %d", req.Volume,
			running.req.ReplicaGen, req.ReplicaGen)})
		return
	default:
		// This order supersedes the running one, which gets no reply, and takes its place within the limits.
		d.stopGathering(ctx, running.rebuild.gathering)
		d.discardReplacement(ctx, running.replacement)
	}

	d.settling[req.Volume] = &settling{req: req, replyTo: from, header: req.Header}
	d.endAppends(ctx, req)

	// changeCopy runs a step outside the actor, after all earlier steps of the volume, even those of superseded orders.
	volumes := d.cfg.Volumes
	inherited := d.cfg.Inherited
	d.changeCopy(ctx, req.Volume, func() any {
		// On a disk that has had another id, the end of a copy may have records that the catalog never knew. A
		// duplicate goes to quarantine before firstSettle trims them.
		if inherited {
			if err := saveBeforeTrim(volumes, req); err != nil {
				return &settled{req: req, err: err}
			}
		}
		return firstSettle(volumes, req)
	})
}

// sameSettle reports whether two orders for a volume ask for the same work. Their sources may differ.
func sameSettle(a, b *messages.SettleVolume) bool {
	return a.Generation == b.Generation && a.ReplicaGen == b.ReplicaGen && a.SealedEnd == b.SealedEnd &&
		a.Job == b.Job && a.Replace == b.Replace
}

// endAppends stops the Volume actor of a copy that has missed the seal, and so still takes appends. A copy with a newer
// volume or replica generation than the order is left alone, because the order is then outdated.
func (d *Disk) endAppends(ctx *runtime.Context, req *messages.SettleVolume) {
	state, exists := d.cfg.Volumes.State(model.VolumeID(req.Volume))
	open := d.open[req.Volume]
	if open == nil || !exists || open.generation > req.Generation || state.ReplicaGen > req.ReplicaGen {
		return
	}
	open.writable = false
	ctx.Send(open.pid,
		&messages.FenceVolume{Header: &messages.Header{}, Volume: req.Volume, Generation: open.generation})
}

// onSettled handles the result of a disk step. It continues with the next piece, starts the copy over, or ends the
// settling.
func (d *Disk) onSettled(ctx *runtime.Context, result *settled) {
	s := d.settling[result.req.Volume]
	if s == nil || s.req != result.req { // the order has ended or was superseded while the step ran
		d.discardReplacement(ctx, result.replacement)
		return
	}
	s.end = result.end
	s.replacement = result.replacement
	d.noteDisk(ctx, result.req.Volume, result.err) // an I/O error counts against the health of the disk

	incomplete := result.err == nil && result.digest == nil
	corrupt := model.CodeOf(result.err) == model.CodeCorrupt
	switch {
	case result.absent: // there is no copy, or result.why says why it cannot be completed
		s.startsCopy = true
		s.replaceReason = result.why
	case result.discarded && s.discarded >= s.sourceCount(): // each source has had its turn as the first
		d.endSettle(ctx, s, &settled{req: s.req, err: model.Errorf(model.CodeCorrupt, "settle volume",
			"the data that %s sent of volume %d is not what was sealed; check their copies",
			s.sourceNames(), s.req.Volume)})
		return
	case result.discarded: // discardFetchedCopy has ended, and has chosen the source for the next attempt
		s.startsCopy = true
		s.fetchedAll = false
	case incomplete: // the copy is still short, so the next piece follows
	case corrupt && s.fetchedAll:
		d.discardFetchedCopy(ctx, s)
		return
	case corrupt:
		// Some of the bytes were here before, so the sources are not suspected yet. A replacement is fetched.
		s.startsCopy = true
		s.replaceReason = result.err.Error()
	default: // the copy is verified, or the step has failed for another reason
		d.endSettle(ctx, s, result)
		return
	}

	// A volume without records has only its file header, which the disk writes itself.
	if s.startsCopy && s.req.SealedEnd <= volume.DataStart {
		d.writePiece(ctx, s, nil)
		return
	}
	d.nextPiece(ctx, s)
}

// discardFetchedCopy deletes a copy that does not match the seal although all its bytes were fetched. One of the
// sources used must be damaged, so each is told to check its copy. The next attempt begins one source further down the
// list.
func (d *Disk) discardFetchedCopy(ctx *runtime.Context, s *settling) {
	usedSources := s.req.Sources[s.discarded:min(s.source+1, len(s.req.Sources))]
	for _, disk := range usedSources {
		ctx.Send(runtime.DiskActor(ctx.Runtime(), disk), &messages.CheckCopy{
			Volume: s.req.Volume, Cause: "a copy made from it is not what was sealed",
		})
	}
	s.discarded++
	s.source = s.discarded

	volumes := d.cfg.Volumes
	req := s.req
	wasReplacement := s.replaceReason != ""
	d.changeCopy(ctx, req.Volume, func() any {
		// A replacement that fails its check has already deleted itself. Drop would delete the old copy, which must
		// stay.
		var err error
		if !wasReplacement {
			err = volumes.Drop(model.VolumeID(req.Volume), req.ReplicaGen)
		}
		return &settled{req: req, discarded: err == nil, err: err}
	})
}

// nextOffset returns the offset in the volume at which the next piece begins.
func (s *settling) nextOffset() uint64 {
	if s.startsCopy {
		return volume.DataStart
	}
	return s.end
}

// nextPiece chooses the size of the next piece, and asks the master for its bandwidth. The grant leads to fetchPiece.
func (d *Disk) nextPiece(ctx *runtime.Context, s *settling) {
	if d.failIfOutOfSources(ctx, s) {
		return
	}

	// Pieces are smaller under a low bandwidth limit, so that they do not arrive in bursts.
	paced := pace.Piece(d.settings.GetNodeBackgroundBytesPerSecond(), d.settings.GetBackgroundBytesPerSecond())
	s.pieceBytes = min(paced, maxPieceBytes.Get(ctx))
	if s.rebuilds() {
		planned := d.planRebuild(ctx, s)
		if !planned { // it has requested the header of the next record, whose reply leads here again
			return
		}
	} else {
		s.pieceBytes = min(s.pieceBytes, s.req.SealedEnd-s.nextOffset())
	}

	s.expect(ctx, awaitGrant)
	s.unanswered = 0
	d.requestBandwidth(ctx, s)
}

// expect makes the settling wait for an event under a new request number. The number is random, because replies to
// requests from before a restart of the actor may still arrive.
func (s *settling) expect(ctx *runtime.Context, event await) {
	s.awaits = event
	s.requestID = ctx.Rand()
}

// failIfOutOfSources ends a settling that has no source left, and reports whether it did.
func (d *Disk) failIfOutOfSources(ctx *runtime.Context, s *settling) bool {
	if s.source < s.sourceCount() {
		return false
	}
	reason := "no other copy is named"
	if s.sourceCount() > 0 {
		reason = fmt.Sprintf("%s could not be read beyond byte %d", s.sourceNames(), s.nextOffset())
	}
	d.failFetch(ctx, s, model.Errorf(model.CodeUnavailable, "settle volume",
		"the copy of volume %d is not whole and %s", s.req.Volume, reason))
	return true
}

// failFetch ends a settling that cannot get its next piece. If that was the first piece of a new copy or of a
// replacement, the error also says that this disk has no usable copy, so that the master can mark the member as
// damaged.
func (d *Disk) failFetch(ctx *runtime.Context, s *settling, err *model.Error) {
	if s.startsCopy {
		_ = err.With(model.DetailReason, model.ReasonAbsent) // changes err in place
	}
	d.endSettle(ctx, s, &settled{req: s.req, end: s.end, err: err})
}

// sourceNames names the sources in an error message.
func (s *settling) sourceNames() string {
	if len(s.req.Holders) > 0 {
		return "the other members"
	}
	return strings.Join(s.req.Sources, ", ")
}

// fetchPiece asks the current source for the piece whose bandwidth was granted. If a source fails, the next one is
// asked under the same grant.
func (d *Disk) fetchPiece(ctx *runtime.Context, s *settling) {
	if d.failIfOutOfSources(ctx, s) {
		return
	}
	if s.rebuilds() {
		d.fetchFragments(ctx, s)
		return
	}

	source := s.req.Sources[s.source]
	generation := s.req.Generation
	if source == s.laggingSource {
		generation-- // see nextSource
	}
	s.expect(ctx, awaitPiece)
	ctx.Request(runtime.DiskActor(ctx.Runtime(), source), &messages.ReadVolume{
		Header: &messages.Header{Request: s.requestID, Background: true}, Volume: s.req.Volume,
		Generation: generation, Offset: s.nextOffset(), Bytes: s.pieceBytes, Fragment: s.req.Fragment,
	})
	s.timeout.Start(ctx, pieceTimeout.Get(ctx), settleDue{s.req.Volume, s.requestID})
}

// onSettleDue handles the timer of a settling. A timer may also fire after its event has arrived, and is then ignored.
func (d *Disk) onSettleDue(ctx *runtime.Context, timer settleDue) {
	s := d.settling[timer.volume]
	if s == nil || s.requestID != timer.requestID {
		return
	}
	switch s.awaits {
	case awaitGrant: // the master has not answered
		d.onBandwidthSilent(ctx, s)
	case awaitTurn: // the pause is over
		d.fetchPiece(ctx, s)
	case awaitHeader: // the member that was asked last has not answered, so the next one is asked
		d.onSilent(ctx, s.rebuild.asked[len(s.rebuild.asked)-1], s.requestID)
		d.requestHeader(ctx, s)
	case awaitPiece: // the source has not answered
		ctx.Cancel(runtime.DiskActor(ctx.Runtime(), s.req.Sources[s.source]), s.requestID)
		s.source++
		d.fetchPiece(ctx, s)
	}
}

// onPiece handles the reply of a source, which has a piece or, in a rebuild, the header of a record.
func (d *Disk) onPiece(ctx *runtime.Context, reply *messages.ReadVolumeReply) {
	s := d.settling[reply.Volume]
	if s == nil || reply.Header.GetRequest() != s.requestID {
		return
	}
	if s.awaits == awaitHeader {
		d.onHeader(ctx, s, reply)
		return
	}
	if s.awaits != awaitPiece || reply.Offset != s.nextOffset() {
		return
	}

	// A source without further bytes is itself short. Bytes beyond the sealed end were never requested.
	pieceEnd := s.nextOffset() + uint64(len(reply.Data))
	if reply.Error != nil || len(reply.Data) == 0 || pieceEnd > s.req.SealedEnd {
		s.nextSource()
		d.fetchPiece(ctx, s)
		return
	}
	d.writePiece(ctx, s, reply.Data)
}

// nextSource chooses what to ask for after the current source has replied without a usable piece.
//
// A volume gets a new generation when it is reopened, and a disk that has become read-only cannot record that. It then
// rejects reads of the new generation, although it may have the only copy. If the volume was sealed before that
// generation got any record, the previous one has the same bytes, so the same source is first asked for that one.
func (s *settling) nextSource() {
	source := s.req.Sources[s.source]
	generationIsEmpty := s.req.SealedEnd <= s.req.GenerationStart
	if generationIsEmpty && source != s.laggingSource {
		s.laggingSource = source
		return
	}
	s.source++
	s.laggingSource = ""
}

// writePiece starts the disk step that writes a piece. The step creates the copy before its first piece, and verifies
// it after the last.
func (d *Disk) writePiece(ctx *runtime.Context, s *settling, data []byte) {
	step := filling{
		volumes: d.cfg.Volumes, req: s.req, at: s.nextOffset(), data: data, why: s.replaceReason,
		replacement: s.replacement,
	}
	// The step owns the replacement until its result returns it. Otherwise a new order could discard it during the
	// write.
	s.replacement = nil
	s.awaits = awaitDisk

	first := s.startsCopy
	if first {
		s.startsCopy = false
		s.fetchedAll = true
	}
	d.changeCopy(ctx, s.req.Volume, func() any {
		if first {
			if err := step.begin(); err != nil {
				return &settled{req: step.req, err: err}
			}
		}
		result := step.piece()

		// A copy remembers which version of the catalog's row it follows, and rejects delayed orders from older ones,
		// which could trim it. The first step has noted that, but a copy that was created since then does not know it.
		verified := result.err == nil && result.digest != nil
		if verified {
			result.err = noteRow(step.volumes, step.req)
		}
		return result
	})
}

// discardReplacement deletes an unfinished replacement, which may be nil. The copy that it was to replace stays.
func (d *Disk) discardReplacement(ctx *runtime.Context, replacement *volume.Replacement) {
	if replacement != nil {
		ctx.OffloadTo(d.cfg.Device, func() any { return &givenUp{replacement.Discard()} })
	}
}

// givenUp is the result of discardReplacement. It matters only for the health of the disk.
type givenUp struct{ err error }

// endSettle ends a settling with a result, and replies. A copy that is still short stays, so that a later order
// continues it. An unfinished replacement is deleted, so that order fetches it from its beginning.
func (d *Disk) endSettle(ctx *runtime.Context, s *settling, result *settled) {
	delete(d.settling, s.req.Volume)
	d.discardReplacement(ctx, s.replacement)

	if result.err == nil {
		// The copy needs no Volume actor any more, unless the volume was reopened meanwhile and takes appends again.
		if open := d.open[s.req.Volume]; open != nil {
			reopened := open.writable && open.generation > s.req.Generation
			if !reopened {
				d.closeVolume(ctx, s.req.Volume)
			}
		}
		if s.req.Job != 0 {
			d.noteCopied(ctx, result.end) // enough copied bytes cause an early report of the capacity
		}
	}
	d.settleReply(ctx, s.replyTo, s.header, result)
}

// settleReply answers a SettleVolume order.
func (d *Disk) settleReply(ctx *runtime.Context, to *actor.PID, header *messages.Header, result *settled) {
	// Intact promises that the ordered copy is durable and undamaged up to End, even if the order has failed. The
	// master relies on it to log the length of a short copy, or the loss of the rest if there is no other copy.
	req := result.req
	state, exists := d.cfg.Volumes.State(model.VolumeID(req.Volume))
	isOrderedCopy := exists && state.Generation == req.Generation && state.ReplicaGen == req.ReplicaGen
	sound := state.Fenced && !state.Broken && !state.Partial && state.Damage == ""
	durableToEnd := result.end > 0 && result.end == state.Watermark

	ctx.Send(to, &messages.SettleVolumeReply{
		Header: messages.ReplyHeader(header), Volume: req.Volume, Generation: req.Generation,
		ReplicaGen: req.ReplicaGen, Disk: d.cfg.ID, End: result.end, Digest: result.digest,
		Error: messages.FromError(result.err), Intact: isOrderedCopy && sound && durableToEnd,
	})
}
