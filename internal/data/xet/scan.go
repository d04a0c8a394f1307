package xet

import (
	"bufio"
	"bytes"
	"context"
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
	Turns  *credit.Pool  // a small request can cause a scan, so principals take turns
}

// Memory is the memory that one scan holds.
type Memory interface {
	// Take adds bytes, or returns overloaded.
	Take(bytes int64) error
	// Close gives everything back.
	Close() (bytes int64)
}

// scan reads the base of an entry, and stores its chunk list.
func (x Index) scan(ctx context.Context, b Base, may Budget) error {
	owner := credit.OwnerOf(ctx, x.objects.Tenant)
	if err := may.Turns.Wait(ctx, owner, 1); err != nil {
		return err
	}
	defer may.Turns.Release(owner, 1)
	now, err := x.find(ctx, b.name)
	if err != nil {
		return err
	}
	if len(now) > 0 && now[0].listed { // another request has done it meanwhile
		return nil
	}
	memory := may.Memory()
	defer memory.Close()
	return x.read(ctx, b.entry, b.file, memory.Take)
}

// read computes the chunk list of a base from its content, and stores it with the entry.
func (x Index) read(ctx context.Context, e *entry, file commit.File, reserve func(int64) error) error {
	stored, err := openSource(ctx, x.objects, file.Path)
	if err != nil {
		return err
	}
	// The file was replaced after it was located, so its content may not be that of the entry.
	if stored.row.VersionID() != file.Row.VersionID() {
		return retryIfGone(ErrUnknownChunk)
	}
	if err := reserve(scanBufferBytes + extentBytes*int64(len(stored.extents))); err != nil {
		return err
	}
	spans := readSpans(ctx, span{stored, 0, stored.size()})
	defer spans.close()
	runs, err := cutRuns(spans, make([]byte, scanBufferBytes), reserve)
	if err != nil {
		return err
	}
	return x.saveWithList(ctx, e, bytes.NewReader(listOf(e.id, runs)))
}

// cutRuns returns the chunks of content, in runs that keep the limits of a xorb.
func cutRuns(content io.Reader, buffer []byte, reserve func(int64) error) (runs [][]wire.Chunk, _ error) {
	chunks := bufio.NewScanner(content)
	hasher := wire.NewChunkHasher()
	chunks.Buffer(buffer, len(buffer))
	chunks.Split(wire.SplitChunks)
	var run []wire.Chunk
	for offset := uint32(0); chunks.Scan(); {
		size := uint32(len(chunks.Bytes()))
		if len(run) == wire.MaxXorbChunks || offset+size > wire.MaxXorbBytes {
			if err := reserve(2 * wire.EntryBytes * int64(len(run))); err != nil { // also for its part of the list
				return nil, err
			}
			runs = append(runs, slices.Clone(run))
			run = run[:0]
			offset = 0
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
	list := wire.AppendHead(make([]byte, 0, size))
	offset := int64(0)
	for _, run := range runs {
		list = wire.AppendXorb(list, runName(wire.Hash(base), offset, int64(len(list))+wire.EntryBytes), run)
		last := run[len(run)-1]
		offset += int64(last.Offset + last.Bytes)
	}
	return wire.AppendTail(list, int64(len(list)))
}
