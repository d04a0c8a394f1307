package files

import (
	"bytes"
	"context"
	"time"

	"tiercel/cluster/access"
	"tiercel/cluster/model"
	"tiercel/httpapi/parse"
	"tiercel/httpapi/request"
	"tiercel/messages"
)

// Put answers PUT /files/{path}: 201 or 200 with the receipt.
func Put(c *request.Call) error {
	req, cond, err := readPut(c)
	if err != nil {
		return err
	}
	ctx := putContext(c, req.Size)
	if err := cond.ResolveDate(ctx, c, req.Path); err != nil {
		return err
	}
	// The lookup is worthwhile only before a large body. The commit checks the conditions in any case.
	if (req.Size < 0 || req.Size > model.MaxExtentBytes) && c.Headers.Expect == nil { // otherwise ExpectPut has done it
		if err := cond.precheck(ctx, c.Env.Gateway, req); err != nil {
			return err
		}
	}
	req.MustNotExist = cond.mustNotExist
	req.MustExist = cond.mustExist
	req.Versions = cond.versions
	req.IfMatch = len(cond.versions) > 0
	b := c.OpenBody(req.Size)
	req.Body = b
	req.Principal = c.Principal()
	// HeldKey hashes the key and adds a hash of the principal, so two principals can use the same key.
	req.IdempotencyKey = c.HeldKey(req.IdempotencyKey)
	reply, err := c.Env.Gateway.Put(ctx, req)
	b.Close()
	if err = messages.PutError(reply, err); err != nil {
		// The gateway only knows that the body failed; its reader knows why.
		if fault := b.Failure(); fault != nil {
			return fault
		}
		return err
	}
	return AnswerReceipt(c, req.Path, reply)
}

// ExpectPut validates a PUT before its body is sent.
func ExpectPut(c *request.Call) error {
	req, cond, err := readPut(c)
	if err != nil {
		return err
	}
	return cond.precheck(c.Context(), c.Env.Gateway, req)
}

// PutTime returns the deadline of a PUT: the time for its body at the minimum rate, one pause, and the gateway's own
// time. An unknown length counts as the maximum; stall limits still apply.
func PutTime(c *request.Call, size int64) time.Duration {
	if size < 0 {
		size = model.MaxContentBytes
	}
	seconds := size / c.Env.Config.MinBytesPerSecond
	const longest = 200 * 365 * 24 * 3600 // about what a time.Duration holds
	return time.Duration(min(seconds, longest))*time.Second + c.Env.Config.RateGrace + c.Env.Config.StallTimeout +
		c.Env.Config.RequestTimeout
}

// readPut validates the path and headers of a PUT. It returns the request without its body, and the conditions.
func readPut(c *request.Call) (req *model.PutRequest, cond WriteConditions, err error) {
	req = &model.PutRequest{}
	if _, err = parse.StrictQuery(c.Query); err != nil {
		return nil, cond, err
	}
	if req.Tenant, req.Path, err = c.FilePath(model.CheckPath); err != nil {
		return nil, cond, err
	}
	if err := c.Authorize(access.Write, access.File, req.Path); err != nil {
		return nil, cond, err
	}
	if req.Size, err = c.BodySize(); err != nil {
		return nil, cond, err
	}
	if req.Size > model.MaxContentBytes {
		return nil, cond, request.ErrContentTooLarge(req.Size)
	}
	if cond, err = ReadWriteConditions(&c.Headers, true); err != nil {
		return nil, cond, err
	}
	return req, cond, ReadAttributes(c, req)
}

// ReadAttributes reads the file's attributes from the headers.
func ReadAttributes(c *request.Call, req *model.PutRequest) (err error) {
	if req.Tier, err = parse.Tier(c.Headers.Tier); err != nil {
		return err
	}
	if req.ContentType, err = readFileType(c.Headers.ContentType); err != nil {
		return err
	}
	meta, err := parse.Meta(&c.Headers)
	if err != nil {
		return err
	}
	if req.Meta, err = parse.EncodeMeta(&meta); err != nil {
		return err
	}
	if req.IdempotencyKey, err = parse.IdempotencyKey(c.Headers.IdempotencyKey); err != nil {
		return err
	}
	if c.Headers.Checksum != nil {
		sum, err := parse.Checksum(c.Headers.Checksum)
		if err != nil {
			return err
		}
		req.Checksum = &sum
	}
	err = c.ReadContent()
	for _, d := range c.Digests {
		if d.Algorithm == "sha-256" {
			req.Digests.SHA256 = d.Want // the body fails if it has another
		}
	}
	return err
}

// readFileType returns the Content-Type to keep with a file. It refuses a multipart/form-data body, which
// wraps the file in an envelope. Many clients label every raw body application/x-www-form-urlencoded
// ('curl --data-binary', 'wget --body-file', Python's urllib), so that says nothing about the file.
func readFileType(contentType []byte) (string, error) {
	mediaType, _, _ := bytes.Cut(contentType, []byte(";"))
	switch mediaType = parse.TrimOWS(mediaType); {
	case parse.EqualFold(mediaType, "multipart/form-data"):
		return "", parse.BadHeader("a multipart/form-data body is an envelope around the file, not the file itself; " +
			"send only the file: 'curl -T FILE URL' instead of 'curl -F'")
	case parse.EqualFold(mediaType, "application/x-www-form-urlencoded"):
		return "", nil
	}
	text := string(contentType)
	return text, model.CheckContentType(text)
}

// putContext returns the context of a PUT with a body of size bytes; -1 means unknown.
// Small PUTs share a context, so that each needs no timer.
func putContext(c *request.Call, size int64) context.Context {
	if size < 0 || size > request.SmallFileBytes {
		return c.Within(PutTime(c, size))
	}
	return c.SharedContext(&c.Env.SmallPuts, PutTime(c, request.SmallFileBytes))
}
