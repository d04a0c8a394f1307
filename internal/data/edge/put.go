package edge

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"time"

	"github.com/cespare/xxhash/v2"

	"tiercel/cluster/durability"
	"tiercel/cluster/model"
	"tiercel/cluster/placement"
	"tiercel/internal/data/credit"
	"tiercel/internal/data/edge/backlog"
	"tiercel/messages"
	"tiercel/store/checksum"
	"tiercel/store/codec"
)

// A file reaches the gateway in one of three ways:
//
//   - A copy that can refer to the records of its source needs only a commit (share.go).
//   - A body that fits into one buffer is sent in a single Put message (putWhole).
//   - Any other body becomes an upload: OpenUpload, an UploadPart for each full buffer, and FinishUpload. put_parts.go
//     sizes and sends the parts. A body of unknown length becomes an upload when its buffer is full and cannot grow.
//
// In each case only the last message makes the file visible. With a body, that message is sent only after the length
// and the checksum of the whole body have been checked. Records that are already encoded (PutRequest.Stored) are an
// exception: only their length is checked, and the caller vouches for the checksum of their content.

// parallelDigestBytes is the size from which a body that needs a digest, such as the MD5 of S3, is stored as an upload
// even if it fits into one buffer. That costs more messages, but the digest is computed during the write and not
// before.
const parallelDigestBytes = 2 << 20

// Put stores one file, and returns the gateway's reply, from which the receipt is made. It reads the body once, in
// bounded memory. It stores nothing if the body has another length or checksum than the request declares.
func (c *Client) Put(ctx context.Context, req *model.PutRequest) (*messages.PutReply, error) {
	return c.put(ctx, req, 0, credit.For(c.weigh(req.Size)))
}

// ExpectPut returns overloaded if a body of size bytes would have to wait in a full backlog, of which owner has used
// its share. A client can then be rejected before it sends that body. It reserves nothing. owner is a credit.Owner of
// the tenant, or of PutRequest.MemoryOwner.
func (c *Client) ExpectPut(owner string, size int64) error {
	if c.weigh(size) <= placement.LargeWriteBytes { // small, or of unknown size
		return nil
	}
	return c.backlog.Expect(owner)
}

// Overloaded reports whether an owner's large uploads arrive faster than they complete. Unlike in ExpectPut, owner is a
// tenant or a PutRequest.MemoryOwner, without a principal.
func (c *Client) Overloaded(owner string) bool { return c.backlog.Overloaded(owner) }

// put is Put with two further choices. modifiedUnixMs is the file's time of modification, or 0 for the time of the
// commit. creditPart is the part of the credit from which the first buffer comes. It has nothing to do with the parts
// of an upload.
func (c *Client) put(
	ctx context.Context, req *model.PutRequest, modifiedUnixMs int64, creditPart credit.Part,
) (*messages.PutReply, error) {
	// Reject what can be rejected without reading the body.
	if req.Size > model.MaxContentBytes {
		return nil, model.Errorf(model.CodeTooLarge, "put",
			"a file may have at most %d bytes", int64(model.MaxContentBytes))
	}
	if err := c.checkTier(ctx, req.Tier); err != nil { // whether the licence covers it
		return nil, err
	}

	p := &pendingPut{client: c, req: req, creditPart: creditPart, file: attributes(req, modifiedUnixMs)}
	p.creditOwner = credit.Owner(cmp.Or(req.MemoryOwner, req.Tenant), cmp.Or(req.Principal, credit.PrincipalOf(ctx)))
	p.file.SizeBytes = uint64(max(0, req.Size)) // the declared size for now, so that an upload can reserve quota
	p.fingerprint.Reset()                       // the zero Digest is not ready for use

	// If the source is in another tier, has a damaged or unreachable replica, or has the wrong encryption, a copy is
	// written from Body like any other file.
	if req.CopyOf != nil {
		source := c.shareable(ctx, req)
		if source != nil && c.keepsKey(ctx, req, p.file, source.Row) {
			return p.share(ctx, source)
		}
	}

	defer p.close()
	if err := p.readBody(ctx); err != nil {
		return nil, err
	}
	return p.commit(ctx)
}

// attributes returns the attributes of a file that are known before its body is read.
func attributes(req *model.PutRequest, modifiedUnixMs int64) *messages.FileAttributes {
	f := &messages.FileAttributes{
		Tenant: req.Tenant, Path: req.Path, Tier: uint32(req.Placed), TierAsked: uint32(req.Tier),
		ContentType: req.ContentType, Meta: req.Meta, ModifiedUnixMs: modifiedUnixMs, Lock: messages.LockOf(req.Lock),
		Digests: messages.DigestsOf(req.Digests), Public: req.Public, ReplayOf: req.ReplayOf,
		Conditions: commitConditions(req),
	}
	if part := req.Part; part != nil { // the body is one part of a multipart upload, and not a file
		f.Part = &messages.MultipartRef{Bucket: part.Bucket, Name: part.Upload, Id: part.UploadID, Part: part.Name}
	}
	return f
}

// commitConditions returns what the catalog must check when it commits the file, or nil for an unconditional write.
func commitConditions(req *model.PutRequest) *messages.Conditions {
	// The other fields only qualify these four. A change of tier, for example, sets SameContent together with IfMatch.
	if !req.MustNotExist && !req.MustExist && !req.IfMatch && req.Source == "" {
		return nil
	}
	conditions := &messages.Conditions{
		MustNotExist: req.MustNotExist, MustExist: req.MustExist, Versions: req.Versions, Source: req.Source,
		SourceVersion: req.SourceVersion, SameContent: req.SameContent, ByRule: req.ByRule,
	}
	if req.ByRule { // a lifecycle rule moves the file to another tier; this is what it survives now
		conditions.Keeps = durability.Survival(req.Keeps).Message()
	}
	// An If-Match header without any usable version must fail, but an empty list would mean that there is no condition.
	// No file has version 0. "If-Match: *" is MustExist, and needs no version.
	if req.IfMatch && !req.MustExist && len(req.Versions) == 0 {
		conditions.Versions = []uint64{0}
	}
	return conditions
}

// pendingPut is one body on its way from the client to the gateway. Only the goroutine of the request changes it.
type pendingPut struct {
	client    *Client
	req       *model.PutRequest
	file      *messages.FileAttributes
	committed bool // the file is stored

	// The body so far.
	buf  *buffer // the bytes that were not sent yet; nil once the last buffer was handed over
	size int64
	crc  uint32          // of the bytes before those in buf
	sums checksum.Stream // of the bytes in buf
	// fingerprint is computed only with an idempotency key. The catalog uses it to tell a retry from a request that
	// reuses the key for other content.
	fingerprint xxhash.Digest

	// The limits.
	creditPart   credit.Part     // from which the first buffer comes
	creditOwner  string          // against whose share the buffers count
	backlogEntry *backlog.Upload // nil unless the body is known to be large
	grantedClass int             // the buffer class up to which the backlog lets the current part grow

	// The upload, if isUpload is set.
	isUpload    bool
	uploadID    uint64        // the gateway's
	options     codec.Options // how its parts are compressed and encrypted
	parts       uint64        // sent so far
	flight      []*part       // the parts whose outcome has not been collected, oldest first
	flightBytes int64         // their size
	unstaged    []*part       // the deferred parts that have left flight, and may still hold their buffers
	groupBytes  int64         // of the parts that were sent since the last one that could not be deferred
	awaitHash   func()        // waits until the digest includes the newest part; may be nil
	activeAt    time.Time     // when the gateway last heard of the upload
	readTime    time.Duration // spent waiting for the client; its rate decides the size of erasure-coded parts
}

// readBody reads and checks the whole body. It sends all parts but the last, which stays in p.buf. So a body that fits
// into one buffer needs no upload.
func (p *pendingPut) readBody(ctx context.Context) error {
	if len(p.req.Stored) > 0 { // the body consists of records that are already encoded
		return p.putStored(ctx)
	}
	if err := p.prepare(ctx); err != nil {
		return err
	}
	for {
		if len(p.buf.data) == p.partBytes() {
			// The buffer is full. If that is the end of the declared body, another buffer would be taken in vain.
			if p.sizeDeclared() && p.size == p.req.Size {
				return p.expectEnd()
			}
			if err := p.makeRoom(ctx); err != nil { // enlarges the buffer, or sends it as a part
				return err
			}
		}
		// The gateway drops an idle upload, so a slow one must show that it is alive.
		if err := p.renew(ctx); err != nil {
			return err
		}

		// A read may return bytes together with an error, so the size is checked first.
		readErr := p.readIntoBuffer()
		switch {
		case p.sizeDeclared() && p.size > p.req.Size:
			return p.tooLong()
		case p.size > model.MaxContentBytes:
			return model.Errorf(model.CodeTooLarge, "read body",
				"a file may have at most %d bytes", int64(model.MaxContentBytes))
		case errors.Is(readErr, io.EOF):
			return p.checkLengthAndChecksum()
		case readErr != nil:
			return bodyError(readErr)
		case ctx.Err() != nil:
			return model.Errorf(model.CodeDeadlineExceeded, "read body", "the request was given up: %w", ctx.Err())
		}
	}
}

// sizeDeclared reports whether the client has declared the length of the body.
func (p *pendingPut) sizeDeclared() bool { return p.req.Size >= 0 }

// prepare waits for what a body needs before its first byte is read: a turn in the backlog, an open upload, and a
// buffer. The buffer comes last, so that a request holds no memory while it waits for the other two. A body of unknown
// length needs only the buffer for now.
func (p *pendingPut) prepare(ctx context.Context) error {
	declared := p.client.weigh(p.req.Size) // negative if unknown
	if declared > placement.LargeWriteBytes {
		if err := p.awaitTurn(ctx); err != nil {
			return err
		}
	}

	// Nothing of such a body is read before a master has accepted the upload and reserved its quota.
	needsUpload := declared > model.MaxExtentBytes || (p.req.Digest != nil && declared >= parallelDigestBytes)
	if needsUpload {
		requestedClass := p.partClass(0)
		if err := p.open(ctx); err != nil {
			return err
		}
		// The best size of the first part depends on whether the cluster has one node, which the first upload of a
		// process learns only from that reply. The size is corrected, unless the backlog has granted another size than
		// was requested.
		if p.grantedClass == requestedClass {
			p.grantedClass = p.partClass(0)
		}
	}

	// The first buffer is small, because the client may send slowly, or less than it has declared.
	var err error
	p.buf, err = p.client.buffer(ctx, p.creditOwner, p.creditPart, min(classFor(declared), headClass))
	return err
}

// readIntoBuffer reads once from the client into the free part of the buffer, and accounts for the bytes. It returns
// the reader's error, including io.EOF.
func (p *pendingPut) readIntoBuffer() error {
	start := len(p.buf.data)
	n, err := p.receive(p.buf.data[start:p.partBytes()])
	p.buf.data = p.buf.data[:start+n]

	received := p.buf.data[start:]
	p.sums.Add(received)
	p.size += int64(n)
	if p.backlogEntry != nil {
		p.backlogEntry.Received(p.client.weigh(int64(n))) // a client that is too slow loses its turn
	}
	if p.req.IdempotencyKey != "" {
		_, _ = p.fingerprint.Write(received) // it never fails
	}
	return err
}

// expectEnd checks that a body ends after its declared length, and has the declared checksum.
func (p *pendingPut) expectEnd() error {
	// ReadFull continues after a read of no bytes. Such a read is not the end: a trailer may follow, and fail the body.
	var one [1]byte
	n, err := io.ReadFull(p.req.Body, one[:])
	if n > 0 {
		return p.tooLong()
	}
	if err != nil && !errors.Is(err, io.EOF) {
		return bodyError(err)
	}
	return p.checkLengthAndChecksum()
}

func (p *pendingPut) tooLong() error {
	return model.Errorf(model.CodeInvalidArgument, "read body",
		"the body is longer than the %d bytes declared", p.req.Size)
}

// checkLengthAndChecksum compares a body that has ended with what the request declares, if anything.
func (p *pendingPut) checkLengthAndChecksum() error {
	if p.sizeDeclared() && p.size != p.req.Size {
		return model.Errorf(model.CodeInvalidArgument, "read body",
			"the body ended after %d of %d bytes; nothing was stored", p.size, p.req.Size)
	}
	if want, crc := p.req.Checksum, p.sums.After(p.crc); want != nil && *want != crc {
		return model.Errorf(model.CodeInvalidArgument, "read body",
			"the body has crc32c %08x but %08x was announced; nothing was stored", crc, *want).
			With(model.DetailComputedCRC, fmt.Sprintf("%08x", crc))
	}
	return nil
}

// bodyError returns the error for a failed read of a body. It blames the client, unless the reader has chosen an error
// code itself.
func bodyError(err error) error {
	if _, hasCode := errors.AsType[*model.Error](err); hasCode {
		return err
	}
	if errors.Is(err, io.ErrUnexpectedEOF) {
		return model.Errorf(model.CodeInvalidArgument, "read body",
			"the body ended before its declared length; nothing was stored")
	}
	return model.Errorf(model.CodeInvalidArgument, "read body", "the body could not be read: %w", err)
}

// completeAttributes sets the attributes that depend on the content. The whole body must have been read and hashed.
func (p *pendingPut) completeAttributes() {
	p.file.SizeBytes = uint64(p.size)
	p.file.Crc32C = p.sums.After(p.crc)
	if p.req.Late != nil { // the caller computes the digests from the body
		p.file.Digests = messages.DigestsOf(p.req.Late())
	}
	if p.req.IdempotencyKey != "" {
		p.file.Fingerprint = p.fingerprint.Sum64()
	}
}

// commit sends what is left of a body that was read and checked, and commits the file.
func (p *pendingPut) commit(ctx context.Context) (*messages.PutReply, error) {
	var reply *messages.PutReply
	var err error
	if p.isUpload {
		reply, err = p.finishUpload(ctx)
	} else {
		// The digest comes first, because putWhole may compress or encrypt the buffer in place.
		if p.req.Digest != nil {
			p.req.Digest.Write(p.buf.data)
		}
		p.completeAttributes()
		if p.backlogEntry != nil { // for the backlog, the whole body is one part
			done := p.backlogEntry.Send(p.client.weigh(p.size))
			defer func() { done(p.committed) }()
		}
		reply, err = p.putWhole(ctx)
	}
	if err != nil {
		return nil, err
	}
	if err := reply.Error.Err("put"); err != nil {
		return nil, err
	}

	p.committed = true
	return p.client.correctRepeatedReply(ctx, p.req.Tenant, p.req.Path, reply), nil
}

// finishUpload sends the last part, waits until all parts are stored and hashed, and asks the gateway to commit them.
func (p *pendingPut) finishUpload(ctx context.Context) (*messages.PutReply, error) {
	if len(p.buf.data) > 0 {
		p.sendPart(ctx, false, p.client.credit.finish)
		p.buf = nil // the part returns the buffer when it has its outcome, so close must not
	}
	if err := p.await(0); err != nil { // until no bytes are in flight
		return nil, err
	}
	p.completeAttributes()
	reply, err := ask[*messages.PutReply](ctx, p.client, &messages.FinishUpload{
		Header: &messages.Header{}, Upload: p.uploadID, File: p.file, IdempotencyKey: p.req.IdempotencyKey,
	})
	if err == nil && reply.Error == nil {
		// All parts are staged by now. The client's next request should find their memory free.
		for _, sent := range p.unstaged {
			sent.staging.wait()
		}
	}
	return reply, err
}

// correctRepeatedReply corrects the reply to a repeated write, and returns any other reply unchanged.
//
// If an earlier request with the same idempotency key has stored the file, the gateway's reply describes where this
// request's content went, to which nothing refers. Only the catalog knows where the file really is. That takes a
// separate read, which may have to wait for a master. The write has succeeded, so a failed read is no error: the reply
// then names no volumes, and Placement says why.
func (c *Client) correctRepeatedReply(
	ctx context.Context, tenant, path string, reply *messages.PutReply,
) *messages.PutReply {
	if !reply.Earlier {
		return reply
	}
	reply.Row.Extents = nil
	reply.Volumes = nil

	const withVolumes = true
	current, err := c.Stat(ctx, tenant, path, withVolumes)
	switch {
	case err == nil && current.Row.VersionID() == reply.Result.Version:
		reply.Row = current.Row
		reply.Volumes = current.Volumes
	case (err == nil && !current.Unchecked) || model.CodeOf(err) == model.CodeNotFound:
		// The file was overwritten or deleted since. An unchecked answer does not prove that: it comes from a local
		// catalog without a master, and may be older than the write.
		reply.Placement = "replaced"
	default:
		reply.Placement = "unknown"
	}
	return reply
}

// close releases what a put still holds, whether it has succeeded or not: its place in the backlog, a buffer that was
// not sent, and an upload that was not committed.
func (p *pendingPut) close() {
	if p.backlogEntry != nil {
		p.backlogEntry.Close(p.committed)
	}
	if p.buf != nil {
		p.client.credit.release(p.buf)
		p.buf = nil
	}
	if p.isUpload && !p.committed {
		p.drop()
	}
}
