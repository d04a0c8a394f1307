package edge

import (
	"context"
	"errors"
	"io"
	"slices"
	"sync"

	"tiercel/cluster/model"
	"tiercel/messages"
	"tiercel/store/codec"
)

var errCustomerKey error = model.Errorf(model.CodeInvalidArgument, "decrypt",
	"the file is encrypted with a customer's key (SSE-C), and the request does not have that key; send it through S3")

// secretOf returns the key that decrypts an extent, or nil if it needs none.
func (c *Client) secretOf(ctx context.Context, e *messages.Extent) (*[32]byte, error) {
	switch id := model.KeyID(e.Encoding.GetKey()); {
	case id == 0:
		return nil, nil
	case id == model.CustomerKeyID && model.CustomerKeyOf(ctx) == nil:
		return nil, errCustomerKey
	case id == model.CustomerKeyID:
		return model.CustomerKeyOf(ctx), nil
	case c.cfg.Keys == nil:
		return nil, model.Errorf(model.CodeUnavailable, "decrypt",
			"the file is encrypted, but this node has no keyring; start it with --keyring").
			With(model.DetailReason, model.ReasonKeyMissing)
	default:
		key, err := c.cfg.Keys.ByID(id)
		return key.Secret, err
	}
}

// readDecoded is ReadExtent for an encoded extent.
func (c *Client) readDecoded(ctx context.Context, e *messages.Extent, from, to uint64, dst []byte) ([]byte, error) {
	if from > to || to > e.ContentBytes() {
		return dst, model.Errorf(model.CodeInvalidArgument, "read", "an extent of %d bytes has no bytes %d to %d",
			e.ContentBytes(), from, to)
	}
	r := c.OpenExtents(ctx, []*messages.Extent{e}, from, to)
	defer r.Close()
	out := slices.Grow(dst, int(to-from))[:len(dst)+int(to-from)]
	if _, err := io.ReadFull(r, out[len(dst):]); err != nil {
		return dst, err
	}
	return out, nil
}

// position is a cursor in the content of a file.
type position struct {
	rest           []*messages.Extent // the current one first
	offset, within uint64             // in the file; in the current extent
	storedBefore   uint64             // bytes in the bodies of the earlier extents
}

func (p *position) skip(bytes uint64) {
	p.offset += bytes
	p.within += bytes
	for len(p.rest) > 0 && p.within >= p.rest[0].ContentBytes() {
		e := p.rest[0]
		p.rest = p.rest[1:]
		p.within -= e.ContentBytes()
		p.storedBefore += e.BodyBytes
	}
}

// span returns how many bytes follow in the current extent, up to an offset of the file.
func (p *position) span(end uint64) uint64 {
	if len(p.rest) == 0 {
		return 0
	}
	return min(p.rest[0].ContentBytes()-p.within, end-p.offset)
}

// storedEnd returns how many stored bytes of the file cover the content before p. Within an encoded extent it is an
// estimate, which includes the preamble.
func (p *position) storedEnd() uint64 {
	if len(p.rest) == 0 || p.within == 0 || p.rest[0].Encoding == nil {
		return p.storedBefore + p.within
	}
	e := p.rest[0]
	covered := codec.Blocks(int(p.within)) * codec.BlockBytes
	preamble := codec.PreambleBytes(e.Encoding.Model())
	return p.storedBefore + min(e.BodyBytes, uint64(preamble)+e.BodyBytes*uint64(covered)/e.ContentBytes())
}

// readOwner is the share of body memory that decoding counts against. No tenant has this name.
const readOwner = "\x00reads"

// blockBuffers hold one block, or the body of a record with one block.
var blockBuffers = sync.Pool{New: func() any { return new(make([]byte, codec.Bound(codec.BlockBytes))) }}

// decoder reads the content of a file with encoded extents. All reads of such content pass through it. It reads each
// stored byte once and in order, so read-ahead and the cache work as for plain files. The body of an encoded extent is
// a preamble, which locates the blocks, followed by blocks that are decoded separately (package codec).
type decoder struct {
	stored rangeReader
	at     position
	end    uint64
	begun  bool
	err    error // ends all further reads

	body    *codec.Body // of the current extent; nil: its preamble comes next
	partial *[]byte     // holds a block that a read needed only in part; may be nil
	unread  []byte      // of partial
}

// Read implements io.Reader.
func (d *decoder) Read(p []byte) (int, error) {
	if d.at.span(d.end) == 0 {
		return 0, io.EOF
	}
	p = p[:min(d.at.span(d.end), uint64(len(p)))]
	if !d.begun {
		d.begun = true
		d.err = d.begin()
	}
	switch {
	case d.err != nil:
	case d.at.rest[0].Encoding == nil:
		_, d.err = io.ReadFull(&d.stored, p)
	default:
		d.err = d.decode(p)
	}
	if d.err != nil {
		return 0, d.err
	}
	d.at.skip(uint64(len(p)))
	// The next extent begins, and has its own preamble.
	if d.at.within == 0 {
		d.body = nil
	}
	return len(p), nil
}

// begin positions the reader of stored bytes. It first checks the keys of all extents, because a response that has
// begun cannot report an error.
func (d *decoder) begin() error {
	s := &d.stored
	checked := uint64(0)
	for _, e := range s.extents {
		if key := e.Encoding.GetKey(); key != checked {
			if _, err := s.client.secretOf(s.ctx, e); err != nil {
				return err
			}
			checked = key
		}
	}
	last := d.at
	last.skip(d.end - last.offset)
	s.end = last.storedEnd()
	// A block cannot be decoded without the preamble of its extent. A read from block 0 gets the preamble in passing. A
	// read from a later block fetches it separately, and skips the blocks in between.
	switch e, block := d.at.rest[0], int(d.at.within/codec.BlockBytes); {
	case e.Encoding == nil:
		s.seek(d.at.storedBefore + d.at.within)
	case block == 0:
		s.seek(d.at.storedBefore)
	default:
		read := extentRead{extent: e, to: uint64(codec.PreambleBytes(e.Encoding.Model()))}
		head, err := s.client.readExtent(s.ctx, read, nil)
		if err == nil {
			err = d.open(head)
		}
		if err != nil {
			return err
		}
		s.seek(d.at.storedBefore + uint64(d.body.Offset(block)))
	}
	return nil
}

// open parses the preamble of the current extent. If that is the last one, the exact end is now known.
func (d *decoder) open(head []byte) error {
	e := d.at.rest[0]
	secret, err := d.stored.client.secretOf(d.stored.ctx, e)
	if err == nil {
		d.body, err = codec.Open(head, e.Encoding.Model(), int(e.BodyBytes), secret)
	}
	if n := d.at.span(d.end); err == nil && d.at.offset+n == d.end {
		d.stored.end = d.at.storedBefore + uint64(d.body.Offset(codec.Blocks(int(d.at.within+n))))
	}
	return err
}

// decode fills p, which lies within the current extent. It never waits for memory: without spare credit it reads one
// block at a time.
func (d *decoder) decode(p []byte) error {
	n := copy(p, d.unread)
	p = p[n:]
	d.unread = d.unread[n:]
	from := int(d.at.within) + n
	memory := d.stored.client.credit
	class := min(classFor(int64(len(p))), leastPartClass)
	// A larger buffer helps only if the read covers more than one block.
	if min(len(p), memory.capacity(class)) > codec.BlockBytes {
		if buf := memory.spare(readOwner, class); buf != nil {
			defer memory.release(buf)
			return d.decodeThrough(buf.data[:cap(buf.data)], p, from)
		}
	}
	buf := blockBuffers.Get().(*[]byte)
	defer blockBuffers.Put(buf)
	return d.decodeThrough(*buf, p, from)
}

// decodeThrough fills p from an offset of the current extent, and reads the stored bytes into buf.
func (d *decoder) decodeThrough(buf, p []byte, from int) (err error) {
	var stored []byte
	block := from / codec.BlockBytes
	end := codec.Blocks(from + len(p))
	skip := from % codec.BlockBytes
	for ; len(p) > 0; block, skip = block+1, 0 {
		// At the start of an extent, readBlocks may read only the preamble and return no block.
		for len(stored) == 0 {
			if stored, err = d.readBlocks(buf, block, end); err != nil {
				return err
			}
		}
		n := d.body.ContentBytes(block)
		// A whole block is decoded directly into p. A block can only be decoded as a whole, so a partial one goes
		// through d.partial, which keeps the rest for the next read.
		if skip == 0 && len(p) >= n {
			err = d.body.DecodeBlock(p, stored, block)
		} else {
			if d.partial == nil {
				d.partial = blockBuffers.Get().(*[]byte)
			}
			err = d.body.DecodeBlock(*d.partial, stored, block)
			content := (*d.partial)[skip:n]
			n = copy(p, content)
			d.unread = content[n:]
		}
		// The stored bytes have passed their checksums, so a failed decryption means a wrong key and not damage.
		if errors.Is(err, codec.ErrKey) && d.at.rest[0].Encoding.Model().Key == model.CustomerKeyID {
			return errCustomerKey
		} else if err != nil {
			return err
		}
		p = p[n:]
		stored = stored[d.body.StoredBytes(block):]
	}
	return nil
}

// readBlocks returns as many of the blocks [first, end) as fit into buf. At the start of an extent it reads only the
// preamble, unless the whole body is needed and fits. So a small record costs one round trip.
func (d *decoder) readBlocks(buf []byte, first, end int) ([]byte, error) {
	n := 0
	if d.body != nil {
		for i := first; i < end && n+d.body.StoredBytes(i) <= len(buf); i++ {
			n += d.body.StoredBytes(i)
		}
		_, err := io.ReadFull(&d.stored, buf[:n])
		return buf[:n], err
	}
	e := d.at.rest[0]
	preamble := codec.PreambleBytes(e.Encoding.Model())
	n = int(e.BodyBytes)
	if end < codec.Blocks(int(e.ContentBytes())) || n > len(buf) {
		n = min(n, preamble)
	}
	if _, err := io.ReadFull(&d.stored, buf[:n]); err != nil {
		return nil, err
	}
	if err := d.open(buf[:n]); err != nil {
		return nil, err
	}
	return buf[preamble:n], nil
}

// Close implements io.Closer.
func (d *decoder) Close() error {
	if d.partial != nil {
		blockBuffers.Put(d.partial)
		d.partial = nil
		d.unread = nil
	}
	return d.stored.Close()
}
