package repository

import (
	"context"
	"crypto/cipher"
	"crypto/rand"
	"encoding/binary"
	"fmt"

	"filippo.io/age"
	"golang.org/x/sync/errgroup"
	"google.golang.org/protobuf/proto"

	"tiercel/messages"
)

// Each stream fills separate packs. So the two copies of a leaf never share a pack.
const (
	contentStream = iota
	firstLeaves
	secondLeaves
	hintStream // its packs have no blobs
	streams
)

// Packs begin small, so that an interrupted backup keeps most of its work, and grow with the backup.
const (
	minPackBytes, maxPackBytes = 8 << 20, 56 << 20
	leafPackBytes              = 8 << 20
	maxPackItems               = 1 << 16
	uploaders                  = 2
)

// packWriter stores blobs in new packs. One goroutine calls it. Blobs are durable only after finish.
type packWriter struct {
	*Repository
	ctx        context.Context // ends when an upload fails
	uploads    *errgroup.Group
	id         string // of the backup
	salt       []byte
	recipients []age.Recipient

	open     [streams]*pack
	begun    int
	spare    chan []byte       // buffers of content packs
	uploaded uint64            // bytes
	used     map[string]uint64 // as BackupManifest.Packs
}

type pack struct {
	name   string
	data   []byte
	index  messages.PackIndex
	cipher cipher.AEAD // nil without recipients
}

func (r *Repository) newPackWriter(ctx context.Context, id string, salt []byte, to []age.Recipient) *packWriter {
	w := &packWriter{
		Repository: r, id: id, salt: salt, recipients: to, spare: make(chan []byte, uploaders+1),
		used: map[string]uint64{},
	}
	w.uploads, w.ctx = errgroup.WithContext(ctx)
	w.uploads.SetLimit(uploaders)
	return w
}

// add returns where a blob is, and stores it unless the target has it. hint may be nil.
func (w *packWriter) add(stream int, id, blob, hint []byte) (*messages.BlobRef, error) {
	ref := &messages.BlobRef{}
	known := w.scratch.get(blobKeys+string(id), ref)
	if known {
		w.used[ref.Pack] += uint64(ref.Bytes)
		if hint == nil {
			return ref, nil
		}
		// The target has the blob, but the cluster has the record at a new place. Only the hint is stored.
		stream = hintStream
		blob = nil
	}
	p, err := w.packFor(stream, len(blob))
	if err != nil {
		return nil, err
	}
	item := &messages.BlobRef{Id: id}
	if !known {
		item.Offset = uint64(len(p.data))
		if p.cipher != nil {
			p.data = p.cipher.Seal(p.data, nonceAt(item.Offset), blob, nil)
		} else {
			p.data = append(p.data, blob...)
		}
		item.Bytes = uint32(uint64(len(p.data)) - item.Offset)
		ref = &messages.BlobRef{Id: id, Pack: p.name, Offset: item.Offset, Bytes: item.Bytes}
	}
	w.used[p.name] += uint64(item.Bytes)
	p.index.Items = append(p.index.Items, &messages.PackIndex_Item{Blob: item, Hint: hint})
	// An equal blob later in this backup then refers to this one.
	w.learn(p.name, p.index.Items[len(p.index.Items)-1])
	return ref, nil
}

// packFor returns the open pack of a stream, which has room for a blob or is empty.
func (w *packWriter) packFor(stream, blobBytes int) (*pack, error) {
	// AES-GCM adds this to each blob.
	const tagBytes = 16
	limit := leafPackBytes
	if stream == contentStream {
		// A pack is a sixteenth of what is stored so far, so the packs that an interruption loses are a small share.
		limit = int(min(max(w.uploaded/16, minPackBytes), maxPackBytes))
	}
	if p := w.open[stream]; p != nil && len(p.data)+blobBytes+tagBytes <= limit && len(p.index.Items) < maxPackItems {
		return p, nil
	}
	w.upload(stream)
	w.begun++
	p := &pack{name: fmt.Sprintf("%s/%06d", w.id, w.begun)}
	if stream == contentStream {
		select {
		case p.data = <-w.spare:
		default:
			p.data = make([]byte, 0, maxPackBytes)
		}
	}
	var wrapped []byte
	if len(w.recipients) > 0 {
		key := make([]byte, 32)
		_, _ = rand.Read(key)         // it never fails
		p.cipher, _ = packCipher(key) // it fails only for other sizes
		var err error
		if wrapped, err = encrypt(key, w.recipients); err != nil {
			return nil, err
		}
	}
	p.data = append(binary.BigEndian.AppendUint32(p.data, uint32(len(wrapped))), wrapped...)
	w.open[stream] = p
	// This is where the caller learns that an upload in the background has failed.
	return p, context.Cause(w.ctx)
}

// upload begins to store the open pack of a stream, and then its index.
func (w *packWriter) upload(stream int) {
	p := w.open[stream]
	if p == nil {
		return
	}
	w.open[stream] = nil
	p.index.PackBytes = uint64(len(p.data))
	w.uploaded += p.index.PackBytes + uint64(proto.Size(&p.index))
	w.uploads.Go(func() error {
		if err := w.write(w.ctx, packsDir, p.name, p.data); err != nil {
			return err
		}
		if stream == contentStream {
			// This never blocks: there is at most one buffer for each uploader, and one for the open pack.
			w.spare <- p.data[:0]
		}
		return w.put(w.ctx, indexDir, p.name, &p.index)
	})
}

// finish waits until all blobs are stored.
func (w *packWriter) finish() error {
	for stream := range w.open {
		w.upload(stream)
	}
	return w.uploads.Wait()
}
