package edge

import (
	"context"
	"slices"
	"sync"
	"time"

	"tiercel/cluster/model"
	"tiercel/cluster/pace"
	"tiercel/messages"
	"tiercel/store/checksum"
)

// maxFlightBytes limits the parts that one upload has in flight, unless the path to the disks is long enough to need
// more. Its last part does not wait, and may exceed that.
const maxFlightBytes = 3 * model.MaxExtentBytes

// fullGroupBytes is how much content of a fast upload is staged with one log entry. It stays in memory until then.
const fullGroupBytes = 4 * model.MaxExtentBytes

// part is a part of an upload that is being stored.
type part struct {
	task
	bytes   int64
	err     error // set by the task
	staging task  // started by the task if the gateway has deferred the part
}

// partClass returns the class of the buffer for the part that begins at an offset. The links between nodes are idle
// while the first part arrives and the last is synced. So parts begin small and double, up to about a quarter of the
// body.
func (p *pendingPut) partClass(offset int64) int {
	size := p.client.weigh(p.req.Size)
	offset = p.client.weigh(offset)
	switch {
	case size < 0:
		return classFor(p.smoothBytes())
	// A body of one extent, or one that crosses no link between nodes, gets the largest part that it can fill.
	case size <= model.MaxExtentBytes || p.client.singleNode.Load():
		return classFor(size - offset)
	}
	return min(max(leastPartClass, classFor(min(offset, size/4, p.smoothBytes()))), classFor(size-offset))
}

// A coded part leaves on many connections at the same time. That burst fills the queue of the node's link, which delays
// the acknowledgements to the client. So such a part holds what arrives in about burstTime.
const (
	burstTime = 40 * time.Millisecond
	// A file that may exceed hugeFileBytes needs parts of hugePartBytes, because its extents are limited.
	hugeFileBytes, hugePartBytes = 1 << 40, 2 << 20
)

// receive reads from the client, and measures for how long an upload does that.
func (p *pendingPut) receive(into []byte) (int, error) {
	if !p.isUpload {
		return p.req.Body.Read(into)
	}
	began := p.client.cfg.Env.Now()
	n, err := p.req.Body.Read(into)
	p.readTime += p.client.cfg.Env.Now().Sub(began)
	return n, err
}

// smoothBytes limits the next part by the client's rate so far. Waits for the cluster do not count, because smaller
// parts would slow a busy cluster further.
func (p *pendingPut) smoothBytes() int64 {
	// Only coded parts are limited. Before the upload is open, neither the scheme nor the rate is known.
	if !p.isUpload || p.file.Erasure == 0 {
		return model.MaxExtentBytes
	}
	bytes := p.client.weigh(p.size) / int64(1+p.readTime/burstTime)
	// The final size is also unknown for a part of a multipart upload.
	if p.req.Size < 0 || p.req.Size > hugeFileBytes || p.file.Part != nil {
		return max(bytes, hugePartBytes)
	}
	return bytes
}

// awaitTurn waits until the node's backlog has room for the next part.
func (p *pendingPut) awaitTurn(ctx context.Context) error {
	if p.backlogEntry == nil {
		p.backlogEntry = p.client.backlog.Open(p.creditOwner, p.client.weigh(p.req.Size))
	}
	defer p.client.waitFor(pace.UploadTurn)()
	bytes, err := p.backlogEntry.Await(ctx, int64(classes[p.partClass(p.size)]))
	p.grantedClass = classFor(bytes)
	return err
}

// partBytes returns how many bytes the buffer may take.
func (p *pendingPut) partBytes() int {
	if p.backlogEntry == nil {
		return p.client.credit.capacity(p.buf.class)
	}
	return p.client.credit.capacity(min(p.buf.class, p.grantedClass))
}

// makeRoom replaces a full buffer by a larger one, or else sends it as a part.
func (p *pendingPut) makeRoom(ctx context.Context) error {
	// A body of unknown length counts as large, and enters the backlog, once it has filled the head buffer.
	if p.backlogEntry == nil && p.req.Size < 0 && p.buf.class == headClass {
		if err := p.awaitTurn(ctx); err != nil {
			return err
		}
	}
	class := p.grantedClass
	if p.backlogEntry == nil {
		class = p.partClass(0)
	}
	// The upload waits for memory up to leastPartClass. It takes a larger buffer only if there is memory to spare.
	if p.buf.class < min(class, leastPartClass) {
		return p.admit(ctx, min(class, leastPartClass))
	}
	if p.buf.class < class {
		if larger := p.client.credit.spare(p.creditOwner, class); larger != nil {
			p.buf = p.client.credit.move(p.buf, larger)
			return nil
		}
	}
	return p.flush(ctx)
}

// admit waits for a buffer that holds a part of reasonable size. From then on the upload always keeps a buffer, so it
// never waits for memory again.
func (p *pendingPut) admit(ctx context.Context, class int) error {
	// A body of unknown length begins in the smallest buffer. It first grows to the head buffer, which the reserve for
	// small requests can provide.
	if p.buf.class < headClass { // the length is unknown
		class = headClass
		if head := p.client.credit.try(p.creditOwner, p.creditPart, class); head != nil {
			p.buf = p.client.credit.move(p.buf, head)
			return nil
		}
	}
	larger, err := p.client.enlarge(ctx, p.buf, class)
	if err != nil {
		return err
	}
	p.buf = larger
	return nil
}

// renew keeps the gateway from dropping the upload as idle while it waits for memory or its client is slow. It sends
// what has arrived, or opens the upload again if it has no parts yet.
func (p *pendingPut) renew(ctx context.Context) error {
	switch {
	case !p.isUpload || p.client.cfg.Env.Now().Sub(p.activeAt) < p.client.cfg.StepTimeout:
		return nil
	case p.parts == 0:
		p.drop()
		return p.open(ctx)
	// Either there is nothing to send, or the buffer holds the last part, which is sent after the body is checked.
	case len(p.buf.data) == 0 || p.size == p.req.Size:
		return nil
	}
	return p.flush(ctx)
}

// open begins an upload. Without a master it waits for one.
func (p *pendingPut) open(ctx context.Context) error {
	return p.client.withRules(ctx, p.req.Tenant, func(rules writeRules) (err error) {
		if p.options, err = p.client.applyRule(ctx, rules, p.req, p.file); err != nil {
			return err
		}
		r, err := consult[*messages.OpenUploadReply](ctx, p.client, "open upload",
			&messages.OpenUpload{Header: &messages.Header{}, File: p.file})
		if err == nil {
			p.uploadID = r.Upload
			p.isUpload = true
			p.activeAt = p.client.cfg.Env.Now()
			p.client.singleNode.Store(r.SingleNode)
		}
		return err
	})
}

// drop gives the upload up. The gateway would drop it when it is idle, only later.
func (p *pendingPut) drop() {
	drop := &messages.DropUpload{Header: &messages.Header{}, Upload: p.uploadID}
	_, _ = ask[*messages.MutationReply](context.Background(), p.client, drop)
}

// flush sends the buffer as the next part. If memory is plentiful, the upload continues in another buffer. Otherwise it
// waits until the part is stored, and uses the same buffer again.
func (p *pendingPut) flush(ctx context.Context) error {
	if !p.isUpload {
		if err := p.open(ctx); err != nil {
			return err
		}
	}
	ended := p.client.waitFor(pace.UploadWindow)
	err := p.await(max(maxFlightBytes, p.backlogEntry.PathWindow()) - p.client.weigh(int64(len(p.buf.data))))
	ended()
	if err != nil {
		return err
	}
	// The size of the next grant is not known yet. Its buffer is at most one class larger than the last grant.
	if next := p.client.credit.spare(p.creditOwner, min(p.partClass(p.size), p.grantedClass+1)); next != nil {
		p.sendPart(ctx, p.mayDefer(), p.client.credit.finish)
		p.buf = next
	} else {
		ended = p.client.waitFor(pace.BodyMemory)
		p.sendPart(ctx, false, p.client.credit.reuse).wait()
		ended()
		if err := p.await(0); err != nil {
			return err
		}
	}
	p.activeAt = p.client.cfg.Env.Now()
	return p.awaitTurn(ctx)
}

// mayDefer reports whether the part in the buffer may wait for the next ones, to share a log entry with them. It holds
// its buffer for longer then, so half of the memory for bodies must be free.
func (p *pendingPut) mayDefer() bool {
	held, limit := p.client.BodyMemory()
	return p.groupBytes+p.client.weigh(int64(len(p.buf.data))) < fullGroupBytes && held <= limit/2
}

// sendPart sends the buffer as the next part, and passes it to then when the part is staged or has failed. The task of
// a deferred part ends before that, when the part is stored.
func (p *pendingPut) sendPart(ctx context.Context, mayDefer bool, then func(b *buffer, unused bool)) *part {
	buf := p.buf
	sent := &part{bytes: p.client.weigh(int64(len(p.buf.data)))}
	msg := &messages.UploadPart{
		Header: &messages.Header{}, Upload: p.uploadID, Part: p.parts, Body: buf.data, BlockChecksums: p.sums.List(),
		MayDefer: mayDefer,
	}
	p.crc = p.sums.After(p.crc)
	p.sums = checksum.Stream{}
	p.groupBytes += sent.bytes
	if !mayDefer {
		p.groupBytes = 0
	}
	p.flight = append(p.flight, sent)
	p.flightBytes += sent.bytes
	p.parts++
	ended := p.backlogEntry.Send(sent.bytes)
	awaitHash := p.hash(buf.data)
	sent.start(p.client.cfg.Env, func() {
		var stored, unused, deferred bool // they stay false after a panic
		defer func() {
			if !deferred {
				then(buf, unused)
			}
		}()
		ended := sync.OnceFunc(func() { ended(stored) })
		defer ended()
		if !p.options.Plain() {
			awaitHash() // encoding overwrites the content
		}
		r, err := p.storePart(ctx, msg)
		stored = err == nil
		sent.err = err
		// The backlog learns the outcome immediately. The buffer is released only when the digest has read it, too.
		ended()
		awaitHash()
		unused = stored && !r.BodyHeld
		if deferred = stored && r.Deferred; deferred {
			sent.staging.start(p.client.cfg.Env, func() {
				p.awaitStaged(ctx, msg, func(unused bool) { then(buf, unused) })
			})
		}
	})
	return sent
}

// awaitStaged calls release when the gateway has no further use for the body of a deferred part. If the part fails, so
// does the upload, whose next request gets the error.
func (p *pendingPut) awaitStaged(ctx context.Context, sent *messages.UploadPart, release func(unused bool)) {
	unused := false // also after a panic
	defer func() { release(unused) }()
	r, err := consult[*messages.UploadPartReply](ctx, p.client, "upload part",
		&messages.AwaitPart{Header: &messages.Header{}, Upload: sent.Upload, Part: sent.Part})
	unused = err == nil && !r.BodyHeld
}

// hash adds a part to the digest in the background, after the parts before it.
func (p *pendingPut) hash(content []byte) (wait func()) {
	if p.req.Digest == nil {
		return func() {}
	}
	awaitPrevious := p.awaitHash
	p.awaitHash = p.client.cfg.Env.Go(func() {
		if awaitPrevious != nil {
			awaitPrevious()
		}
		p.req.Digest.Write(content)
	})
	return p.awaitHash
}

// storePart encodes the body of a part, and sends it.
func (p *pendingPut) storePart(ctx context.Context, msg *messages.UploadPart) (_ *messages.UploadPartReply, err error) {
	options := p.options
	options.CRC = new(checksum.Join(msg.BlockChecksums, len(msg.Body)))
	if msg.Body, msg.Encoding, err = p.client.encode(msg.Body, options); err != nil {
		return nil, err
	}
	if msg.Encoding != nil { // they describe the content, and the body differs from that
		msg.BlockChecksums = nil
	}
	return consult[*messages.UploadPartReply](ctx, p.client, "upload part", msg)
}

// await waits until at most mostBytes are in flight. It returns the error of the first part that has failed.
func (p *pendingPut) await(mostBytes int64) error {
	for len(p.flight) > 0 {
		oldest := p.flight[0]
		if !oldest.finished() && p.flightBytes <= mostBytes {
			return nil
		}
		oldest.wait()
		if oldest.err != nil {
			return oldest.err
		}
		p.flight = p.flight[1:]
		p.flightBytes -= oldest.bytes
		p.unstaged = slices.DeleteFunc(append(p.unstaged, oldest), func(p *part) bool { return p.staging.finished() })
	}
	return nil
}
