package parse

import (
	"encoding/json"
	"errors"
	"maps"
	"slices"
	"strconv"

	"tiercel/cluster/model"
)

// Object is a decoded JSON object. Its values are strings, json.Number, booleans, nil, objects and []any.
type Object map[string]any

// Keys returns the field names in order.
func (o Object) Keys() []string { return slices.Sorted(maps.Keys(o)) }

// Text returns a string field; absent or null is "".
func (o Object) Text(key string) (string, error) {
	switch v := o[key].(type) {
	case nil:
		return "", nil
	case string:
		return v, nil
	}
	return "", BadJSON("the field %q must be a string", key)
}

// Texts returns a field that is a list of strings; absent or null is nil.
func (o Object) Texts(key string) (texts []string, err error) {
	list, isList := o[key].([]any)
	for _, item := range list {
		if text, ok := item.(string); ok {
			texts = append(texts, text)
		}
	}
	if o[key] != nil && !isList || len(texts) != len(list) {
		return nil, BadJSON("the field %q must be a list of strings", key)
	}
	return texts, nil
}

// Flag returns a boolean field; absent or null is false.
func (o Object) Flag(key string) (bool, error) {
	switch v := o[key].(type) {
	case nil:
		return false, nil
	case bool:
		return v, nil
	}
	return false, BadJSON("the field %q must be true or false", key)
}

// Tier returns a tier field, which must be there.
func (o Object) Tier(key string) (model.Tier, error) {
	text, _ := o[key].(string)
	if n, ok := o[key].(json.Number); ok {
		text = string(n)
	} else if len(text) == 1 {
		text = "" // a number must not be quoted
	}
	if t, ok := model.ParseTier(text); ok {
		return t, nil
	}
	return 0, BadJSON("the field %q must be 1 (critical), 2 (important) or 3 (rebuildable)", key)
}

// Path returns a field that must be a file path.
func (o Object) Path(key string, check func(string) error) (string, error) {
	p, err := o.Text(key)
	if err != nil {
		return "", err
	}
	if err := check(p); err != nil {
		return "", BadJSON("the field %q: %s", key, MessageOf(err))
	}
	return p, nil
}

// MessageOf returns the message of err without its operation.
func MessageOf(err error) string {
	var e *model.Error
	if errors.As(err, &e) {
		return e.Message
	}
	return err.Error()
}

// BadJSON returns the error for an invalid JSON body.
func BadJSON(format string, args ...any) error {
	return model.Errorf(model.CodeInvalidArgument, "read body", format, args...)
}

// Count returns a field that counts something; absent or null is 0.
func (o Object) Count(key string) (uint64, error) {
	switch v := o[key].(type) {
	case nil:
		return 0, nil
	case json.Number:
		if n, err := strconv.ParseUint(string(v), 10, 63); err == nil {
			return n, nil
		}
	}
	return 0, BadJSON("the field %q must be a whole number, 0 or more", key)
}

// BandwidthField is the JSON field that limits the bandwidth of a job or a link.
const BandwidthField = "bandwidth_limit_bytes_per_second"
