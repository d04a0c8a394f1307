package form

import (
	"encoding/base64"
	"encoding/json"
	"fmt"
	"maps"
	"math"
	"net/http"
	"slices"
	"strconv"
	"strings"
	"time"

	"tiercel/httpapi/s3/s3err"
	"tiercel/messages/decode"
)

// policy is the document that the signer of a form has signed.
type policy struct {
	expiration         time.Time
	conditions         []condition
	minBytes, maxBytes int64
}

// condition requires a value, or a prefix, of a field.
type condition struct {
	field, value string
	prefix       bool
	text         string // for the error message
}

var errJSON = invalid("Invalid JSON.")

func invalid(format string, args ...any) error {
	return s3err.New(http.StatusBadRequest, "InvalidPolicyDocument", "Invalid Policy: %s", fmt.Sprintf(format, args...))
}

func parsePolicy(encoded string) (*policy, error) {
	if encoded == "" {
		return nil, invalid("Expecting '{' but found End-of-Input")
	}
	// The padding is optional, and a line break may follow it.
	text, err := base64.RawStdEncoding.DecodeString(strings.TrimRight(encoded, "=\r\n"))
	if err != nil {
		return nil, invalid("invalid Base64 encoding.")
	}
	var document map[string]json.RawMessage // a struct would match names in any case
	if decode.Small.JSON(text, &document) != nil {
		return nil, errJSON
	}
	for _, name := range slices.Sorted(maps.Keys(document)) {
		if name != "expiration" && name != "conditions" {
			return nil, invalid("Unexpected: %q", name)
		}
	}
	var expiration string
	var conditions []json.RawMessage
	switch {
	case document["expiration"] == nil:
		return nil, invalid("Policy missing expiration.")
	case document["conditions"] == nil:
		return nil, invalid("Policy missing conditions.")
	case decode.Small.JSON(document["expiration"], &expiration) != nil:
		return nil, errJSON
	case decode.Small.JSON(document["conditions"], &conditions) != nil:
		return nil, invalid("Invalid 'conditions' value: must be a List.")
	}
	p := &policy{maxBytes: math.MaxInt64}
	if p.expiration, err = time.Parse(time.RFC3339, expiration); err != nil {
		return nil, invalid("Invalid 'expiration' value: '%s'", expiration)
	}
	for _, raw := range conditions {
		switch raw[0] {
		case '{':
			err = p.addObject(raw)
		case '[':
			err = p.addList(raw)
		default:
			err = invalid("Invalid condition test: must be a List or Object.")
		}
		if err != nil {
			return nil, err
		}
	}
	return p, nil
}

// addObject adds a condition of the form {"field": "value"}.
func (p *policy) addObject(raw json.RawMessage) error {
	var object map[string]any
	if decode.Small.JSON(raw, &object) != nil || len(object) != 1 {
		return invalid("Invalid Simple-Condition: Simple-Conditions must have exactly one property specified.")
	}
	for field, value := range object {
		text, ok := value.(string)
		if !ok {
			return invalid("Invalid Simple-Condition: value must be a string.")
		}
		p.conditions = append(p.conditions, condition{
			field: strings.ToLower(field), value: text, text: fmt.Sprintf(`["eq", %q, %q]`, "$"+field, text),
		})
	}
	return nil
}

// addList adds a condition of the form ["operation", argument, argument].
func (p *policy) addList(raw json.RawMessage) error {
	var list []json.RawMessage
	var operation, field, value string
	if decode.Small.JSON(raw, &list) != nil || len(list) == 0 {
		return invalid("Invalid Condition: missing operation identifier.")
	}
	if decode.Small.JSON(list[0], &operation) != nil {
		return errJSON
	}
	kind := strings.ToLower(operation)
	switch {
	case kind != "eq" && kind != "starts-with" && kind != "content-length-range":
		return invalid("Invalid Condition: unknown operation '%s'.", operation)
	case len(list) != 3:
		return invalid("Invalid %s: wrong number of arguments.", operation)
	case kind == "content-length-range":
		// The bounds may be numbers or strings. If a policy has several ranges, all of them apply.
		least, errLeast := strconv.ParseUint(strings.Trim(string(list[1]), `"`), 10, 63)
		most, errMost := strconv.ParseUint(strings.Trim(string(list[2]), `"`), 10, 63)
		if errLeast != nil || errMost != nil {
			return errJSON
		}
		p.minBytes = max(p.minBytes, int64(least))
		p.maxBytes = min(p.maxBytes, int64(most))
		return nil
	case decode.Small.JSON(list[1], &field) != nil || decode.Small.JSON(list[2], &value) != nil:
		return errJSON
	// A condition names its field as "$name". Without the "$" it names none, and no form can satisfy it.
	case !strings.HasPrefix(field, "$"):
		return violation("Policy Condition failed: %s", raw)
	}
	p.conditions = append(p.conditions, condition{
		field: strings.ToLower(field[1:]), value: value, prefix: kind == "starts-with", text: string(raw),
	})
	return nil
}
