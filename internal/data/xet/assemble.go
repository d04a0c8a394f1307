package xet

import (
	"context"
	"crypto/sha256"
	"hash/crc32"
	"io"
	"slices"

	"google.golang.org/protobuf/proto"

	"tiercel/cluster/model"
	"tiercel/internal/data/multipart"
	"tiercel/internal/data/pending"
	"tiercel/internal/env"
	"tiercel/messages"
)

const (
	// minSharedBytes is the least content that is worth a separate part.
	minSharedBytes = 1 << 20
	// hashBufferBytes fits into a core's cache.
	hashBufferBytes = 256 << 10
)

var castagnoli = crc32.MakeTable(crc32.Castagnoli)

// part is a part of a file. If it has extents, it is one span that consists of exactly those. Otherwise it is copied.
type part struct {
	spans          []span
	bytes          int64
	first, extents int
}

// plan divides a file into at most limit parts. It shares whole extents of the sources that have the tier and the
// encryption of like.
func plan(spans []span, like *messages.FileRow, limit int) (parts []part) {
	addCopy := func(s span) {
		if s.from == s.to {
			return
		}
		if len(parts) == 0 || parts[len(parts)-1].extents > 0 {
			parts = append(parts, part{})
		}
		last := &parts[len(parts)-1]
		last.spans = append(last.spans, s)
		last.bytes = last.bytes + s.to - s.from
	}
	for _, s := range spans {
		shareable := s.row.Tier == like.Tier && proto.Equal(s.row.Encryption, like.Encryption)
		for shareable && len(parts)+3 <= limit { // a copied part may precede and follow
			// The extents [first, end) are entirely within the span. If there are none, whole has a size of at most 0.
			first, _ := slices.BinarySearch(s.bounds, s.from)
			beyond, _ := slices.BinarySearch(s.bounds, s.to+1)
			end := min(beyond-1, first+model.MaxSharedExtents)
			whole := span{s.source, s.bounds[first], s.bounds[end]}
			if whole.to-whole.from < minSharedBytes {
				break
			}
			addCopy(span{s.source, s.from, whole.from})
			parts = append(parts, part{[]span{whole}, whole.to - whole.from, first, end - first})
			s.from = whole.to
		}
		addCopy(s)
	}
	return parts
}

// assemble stores the concatenation of spans as a pending object, if it has this hash.
func (j *job) assemble(ctx context.Context, id pending.OID, size int64, spans []span) (err error) {
	// j.stored is the shard. It was just written to this repository, so it has the tier and the encryption that the
	// file must get.
	parts := plan(spans, j.stored.row, model.MaxComposeParts)
	// If no part shares extents, a plain write is enough. Put verifies the hash.
	if !slices.ContainsFunc(parts, func(p part) bool { return p.extents > 0 }) {
		content := readSpans(ctx, spans...)
		defer content.close()
		return j.objects.Put(ctx, id, size, content)
	}
	// This request is never sent. It reserves the principal's room for the copied parts; shared parts need no new
	// records.
	copied := &model.PutRequest{}
	for _, p := range parts {
		if p.extents == 0 {
			copied.Size += p.bytes
		}
	}
	done, err := j.objects.Reserve(ctx, copied)
	if err != nil {
		return err
	}
	defer done()
	// No other request may write to the upload, or the parts could differ from what this one hashes. The path makes the
	// upload end with the session.
	u := &multipart.Upload{Store: j.objects.Store, Tenant: j.objects.Tenant, Name: "xet-" + j.uniqueName()}
	target := &messages.FileAttributes{Path: j.path(id.String()), Tier: j.stored.row.Tier}
	if _, err := u.Begin(ctx, multipart.Target{File: target}); err != nil {
		return err
	}
	defer func() {
		if err != nil {
			_ = u.Abort(env.ForCleanup(ctx)) // frees the quota for a retry
		}
	}()
	sum := sha256.New()
	buf := make([]byte, hashBufferBytes)
	for i, p := range parts {
		if err := p.store(ctx, u, multipart.PartName(int32(i+1)), sum, buf); err != nil {
			return err
		}
	}
	if err := id.Verify(pending.OID(sum.Sum(nil))); err != nil {
		return err
	}
	// The parts are in the session, but the file goes to the area of the pending objects, which may not exist.
	if err := j.objects.Open(ctx); err != nil {
		return err
	}
	stored, _, err := u.Parts(ctx, "", multipart.AllParts)
	if err != nil {
		return err
	}
	if len(stored) != len(parts) {
		return model.Errorf(model.CodeUnavailable, "push", "a part of the file was lost; try again")
	}
	_, err = u.Join(ctx, &messages.FileAttributes{
		Path: j.objects.Path(id), Tier: target.Tier, Digests: &messages.Digests{Sha256: id[:]},
	}, stored)
	return err
}

// store adds the part to an upload, and writes its content to sum.
// A shared part is not written, but it is still read, because sum must cover the whole file.
func (p part) store(ctx context.Context, u *multipart.Upload, name string, sum io.Writer, buf []byte) error {
	content := readSpans(ctx, p.spans...)
	defer content.close()
	if p.extents == 0 {
		_, err := u.PutPart(ctx, name, &model.PutRequest{Size: p.bytes, Body: io.TeeReader(content, sum)})
		return err
	}
	crc := crc32.New(castagnoli)
	from := p.spans[0]
	shared := &messages.SharedPart{
		Name: name, Source: &messages.SharedContent{Path: from.path, VersionId: from.row.VersionID()},
		FirstExtent: uint64(p.first), Extents: uint32(p.extents), SizeBytes: uint64(p.bytes), Crc32C: from.row.Crc32C,
	}
	partial := p.bytes < from.size() // most parts are a whole xorb, whose checksum is known
	if partial {
		sum = io.MultiWriter(sum, crc)
	}
	if _, err := io.CopyBuffer(sum, content, buf); err != nil {
		return err
	}
	if partial {
		shared.Crc32C = crc.Sum32()
	}
	_, err := u.SharePart(ctx, shared)
	return err
}
