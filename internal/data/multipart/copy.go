package multipart

import (
	"context"
	"fmt"
	"hash/crc32"
	"io"

	"tiercel/cluster/model"
	"tiercel/internal/env"
	"tiercel/messages"
)

// A copied part shares the records of its source that lie within its range. An extent always stands for a whole record,
// so the bytes before the first and after the last of those are written again
// (docs/decisions/0124-parts-share-whole-records.md).
//
// Each of these pieces is first a part of its own. One command then joins them, so the part appears, or replaces an
// earlier one, completely or not at all.

// piecePrefix begins the names of pieces. They sort before PartName(0), so a listing of numbered parts omits them.
const piecePrefix = "+"

// hashBufferBytes is the size of a checksummed block of a record, which is always read as a whole.
const hashBufferBytes = 64 << 10

var castagnoli = crc32.MakeTable(crc32.Castagnoli)

// Sharer finds the records that a part may share. *edge.Client implements it, and describes the method.
type Sharer interface {
	ShareableExtents(
		ctx context.Context, req *model.PutRequest, source *messages.FileRow, from uint64,
	) (extents []*messages.Extent, start uint64)
}

// Source describes where the content of a copied part is stored.
type Source struct {
	Sharer Sharer
	Row    *messages.FileRow // of PutRequest.CopyOf
	From   uint64            // the offset of the part's first byte
	Unique string            // for the names of pieces; no other call for the upload may have the same
}

// piece is a range of the source. It consists of exactly so many extents, or is written if that number is 0.
type piece struct {
	from, bytes uint64
	extents     uint32
}

// planPieces divides the bytes [from, to) of a file. extents are consecutive ones of that file, and begin at start. It
// returns no pieces if the range contains no whole extent.
func planPieces(extents []*messages.Extent, start, from, to uint64) (pieces []piece) {
	planned := from
	for _, e := range extents {
		bytes := e.ContentBytes()
		// Each round adds at most two pieces, and the rest of the range may need a third.
		if start+bytes > to || len(pieces)+3 > model.MaxRemovedParts {
			break
		}
		if start >= from {
			if start > planned {
				pieces = append(pieces, piece{from: planned, bytes: start - planned})
			}
			if n := len(pieces); n == 0 || pieces[n-1].extents == 0 || pieces[n-1].extents == model.MaxSharedExtents {
				pieces = append(pieces, piece{from: start})
			}
			last := &pieces[len(pieces)-1]
			last.bytes += bytes
			last.extents++
			planned = start + bytes
		}
		start += bytes
	}
	if len(pieces) > 0 && planned < to {
		pieces = append(pieces, piece{from: planned, bytes: to - planned})
	}
	return pieces
}

// CopyPart is PutPart for a body that is a range of the file req.CopyOf. It writes all of the body if that is nil, or
// if no record can be shared. Otherwise it may fail with source_changed, and the caller must look up the source again.
//
// It reads the body once, for the checksums. That is not needed for a whole file if req has its Digests.
func (u *Upload) CopyPart(
	ctx context.Context, name string, req *model.PutRequest, source Source,
) (_ *messages.FileRow, err error) {
	var pieces []piece
	if req.CopyOf != nil {
		u.describePart(name, req)
		extents, start := source.Sharer.ShareableExtents(ctx, req, source.Row, source.From)
		pieces = planPieces(extents, start, source.From, source.From+uint64(req.Size))
	}
	if len(pieces) == 0 {
		req.CopyOf = nil // the store would take the body for that whole file
		return u.PutPart(ctx, name, req)
	}

	var stored Parts
	defer func() {
		if err != nil {
			// This frees their quota for a retry. If it fails, too, the pieces end with the upload.
			_ = u.Remove(env.ForCleanup(ctx), stored)
		}
	}()
	for i, p := range pieces {
		pieceName := fmt.Sprintf("%s%s-%s", piecePrefix, source.Unique, PartName(int32(i)))
		row, err := u.storePiece(ctx, pieceName, p, req, source.Row)
		if err != nil {
			return nil, err
		}
		stored = append(stored, &messages.ListedFile{Path: pieceName, Row: row})
	}

	digests := req.Digests
	if req.Late != nil {
		digests = req.Late()
	}
	row, err := u.Join(ctx, &messages.FileAttributes{
		Path: req.Path, Part: u.Ref(name), Tier: u.Row.File.Tier, TierAsked: u.Row.File.TierAsked,
		Digests: messages.DigestsOf(digests),
	}, stored)
	// A piece was lost, or the rule of encryption has changed since the first one. No client can send a piece again.
	if messages.FromError(err).GetDetails()[detailLost] != "" {
		return nil, ErrReplaced
	}
	return row, err
}

// storePiece stores the next bytes of req.Body as a part, and returns the fields of its row that Join needs.
func (u *Upload) storePiece(
	ctx context.Context, name string, p piece, req *model.PutRequest, source *messages.FileRow,
) (*messages.FileRow, error) {
	body := io.LimitReader(req.Body, int64(p.bytes))
	if req.Digest != nil {
		body = io.TeeReader(body, req.Digest)
	}
	if p.extents == 0 {
		return u.PutPart(ctx, name, &model.PutRequest{Body: body, Size: int64(p.bytes), MemoryOwner: req.MemoryOwner})
	}

	// The catalog has the checksums of files, but not of their records.
	crc := source.Crc32C
	if req.Late != nil || p.bytes < source.SizeBytes {
		hash := crc32.New(castagnoli)
		read, err := io.CopyBuffer(hash, body, make([]byte, hashBufferBytes))
		if err != nil {
			return nil, err
		}
		if uint64(read) != p.bytes {
			return nil, model.Errorf(model.CodeInternal, "copy part", "the source ended before its last byte")
		}
		crc = hash.Sum32()
	}
	version, err := u.SharePart(ctx, &messages.SharedPart{
		Name: name, Source: &messages.SharedContent{Path: req.CopyOf.Path, VersionId: req.CopyOf.VersionID},
		SourceVersion: source.Version, From: p.from, Extents: p.extents, SizeBytes: p.bytes, Crc32C: crc,
	})
	if err != nil {
		return nil, err
	}
	return &messages.FileRow{Version: version, SizeBytes: p.bytes, Crc32C: crc, Encryption: source.Encryption}, nil
}
