package request

import (
	"bytes"
	"encoding/json"
	"io"
	"reflect"
	"strings"

	"github.com/valyala/fasthttp"

	"tiercel/cluster/model"
	"tiercel/httpapi/api"
	"tiercel/httpapi/parse"
)

// MaxJSONBytes bounds a JSON request body.
const MaxJSONBytes = api.MaxJSONBytes

// ReadObject reads the JSON body of a request. A failure is in Err of the result.
func (c *Call) ReadObject(known ...string) *parse.Fields {
	text, err := c.ReadJSON()
	if err != nil {
		return parse.FieldsOf(nil, err)
	}
	return parse.FieldsOf(c.Decoded(parse.DecodeObject(text, known...)))
}

// ReadOptionalObject does the same for a request that may have no body.
func (c *Call) ReadOptionalObject(known ...string) *parse.Fields {
	text, err := c.ReadJSON()
	if err != nil || len(bytes.TrimSpace(text)) == 0 {
		return parse.FieldsOf(parse.Object{}, err)
	}
	return parse.FieldsOf(c.Decoded(parse.DecodeObject(text, known...)))
}

// ReadTree reads a JSON body with any fields, which may be nested.
func (c *Call) ReadTree() (parse.Object, error) {
	text, err := c.ReadJSON()
	if err != nil {
		return nil, err
	}
	return c.Decoded(parse.DecodeTree(text))
}

// Decoded passes the result of a decoder on, and calls AuditDecoded if it is valid.
func (c *Call) Decoded(body parse.Object, err error) (parse.Object, error) {
	if err == nil {
		c.AuditDecoded(body)
	}
	return body, err
}

// ReadJSON reads a body that should be JSON. The audit record has it as it is, unless AuditDecoded follows.
func (c *Call) ReadJSON() ([]byte, error) {
	if err := c.ExpectJSON(); err != nil {
		return nil, err
	}
	size, err := c.BodySize()
	if err != nil {
		return nil, err
	}
	b := c.OpenBody(size)
	text, err := io.ReadAll(io.LimitReader(b, MaxJSONBytes+1))
	b.Close()
	switch fault := b.Failure(); {
	case fault != nil:
		return nil, fault
	case err != nil:
		return nil, err
	case len(text) > MaxJSONBytes:
		return nil, errJSONTooLarge()
	}
	c.auditBody = text
	return text, nil
}

// ExpectJSON refuses a JSON body by its declared size or type.
func (c *Call) ExpectJSON() error {
	size, err := c.BodySize()
	if err != nil {
		return err
	}
	if size > MaxJSONBytes {
		return errJSONTooLarge()
	}
	return c.ReadPlainContent()
}

func errJSONTooLarge() error {
	return model.Errorf(model.CodeTooLarge, "read body", "the JSON body may have at most %d bytes", MaxJSONBytes)
}

// AnswerEmpty answers 204 if err is nil. It returns err.
func (c *Call) AnswerEmpty(err error) error {
	c.HTTP.Response.SetStatusCode(fasthttp.StatusNoContent)
	return err
}

// AnswerValue writes a value as the JSON answer.
func (c *Call) AnswerValue(v any) error { return c.AnswerValueAs(fasthttp.StatusOK, v) }

// AnswerValueAs answers with status and v as JSON.
func (c *Call) AnswerValueAs(status int, v any) error {
	// Responses about the cluster also show the names of nodes and disks. addNames needs an addressable value to set
	// them in, and v is not one.
	if strings.HasPrefix(c.Route.Pattern, BasePath+"/cluster/") {
		copied := reflect.New(reflect.TypeOf(v)).Elem()
		copied.Set(reflect.ValueOf(v))
		c.addNames(copied)
		v = copied.Interface()
	}
	// Encoding takes several times the memory of its result, so a response without room must fail before that.
	if least := textBytes(reflect.ValueOf(v)); least > freeResponseBytes {
		if err := c.reserveResponse(least, least); err != nil {
			return err
		}
	}
	body := bytes.NewBuffer(c.Scratch[:0])
	if err := json.NewEncoder(body).Encode(v); err != nil {
		return model.Errorf(model.CodeInternal, "answer", "the answer cannot be written: %w", err)
	}
	c.Scratch = body.Bytes()
	c.AnswerJSON(status)
	return nil
}
