package parse

import (
	"bytes"
	"net/url"
	"slices"
	"strings"
	"unicode/utf8"

	"tiercel/cluster/model"
)

// Parameter is one decoded key and value of a query.
type Parameter struct{ Key, Value string }

// Query decodes a raw query. "+" is a space, as forms and most clients write it.
func Query(raw []byte) ([]Parameter, error) {
	var out []Parameter
	for len(raw) > 0 {
		var pair []byte
		pair, raw, _ = bytes.Cut(raw, []byte("&"))
		if len(pair) == 0 {
			continue
		}
		k, v, _ := bytes.Cut(pair, []byte("="))
		key, ok1 := DecodeParameter(k)
		value, ok2 := DecodeParameter(v)
		if !ok1 || !ok2 {
			return nil, BadQuery("the query parameter %q is not valid percent-encoded UTF-8", Clip(string(pair)))
		}
		out = append(out, Parameter{key, value})
	}
	return out, nil
}

// DecodeParameter decodes one key or value of a query, and reports whether it is valid.
func DecodeParameter(raw []byte) (string, bool) {
	text, err := url.QueryUnescape(string(raw))
	return text, err == nil && utf8.ValidString(text)
}

// StrictQuery decodes a raw query. It refuses duplicate keys, and unknown keys with a suggestion.
func StrictQuery(raw []byte, known ...string) (map[string]string, error) {
	params, err := Query(raw)
	if err != nil || len(params) == 0 {
		return nil, err
	}
	values := make(map[string]string, len(params))
	for _, p := range params {
		if !slices.Contains(known, p.Key) {
			return nil, BadQuery("unknown query parameter %q%s", Clip(p.Key), Suggest(p.Key, known))
		}
		if _, twice := values[p.Key]; twice {
			return nil, BadQuery("the query parameter %q is given twice", p.Key)
		}
		values[p.Key] = p.Value
	}
	return values, nil
}

// HasFlag reports whether a query sets a parameter that needs no value:
// ?name, ?name=true or ?name=1.
func HasFlag(raw []byte, name string) (bool, error) {
	if len(raw) == 0 {
		return false, nil
	}
	params, err := Query(raw)
	if err != nil {
		return false, err
	}
	for _, p := range params {
		if p.Key != name {
			continue
		}
		switch p.Value {
		case "", "true", "1":
			return true, nil
		case "false", "0":
			return false, nil
		}
		return false, BadQuery("the query parameter %q takes true or false, not %q", name, Clip(p.Value))
	}
	return false, nil
}

// Suggest returns the hint for an unknown name: a similar known name, or else all known names.
func Suggest(name string, known []string) string {
	if len(known) == 0 {
		return "; none are taken here"
	}
	name = Clip(name)
	for _, k := range known { // data for data_base64
		if strings.HasPrefix(k, name+"_") || strings.HasSuffix(k, "_"+name) {
			return "; did you mean \"" + k + "\"?"
		}
	}
	// A typo: the closest name within three edits, but not one that the edits would replace entirely.
	best := ""
	least := 4
	for _, k := range known {
		if d := editDistance(strings.ToLower(name), k); d < least && d < len(k) {
			best = k
			least = d
		}
	}
	for _, k := range known { // scrub_bytes for scrub_bytes_per_second
		if best == "" && len(name) >= 4 && (strings.HasPrefix(k, name) || strings.HasSuffix(k, name)) {
			best = k
		}
	}
	if best != "" {
		return "; did you mean \"" + best + "\"?"
	}
	return "; known are " + strings.Join(known, ", ")
}

// editDistance counts the insertions, deletions and replacements between a and b.
func editDistance(a, b string) int {
	row := make([]int, len(b)+1)
	for j := range row {
		row[j] = j
	}
	for i := range len(a) {
		diagonal := row[0]
		row[0] = i + 1
		for j := range len(b) {
			cost := 1
			if a[i] == b[j] {
				cost = 0
			}
			above := row[j+1]
			row[j+1] = min(above+1, row[j]+1, diagonal+cost)
			diagonal = above
		}
	}
	return row[len(b)]
}

// Clip shortens client input so that a message can quote it.
func Clip(s string) string {
	if len(s) > 64 {
		return strings.ToValidUTF8(s[:64], "") + "…"
	}
	return s
}

// BadQuery returns the error for an invalid query.
func BadQuery(format string, args ...any) error {
	return model.Errorf(model.CodeInvalidArgument, "read query", format, args...)
}
