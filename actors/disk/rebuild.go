package disk

import (
	"slices"

	"tiercel/actors/runtime"
	"tiercel/cluster/model"
	"tiercel/messages"
	"tiercel/store/erasure"
	"tiercel/store/volume"
)

// rebuild is the state of a settling that computes its member of a coded volume from the others, record by record. It
// acts as one more source after those of the order.
type rebuild struct {
	header []byte        // of the current record, as this member stores it
	record volume.Placed // the current one
	asked  []string      // for the next header; the last one has not answered yet

	to        uint64 // offset in the fragment at which the next piece ends
	owed      uint64 // bytes of bandwidth that the next piece still needs
	gathering *gathering
}

// rebuilt is a piece that was reconstructed outside the mailbox.
type rebuilt struct {
	of   *settling
	data []byte
	err  error
}

func fragmentOf(m *messages.SettleVolume) model.Fragment {
	return model.Fragment{Scheme: model.Scheme(m.Erasure), Index: int(m.Fragment)}
}

// sourceCount returns the number of sources, including the rebuild.
func (s *settling) sourceCount() int { return len(s.req.Sources) + min(1, len(s.req.Holders)) }

func (s *settling) rebuilds() bool {
	return s.source == len(s.req.Sources) && s.source < s.sourceCount()
}

// within returns how many bytes of the current record's header and of its fragment the copy has.
func (s *settling) within() (header, fragment uint64) {
	header = min(s.nextOffset()-s.rebuild.record.Offset, uint64(len(s.rebuild.header)))
	return header, s.nextOffset() - s.rebuild.record.Offset - header
}

// planRebuild fits the next piece to s.pieceBytes of bandwidth, and lowers s.pieceBytes if it needs less. A piece has
// at least one block, so it may need several grants. It returns false if it has to fetch the record's header first.
func (d *Disk) planRebuild(ctx *runtime.Context, s *settling) bool {
	r := &s.rebuild
	k := uint64(fragmentOf(s.req).Scheme.Data())
	// The copy continues outside of the record whose header is known, or none is known yet.
	if s.nextOffset() < r.record.Offset || s.nextOffset() >= r.record.Offset+r.record.RecordBytes {
		d.requestHeader(ctx, s)
		return false
	}
	// Plan a new piece of whole blocks. Each of its bytes is computed from k fetched bytes, which is what the bandwidth
	// is charged for, plus the part of the header that the copy lacks.
	if r.owed == 0 {
		header, from := s.within()
		from -= from % erasure.BlockBytes
		r.to = min(from+max(1, s.pieceBytes/k/erasure.BlockBytes)*erasure.BlockBytes,
			r.record.RecordBytes-uint64(len(r.header)))
		r.owed = k*(r.to-from) + uint64(len(r.header)) - header
	}
	s.pieceBytes = min(s.pieceBytes, r.owed)
	return true
}

// requestHeader asks the next holder for the header of the record at which the copy continues.
func (d *Disk) requestHeader(ctx *runtime.Context, s *settling) {
	r := &s.rebuild
	disk := ""
	for _, h := range s.req.Holders {
		// Take the first holder that was not asked yet, but prefer one that has had no recent timeout (answers).
		if !slices.Contains(r.asked, h.Node) && (disk == "" || (!d.answers(ctx, disk) && d.answers(ctx, h.Node))) {
			disk = h.Node
		}
	}
	// No holder has provided the header, so the rebuild has failed as a source.
	if disk == "" {
		s.source++
		d.failIfOutOfSources(ctx, s)
		return
	}
	// The holder finds the record by walking the headers, from an offset at which a record begins. If the copy ends
	// within an unknown record, that is the start of the volume.
	from := uint64(volume.DataStart)
	if s.nextOffset() == r.record.Offset+r.record.RecordBytes {
		from = s.nextOffset()
	}
	s.awaits = awaitHeader
	s.requestID = ctx.Rand()
	r.asked = append(r.asked, disk)
	ctx.Request(runtime.DiskActor(ctx.Runtime(), disk), &messages.ReadVolume{
		Header: &messages.Header{Request: s.requestID, Background: true}, Volume: s.req.Volume,
		Generation: s.req.Generation, Offset: s.nextOffset(), HeaderFrom: from,
	})
	s.timeout.Start(ctx, pieceTimeout.Get(ctx), settleDue{s.req.Volume, s.requestID})
}

func (d *Disk) onHeader(ctx *runtime.Context, s *settling, m *messages.ReadVolumeReply) {
	header, record, err := volume.HeaderFor(fragmentOf(s.req), m.Data, m.Offset)
	end := record.Offset + record.RecordBytes
	// The record must contain the next offset and end within the volume. An error reply has no valid header either.
	if err != nil || record.Offset > s.nextOffset() || end <= s.nextOffset() || end > s.req.SealedEnd {
		d.requestHeader(ctx, s)
		return
	}
	s.rebuild = rebuild{header: header, record: record}
	d.nextPiece(ctx, s)
}

// fetchFragments fetches and reconstructs the planned piece, once all its bandwidth is granted.
func (d *Disk) fetchFragments(ctx *runtime.Context, s *settling) {
	r := &s.rebuild
	planned := r.owed > 0 // it is not if a source has just failed
	r.owed -= min(r.owed, s.pieceBytes)
	if !planned || r.owed > 0 {
		d.nextPiece(ctx, s)
		return
	}
	have, from := s.within()
	header := slices.Clone(r.header[have:])
	read := erasure.NewRebuild(fragmentOf(s.req), r.record.BodyBytes, holdersOf(s.req.Holders), from, r.to)
	s.awaits = awaitFragments
	r.gathering = &gathering{
		read: read, holders: s.req.Holders, extent: extentOf(s.req.Volume, s.req.Generation, r.record, nil),
		done: func(ctx *runtime.Context) {
			ctx.OffloadTo(d.cfg.Device, func() any {
				if err := read.Finish(); err != nil {
					return &rebuilt{of: s, err: err}
				}
				// The rebuild begins at a block boundary, so cut off what the copy already has of the first block. If
				// any of the header is missing, from is 0 and nothing is cut.
				return &rebuilt{of: s, data: read.AppendFragment(header)[from%erasure.BlockBytes:]}
			})
		},
	}
	d.gather(ctx, r.gathering)
}

func (d *Disk) onRebuilt(ctx *runtime.Context, m *rebuilt) {
	switch s := m.of; {
	case d.settling[s.req.Volume] != s:
	case m.err != nil:
		d.failFetch(ctx, s, model.Errorf(model.CodeOf(m.err), "settle volume",
			"the record at byte %d of volume %d cannot be rebuilt: %w", s.rebuild.record.Offset, s.req.Volume, m.err))
	default:
		d.writePiece(ctx, s, m.data)
	}
}
