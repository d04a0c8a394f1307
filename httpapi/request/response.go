package request

import (
	"reflect"
	"strings"

	"tiercel/cluster/model"
	"tiercel/httpapi/admission"
	"tiercel/internal/data/credit"
)

// freeResponseBytes is the largest buffered response that does not count against its caller's memory. Each connection
// may hold that much, like its other buffers.
const freeResponseBytes = 64 << 10

// unsentResponse holds the memory of a buffered response. It is a value of the request, which fasthttp closes after it
// has sent the response or lost the connection.
type unsentResponse struct{ memory Share }

// Close implements io.Closer.
func (u *unsentResponse) Close() error {
	u.memory.Close()
	return nil
}

// AnswerConstant answers with a body that all requests share and that never changes. It needs no memory.
func (c *Call) AnswerConstant(body []byte) {
	c.HTTP.Response.SetBodyRaw(body)
	c.constant = body
}

// chargeResponse counts a large buffered response against its caller's memory until it is sent, or replaces it with an
// error. Otherwise clients that never read could fill the memory. Every request of every protocol passes through it.
func (c *Call) chargeResponse() {
	response := &c.HTTP.Response
	if response.IsBodyStream() {
		return
	}
	body := response.Body()
	// The second test compares addresses: the body is still the shared one of AnswerConstant.
	if len(body) <= freeResponseBytes || (len(body) == len(c.constant) && &body[0] == &c.constant[0]) {
		return
	}
	// The connection would keep its own buffer for later responses, after the charge has ended.
	response.SwapBody(nil)
	if err := c.reserveResponse(int64(len(body)), int64(cap(body))); err != nil {
		if c.Route.protocol == nil { // the headers describe the body that was dropped
			c.resetResponse()
		}
		c.fail(err)
		return
	}
	response.SetBodyRaw(body)
}

// reserveResponse sets the memory that the response holds. Its size bytes are in a buffer with the given capacity.
func (c *Call) reserveResponse(size, capacity int64) error {
	held, _ := c.HTTP.UserValue(unsentResponse{}).(*unsentResponse)
	if held == nil {
		held = new(unsentResponse)
		c.HTTP.SetUserValue(unsentResponse{}, held)
	}
	// AnswerValueAs may have reserved an estimate before encoding. The new amount replaces it.
	held.memory.Close()
	pools := []*Memory{c.Env.Batches}
	switch claim, admitted := c.session.Claim(); {
	case !admitted || claim.Class == admission.Anonymous:
		pools[0] = c.Env.anonymous
	case claim.Class == admission.Operator: // tenants must not be able to block monitoring
		pools = []*Memory{c.Env.operators, c.Env.Batches}
	}
	var most int64
	for _, pool := range pools {
		most = pool.credit.SharedBytes()
		held.memory = Share{Of: pool, Owner: c.Owner(), Part: credit.Shared}
		// Charge the whole buffer, but no more than the pool has, so that spare capacity alone never makes a response
		// too large.
		if size <= most && held.memory.Take(min(capacity, most)) == nil {
			return nil
		}
	}
	const op = "send response"
	switch {
	// No pool has room. The error says whether the request may have had an effect, can never fit, or may fit later.
	case c.mayHaveChanged():
		return model.Errorf(model.CodeOutcomeUnknown, op,
			"the request was processed, but this node has no memory for its response of %d bytes", size)
	case size > most:
		return model.Errorf(model.CodeTooLarge, op,
			"the response would have %d bytes or more, and this node has memory for %d; request a smaller part",
			size, most)
	}
	return model.Errorf(model.CodeOverloaded, op,
		"the memory for responses is in use by other requests; try again, or request a smaller part")
}

// mayHaveChanged reports whether a request of the REST API may have had an effect. Its client would conclude from
// overloaded that it had none. S3 and the hub have large responses only for requests that are safe to repeat.
func (c *Call) mayHaveChanged() bool {
	return strings.HasPrefix(c.Route.Pattern, BasePath) && !c.reads()
}

// reads reports whether a request only reads. Some of those use POST, for a list of paths.
func (c *Call) reads() bool {
	return c.HTTP.IsGet() || c.HTTP.IsHead() || c.Route.Needs.Actions&model.ActionRead != 0
}

// resetResponse drops all that a handler has written, and closes its body stream.
func (c *Call) resetResponse() {
	closing := c.HTTP.Response.ConnectionClose()
	c.HTTP.Response.Reset()
	if closing {
		c.HTTP.SetConnectionClose()
	}
	c.Streaming = false
}

// textBytes returns the bytes that the strings in v take as JSON. That is a lower bound of its encoding, which is found
// without allocating the encoding.
func textBytes(v reflect.Value) (total int64) {
	switch v.Kind() {
	case reflect.String:
		text := v.String()
		for i := range len(text) {
			total += int64(encodedBytes[text[i]])
		}
	case reflect.Pointer, reflect.Interface:
		return textBytes(v.Elem())
	case reflect.Struct:
		for i := range v.NumField() {
			if field := v.Field(i); field.CanInterface() {
				total += textBytes(field)
			}
		}
	case reflect.Slice:
		for i := range v.Len() {
			total += textBytes(v.Index(i))
		}
	case reflect.Map:
		for key, value := range v.Seq2() {
			total += textBytes(key) + textBytes(value)
		}
	}
	return total
}

// encodedBytes has the length of each byte of a string in the output of encoding/json.
var encodedBytes = func() (lengths [256]uint8) {
	for b := range lengths {
		switch {
		case strings.IndexByte("\"\\\b\f\n\r\t", byte(b)) >= 0:
			lengths[b] = 2
		case b < ' ', b == '<', b == '>', b == '&':
			lengths[b] = 6 // such as \u003c
		default:
			lengths[b] = 1
		}
	}
	return lengths
}()
