package httpapi

import (
	"bytes"
	"strconv"
	"time"

	"tiercel/cluster/model"
	"tiercel/messages"
)

// putFile answers PUT /files/{path}: 201 or 200 with the receipt.
func (c *call) putFile() error {
	req, cond, err := c.readPut()
	if err != nil {
		return err
	}
	ctx, cancel := c.putContext(req.Size)
	defer cancel()
	if err := cond.resolveDate(ctx, c.s.gw, req.Tenant, req.Path); err != nil {
		return err
	}
	if (req.Size < 0 || req.Size > model.MaxExtentBytes) && c.h.expect == nil { // otherwise expectPut has done it
		if err := cond.precheck(ctx, c.s.gw, req); err != nil {
			return err
		}
	}
	req.MustNotExist, req.MustExist = cond.mustNotExist, cond.mustExist
	req.Versions, req.IfMatch = cond.versions, len(cond.versions) > 0
	b := c.openBody(req.Size)
	req.Body = b
	reply, err := c.s.gw.Put(ctx, req)
	b.close()
	if err = putError(reply, err); err != nil {
		// The gateway only knows that the body failed; its reader knows why.
		if fault := b.failure(); fault != nil {
			return fault
		}
		return err
	}
	return c.answerReceipt(req.Path, reply)
}

// expectPut validates a PUT before its body is sent.
func (c *call) expectPut() error {
	req, cond, err := c.readPut()
	if err != nil {
		return err
	}
	ctx, cancel := c.context(c.s.cfg.RequestTimeout)
	defer cancel()
	return cond.precheck(ctx, c.s.gw, req)
}

// putTime returns the deadline of a PUT: the time for its body at the minimum rate, one pause, and the gateway's own
// time. An unknown length counts as the maximum; stall limits still apply.
func (c *call) putTime(size int64) time.Duration {
	if size < 0 {
		size = model.MaxContentBytes
	}
	seconds := size / c.s.cfg.MinBytesPerSecond
	const longest = 200 * 365 * 24 * 3600 // about what a time.Duration holds
	return time.Duration(min(seconds, longest))*time.Second + c.s.cfg.RateGrace + c.s.cfg.StallTimeout +
		c.s.cfg.RequestTimeout
}

// readPut validates the path and headers of a PUT. It returns the request without its body, and the conditions.
func (c *call) readPut() (req *model.PutRequest, cond writeConditions, err error) {
	req = &model.PutRequest{}
	if _, err = strictQuery(c.query); err != nil {
		return nil, cond, err
	}
	if req.Tenant, req.Path, err = c.filePath(model.CheckPath); err != nil {
		return nil, cond, err
	}
	if req.Size, err = c.bodySize(); err != nil {
		return nil, cond, err
	}
	if req.Size > model.MaxContentBytes {
		return nil, cond, errContentTooLarge(req.Size)
	}
	if cond, err = readWriteConditions(&c.h, true); err != nil {
		return nil, cond, err
	}
	return req, cond, c.readAttributes(req)
}

// readAttributes reads the file's attributes from the headers.
func (c *call) readAttributes(req *model.PutRequest) (err error) {
	if req.Tier, err = readTier(c.h.tier); err != nil {
		return err
	}
	if req.ContentType, err = readFileType(c.h.contentType); err != nil {
		return err
	}
	meta, err := readMeta(&c.h)
	if err != nil {
		return err
	}
	if req.Meta, err = encodeMeta(&meta); err != nil {
		return err
	}
	if req.IdempotencyKey, err = readIdempotencyKey(c.h.idempotencyKey); err != nil {
		return err
	}
	if c.h.checksum != nil {
		sum, err := parseChecksum(c.h.checksum)
		if err != nil {
			return err
		}
		req.Checksum = &sum
	}
	return c.readContent()
}

// readFileType returns the Content-Type to keep with a file. It refuses a multipart/form-data body, which
// wraps the file in an envelope. Many clients label every raw body application/x-www-form-urlencoded
// ('curl --data-binary', 'wget --body-file', Python's urllib), so that says nothing about the file.
func readFileType(contentType []byte) (string, error) {
	mediaType, _, _ := bytes.Cut(contentType, []byte(";"))
	switch mediaType = trimOWS(mediaType); {
	case equalFold(mediaType, "multipart/form-data"):
		return "", badHeader("a multipart/form-data body is an envelope around the file, not the file itself; " +
			"send only the file: 'curl -T FILE URL' instead of 'curl -F'")
	case equalFold(mediaType, "application/x-www-form-urlencoded"):
		return "", nil
	}
	text := string(contentType)
	return text, model.CheckContentType(text)
}

// readContent reads the digests of the body. It refuses Content-Range, because a part would be stored as the whole
// file.
func (c *call) readContent() (err error) {
	if c.h.contentRange != nil {
		return badHeader("Content-Range is not supported here; send the whole content")
	}
	c.digests, err = readDigests(&c.h)
	return err
}

// readPlainContent is readContent for a body that is read here, so it must not be compressed.
func (c *call) readPlainContent() error {
	if e := c.h.encoding(); len(e) > 0 && !equalFold(e, "identity") {
		return badHeader("the Content-Encoding %q is not supported here; send the body as it is to be read",
			clip(string(e)))
	}
	return c.readContent()
}

// bodySize is the declared length of the body, -1 for a chunked one. A request
// that declares neither has none.
func (c *call) bodySize() (int64, error) {
	switch {
	case c.h.transferEncoding != nil:
		return -1, nil
	case c.h.contentLength == nil:
		return 0, nil
	}
	n, err := strconv.ParseInt(string(c.h.contentLength), 10, 64)
	if err != nil {
		return 0, badHeader("the Content-Length %q is out of range", clip(string(c.h.contentLength)))
	}
	return n, nil
}

// putError returns err, or else the error in the reply or its result.
func putError(reply *messages.PutReply, err error) error {
	const op = "put"
	switch {
	case err != nil:
		return err
	case reply.GetError() != nil:
		return reply.Error.Err(op)
	case reply.GetRow() == nil && reply.GetResult().GetCode() == "":
		return model.Errorf(model.CodeInternal, op, "the gateway answered without a row")
	}
	return reply.GetResult().Err(op)
}
