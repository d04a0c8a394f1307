package uploads

import (
	"cmp"
	"strconv"

	"tiercel/cluster/access"
	"tiercel/cluster/model"
	"tiercel/httpapi/files"
	"tiercel/httpapi/parse"
	"tiercel/httpapi/request"
	"tiercel/internal/data/multipart"
)

// PutPart answers PUT /uploads/{id}?part=N. The part replaces an earlier one of its number.
func PutPart(c *request.Call) error {
	u, name, req, err := readPart(c)
	if err != nil {
		return err
	}
	b := c.OpenBody(req.Size)
	req.Body = b
	row, err := u.PutPart(c.Within(files.PutTime(c, req.Size)), name, req)
	b.Close()
	if err != nil {
		return cmp.Or(b.Failure(), err)
	}
	return c.AnswerValue(describePart(name, row))
}

// ExpectPart judges a part before its body.
func ExpectPart(c *request.Call) error {
	_, _, _, err := readPart(c)
	return err
}

// readPart returns the upload, the name of the part, and its write without the body.
func readPart(c *request.Call) (u *multipart.Upload, name string, req *model.PutRequest, err error) {
	number, err := strconv.ParseInt(c.Params["part"], 10, 32)
	if err != nil || number < 1 || number > model.MaxComposeParts {
		return nil, "", nil, parse.BadQuery("the part %q must be a number from 1 to %d",
			parse.Clip(c.Params["part"]), model.MaxComposeParts)
	}
	var sent model.PutRequest
	if sent.Size, err = c.BodySize(); err != nil {
		return nil, "", nil, err
	}
	if err := files.ReadAttributes(c, &sent); err != nil {
		return nil, "", nil, err
	}
	if c.Headers.Conditional() || len(c.Headers.Meta) > 0 || c.Headers.Tier != nil || c.Headers.Encoding() != nil {
		return nil, "", nil, parse.BadHeader("a part has only checksums; tier, encoding and metadata belong to " +
			"POST /uploads, conditions to POST /uploads/{id}/complete")
	}
	req = &model.PutRequest{Size: sent.Size, Checksum: sent.Checksum, Digests: sent.Digests}
	u, err = findUpload(c, access.Write)
	return u, multipart.PartName(int32(number)), req, err
}
