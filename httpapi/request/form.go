package request

import (
	"tiercel/cluster/model"
	"tiercel/httpapi/parse"
)

// MaxFormBytes bounds the form of a download. The server has read that much of any body before a handler runs, so a
// caller without a token causes no more work here than elsewhere.
const MaxFormBytes = 8 << 10

// readForm takes the fields "token" and "tenant" of an HTML form in place of Authorization and X-Tenant-ID.
func (c *Call) readForm() error {
	size, err := c.BodySize()
	if err != nil || size == 0 {
		return err
	}
	if size < 0 || size > MaxFormBytes || c.Headers.Expect != nil {
		return parse.BadHeader("send the form with a Content-Length of at most %d, and without Expect", MaxFormBytes)
	}
	form, err := parse.StrictQuery(c.HTTP.Request.Body(), "token", "tenant")
	if err != nil { // its message could quote the token
		return model.Errorf(model.CodeInvalidArgument, "read form", "the body must be token=TOKEN&tenant=TENANT")
	}
	if token := form["token"]; token != "" && c.Headers.Authorization == nil {
		c.Headers.Authorization = []byte("Bearer " + token)
	}
	if tenant := form["tenant"]; tenant != "" && c.Headers.Tenant == nil {
		c.Headers.Tenant = []byte(tenant)
	}
	return nil
}
