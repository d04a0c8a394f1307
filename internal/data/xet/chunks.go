package xet

import (
	"cmp"
	"context"
	"encoding/binary"
	"encoding/hex"
	"io"
	"math/rand/v2"
	"slices"

	"tiercel/cluster/model"
	"tiercel/internal/data/commit"
	"tiercel/internal/data/pending"
	"tiercel/internal/data/xet/wire"
)

// A client asks for the first chunk of each file before it sends any. The response is the chunk list of an earlier file
// that began with that chunk: a shard that presents runs of this base as xorbs. A list is taken from the shard of the
// push that sent the base, or else computed from its content (scan.go).
const (
	// minAverageChunkBytes limits the size of a list. Only the last chunk of a real file has less than 8 KiB.
	minAverageChunkBytes = 4 << 10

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

// runName returns the name under which a run is presented as a xorb. It is no hash: the client repeats it in its terms,
// and parseRun reads the place of the run from it. offset and entries are as in run.
func runName(base wire.Hash, offset, entries int64) wire.Hash {
	name := binary.BigEndian.AppendUint64(nil, uint64(offset))
	name = binary.BigEndian.AppendUint32(name, uint32(entries/wire.EntryBytes))
	return wire.Hash(slices.Concat(name, base[:baseIDBytes], []byte(runMark)))
}

// parseRun is the inverse of runName. It returns false for the hash of a real xorb, and for an impossible offset.
func parseRun(name wire.Hash) (run, bool) {
	offset := binary.BigEndian.Uint64(name[:])
	entry := binary.BigEndian.Uint32(name[8:])
	return run{int64(offset), int64(entry) * wire.EntryBytes, baseName(name[12:])},
		string(name[12+baseIDBytes:]) == runMark && offset <= model.MaxContentBytes
}

// FindBases returns the known files that begin with a chunk. It calls current only if the index has some.
func (s *Session) FindBases(ctx context.Context, chunk wire.Hash, current func() (commit.Repo, error)) ([]Base, error) {
	entries, err := s.index.find(ctx, s.index.prefixOf(chunk))
	if len(entries) == 0 {
		return nil, err
	}
	repo, err := current()
	if err != nil {
		return nil, err
	}
	return s.index.locate(ctx, repo, entries)
}

// OfferAll returns the xorbs of all bases that can be offered, and the first error. A client that has got one of them
// does not ask for their first chunk again. reserve is called for the memory of the result.
func (s *Session) OfferAll(
	ctx context.Context, bases []Base, may Budget, reserve func(int64) error,
) (lists [][]byte, failure error) {
	offered := map[pending.OID]bool{}
	order := rand.New(rand.NewPCG(s.objects.Env.Random(), 0))
	for _, i := range order.Perm(len(bases)) { // concurrent queries then scan different files
		b := bases[i]
		err := error(nil)
		if !b.listed {
			err = s.index.scan(ctx, b, may)
		}
		if err == nil && !offered[b.id] {
			var xorbs []byte
			if xorbs, err = s.offer(ctx, b, reserve); err == nil {
				lists = append(lists, xorbs)
				offered[b.id] = true
			}
		}
		failure = cmp.Or(failure, err)
	}
	return lists, failure
}

// offer returns the xorbs of the chunk list of a base. It first copies base and list into the session, so the push
// succeeds even if they are deleted.
func (s *Session) offer(ctx context.Context, b Base, reserve func(int64) error) ([]byte, error) {
	name := baseName(b.id[:])
	// A rewritten base would add to the quota that the push needs, even if none of its chunks is used.
	if err := shareBase(ctx, s.scratch, basesDir+name, b); err != nil {
		return nil, err
	}
	if err := copyTo(ctx, s.scratch, s.index.lists.Area+b.name, s.path(listsDir+name)); err != nil {
		return nil, err
	}
	list, err := openSource(ctx, s.scratch, s.path(listsDir+name))
	if err != nil {
		return nil, err
	}
	// A stored list is a whole shard. The response joins several, so only the xorbs between head and tail are returned.
	size := list.size() - wire.HeadBytes - wire.TailBytes
	if list.row.Meta[metaSHA256] != b.id.String() || size <= 0 { // another push has just replaced the entry
		return nil, ErrUnknownChunk
	}
	if err := reserve(size); err != nil {
		return nil, err
	}
	return list.readAt(ctx, wire.HeadBytes, size)
}

// ErrUnknownChunk means that the client must send the file.
var ErrUnknownChunk = model.Errorf(model.CodeNotFound, "find chunk", "no known file begins with this chunk")

// saveList stores the chunk list of a file, unless a shard that describes some of its chunks has not arrived.
func (j *job) saveList(ctx context.Context, f wire.File, entries map[wire.Hash]place) error {
	r := &listReader{ctx: ctx, job: j, file: f, entries: entries, unread: wire.AppendHead(nil)}
	var count int64
	for _, t := range f.Terms {
		// No shard so far describes the chunks of this term.
		if r.placeOf(t).name == "" {
			return nil
		}
		count += int64(t.End - t.First)
	}
	// A small file needs no list. A file that claims implausibly many chunks gets none, because the list would be too
	// large.
	if f.Bytes < max(minListedBytes, count*minAverageChunkBytes) {
		return nil
	}
	// Writing the list reads that many bytes of chunk entries, which count against the limit of what a shard may cause.
	if err := j.admit(count * wire.EntryBytes); err != nil {
		return err
	}
	first, err := r.chunks(f.Terms[0])
	if err != nil {
		return err
	}
	id := pending.OID(f.SHA256)
	return j.index.saveWithList(ctx, &entry{name: j.index.nameOf(first[0].Hash, id.String()), id: id}, r)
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
	p := r.placeOf(t)
	offset := uint32(0)
	raw, err := r.job.readAt(r.ctx, p.name, p.offset+wire.EntryBytes*int64(t.First),
		wire.EntryBytes*int64(t.End-t.First))
	for entry := range slices.Chunk(raw, wire.EntryBytes) {
		c := wire.ParseChunk([wire.EntryBytes]byte(entry))
		c.Offset = offset
		chunks = append(chunks, c)
		offset += c.Bytes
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
		// A term that repeats the previous one, as in a run of zeros, has no new chunks. Only the offset advances.
		if r.term == 0 || t != terms[r.term-1] {
			chunks, err := r.chunks(t)
			if err != nil {
				return 0, err
			}
			// The chunks of this run follow its header, which is one entry.
			r.unread = wire.AppendXorb(nil, runName(r.file.SHA256, r.offset, r.size+wire.EntryBytes), chunks)
		}
		r.offset += int64(t.Bytes)
	}
	n := copy(p, r.unread)
	r.unread = r.unread[n:]
	r.size += int64(n)
	return n, nil
}
