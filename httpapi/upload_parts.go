package httpapi

import (
	"cmp"
	"encoding/hex"
	"strconv"

	"tiercel/cluster/model"
	"tiercel/internal/multipart"
)

// putPart answers PUT /uploads/{id}?part=N. The part replaces an earlier one of its number.
func (c *call) putPart() error {
	u, name, req, err := c.readPart()
	if err != nil {
		return err
	}
	ctx, cancel := c.context(c.putTime(req.Size))
	defer cancel()
	b := c.openBody(req.Size)
	req.Body = b
	row, err := u.PutPart(ctx, name, req)
	if b.close(); err != nil {
		return cmp.Or(b.failure(), err)
	}
	return c.answerValue(describePart(name, row))
}

// expectPart judges a part before its body.
func (c *call) expectPart() error {
	_, _, _, err := c.readPart()
	return err
}

// readPart returns the upload, the name of the part, and its write without the body.
func (c *call) readPart() (u *multipart.Upload, name string, req *model.PutRequest, err error) {
	number, err := strconv.ParseInt(c.params["part"], 10, 32)
	if err != nil || number < 1 || number > model.MaxComposeParts {
		return nil, "", nil, badQuery("the part %q must be a number from 1 to %d",
			clip(c.params["part"]), model.MaxComposeParts)
	}
	var sent model.PutRequest
	if sent.Size, err = c.bodySize(); err != nil {
		return nil, "", nil, err
	}
	if err := c.readAttributes(&sent); err != nil {
		return nil, "", nil, err
	}
	if c.h.conditional() || len(c.h.meta) > 0 || c.h.tier != nil || c.h.encoding() != nil {
		return nil, "", nil, badHeader("a part has only checksums; tier, encoding and metadata belong to " +
			"POST /uploads, conditions to POST /uploads/{id}/complete")
	}
	req = &model.PutRequest{Size: sent.Size, Checksum: sent.Checksum}
	for _, d := range c.digests {
		if d.algorithm == "sha-256" {
			req.Meta = map[string]string{metaSHA256: hex.EncodeToString(d.want)}
		}
	}
	u, err = c.findUpload()
	return u, multipart.PartName(int32(number)), req, err
}
