package edge

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"hash/crc32"
	"io"
	"time"

	"github.com/cespare/xxhash/v2"

	"tiercel/cluster/durability"
	"tiercel/cluster/model"
	"tiercel/cluster/placement"
	"tiercel/internal/data/credit"
	"tiercel/internal/data/edge/backlog"
	"tiercel/messages"
	"tiercel/store/codec"
)

var castagnoli = crc32.MakeTable(crc32.Castagnoli)

// parallelDigestBytes is the size from which a body with a digest is stored as an upload. That costs more messages, but
// the digest is computed during the write and not before it.
const parallelDigestBytes = 2 << 20

// Put stores one file. It reads the body once, in bounded memory. It stores nothing if the body ends early or has
// another checksum than announced.
func (c *Client) Put(ctx context.Context, req *model.PutRequest) (*messages.PutReply, error) {
	return c.put(ctx, req, 0, credit.For(c.weigh(req.Size)))
}

// ExpectPut returns overloaded if the node has no room for a body of size bytes to wait. owner is a credit.Owner of the
// tenant, or of PutRequest.MemoryOwner.
func (c *Client) ExpectPut(owner string, size int64) error {
	if c.weigh(size) <= placement.LargeWriteBytes {
		return nil
	}
	return c.backlog.Expect(owner)
}

// Overloaded reports whether an owner's large uploads arrive faster than they complete.
func (c *Client) Overloaded(owner string) bool { return c.backlog.Overloaded(owner) }

// put stores a body, with memory from a part of the credit.
func (c *Client) put(
	ctx context.Context, req *model.PutRequest, modified int64, from credit.Part,
) (*messages.PutReply, error) {
	if req.Size > model.MaxContentBytes {
		return nil, model.Errorf(model.CodeTooLarge, "put",
			"a file may have at most %d bytes", int64(model.MaxContentBytes))
	}
	if err := c.checkTier(ctx, req.Tier); err != nil {
		return nil, err
	}
	p := &putting{client: c, req: req, from: from, file: attributes(req, modified)}
	p.holder = credit.Owner(p.owner(), cmp.Or(req.Principal, credit.PrincipalOf(ctx)))
	p.file.SizeBytes = uint64(max(0, req.Size)) // as declared, so that an upload can reserve room
	p.fingerprint.Reset()
	if req.CopyOf != nil {
		if source := c.shareable(ctx, req); source != nil && p.keepsKey(ctx, source.Row) {
			return p.share(ctx, source)
		}
	}
	defer p.close()
	if err := p.read(ctx); err != nil {
		return nil, err
	}
	return p.finish(ctx)
}

func attributes(req *model.PutRequest, modified int64) *messages.FileAttributes {
	f := &messages.FileAttributes{
		Tenant: req.Tenant, Path: req.Path, Tier: uint32(req.Placed), TierAsked: uint32(req.Tier),
		ContentType: req.ContentType, Meta: req.Meta, ModifiedUnixMs: modified, Lock: messages.LockOf(req.Lock),
		Digests: messages.DigestsOf(req.Digests), Public: req.Public, ReplayOf: req.ReplayOf,
	}
	if p := req.Part; p != nil {
		f.Part = &messages.MultipartRef{Bucket: p.Bucket, Name: p.Upload, Id: p.UploadID, Part: p.Name}
	}
	if req.MustNotExist || req.MustExist || req.IfMatch || req.Source != "" {
		f.Conditions = &messages.Conditions{
			MustNotExist: req.MustNotExist, MustExist: req.MustExist, Versions: req.Versions, Source: req.Source,
			SourceVersion: req.SourceVersion, SameContent: req.SameContent, ByRule: req.ByRule,
		}
		if req.ByRule {
			f.Conditions.Keeps = durability.Survival(req.Keeps).Message()
		}
		if req.IfMatch && !req.MustExist && len(req.Versions) == 0 {
			f.Conditions.Versions = []uint64{0} // a version no file has: never matches
		}
	}
	return f
}

// putting is one body on its way from the client to the gateway.
type putting struct {
	client *Client
	req    *model.PutRequest
	from   credit.Part
	holder string // the credit.Owner of its buffers
	file   *messages.FileAttributes
	buf    *buffer
	crc    uint32
	size   int64

	fingerprint xxhash.Digest // only with an idempotency key

	turns   *backlog.Upload // nil for a small body
	granted int             // the class of the part that turns has granted

	upload      uint64
	options     codec.Options // of its parts
	uploads     bool          // an upload was opened
	parts       uint64
	flight      []*part // oldest first
	flightBytes int64
	awaitHash   func()        // waits until the digest includes the newest part; may be nil
	activeAt    time.Time     // when the gateway last heard of the upload
	readTime    time.Duration // see receive
	finished    bool
}

func (p *putting) owner() string { return cmp.Or(p.req.MemoryOwner, p.req.Tenant) }

// read reads the body and sends all parts but the last, which stays in p.buf.
func (p *putting) read(ctx context.Context) (err error) {
	if len(p.req.Stored) > 0 {
		return p.putStored(ctx)
	}
	declared := p.client.weigh(p.req.Size)
	if declared > placement.LargeWriteBytes {
		if err := p.awaitTurn(ctx); err != nil {
			return err
		}
	}
	if declared > model.MaxExtentBytes || p.req.Digest != nil && declared >= parallelDigestBytes {
		// Read nothing of a large body before a master has accepted the upload.
		guessed := p.partClass(0)
		if err := p.open(ctx); err != nil {
			return err
		}
		if p.granted == guessed { // the first upload of a process learns only now whether its parts cross the network
			p.granted = p.partClass(0)
		}
	}
	// The client may send less than it declared, or slowly: begin with a small buffer.
	if p.buf, err = p.client.buffer(ctx, p.holder, p.from, min(classFor(declared), headClass)); err != nil {
		return err
	}
	for {
		if len(p.buf.data) == p.partBytes() {
			if p.req.Size >= 0 && p.size == p.req.Size {
				return p.expectEnd()
			}
			if err := p.makeRoom(ctx); err != nil {
				return err
			}
		}
		if err := p.renew(ctx); err != nil {
			return err
		}
		at := len(p.buf.data)
		n, err := p.receive(p.buf.data[at:p.partBytes()])
		p.buf.data = p.buf.data[:at+n]
		p.crc = crc32.Update(p.crc, castagnoli, p.buf.data[at:])
		p.size += int64(n)
		if p.turns != nil {
			p.turns.Received(p.client.weigh(int64(n)))
		}
		if p.req.IdempotencyKey != "" {
			_, _ = p.fingerprint.Write(p.buf.data[at:]) // it never fails
		}
		switch {
		case p.req.Size >= 0 && p.size > p.req.Size:
			return model.Errorf(model.CodeInvalidArgument, "read body",
				"the body is longer than the %d bytes declared", p.req.Size)
		case p.size > model.MaxContentBytes:
			return model.Errorf(model.CodeTooLarge, "read body",
				"a file may have at most %d bytes", int64(model.MaxContentBytes))
		case errors.Is(err, io.EOF):
			return p.checkEnd()
		case err != nil:
			return bodyError(err)
		case ctx.Err() != nil:
			return model.Errorf(model.CodeDeadlineExceeded, "read body", "the request was given up: %w", ctx.Err())
		}
	}
}

// expectEnd checks that a body of the declared size ends there.
func (p *putting) expectEnd() error {
	var one [1]byte
	n, err := io.ReadFull(p.req.Body, one[:]) // a read of nothing is not the end: a trailer may follow
	if n > 0 {
		return model.Errorf(model.CodeInvalidArgument, "read body",
			"the body is longer than the %d bytes declared", p.req.Size)
	}
	if err != nil && !errors.Is(err, io.EOF) {
		return bodyError(err)
	}
	return p.checkEnd()
}

func (p *putting) checkEnd() error {
	if p.req.Size >= 0 && p.size != p.req.Size {
		return model.Errorf(model.CodeInvalidArgument, "read body",
			"the body ended after %d of %d bytes; nothing was stored", p.size, p.req.Size)
	}
	if want := p.req.Checksum; want != nil && *want != p.crc {
		return model.Errorf(model.CodeInvalidArgument, "read body",
			"the body has crc32c %08x but %08x was announced; nothing was stored", p.crc, *want).
			With("computed_crc32c", fmt.Sprintf("%08x", p.crc))
	}
	return nil
}

func bodyError(err error) error {
	if _, coded := errors.AsType[*model.Error](err); coded {
		return err
	}
	if errors.Is(err, io.ErrUnexpectedEOF) {
		return model.Errorf(model.CodeInvalidArgument, "read body",
			"the body ended before its declared length; nothing was stored")
	}
	return model.Errorf(model.CodeInvalidArgument, "read body", "the body could not be read: %w", err)
}

// describe completes the attributes once the whole body is read and hashed.
func (p *putting) describe() {
	p.file.SizeBytes, p.file.Crc32C = uint64(p.size), p.crc
	if p.req.Late != nil {
		p.file.Digests = messages.DigestsOf(p.req.Late())
	}
	if p.req.IdempotencyKey != "" {
		p.file.Fingerprint = p.fingerprint.Sum64()
	}
}

// finish commits the file: with one message if the body is small, else by finishing the upload.
func (p *putting) finish(ctx context.Context) (*messages.PutReply, error) {
	var reply *messages.PutReply
	var err error
	if !p.uploads {
		if p.req.Digest != nil {
			p.req.Digest.Write(p.buf.data)
		}
		p.describe()
		if p.turns != nil {
			ended := p.turns.Send(p.client.weigh(p.size))
			defer func() { ended(p.finished) }()
		}
		reply, err = p.putWhole(ctx)
	} else {
		reply, err = p.finishUpload(ctx)
	}
	if err == nil {
		err = reply.Error.Err("put")
	}
	if err != nil {
		return nil, err
	}
	p.finished = true
	return p.client.complete(ctx, p.req.Tenant, p.req.Path, reply), nil
}

func (p *putting) finishUpload(ctx context.Context) (*messages.PutReply, error) {
	if len(p.buf.data) > 0 {
		p.sendPart(ctx, p.client.credit.finish)
		p.buf = nil
	}
	if err := p.await(0); err != nil {
		return nil, err
	}
	p.describe()
	return ask[*messages.PutReply](ctx, p.client, &messages.FinishUpload{
		Header: &messages.Header{}, Upload: p.upload, File: p.file, IdempotencyKey: p.req.IdempotencyKey,
	})
}

// complete adds the volumes to a reply about a write that an earlier request with the same idempotency key made: only
// the catalog knows them. The write itself is done, so this is a separate read, which may take as long as there is no
// master.
func (c *Client) complete(ctx context.Context, tenant, path string, reply *messages.PutReply) *messages.PutReply {
	if !reply.Earlier {
		return reply
	}
	reply.Row.Extents, reply.Volumes = nil, nil // where this request's content went, to which nothing refers
	s, err := c.Stat(ctx, tenant, path, true)
	switch {
	case err == nil && s.Row.VersionID() == reply.Result.Version:
		reply.Row, reply.Volumes = s.Row, s.Volumes
	case err == nil && !s.Unchecked || model.CodeOf(err) == model.CodeNotFound:
		reply.Placement = "replaced"
	default:
		reply.Placement = "unknown"
	}
	return reply
}

// close returns the buffer of a put that ended early, and drops its upload.
func (p *putting) close() {
	if p.turns != nil {
		p.turns.Close(p.finished)
	}
	if p.buf != nil {
		p.client.credit.release(p.buf)
		p.buf = nil
	}
	if p.uploads && !p.finished {
		p.drop()
	}
}
