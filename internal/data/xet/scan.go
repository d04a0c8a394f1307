package xet

import (
	"bufio"
	"bytes"
	"context"
	"crypto/sha256"
	"io"
	"slices"

	"tiercel/internal/data/commit"
	"tiercel/internal/data/credit"
	"tiercel/internal/data/pending"
	"tiercel/internal/data/xet/wire"
)

// scanBufferBytes holds several chunks, so that few bytes are moved within it.
const scanBufferBytes = 1 << 20

// Budget is what a request may use for scans.
type Budget struct {
	Memory func() Memory // called for each scan
	Turns  *credit.Pool  // a small request can cause a scan, so tenants take turns
}

// Memory is the memory that one scan holds.
type Memory interface {
	// Take adds bytes, or returns overloaded.
	Take(bytes int64) error
	// Close gives everything back.
	Close() (bytes int64)
}

// scan reads the base of an entry, and stores what the entry lacks: the SHA-256, and if wanted the chunk list.
func (x Index) scan(ctx context.Context, b Base, chunked bool, may Budget) error {
	if err := may.Turns.Wait(ctx, x.objects.Tenant, 1); err != nil {
		return err
	}
	defer may.Turns.Release(x.objects.Tenant, 1)
	now, err := x.find(ctx, b.name)
	if err != nil {
		return err
	}
	// Another request may have done it meanwhile.
	if len(now) > 0 && now[0].content == b.content && now[0].id != (pending.OID{}) && (now[0].listed || !chunked) {
		b.id = now[0].id
		return nil
	}
	memory := may.Memory()
	defer memory.Close()
	return x.read(ctx, b.entry, b.file, chunked, memory.Take)
}

func (x Index) read(ctx context.Context, e *entry, file commit.File, chunked bool, reserve func(int64) error) error {
	stored, err := openSource(ctx, x.objects, file.Path)
	if err != nil {
		return err
	}
	if stored.row.VersionID() != file.Row.VersionID() {
		return moved(ErrUnknownChunk)
	}
	if err := reserve(scanBufferBytes + extentBytes*int64(len(stored.extents))); err != nil {
		return err
	}
	spans := readSpans(ctx, span{stored, 0, stored.size()})
	defer spans.close()
	content, sum, unknown := io.Reader(spans), sha256.New(), e.id == pending.OID{}
	if unknown {
		content = io.TeeReader(content, sum)
	}
	var runs [][]wire.Chunk
	if buffer := make([]byte, scanBufferBytes); chunked {
		runs, err = cutRuns(content, buffer, reserve)
	} else {
		_, err = io.CopyBuffer(sum, spans, buffer)
	}
	if err != nil {
		return err
	}
	if unknown {
		e.id = pending.OID(sum.Sum(nil))
	}
	if !chunked {
		return x.save(ctx, e)
	}
	return x.saveWithList(ctx, e, bytes.NewReader(listOf(e.id, runs)))
}

// cutRuns returns the chunks of content, in runs that keep the limits of a xorb.
func cutRuns(content io.Reader, buffer []byte, reserve func(int64) error) (runs [][]wire.Chunk, _ error) {
	chunks, hasher := bufio.NewScanner(content), wire.NewChunkHasher()
	chunks.Buffer(buffer, len(buffer))
	chunks.Split(wire.SplitChunks)
	var run []wire.Chunk
	for offset := uint32(0); chunks.Scan(); {
		size := uint32(len(chunks.Bytes()))
		if len(run) == wire.MaxXorbChunks || offset+size > wire.MaxXorbBytes {
			if err := reserve(2 * wire.EntryBytes * int64(len(run))); err != nil { // also for its part of the list
				return nil, err
			}
			runs, run, offset = append(runs, slices.Clone(run)), run[:0], 0
		}
		run = append(run, wire.Chunk{Hash: hasher.Sum(chunks.Bytes()), Offset: offset, Bytes: size})
		offset += size
	}
	return append(runs, run), chunks.Err()
}

// listOf returns the chunk list of a base.
func listOf(base pending.OID, runs [][]wire.Chunk) []byte {
	size := wire.HeadBytes + wire.TailBytes
	for _, run := range runs {
		size += wire.EntryBytes * (1 + len(run))
	}
	list, offset := wire.AppendHead(make([]byte, 0, size)), int64(0)
	for _, run := range runs {
		list = wire.AppendXorb(list, runName(wire.Hash(base), offset, int64(len(list))+wire.EntryBytes), run)
		last := run[len(run)-1]
		offset += int64(last.Offset + last.Bytes)
	}
	return wire.AppendTail(list, int64(len(list)))
}
