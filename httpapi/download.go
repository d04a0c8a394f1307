package httpapi

import (
	"mime"
	"path"

	"tiercel/cluster/model"
)

// maxFormBytes bounds the form of a download. The server has read that much of any body before a handler runs, so a
// caller without a token causes no more work here than elsewhere.
const maxFormBytes = 4096

// readForm takes the fields "token" and "tenant" of an HTML form in place of Authorization and X-Tenant-ID.
func (c *call) readForm() error {
	size, err := c.bodySize()
	if err != nil || size == 0 {
		return err
	}
	if size < 0 || size > maxFormBytes || c.h.expect != nil {
		return badHeader("send the form with a Content-Length of at most %d, and without Expect", maxFormBytes)
	}
	form, err := strictQuery(c.ctx.Request.Body(), "token", "tenant")
	if err != nil { // its message could quote the token
		return model.Errorf(model.CodeInvalidArgument, "read form", "the body must be token=TOKEN&tenant=TENANT")
	}
	if token := form["token"]; token != "" && c.h.authorization == nil {
		c.h.authorization = []byte("Bearer " + token)
	}
	if tenant := form["tenant"]; tenant != "" && c.h.tenant == nil {
		c.h.tenant = []byte(tenant)
	}
	return nil
}

// download answers POST /download with a file as an attachment. A browser streams the answer to a form to its disk,
// whatever its size, and the token is in no URL.
func (c *call) download() error {
	if err := model.CheckStoredPath(c.params["path"]); err != nil {
		return err
	}
	tenant, err := readTenant(c.h.tenant)
	if err != nil {
		return err
	}
	if err := c.sendFile(tenant, c.params["path"]); err != nil {
		return err
	}
	h := &c.ctx.Response.Header
	h.SetContentType("application/octet-stream")
	name := path.Base(c.params["path"])
	h.Set("Content-Disposition", mime.FormatMediaType("attachment", map[string]string{"filename": name}))
	h.SetBytesK(headerPolicy, "sandbox allow-downloads")
	h.Set("Cache-Control", "no-store")
	h.Del("Content-Encoding") // the browser must save the stored bytes
	h.DelBytes(headerAcceptRanges)
	return nil
}
