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

// settling is the progress of settling one copy of a sealed volume. It waits for one event at a time: awaits is the
// kind of event, and asked is its request number.
type settling struct {
	to        *actor.PID
	header    *messages.Header
	req       *messages.SettleVolume
	end       uint64 // current length of the copy
	source    int    // index of the source for the next piece
	lagging   string // a source that is asked for the previous generation
	round     int    // complete fetches that failed verification
	awaits    await
	requestID uint64          // number of the pending request
	bytes     uint64          // of the piece in flight
	timeout   runtime.Timeout // of that piece
	silent    int             // times the master did not answer

	startsCopy  bool   // the next piece starts a new copy
	why         string // why the existing copy is replaced; empty if it is not
	made        bool   // this order fetched every byte from the sources
	replacement *volume.Replacement
	rebuild     rebuild
}

// await is what a settling waits for.
type await uint8

const (
	awaitDisk await = iota
	awaitGrant
	awaitTurn
	awaitPiece
	awaitHeader
	awaitFragments
)

type settleDue struct {
	volume, requestID uint64
}

// settleVolume starts to make the local copy match the volume's row in the catalog.
func (d *Disk) settleVolume(ctx *runtime.Context, to *actor.PID, m *messages.SettleVolume) {
	s := d.settling[m.Volume]
	switch {
	case s != nil && sameSettle(s.req, m):
		s.to, s.header = to, m.Header // a retry; the reply follows when the work ends
		return
	case s != nil && s.req.ReplicaGen > m.ReplicaGen:
		d.settleReply(ctx, to, m.Header, &settled{req: m, err: model.Errorf(model.CodeConflict, "settle volume",
			"volume %d is being settled as replica generation %d, which is newer than %d", m.Volume, s.req.ReplicaGen,
			m.ReplicaGen)})
		return
	case s == nil && (len(d.settling) >= maxSettling.Get(ctx) || d.cfg.Budget.used[usedSettles].Load() >= nodeCopies):
		d.settleReply(ctx, to, m.Header, &settled{req: m, err: model.Errorf(model.CodeOverloaded, "settle volume",
			"%d copies are being settled; order it again later", d.cfg.Budget.used[usedSettles].Load())})
		return
	}
	if s != nil {
		d.stopGathering(ctx, s.rebuild.gathering)
		d.giveUp(ctx, s.replacement)
	}
	d.settling[m.Volume] = &settling{to: to, header: m.Header, req: m}
	d.endAppends(ctx, m)
	volumes, inherited := d.cfg.Volumes, d.cfg.Inherited
	d.changeCopy(ctx, m.Volume, func() any {
		if inherited {
			if err := saveBeforeTrim(volumes, m); err != nil {
				return &settled{req: m, err: err}
			}
		}
		return firstSettle(volumes, m)
	})
}

func sameSettle(a, b *messages.SettleVolume) bool {
	return a.Generation == b.Generation && a.ReplicaGen == b.ReplicaGen && a.SealedEnd == b.SealedEnd &&
		a.Job == b.Job && a.Replace == b.Replace
}

// endAppends stops the Volume of a copy that is settled because its volume is sealed.
func (d *Disk) endAppends(ctx *runtime.Context, m *messages.SettleVolume) {
	state, here := d.cfg.Volumes.State(model.VolumeID(m.Volume))
	o := d.open[m.Volume]
	if o == nil || !here || o.generation > m.Generation || state.ReplicaGen > m.ReplicaGen {
		return
	}
	o.writable = false
	ctx.Send(o.pid, &messages.FenceVolume{Header: &messages.Header{}, Volume: m.Volume, Generation: o.generation})
}

// onSettled handles the result of a disk step: it requests the next piece or ends the settling.
func (d *Disk) onSettled(ctx *runtime.Context, m *settled) {
	s := d.settling[m.req.Volume]
	if s == nil || s.req != m.req {
		d.giveUp(ctx, m.replacement)
		return
	}
	s.end, s.replacement = m.end, m.replacement
	d.noteDisk(ctx, m.req.Volume, m.err)
	switch {
	case m.absent:
		s.startsCopy, s.why = true, m.why
	case m.discarded && s.round >= s.sources():
		d.endSettle(ctx, s, &settled{req: s.req, err: model.Errorf(model.CodeCorrupt, "settle volume",
			"the data that %s sent of volume %d is not what was sealed; check their copies",
			s.sourceNames(),
			s.req.Volume)})
		return
	case m.discarded:
		s.startsCopy, s.made = true, false
	case m.err == nil && m.digest == nil:
		// more to fetch
	case model.CodeOf(m.err) == model.CodeCorrupt && s.made:
		d.discard(ctx, s)
		return
	case model.CodeOf(m.err) == model.CodeCorrupt:
		s.startsCopy, s.why = true, m.err.Error()
	default:
		d.endSettle(ctx, s, m)
		return
	}
	if s.startsCopy && s.req.SealedEnd <= volume.DataStart {
		d.fill(ctx, s, nil)
		return
	}
	d.nextPiece(ctx, s)
}

// discard deletes a fetched copy that does not match the seal. One of the sources used must be damaged, so it tells
// them to check their copies and starts over with the next source.
func (d *Disk) discard(ctx *runtime.Context, s *settling) {
	for _, disk := range s.req.Sources[s.round:min(s.source+1, len(s.req.Sources))] {
		ctx.Send(runtime.DiskActor(ctx.Runtime(), disk), &messages.CheckCopy{
			Volume: s.req.Volume, Cause: "a copy made from it is not what was sealed",
		})
	}
	s.round++
	s.source = s.round
	volumes, req, replaced := d.cfg.Volumes, s.req, s.why != ""
	d.changeCopy(ctx, req.Volume, func() any {
		var err error
		if !replaced { // a replacement is already deleted, and the old copy stays
			err = volumes.Drop(model.VolumeID(req.Volume), req.ReplicaGen)
		}
		return &settled{req: req, discarded: err == nil, err: err}
	})
}

// at returns the offset of the next piece.
func (s *settling) at() uint64 {
	if s.startsCopy {
		return volume.DataStart
	}
	return s.end
}

// nextPiece chooses the size of the next piece and asks the master (actors/master/repair) whether it may be fetched
// now.
func (d *Disk) nextPiece(ctx *runtime.Context, s *settling) {
	if d.outOfSources(ctx, s) {
		return
	}
	s.bytes = min(pace.Piece(d.settings.GetNodeBackgroundBytesPerSecond(), d.settings.GetBackgroundBytesPerSecond()),
		maxPieceBytes.Get(ctx))
	if !s.rebuilds() {
		s.bytes = min(s.bytes, s.req.SealedEnd-s.at())
	} else if !d.planRebuild(ctx, s) {
		return
	}
	s.awaits, s.requestID, s.silent = awaitGrant, ctx.Rand(), 0
	d.requestBandwidth(ctx, s)
}

func (d *Disk) outOfSources(ctx *runtime.Context, s *settling) bool {
	if s.source < s.sources() {
		return false
	}
	named := "no other copy is named"
	if s.sources() > 0 {
		named = fmt.Sprintf("%s could not be read beyond byte %d", s.sourceNames(), s.at())
	}
	d.failFetch(ctx, s, model.Errorf(model.CodeUnavailable, "settle volume",
		"the copy of volume %d is not whole and %s", s.req.Volume, named))
	return true
}

// failFetch ends a settling that cannot get its next piece. The reply says if there is no usable copy.
func (d *Disk) failFetch(ctx *runtime.Context, s *settling, err *model.Error) {
	if s.startsCopy {
		_ = err.With(model.DetailReason, model.ReasonAbsent)
	}
	d.endSettle(ctx, s, &settled{req: s.req, end: s.end, err: err})
}

func (s *settling) sourceNames() string {
	if len(s.req.Holders) > 0 {
		return "the other members"
	}
	return strings.Join(s.req.Sources, ", ")
}

// maxSilent limits the unanswered requests for bandwidth.
const maxSilent = 10

// fetch asks a source for the piece that was granted.
func (d *Disk) fetch(ctx *runtime.Context, s *settling) {
	if d.outOfSources(ctx, s) {
		return
	}
	if s.rebuilds() {
		d.fetchFragments(ctx, s)
		return
	}
	s.awaits, s.requestID = awaitPiece, ctx.Rand()
	source, generation := s.req.Sources[s.source], s.req.Generation
	if source == s.lagging {
		generation--
	}
	ctx.Request(runtime.DiskActor(ctx.Runtime(), source), &messages.ReadVolume{
		Header: &messages.Header{Request: s.requestID, Background: true}, Volume: s.req.Volume,
		Generation: generation, Offset: s.at(), Bytes: s.bytes, Fragment: s.req.Fragment,
	})
	s.timeout.Start(ctx, pieceTimeout.Get(ctx), settleDue{s.req.Volume, s.requestID})
}

// onSettleDue handles a timeout of the master or of a source, or the end of a rate-limit pause.
func (d *Disk) onSettleDue(ctx *runtime.Context, m settleDue) {
	s := d.settling[m.volume]
	if s == nil || s.requestID != m.requestID {
		return
	}
	switch s.awaits {
	case awaitGrant:
		d.onBandwidthSilent(ctx, s)
	case awaitTurn:
		d.fetch(ctx, s)
	case awaitHeader:
		d.onSilent(ctx, s.rebuild.asked[len(s.rebuild.asked)-1], s.requestID)
		d.requestHeader(ctx, s)
	case awaitPiece:
		ctx.Cancel(runtime.DiskActor(ctx.Runtime(), s.req.Sources[s.source]), s.requestID)
		s.source++
		d.fetch(ctx, s)
	}
}

// onPiece writes a fetched piece. If the source failed or has no more bytes, it tries the next source under the same
// grant.
func (d *Disk) onPiece(ctx *runtime.Context, m *messages.ReadVolumeReply) {
	s := d.settling[m.Volume]
	if s != nil && s.awaits == awaitHeader && m.Header.GetRequest() == s.requestID {
		d.onHeader(ctx, s, m)
		return
	}
	if s == nil || s.awaits != awaitPiece || m.Header.GetRequest() != s.requestID || m.Offset != s.at() {
		return
	}
	if m.Error != nil || len(m.Data) == 0 || s.at()+uint64(len(m.Data)) > s.req.SealedEnd {
		// A read-only disk cannot begin a new generation. If that has no records, the previous one has the same bytes.
		if source := s.req.Sources[s.source]; source != s.lagging && s.req.SealedEnd <= s.req.GenerationStart {
			s.lagging = source
		} else {
			s.source, s.lagging = s.source+1, ""
		}
		d.fetch(ctx, s)
		return
	}
	d.fill(ctx, s, m.Data)
}

// fill writes a piece. For the first piece of a new copy, it creates the copy.
func (d *Disk) fill(ctx *runtime.Context, s *settling, data []byte) {
	f := filling{volumes: d.cfg.Volumes, req: s.req, at: s.at(), data: data, why: s.why, replacement: s.replacement}
	making := s.startsCopy
	// the offloaded work takes ownership of the replacement
	s.awaits, s.made, s.startsCopy, s.replacement = awaitDisk, s.made || making, false, nil
	d.changeCopy(ctx, s.req.Volume, func() any {
		if making {
			if err := f.begin(); err != nil {
				return &settled{req: f.req, err: err}
			}
		}
		done := f.piece()
		if done.err == nil && done.digest != nil { // the copy may be newer than the first step
			done.err = noteRow(f.volumes, f.req)
		}
		return done
	})
}

// giveUp discards an unfinished replacement, if there is one.
func (d *Disk) giveUp(ctx *runtime.Context, replacement *volume.Replacement) {
	if replacement != nil {
		ctx.OffloadTo(d.cfg.Device, func() any { return &givenUp{replacement.Discard()} })
	}
}

type givenUp struct{ err error }

func (d *Disk) endSettle(ctx *runtime.Context, s *settling, m *settled) {
	delete(d.settling, s.req.Volume)
	d.giveUp(ctx, s.replacement)
	if o := d.open[s.req.Volume]; o != nil && (!o.writable || o.generation <= s.req.Generation) && m.err == nil {
		d.closeVolume(ctx, s.req.Volume)
	}
	if s.req.Job != 0 && m.err == nil {
		d.noteCopied(ctx, m.end)
	}
	d.settleReply(ctx, s.to, s.header, m)
}

func (d *Disk) settleReply(ctx *runtime.Context, to *actor.PID, header *messages.Header, m *settled) {
	state, here := d.cfg.Volumes.State(model.VolumeID(m.req.Volume))
	intact := here && state.Fenced && !state.Broken && !state.Partial && state.Damage == "" &&
		state.Generation == m.req.Generation && state.ReplicaGen == m.req.ReplicaGen &&
		m.end == state.Watermark && m.end > 0
	ctx.Send(to, &messages.SettleVolumeReply{
		Header: messages.ReplyHeader(header), Volume: m.req.Volume, Generation: m.req.Generation,
		ReplicaGen: m.req.ReplicaGen,
		Disk:       d.cfg.ID, End: m.end, Digest: m.digest, Error: messages.FromError(m.err),
		Intact: intact,
	})
}
