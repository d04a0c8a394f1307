package links

import (
	"context"
	"hash/crc32"
	"slices"
	"sync"
	"time"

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
//
// A fetch passes false. A store passes true, to read the content that the receiver has already in another tier.
func (s *Service) read(
	ctx context.Context, ref *messages.LinkRef, pieces []*messages.LinkPiece, reuse bool,
) ([]*messages.LinkPiece, error) {
	query := &messages.LinkQuery{Of: messages.LinkQuery_CONTENT}
	at := []int(nil)
	for i, p := range pieces {
		if p.Reuse == reuse && p.Error == "" {
			query.Paths = append(query.Paths, p.Entry.Path)
			at = append(at, i)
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
	policies, err := s.denials(ctx, ref)
	if err != nil {
		return nil, err
	}
	r := reading{Service: s, ref: ref, room: model.MaxExtentBytes, failed: map[uint64]error{}}
	pieces = slices.Clone(pieces)
	for n, i := range at {
		p := pieces[i]
		now := page.Entries[n]
		p = &messages.LinkPiece{
			Entry: p.Entry, Part: p.Part, Offset: p.Offset, Length: p.Length, Open: p.Open && !reuse,
		}
		// The file is sent as it is now, and not as it was offered: one that is rewritten often would otherwise never
		// arrive. The version of a large file is chosen once, by its Open piece. A file with a Published stamp was put
		// there by the activation of a release, and travels only with that release.
		if !reuse && (!p.Part || p.Open) && now.Row != nil && now.Stamp != nil && !now.Stamp.Published {
			p.Entry = link.Portable(now)
			p.Offset = 0
			p.Length = now.Row.SizeBytes
		}
		if allowed, err := s.authorizeRead(ctx, ref, policies, p.Entry.Path); err != nil {
			return nil, err
		} else if !allowed {
			p = &messages.LinkPiece{Entry: pieces[i].Entry, Error: readDenied} // only what the caller has sent
		} else if err := r.fill(ctx, p, now.Row); err != nil {
			p.Body = nil
			p.Length = 0
			p.Part = false
			p.Error = "it cannot be read: " + reason(err)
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
	if row.NeedsCustomerKey() {
		return conflict("it is encrypted with a customer's key (SSE-C), which a link does not have")
	}
	if p.Part {
		// An Open piece only pins the file. Its length is a placeholder.
		if p.Open {
			p.Length = 0
		}
		if row, err = r.open(ctx, p, row); err != nil || (p.Open && row != nil) {
			return err
		}
		// This node has no pin on the version, and the path has other content by now. Replaced makes the driver ask
		// again, in case another node has the pin.
		p.Replaced = row == nil
	}
	if !link.HasContent(row, p.Entry) || p.Length > r.room {
		return conflict("it has changed while it was sent")
	}
	if len(row.Extents) == 1 && r.failed[row.Extents[0].Volume] != nil {
		return r.failed[row.Extents[0].Volume]
	}
	r.room -= p.Length
	p.Body = make([]byte, p.Length)
	err = r.cfg.Cluster.ReadAt(ctx, r.ref.Tenant, p.Entry.Path, row, p.Offset, p.Body)
	// After an error that is not temporary, release the pin and forget the row, so that the next try looks it up again.
	if err != nil && model.CodeOf(err) != model.CodeUnavailable && model.CodeOf(err) != model.CodeNoMaster &&
		ctx.Err() == nil {
		r.opened.replace(ctx, row, nil)
	}
	// Only with a single extent is it known which volume has failed. A missing key says nothing about the volume.
	if len(row.Extents) == 1 && model.CodeOf(err) == model.CodeUnavailable &&
		model.ReasonOf(err) != model.ReasonKeyMissing {
		r.failed[row.Extents[0].Volume] = err
	}
	p.Crc32C = crc32.Checksum(p.Body, castagnoli)
	return err
}

// lingerFor is how long a file stays pinned after its last part was read, for parts that are sent again.
const lingerFor = 20 * time.Second

// open returns the row of the large file of a part, with all its extents. It pins and remembers the row, so that a
// transfer can end although the file is replaced.
func (r *reading) open(ctx context.Context, p *messages.LinkPiece, now *messages.FileRow) (*messages.FileRow, error) {
	f := r.opened.find(r.ref.Id, p.Entry)
	if f == nil {
		if !link.HasContent(now, p.Entry) {
			return nil, nil
		}
		extents, err := r.cfg.Cluster.Extents(ctx, r.ref.Tenant, p.Entry.Path, now)
		if err != nil {
			return nil, err
		}
		f = &openFile{path: p.Entry.Path, row: proto.CloneOf(now)}
		f.row.Extents = extents
		// The row now has all extents itself, so reads do not need the manifest, which goes away with a replaced file.
		f.row.Manifest = 0
		f.pin, err = r.cfg.Cluster.Pin(ctx, messages.PinKind_PIN_LINK, r.ref.Tenant, p.Entry.Path, extents)
		if err != nil {
			return nil, err
		}
		r.opened.replace(ctx, f.row, f)
	}
	f.pin.Renew(ctx)
	if p.Offset+p.Length >= f.row.SizeBytes {
		f.pin.Release(ctx, lingerFor)
	}
	return f.row, nil
}

// openFiles holds the large files that were read last.
type openFiles struct {
	mu    sync.Mutex
	files []*openFile
}

type openFile struct {
	path string // policies judge a read by it
	row  *messages.FileRow
	pin  model.Pin
}

const maxOpenFiles = 64

// find returns the file with the content of an entry, or nil. It marks the file as used last.
func (o *openFiles) find(linkID uint64, wanted *messages.LinkEntry) *openFile {
	o.mu.Lock()
	defer o.mu.Unlock()
	for i, f := range o.files {
		if f.row.LinkStamp.Link == linkID && f.path == wanted.Path && link.HasContent(f.row, wanted) {
			o.files = append(slices.Delete(o.files, i, i+1), f)
			return f
		}
	}
	return nil
}

// replace closes the file with the content of a row, and adds next unless that is nil. If there are too many files
// then, it closes the one that was used least recently.
func (o *openFiles) replace(ctx context.Context, row *messages.FileRow, next *openFile) {
	if closed := o.swap(row, next); closed != nil {
		closed.pin.Release(ctx, 0)
	}
}

// swap changes the list for replace, and returns the removed file or nil.
func (o *openFiles) swap(row *messages.FileRow, next *openFile) (closed *openFile) {
	o.mu.Lock()
	defer o.mu.Unlock()
	i := slices.IndexFunc(o.files, func(f *openFile) bool { return f.row.LinkStamp.Content == row.LinkStamp.Content })
	if next != nil {
		o.files = append(o.files, next)
	}
	if i >= 0 || len(o.files) > maxOpenFiles {
		// Without a match, the first file is closed, which is the least recently used.
		i = max(i, 0)
		closed = o.files[i]
		o.files = slices.Concat(o.files[:i], o.files[i+1:])
	}
	return closed
}

// close releases the pin on the content of an entry, if this node has one.
func (o *openFiles) close(ctx context.Context, entry *messages.LinkEntry) {
	o.replace(ctx, &messages.FileRow{LinkStamp: entry.Stamp}, nil)
}

// store writes pieces into this cluster, each as durably as its tier says, and returns the error of each.
func (s *Service) store(
	ctx context.Context, ref *messages.LinkRef, pieces []*messages.LinkPiece,
) ([]*messages.LinkPiece, error) {
	pieces, err := s.read(ctx, ref, pieces, true)
	if err != nil {
		return nil, err
	}
	policies, err := s.denials(ctx, ref)
	if err != nil {
		return nil, err
	}
	var puts []*messages.Put
	var outcomes, written []*messages.LinkPiece
	locks := s.lockCheck(ref)
	imports := s.importer(ref)
	for _, p := range pieces {
		entry, err := imports.entry(ctx, p.Entry)
		if err != nil {
			return nil, err
		}
		denied, err := s.isDenied(ctx, ref, policies, entry)
		if err != nil {
			return nil, err
		}
		file := link.Attributes(ref.Tenant, entry)
		outcome := &messages.LinkPiece{Error: p.Error}
		if p.Part {
			file = s.upload(ref, p.Entry).part(p.Offset, p.Length, p.Crc32C)
			// PutGroup chooses the encoding rule by the path of the future file, and stores the part under its label.
			file.Path = entry.Path
			file.Encryption = entry.Row.Encryption
		} else if drops, err := locks.drops(ctx, entry); err != nil {
			return nil, err
		} else if drops { // it may be newer than the entry that was offered
			// The file has an object lock that this cluster would not store. The offer has checked that, but for a
			// possibly older version.
			outcome.Error = noLock
		}
		switch outcomes = append(outcomes, outcome); {
		case outcome.Error != "":
		case denied:
			outcome.Error = changeDenied
		case crc32.Checksum(p.Body, castagnoli) != file.Crc32C || !hasHash(p.Body, file.Digests.GetSha256()):
			outcome.Error = "its content was damaged on the way"
		default:
			puts = append(puts, &messages.Put{File: file, Body: p.Body})
			written = append(written, outcome)
		}
	}
	if len(puts) == 0 {
		return outcomes, nil
	}
	replies, err := s.cfg.Cluster.PutGroup(ctx, puts)
	// Each part counts against the tenant's limit on files. Joining the stored parts makes room for this one.
	if len(pieces) == 1 && pieces[0].Part && atFileLimit(replies) {
		s.upload(ref, pieces[0].Entry).joinChain(ctx)
		if replies, err = s.cfg.Cluster.PutGroup(ctx, puts); atFileLimit(replies) {
			return []*messages.LinkPiece{{Error: noRoomForParts}}, err
		}
	}
	for i, reply := range replies {
		if reply.Error != nil {
			written[i].Error = "the receiving cluster refuses it: " + reply.Error.Message
		}
	}
	return outcomes, err
}

func atFileLimit(replies []*messages.PutReply) bool {
	return len(replies) > 0 && replies[0].Error.GetDetails()[model.DetailReason] == "file_limit"
}
