package edge

import (
	"cmp"
	"context"
	"io"

	"tiercel/cluster/encoding"
	"tiercel/cluster/model"
	"tiercel/internal/data/credit"
	"tiercel/messages"
	"tiercel/store/checksum"
	"tiercel/store/codec"
)

// maxRuleTries limits how often a write is sent. Outdated cached rules cost one try. Each further one needs a
// change of the path's encryption, or a retired key.
const maxRuleTries = 4

// writeRules are the encoding rules that a write applies.
type writeRules struct {
	*messages.EncodingRules
	// confirmed: they were current at some time after the write began. The coordinator need not check them, so later
	// changes cannot reject the write, however long it waits.
	confirmed bool
}

func (c *Client) cachedRules(tenant string) writeRules {
	return writeRules{EncodingRules: c.rules.get(tenant)}
}

// withRules calls try with a tenant's cached rules. If they may have caused a failure, it retries with confirmed ones.
func (c *Client) withRules(ctx context.Context, tenant string, try func(writeRules) error) error {
	rules := c.cachedRules(tenant)
	for tries := 1; ; tries++ {
		err := try(rules)
		if err == nil || tries == maxRuleTries || !dependsOnRules(model.ReasonOf(err)) {
			return err
		}
		current, unknown := c.rulesAfter(ctx, tenant, err)
		switch {
		// A missing key is worth a retry only under other rules, which may no longer ask for that key.
		case lacksKey(model.ReasonOf(err)) && (unknown != nil || current.GetVersion() == rules.GetVersion()):
			return err
		case unknown != nil:
			return unknown
		}
		rules = writeRules{current, true}
	}
}

func lacksKey(reason string) bool {
	return reason == model.ReasonNoKey || reason == model.ReasonKeyMissing
}

// dependsOnRules reports whether a write that failed for a reason has stored nothing, and may succeed with newer rules
// or keys.
func dependsOnRules(reason string) bool {
	return reason == model.ReasonRulesChanged || reason == model.ReasonEncryptionRequired || reason == "key_retired" ||
		lacksKey(reason)
}

// applyRule sets the attributes that follow from the rule of a file, and returns how its content is encoded. Of req it
// reads only FinalPath, Encryption, Inherited and Stored.
func (c *Client) applyRule(
	ctx context.Context, rules writeRules, req *model.PutRequest, file *messages.FileAttributes,
) (o codec.Options, err error) {
	rule := encoding.For(rules.GetRules(), cmp.Or(req.FinalPath, file.Path))
	e := req.Encryption
	file.Erasure = rule.GetErasure()
	file.RulesVersion = nil
	// With a version, the coordinator rejects the write if the tenant's rules have changed. A tenant without cached
	// rules sends version 0, which is checked, too; only nil turns the check off.
	if !rules.confirmed {
		file.RulesVersion = &cmp.Or(rules.EncodingRules, &noRules).Version
	}
	switch {
	// The request's own choice comes first, then the rule, then the encryption of a copy's source. Records that are
	// already encoded (Stored) are not encrypted again.
	case e.Mode != model.NotEncrypted || len(req.Stored) > 0:
	case rule.GetEncrypt() && rule.KeyName != "":
		e = model.Encryption{Mode: model.WithNamedKey, KeyName: rule.KeyName}
	case rule.GetEncrypt():
		e = model.Encryption{Mode: model.WithDefaultKey}
	// A customer's key is not inherited: the copy has one only if its request supplies the key.
	case req.Inherited.Mode != model.WithCustomerKey:
		e = req.Inherited
	}
	file.Encryption = messages.StoredEncryption(e)
	if len(req.Stored) == 0 {
		o.Compress = rule.GetCompress() && e.Mode != model.WithCustomerKey // lengths reveal something about content
		o.Key, err = c.keyFor(ctx, file.Tenant, e)
	}
	return o, err
}

// noRules saves an allocation for each write of a tenant without rules.
var noRules messages.EncodingRules

// keyFor returns the key that encrypts new content, or the zero Key if e has no mode.
func (c *Client) keyFor(ctx context.Context, tenant string, e model.Encryption) (model.Key, error) {
	switch {
	case e.Mode == model.NotEncrypted:
		return model.Key{}, nil
	case e.Mode == model.WithCustomerKey && e.CustomerKey == nil:
		return model.Key{}, errCustomerKey
	case e.Mode == model.WithCustomerKey:
		return model.Key{ID: model.CustomerKeyID, Secret: e.CustomerKey}, nil
	case c.cfg.Keys == nil:
		return model.Key{}, model.Errorf(model.CodeInvalidArgument, "encrypt",
			"the file must be encrypted, but this node has no keyring; start it with --keyring").
			With(model.DetailReason, model.ReasonNoKey)
	}
	return c.cfg.Keys.Active(ctx, tenant, e.KeyName)
}

// encode turns content into the body of a record, in place as by codec.Encode. All writes pass through it.
func (c *Client) encode(content []byte, o codec.Options) ([]byte, *messages.Encoding, error) {
	o.Salts = c.cfg.Salts
	body, e, err := codec.Encode(content, o)
	return body, messages.EncodingOf(e), err
}

// write is a file of one record, which may have to be encoded again under newer rules.
type write struct {
	put      *messages.Put
	req      *model.PutRequest // for applyRule
	sent     bool              // put must not change
	borrowed bool              // others may read put.Body, so it must not change
	secret   *[32]byte         // of put.Body
	blocks   []byte            // the checksums of the content's blocks, or nil
}

// encodeWrite makes w.put follow the rules.
func (c *Client) encodeWrite(ctx context.Context, rules writeRules, w *write) error {
	// An actor may still hold the message of the previous try, so a retry changes a copy.
	if w.sent {
		w.put = &messages.Put{
			File: new(messages.FileAttributes).CopyFrom(w.put.File), Body: w.put.Body, Encoding: w.put.Encoding,
			IdempotencyKey: w.put.IdempotencyKey,
		}
	}
	w.sent = true
	content := w.put.Body
	old := w.put.Encoding.Model()
	o, err := c.applyRule(ctx, rules, w.req, w.put.File)
	if err != nil {
		return err
	}
	// Encoding works in place. It needs a new buffer if an earlier try has encoded the body already, or if others may
	// read the body. For a plain body, Decode only copies.
	if w.put.Encoding != nil || (w.borrowed && !o.Plain()) {
		room := make([]byte, 0, codec.Bound(max(len(content), int(old.ContentBytes))))
		if content, err = codec.Decode(room, content, old, w.secret); err != nil {
			return err
		}
	}
	w.secret = o.Key.Secret
	if w.blocks != nil {
		o.CRC = new(checksum.Join(w.blocks, len(content)))
	}
	w.put.Body, w.put.Encoding, err = c.encode(content, o)
	if w.put.Encoding == nil { // the body is the content
		w.put.BlockChecksums = w.blocks
	}
	return err
}

// putWhole stores a file whose content is in p.buf, and gives up that buffer.
func (p *pendingPut) putWhole(ctx context.Context) (reply *messages.PutReply, err error) {
	w := write{req: p.req, put: &messages.Put{File: p.file, Body: p.buf.data, IdempotencyKey: p.req.IdempotencyKey}}
	if len(p.buf.data) >= checksum.BlockBytes { // for a smaller body, a second pass costs less than the list
		w.blocks = p.sums.List()
	}
	err = p.client.withRules(ctx, p.req.Tenant, func(rules writeRules) (err error) {
		if err := p.client.encodeWrite(ctx, rules, &w); err != nil {
			return err
		}
		w.put.Header = &messages.Header{}
		if reply, err = ask[*messages.PutReply](ctx, p.client, w.put); err != nil {
			return err
		}
		// BodyHeld means that a volume may still be reading the body, after a retry or a failure.
		w.borrowed = w.borrowed || reply.BodyHeld
		return reply.Error.Err("put")
	})
	p.client.credit.finish(p.buf, err == nil && !w.borrowed)
	p.buf = nil
	return reply, err
}

// putAll stores files of one tenant with one message, and returns a reply for each, or the error of all.
func (c *Client) putAll(ctx context.Context, writes []write) (replies []*messages.PutReply, failed error) {
	replies = make([]*messages.PutReply, len(writes))
	last := c.withRules(ctx, writes[0].put.File.Tenant, func(rules writeRules) error {
		// Cached rules could get one write of a path rejected and a later one stored, so confirm them first.
		if !rules.confirmed && repeatsPath(writes) {
			return errUnconfirmed
		}
		// The first try sends all writes. A later one sends only those that failed because of the rules.
		first := replies[0] == nil
		sent := make([]int, 0, len(writes))
		msg := &messages.PutBatch{Header: &messages.Header{}, Items: make([]*messages.Put, 0, len(writes))}
		for i := range writes {
			if !first && (!blamesRules(replies[i]) || overtaken(writes[i:], replies[i:])) {
				continue
			}
			if err := c.encodeWrite(ctx, rules, &writes[i]); err != nil {
				replies[i] = &messages.PutReply{Error: messages.FromError(err)}
			} else {
				sent = append(sent, i)
				msg.Items = append(msg.Items, writes[i].put)
			}
		}
		outcomes, err := c.sendBatch(ctx, msg)
		// Returning nil ends the retries. The caller gets the error through failed.
		if err != nil && first {
			failed = err
			return nil
		}
		for n, i := range sent {
			if err != nil {
				replies[i] = &messages.PutReply{Error: messages.FromError(err)}
				continue
			}
			replies[i] = outcomes[n]
			writes[i].borrowed = writes[i].borrowed || outcomes[n].BodyHeld
		}
		return retryCause(writes, replies)
	})
	// Without a first reply nothing was sent, because the rules could not be confirmed.
	if failed != nil || replies[0] == nil {
		return nil, cmp.Or(failed, last)
	}
	for _, r := range replies {
		if last != nil && reasonOf(r) == model.ReasonRulesChanged { // the current rules could not be read
			r.Error = messages.FromError(last)
		}
	}
	return replies, nil
}

// errUnconfirmed asks withRules for confirmed rules.
var errUnconfirmed error = model.Errorf(model.CodeUnavailable, "put", "the encoding rules are not confirmed").
	With(model.DetailReason, model.ReasonRulesChanged)

// repeatsPath reports whether two writes have the same path. If only the first were rejected, it could not be retried.
func repeatsPath(writes []write) bool {
	paths := make(map[string]struct{}, len(writes))
	for i := range writes {
		paths[writes[i].put.File.Path] = struct{}{}
	}
	return len(paths) < len(writes)
}

// retryCause returns the error of a write that newer rules may help, or nil. It prefers a rejection to a missing key,
// after which withRules may give up.
func retryCause(writes []write, replies []*messages.PutReply) (err error) {
	for i, r := range replies {
		if blamesRules(r) && !overtaken(writes[i:], replies[i:]) {
			err = r.Error.Err("put")
			if !lacksKey(reasonOf(r)) {
				break
			}
		}
	}
	return err
}

// sendBatch returns one reply for each item, or an error.
func (c *Client) sendBatch(ctx context.Context, msg *messages.PutBatch) ([]*messages.PutReply, error) {
	if len(msg.Items) == 0 {
		return nil, nil
	}
	r, err := consult[*messages.PutBatchReply](ctx, c, "put", msg)
	if err == nil && len(r.Items) != len(msg.Items) {
		err = model.Errorf(model.CodeInternal, "put", "the gateway gave no outcome for an item of a batch")
	}
	return r.GetItems(), err
}

func reasonOf(r *messages.PutReply) string { return r.Error.GetDetails()[model.DetailReason] }

func blamesRules(r *messages.PutReply) bool { return dependsOnRules(reasonOf(r)) }

// overtaken reports whether a later write may have stored the path of the first. A retry would reverse their order.
func overtaken(writes []write, replies []*messages.PutReply) bool {
	for i := 1; i < len(writes); i++ {
		if writes[i].put.File.Path == writes[0].put.File.Path && !blamesRules(replies[i]) {
			return true
		}
	}
	return false
}

// putStored stores the records of PutRequest.Stored unchanged, one after the other.
func (p *pendingPut) putStored(ctx context.Context) (err error) {
	if p.req.Checksum == nil {
		return model.Errorf(model.CodeInvalidArgument, "put", "stored records need the checksum of their content")
	}
	p.size = p.req.Size
	p.crc = *p.req.Checksum
	for _, record := range p.req.Stored {
		if record.Bytes == 0 {
			continue
		}
		if !p.isUpload {
			if err := p.open(ctx); err != nil {
				return err
			}
		}
		if err := p.sendStored(ctx, record); err != nil {
			return err
		}
	}
	if err := p.expectEnd(); err != nil {
		return err
	}
	p.buf, err = p.client.buffer(ctx, p.creditOwner, p.creditPart, 0) // an empty last part
	return err
}

func (p *pendingPut) sendStored(ctx context.Context, record model.StoredBody) error {
	buf, err := p.client.buffer(ctx, p.creditOwner, credit.Shared, classFor(p.client.weigh(int64(record.Bytes))))
	if err != nil {
		return err
	}
	// An actor may still read the body after the reply, so only the credit is returned, and the memory is not reused.
	defer p.client.credit.abandon(buf)
	if record.Bytes > cap(buf.data) {
		return model.Errorf(model.CodeTooLarge, "put", "no record has a body of %d bytes", record.Bytes)
	}
	body := buf.data[:record.Bytes]
	if _, err := io.ReadFull(p.req.Body, body); err != nil {
		return bodyError(err)
	}
	_, err = consult[*messages.UploadPartReply](ctx, p.client, "upload part", &messages.UploadPart{
		Header: &messages.Header{}, Upload: p.uploadID, Part: p.parts, Body: body,
		Encoding: messages.EncodingOf(record.Encoding),
	})
	p.parts++
	return err
}
