package httpapi

import (
	"encoding/hex"
	"strconv"

	"tiercel/cluster/model"
)

// putPart answers PUT /uploads/{id}?part=N. The part replaces an earlier one of its number.
func (c *call) putPart() error {
	req, err := c.readPart()
	if err != nil {
		return err
	}
	ctx, cancel := c.context(c.putTime(req.Size))
	defer cancel()
	b := c.openBody(req.Size)
	req.Body = b
	reply, err := c.s.gw.Put(ctx, req)
	b.close()
	switch err = putError(reply, err); {
	case err == nil:
		return c.answerValue(describePart(req.Path, reply.Row))
	case b.failure() != nil:
		return b.failure()
	case reasonOf(err) == "source_changed":
		return errNoUpload()
	}
	return err
}

// reasonOf returns the catalog's name for a refusal, or "".
func reasonOf(err error) string {
	if err == nil {
		return ""
	}
	return clientError(err).Details[model.DetailReason]
}

// expectPart judges a part before its body.
func (c *call) expectPart() error {
	_, err := c.readPart()
	return err
}

// readPart returns the write of a part, without its body.
func (c *call) readPart() (*model.PutRequest, error) {
	number, err := strconv.ParseInt(c.params["part"], 10, 32)
	if err != nil || number < 1 || number > model.MaxComposeParts {
		return nil, badQuery("the part %q must be a number from 1 to %d", clip(c.params["part"]), model.MaxComposeParts)
	}
	var sent model.PutRequest
	if sent.Size, err = c.bodySize(); err != nil {
		return nil, err
	}
	if err := c.readAttributes(&sent); err != nil {
		return nil, err
	}
	if c.h.conditional() || len(c.h.meta) > 0 || c.h.tier != nil || c.h.encoding() != nil {
		return nil, badHeader("a part has only checksums; tier, encoding and metadata belong to POST /uploads, " +
			"conditions to POST /uploads/{id}/complete")
	}
	u, err := c.findUpload()
	if err != nil {
		return nil, err
	}
	req := &model.PutRequest{Tenant: u.Tenant, Path: u.Path(int32(number)), Size: sent.Size, Checksum: sent.Checksum}
	req.Tier, req.Placed = model.Tier(u.record.TierAsked), model.Tier(u.record.Tier)
	req.Source, req.SourceVersion = u.recordPath(), u.record.Version // no part is stored once its upload has ended
	for _, d := range c.digests {
		if d.algorithm == "sha-256" {
			req.Meta = map[string]string{metaSHA256: hex.EncodeToString(d.want)}
		}
	}
	return req, nil
}
