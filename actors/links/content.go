package links

import (
	"context"
	"hash/crc32"
	"io"
	"slices"
	"sync"

	"google.golang.org/protobuf/proto"

	"tiercel/cluster/link"
	"tiercel/cluster/model"
	"tiercel/messages"
)

// maxPieces bounds the pieces of one call.
const maxPieces = 500

var castagnoli = crc32.MakeTable(crc32.Castagnoli)

// read returns the pieces with their content from this cluster's files, or with their error. It reads only the pieces
// whose Reuse equals reuse, and returns the others unchanged. It refuses the call if any piece is outside of the link.
func (s *Service) read(
	ctx context.Context, ref *messages.LinkRef, pieces []*messages.LinkPiece, reuse bool,
) ([]*messages.LinkPiece, error) {
	query, at := &messages.LinkQuery{Of: messages.LinkQuery_CONTENT}, []int(nil)
	for i, p := range pieces {
		if p.Reuse == reuse && p.Error == "" {
			query.Paths, at = append(query.Paths, p.Entry.Path), append(at, i)
		}
	}
	page, err := s.cfg.Cluster.ReadLink(ctx, ref, query, false) // also refuses a link that is not there
	if err != nil {
		return nil, err
	}
	for i, p := range pieces {
		if !link.Covers(page.Link.Scope, ref.Tenant, p.Entry.Path) {
			return nil, invalid("piece %d of the call is outside of the link", i)
		}
	}
	r := reading{Service: s, ref: ref, room: model.MaxExtentBytes, failed: map[uint64]error{}}
	pieces = slices.Clone(pieces)
	for n, i := range at {
		p, now := pieces[i], page.Entries[n]
		p = &messages.LinkPiece{Entry: p.Entry, Part: p.Part, Offset: p.Offset, Length: p.Length}
		if !reuse && !p.Part && now.Row != nil && now.Stamp != nil { // send the newest, or a busy file never arrives
			p.Entry, p.Offset, p.Length = link.Portable(now), 0, now.Row.SizeBytes
		}
		if err := r.fill(ctx, p, now.Row); err != nil {
			p.Body, p.Length, p.Part, p.Error = nil, 0, false, "it cannot be read: "+reason(err)
		}
		pieces[i] = p
	}
	return pieces, ctx.Err()
}

// reading is the state of one call of read.
type reading struct {
	*Service
	ref    *messages.LinkRef
	room   uint64           // bytes that the answer may still get
	failed map[uint64]error // volumes that cannot be reached; each is waited for once
}

// fill reads the content of a piece. row is the present file at its path, or nil.
func (r *reading) fill(ctx context.Context, p *messages.LinkPiece, row *messages.FileRow) (err error) {
	if p.Part {
		if row, err = r.open(ctx, p.Entry, row); err != nil {
			return err
		}
	}
	if !link.HasContent(row, p.Entry) || p.Length > r.room {
		return conflict("it has changed while it was sent")
	}
	if len(row.Extents) == 1 && r.failed[row.Extents[0].Volume] != nil {
		return r.failed[row.Extents[0].Volume]
	}
	r.room -= p.Length
	content, err := r.cfg.Cluster.Content(ctx, r.ref.Tenant, p.Entry.Path, row, p.Offset)
	if p.Body = make([]byte, p.Length); err == nil {
		_, err = io.ReadFull(content, p.Body)
	}
	if err != nil {
		r.opened.forget(row)
	}
	if len(row.Extents) == 1 && model.CodeOf(err) == model.CodeUnavailable {
		r.failed[row.Extents[0].Volume] = err
	}
	p.Crc32C = crc32.Checksum(p.Body, castagnoli)
	return err
}

// open returns the row of a large file with all its extents. It remembers the row, so that the manifest is read once,
// and so that a transfer can end although the file is replaced, as long as compaction has not freed its content.
func (r *reading) open(
	ctx context.Context, wanted *messages.LinkEntry, now *messages.FileRow,
) (*messages.FileRow, error) {
	if row := r.opened.find(r.ref.Id, wanted); row != nil || !link.HasContent(now, wanted) {
		return row, nil
	}
	extents, err := r.cfg.Cluster.Extents(ctx, r.ref.Tenant, wanted.Path, now)
	if err != nil {
		return nil, err
	}
	row := proto.CloneOf(now)
	row.Extents, row.Manifest = extents, 0
	r.opened.add(row)
	return row, nil
}

// openFiles holds the rows of the large files that were read last.
type openFiles struct {
	mu   sync.Mutex
	rows []*messages.FileRow
}

const maxOpenFiles = 16

// find returns the row with the content of an entry, or nil. It marks the row as used last.
func (o *openFiles) find(linkID uint64, wanted *messages.LinkEntry) *messages.FileRow {
	o.mu.Lock()
	defer o.mu.Unlock()
	for i, row := range o.rows {
		if row.LinkStamp.Link == linkID && link.HasContent(row, wanted) {
			o.rows = append(slices.Delete(o.rows, i, i+1), row)
			return row
		}
	}
	return nil
}

func (o *openFiles) add(row *messages.FileRow) {
	o.forget(row)
	o.mu.Lock()
	defer o.mu.Unlock()
	o.rows = append(slices.Delete(o.rows, 0, max(0, len(o.rows)+1-maxOpenFiles)), row)
}

func (o *openFiles) forget(row *messages.FileRow) {
	o.mu.Lock()
	defer o.mu.Unlock()
	o.rows = slices.DeleteFunc(o.rows, func(r *messages.FileRow) bool {
		return r.LinkStamp.Content == row.LinkStamp.Content
	})
}

// store writes pieces into this cluster, each as durably as its tier says, and returns the error of each.
func (s *Service) store(
	ctx context.Context, ref *messages.LinkRef, pieces []*messages.LinkPiece,
) ([]*messages.LinkPiece, error) {
	pieces, err := s.read(ctx, ref, pieces, true)
	if err != nil {
		return nil, err
	}
	var puts []*messages.Put
	var outcomes, written []*messages.LinkPiece
	for _, p := range pieces {
		file, outcome := link.Attributes(ref.Tenant, p.Entry), &messages.LinkPiece{Error: p.Error}
		if p.Part {
			file = newUpload(ref, p.Entry).part(p.Offset, p.Length, p.Crc32C)
		}
		switch outcomes = append(outcomes, outcome); {
		case p.Error != "":
		case crc32.Checksum(p.Body, castagnoli) != file.Crc32C:
			outcome.Error = "its content was damaged on the way"
		default:
			puts, written = append(puts, &messages.Put{File: file, Body: p.Body}), append(written, outcome)
		}
	}
	if len(puts) == 0 {
		return outcomes, nil
	}
	replies, err := s.cfg.Cluster.PutGroup(ctx, puts)
	for i, reply := range replies {
		if reply.Error != nil {
			written[i].Error = "the receiving cluster refuses it: " + reply.Error.Message
		}
	}
	return outcomes, err
}
