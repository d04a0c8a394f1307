package request

import (
	"tiercel/httpapi/admission"
	"tiercel/internal/data/credit"
)

// freeResponseBytes is the largest buffered response that does not count against its caller's memory.
const freeResponseBytes = 64 << 10

// unsentResponse holds the memory of a buffered response. It is a value of the request, which fasthttp closes after it
// has sent the response.
type unsentResponse struct{ memory Share }

// Close implements io.Closer.
func (u *unsentResponse) Close() error {
	u.memory.Close()
	return nil
}

// ChargeResponse counts a large buffered response against its caller's memory until it is sent. If there is no room, it
// drops the body and returns overloaded. Otherwise clients that never read could fill the memory.
func (c *Call) ChargeResponse() error {
	response := &c.HTTP.Response
	if response.IsBodyStream() || len(response.Body()) <= freeResponseBytes {
		return nil
	}
	held := &unsentResponse{c.Share(credit.Shared)}
	if claim, admitted := c.session.Claim(); !admitted || claim.Class == admission.Anonymous {
		held.memory.Of = c.Env.anonymous
	}
	if err := held.memory.Take(int64(cap(response.Body()))); err != nil {
		response.ResetBody()
		return err
	}
	c.HTTP.SetUserValue(unsentResponse{}, held)
	return nil
}
