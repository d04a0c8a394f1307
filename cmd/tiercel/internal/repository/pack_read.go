package repository

import (
	"bytes"
	"cmp"
	"context"
	"crypto/cipher"
	"encoding/binary"
	"maps"
	"slices"
	"strings"

	"golang.org/x/sync/errgroup"

	"tiercel/cmd/tiercel/internal/target"
	"tiercel/messages"
)

const (
	maxGapBytes     = 64 << 10 // between two blobs that one request reads
	maxRangeBytes   = 16 << 20
	maxWrappedBytes = 1 << 20
	maxCachedKeys   = 4096
	maxProbedBlobs  = 4 // of a range that cannot be read
	indexReaders    = 8
)

// learn adds an item of a pack's index to the scratch database.
func (r *Repository) learn(pack string, item *messages.PackIndex_Item) {
	b := item.Blob
	// An item without bytes is only a hint for a blob in another pack.
	if b.GetBytes() > 0 {
		r.scratch.set(blobKeys+string(b.Id), &messages.BlobRef{Id: b.Id, Pack: pack, Offset: b.Offset, Bytes: b.Bytes})
	}
	if len(item.Hint) > 0 {
		r.scratch.set(hintKeys+string(item.Hint), &messages.BlobRef{Id: b.GetId(), Pack: pack})
	}
}

// readIndexes calls fn with the index of each pack, oldest first. It skips an index that is missing or damaged.
func (r *Repository) readIndexes(ctx context.Context, packs []string, fn func(string, *messages.PackIndex)) error {
	objects, err := r.list(ctx, indexDir, packPattern)
	if err != nil {
		return err
	}
	for names := range slices.Chunk(slices.Sorted(slices.Values(packs)), indexReaders) {
		var g errgroup.Group
		indexes := make([]*messages.PackIndex, len(names))
		for i, name := range names {
			g.Go(func() error {
				index := &messages.PackIndex{}
				err := r.get(ctx, objects[name], index)
				if err == nil {
					indexes[i] = index
				} else if !isDamage(err) {
					return err
				}
				return nil
			})
		}
		if err := g.Wait(); err != nil {
			return err
		}
		for i, index := range indexes {
			if index != nil {
				fn(names[i], index)
			}
		}
	}
	return nil
}

// loadIndexes learns the blobs of packs for a new backup. Of two with the same id, the newer one counts. It skips a
// pack whose index is damaged, or states another size.
func (r *Repository) loadIndexes(ctx context.Context, packs map[string]target.Object) error {
	if err := r.readIndexes(ctx, slices.Collect(maps.Keys(packs)), func(name string, index *messages.PackIndex) {
		if int64(index.PackBytes) == packs[name].Bytes {
			for _, item := range index.Items {
				r.learn(name, item)
			}
		}
	}); err != nil {
		return err
	}
	return r.scratch.err()
}

// loadCopies learns every place of every blob. It includes damaged and truncated packs, whose other blobs are intact.
func (r *Repository) loadCopies(ctx context.Context) error {
	packs, err := r.list(ctx, packsDir, packPattern)
	if err != nil {
		return err
	}
	return r.readIndexes(ctx, slices.Collect(maps.Keys(packs)), func(name string, index *messages.PackIndex) {
		for _, item := range index.Items {
			if b := item.Blob; b.GetBytes() > 0 {
				ref := &messages.BlobRef{Id: b.Id, Pack: name, Offset: b.Offset, Bytes: b.Bytes}
				r.scratch.set(copyKeys+string(b.Id)+name, ref)
			}
		}
	})
}

// otherCopies returns the other places of a blob, newest first.
func (r *Repository) otherCopies(ctx context.Context, blob *messages.BlobRef) (copies []*messages.BlobRef, _ error) {
	r.indexed.Do(func() { r.indexErr = r.loadCopies(ctx) })
	if r.indexErr != nil {
		return nil, r.indexErr
	}
	err := each(r.scratch, copyKeys+string(blob.Id), func(other *messages.BlobRef) error {
		// The scan matches a prefix of the id and the pack's name together, so the id is compared again.
		if other.Pack != blob.Pack && other.Bytes == blob.Bytes && bytes.Equal(other.Id, blob.Id) {
			copies = append(copies, other)
		}
		return nil
	})
	slices.Reverse(copies)
	return copies, err
}

// readPieces gives each piece with a record its verified body, or the damage. For a damaged blob it tries every other
// copy in the target. Reports of damage play no part, so a verification never makes a blob unreadable.
func (b *Backup) readPieces(ctx context.Context, pieces []*piece) error {
	if err := b.readInPlace(ctx, pieces); err != nil {
		return err
	}
	untried := map[*piece][]*messages.BlobRef{}
	for _, p := range pieces {
		if p.err != nil {
			copies, err := b.otherCopies(ctx, p.record.Blob)
			if err != nil {
				return err
			}
			untried[p] = copies
		}
	}
	for {
		var moved []*piece
		for p, copies := range untried {
			if p.err != nil && len(copies) > 0 {
				// The record is replaced and not changed. Verify detects the use of a copy by the new pointer.
				p.record = &messages.BackupFile_Record{Blob: copies[0], Encoding: p.record.Encoding}
				untried[p] = copies[1:]
				moved = append(moved, p)
			}
		}
		if len(moved) == 0 {
			return nil
		}
		if err := b.readInPlace(ctx, moved); err != nil {
			return err
		}
	}
}

// readInPlace is readPieces without replacements. It reads blobs that are close together with one request.
func (b *Backup) readInPlace(ctx context.Context, pieces []*piece) error {
	pieces = slices.DeleteFunc(slices.Clone(pieces), func(p *piece) bool { return p.record == nil })
	slices.SortFunc(pieces, func(x, y *piece) int {
		return cmp.Or(strings.Compare(x.record.Blob.Pack, y.record.Blob.Pack),
			cmp.Compare(x.record.Blob.Offset, y.record.Blob.Offset))
	})
	for len(pieces) > 0 {
		first := pieces[0].record.Blob
		n := 1
		length := uint64(first.Bytes)
		for ; n < len(pieces) && length < maxRangeBytes; n++ {
			next := pieces[n].record.Blob
			if next.Pack != first.Pack || next.Offset-first.Offset > length+maxGapBytes {
				break
			}
			length = max(length, next.Offset-first.Offset+uint64(next.Bytes))
		}
		if err := b.readRange(ctx, pieces[:n], length); err != nil {
			return err
		}
		pieces = pieces[n:]
	}
	return nil
}

// readRange reads pieces of one pack with one request of length bytes. They must be sorted by offset. Damage goes into
// the pieces, and only other errors are returned.
func (b *Backup) readRange(ctx context.Context, pieces []*piece, length uint64) error {
	first := pieces[0].record.Blob
	name := packsDir + "/" + first.Pack
	var data []byte
	var key cipher.AEAD
	// The reference comes from the target. If its pack name or its range is impossible, it counts as damage and nothing
	// is read.
	err := damage(name)
	if packPattern.MatchString(first.Pack) && length <= maxObjectBytes && first.Offset <= maxObjectBytes {
		key, err = b.cipherOf(ctx, name)
	}
	if err == nil {
		data = make([]byte, length)
		err = b.read(ctx, name, data, first.Offset)
		if isDamage(err) && len(pieces) > 1 && b.mayHaveIntact(ctx, name, pieces) {
			// One bad sector fails the whole request, so the halves are read separately to save the other blobs.
			firstErr := b.readInPlace(ctx, pieces[:len(pieces)/2])
			secondErr := b.readInPlace(ctx, pieces[len(pieces)/2:])
			return cmp.Or(firstErr, secondErr)
		}
	}
	if err != nil && !isDamage(err) {
		return err
	}
	for _, p := range pieces {
		if p.err = err; err != nil {
			continue
		}
		ref := p.record.Blob
		p.body = data[ref.Offset-first.Offset:][:ref.Bytes]
		if key != nil {
			p.body, p.err = key.Open(nil, nonceAt(ref.Offset), p.body, nil)
		}
		if p.err != nil || !bytes.Equal(salted(b.contents.Salt, p.body), ref.Id) {
			p.body = nil
			p.err = damage(name)
		}
	}
	return nil
}

// mayHaveIntact reports whether a range of two or more blobs that has failed is worth reading in halves. It probes a
// few bytes, so that a missing or wholly unreadable pack does not cost a request for each blob. The probes include the
// first and the last blob, so a single damaged region never hides an intact one.
func (b *Backup) mayHaveIntact(ctx context.Context, name string, pieces []*piece) bool {
	// Another error than damage proves nothing about the pack. The reads of the halves report it.
	isLost := func(offset uint64) bool { return isDamage(b.read(ctx, name, make([]byte, 1), offset)) }
	probes := min(len(pieces), maxProbedBlobs)
	for i := range probes {
		blob := pieces[i*(len(pieces)-1)/(probes-1)].record.Blob
		if !isLost(blob.Offset + uint64(max(blob.Bytes, 1)) - 1) {
			return true
		}
	}
	// All probes have failed. If the first byte of the pack is readable, the blobs between them may still be intact.
	return !isLost(0)
}

// cipherOf returns the cipher of a pack, or nil if the backup is not encrypted.
func (b *Backup) cipherOf(ctx context.Context, name string) (found cipher.AEAD, _ error) {
	known, _ := b.packKeys.Load(name)
	if found, _ = known.(cipher.AEAD); found != nil || !b.Manifest.Encrypted {
		return found, nil
	}
	// A pack begins with the length of its wrapped key, and that key.
	length := make([]byte, 4)
	if err := b.read(ctx, name, length, 0); err != nil {
		return nil, err
	}
	wrapped := make([]byte, min(binary.BigEndian.Uint32(length), maxWrappedBytes))
	if err := b.read(ctx, name, wrapped, uint64(len(length))); err != nil {
		return nil, err
	}
	key, err := decrypt(wrapped, b.Identities)
	if err == nil {
		found, err = packCipher(key)
	}
	if err != nil {
		return nil, damage(name)
	}
	// This bounds the cache. A dropped key is read from its pack again.
	if b.cachedKeys.Add(1)%maxCachedKeys == 0 {
		b.packKeys.Clear()
	}
	b.packKeys.Store(name, found)
	return found, nil
}
