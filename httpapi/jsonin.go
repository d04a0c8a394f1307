package httpapi

import (
	"bytes"
	"encoding/json"
	"errors"
	"io"
	"maps"
	"slices"
	"strconv"

	"tiercel/cluster/model"
)

// maxJSONBytes bounds a JSON request body.
const maxJSONBytes = 64 << 10

// object is a decoded JSON object. Its values are strings, json.Number, booleans, nil, objects and []any.
type object map[string]any

func (o object) keys() []string { return slices.Sorted(maps.Keys(o)) }

// text returns a string field; absent or null is "".
func (o object) text(key string) (string, error) {
	switch v := o[key].(type) {
	case nil:
		return "", nil
	case string:
		return v, nil
	}
	return "", badJSON("the field %q must be a string", key)
}

// texts returns a field that is a list of strings; absent or null is nil.
func (o object) texts(key string) (texts []string, err error) {
	list, isList := o[key].([]any)
	for _, item := range list {
		if text, ok := item.(string); ok {
			texts = append(texts, text)
		}
	}
	if o[key] != nil && !isList || len(texts) != len(list) {
		return nil, badJSON("the field %q must be a list of strings", key)
	}
	return texts, nil
}

// flag returns a boolean field; absent or null is false.
func (o object) flag(key string) (bool, error) {
	switch v := o[key].(type) {
	case nil:
		return false, nil
	case bool:
		return v, nil
	}
	return false, badJSON("the field %q must be true or false", key)
}

// tier returns a tier field, which must be there.
func (o object) tier(key string) (model.Tier, error) {
	text, _ := o[key].(string)
	if n, ok := o[key].(json.Number); ok {
		text = string(n)
	} else if len(text) == 1 {
		text = "" // a number must not be quoted
	}
	if t, ok := model.ParseTier(text); ok {
		return t, nil
	}
	return 0, badJSON("the field %q must be 1 (critical), 2 (important) or 3 (rebuildable)", key)
}

// path returns a field that must be a file path.
func (o object) path(key string, check func(string) error) (string, error) {
	p, err := o.text(key)
	if err != nil {
		return "", err
	}
	if err := check(p); err != nil {
		return "", badJSON("the field %q: %s", key, messageOf(err))
	}
	return p, nil
}

func messageOf(err error) string {
	var e *model.Error
	if errors.As(err, &e) {
		return e.Message
	}
	return err.Error()
}

func badJSON(format string, args ...any) error {
	return model.Errorf(model.CodeInvalidArgument, "read body", format, args...)
}

// count returns a field that counts something; absent or null is 0.
func (o object) count(key string) (uint64, error) {
	switch v := o[key].(type) {
	case nil:
		return 0, nil
	case json.Number:
		if n, err := strconv.ParseUint(string(v), 10, 63); err == nil {
			return n, nil
		}
	}
	return 0, badJSON("the field %q must be a whole number, 0 or more", key)
}

// readObject reads the JSON body of a request.
func (c *call) readObject(known ...string) (object, error) {
	text, err := c.readJSON()
	if err != nil {
		return nil, err
	}
	return decodeObject(text, known...)
}

// readOptionalObject does the same for a request that may have no body.
func (c *call) readOptionalObject(known ...string) (object, error) {
	text, err := c.readJSON()
	if err != nil || len(bytes.TrimSpace(text)) == 0 {
		return object{}, err
	}
	return decodeObject(text, known...)
}

// readJSON reads a body that should be JSON.
func (c *call) readJSON() ([]byte, error) {
	if err := c.expectJSON(); err != nil {
		return nil, err
	}
	size, err := c.bodySize()
	if err != nil {
		return nil, err
	}
	b := c.openBody(size)
	text, err := io.ReadAll(io.LimitReader(b, maxJSONBytes+1))
	b.close()
	switch fault := b.failure(); {
	case fault != nil:
		return nil, fault
	case err != nil:
		return nil, err
	case len(text) > maxJSONBytes:
		return nil, errJSONTooLarge()
	}
	c.auditBody = text
	return text, nil
}

// expectJSON refuses a JSON body by its declared size or type.
func (c *call) expectJSON() error {
	size, err := c.bodySize()
	if err != nil {
		return err
	}
	if size > maxJSONBytes {
		return errJSONTooLarge()
	}
	return c.readPlainContent()
}

func errJSONTooLarge() error {
	return model.Errorf(model.CodeTooLarge, "read body", "the JSON body may have at most %d bytes", maxJSONBytes)
}
