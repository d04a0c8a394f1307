package xet

import (
	"context"
	"crypto/rand"
	"crypto/sha256"
	"encoding/binary"
	"encoding/hex"
	"fmt"
	"io"
	"slices"
	"strings"
	"time"

	"tiercel/cluster/model"
	"tiercel/httpapi/files"
	"tiercel/httpapi/hub/pending"
	"tiercel/httpapi/hub/xet/wire"
)

// A client asks for the first chunk of each file before it sends any. The response is the chunk list of an earlier file
// that began with that chunk: a shard that presents runs of this base as xorbs. The chunk hashes are unverified, so a
// list is offered only to the principal that has sent it.
const (
	// minListedBytes is the size below which a file costs less to send again than to look up.
	minListedBytes = 1 << 20
	// minAverageChunkBytes limits the size of a list. Only the last chunk of a real file has less than 8 KiB.
	minAverageChunkBytes = 4 << 10
	listLifetime         = 7 * 24 * time.Hour
	metaBase             = model.MetaHidden + "base" // of a list: the SHA-256 of its file

	runMark     = "tiercel\x00"
	baseIDBytes = 12
)

// run is consecutive chunks of a base. The name of its xorb holds these fields, and runMark.
type run struct {
	offset  int64 // in the base
	entries int64 // where the list describes the chunks
	base    string
}

func baseName(id []byte) string { return hex.EncodeToString(id[:baseIDBytes]) }

func runName(base wire.Hash, offset, entries int64) wire.Hash {
	name := binary.BigEndian.AppendUint64(nil, uint64(offset))
	name = binary.BigEndian.AppendUint32(name, uint32(entries/wire.EntryBytes))
	return wire.Hash(slices.Concat(name, base[:baseIDBytes], []byte(runMark)))
}

func parseRun(name wire.Hash) (run, bool) {
	offset, entry := binary.BigEndian.Uint64(name[:]), binary.BigEndian.Uint32(name[8:])
	return run{int64(offset), int64(entry) * wire.EntryBytes, baseName(name[12:])},
		string(name[12+baseIDBytes:]) == runMark && offset <= model.MaxContentBytes
}

// lists returns the area with the chunk lists. All repositories of a kind share one, because areas are limited.
func (s *Session) lists() pending.Objects {
	lists := s.objects
	kind, _, _ := strings.Cut(lists.Area[1:], "/")
	lists.Area = model.PrivateStaging("/"+kind+"/", 0)
	return lists
}

func (s *Session) listName(firstChunk wire.Hash) string {
	return fmt.Sprintf("%x", sha256.Sum256([]byte(s.objects.Area+firstChunk.String())))
}

// FindFile returns the stored path of a file of the repository that has a hash and that the caller may read, or "".
type FindFile func(pending.OID) (string, error)

// Offer returns the chunk list of a pending or published file that begins with a chunk, or not_found. It first copies
// both into the session, so the push succeeds even if they are deleted.
func (s *Session) Offer(ctx context.Context, chunk wire.Hash, published FindFile) (*files.Source, error) {
	list, err := openSource(ctx, s.objects, s.lists().Area+s.listName(chunk))
	if err != nil {
		return nil, err
	}
	id, err := pending.ParseOID(list.row.Meta[metaBase])
	if err != nil {
		return nil, err
	}
	base := s.objects.Path(id)
	row, err := s.objects.Find(ctx, id)
	if row == nil && err == nil {
		base, err = published(id)
	}
	if err != nil {
		return nil, err
	}
	if base == "" {
		return nil, errUnknownChunk
	}
	if _, err := s.adopt(ctx, base, basesDir+baseName(id[:])); err != nil {
		return nil, err
	}
	if list, err = s.adopt(ctx, list.path, listsDir+baseName(id[:])); err != nil {
		return nil, err
	}
	if list.row.Meta[metaBase] != id.String() { // another push has just replaced the list
		return nil, errUnknownChunk
	}
	return &files.Source{Gateway: s.objects.Gateway, Tenant: s.objects.Tenant, Path: list.path, Row: list.row}, nil
}

var errUnknownChunk = model.Errorf(model.CodeNotFound, "find chunk", "no known file begins with this chunk")

// adopt copies a file into the session. It keeps an earlier copy, on which the client may rely.
func (s *Session) adopt(ctx context.Context, from, name string) (*source, error) {
	if err := copyTo(ctx, s.scratch, from, s.path(name), false); err != nil && model.CodeOf(err) != model.CodeConflict {
		return nil, err
	}
	return openSource(ctx, s.scratch, s.path(name))
}

// saveList stores the chunk list of a file, unless a shard that describes some of its chunks has not arrived.
func (j *job) saveList(ctx context.Context, f wire.File, entries map[wire.Hash]place) error {
	r := &listReader{ctx: ctx, job: j, file: f, entries: entries, unread: wire.AppendHead(nil)}
	var count int64
	for _, t := range f.Terms {
		if r.placeOf(t).name == "" {
			return nil
		}
		count += int64(t.End - t.First)
	}
	if f.Bytes < max(minListedBytes, count*minAverageChunkBytes) {
		return nil
	}
	if err := j.admit(count * wire.EntryBytes); err != nil {
		return err
	}
	first, err := r.chunks(f.Terms[0])
	if err != nil {
		return err
	}
	return j.lists().PutFile(ctx, j.listName(first[0].Hash),
		&model.PutRequest{Size: -1, Body: r, Meta: map[string]string{metaBase: f.SHA256.String()}})
}

// listReader produces the chunk list of a file, with a run for each term.
type listReader struct {
	ctx     context.Context
	job     *job
	file    wire.File
	entries map[wire.Hash]place

	term   int   // the next one
	offset int64 // of that term in the file
	size   int64 // that has been read
	unread []byte
}

func (r *listReader) placeOf(t wire.Term) place {
	if in, ok := parseRun(t.Xorb); ok {
		return place{listsDir + in.base, in.entries}
	}
	return r.entries[t.Xorb]
}

// chunks returns the chunks of a term, with offsets from its start.
func (r *listReader) chunks(t wire.Term) (chunks []wire.Chunk, _ error) {
	p, offset := r.placeOf(t), uint32(0)
	raw, err := r.job.readAt(r.ctx, p.name, p.offset+wire.EntryBytes*int64(t.First),
		wire.EntryBytes*int64(t.End-t.First))
	for entry := range slices.Chunk(raw, wire.EntryBytes) {
		c := wire.ParseChunk([wire.EntryBytes]byte(entry))
		c.Offset = offset
		chunks, offset = append(chunks, c), offset+c.Bytes
	}
	return chunks, err
}

func (r *listReader) Read(p []byte) (int, error) {
	for terms := r.file.Terms; len(r.unread) == 0; r.term++ {
		if r.term > len(terms) {
			return 0, io.EOF
		}
		if r.term == len(terms) {
			r.unread = wire.AppendTail(nil, r.size)
			continue
		}
		t := terms[r.term]
		if r.term == 0 || t != terms[r.term-1] {
			chunks, err := r.chunks(t)
			if err != nil {
				return 0, err
			}
			r.unread = wire.AppendXorb(nil, runName(r.file.SHA256, r.offset, r.size+wire.EntryBytes), chunks)
		}
		r.offset += int64(t.Bytes)
	}
	n := copy(p, r.unread)
	r.unread, r.size = r.unread[n:], r.size+int64(n)
	return n, nil
}

// pruneLists deletes old lists among those that follow a random name. It deletes more than a shard has added.
func (s *Session) pruneLists(ctx context.Context, added int) error {
	area, left := s.lists().Area, 16+2*added
	page, err := s.list(ctx, area, "")
	if page.GetNext() != "" {
		page, err = s.list(ctx, area, fmt.Sprintf("%s%x", area, sha256.Sum256([]byte(rand.Text()))))
	}
	for _, f := range page.GetFiles() {
		if err == nil && left > 0 && time.Since(time.UnixMilli(f.Row.ModifiedUnixMs)) > listLifetime {
			_, err = s.objects.Gateway.Delete(ctx, s.objects.Tenant, f.Path, nil)
			left--
		}
	}
	return err
}
