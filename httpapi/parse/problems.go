package parse

import (
	"encoding/json"
	"fmt"
	"math"
	"slices"
	"strconv"
	"strings"

	"tiercel/cluster/model"
)

// Problems collects all errors of a document, so that one answer has them all.
type Problems struct {
	List []Problem
}

// Problem is one error in a document.
type Problem struct{ Key, text string }

// maxProblems bounds the errors in one answer.
const maxProblems = 20

// Add records a problem with key.
func (p *Problems) Add(key, format string, args ...any) {
	p.List = append(p.List, Problem{Clip(key), fmt.Sprintf(format, args...)})
}

// Has reports whether key has a problem.
func (p *Problems) Has(key string) bool {
	return slices.ContainsFunc(p.List, func(q Problem) bool { return q.Key == key })
}

// Err returns all problems as one error with a detail for each field, or nil.
func (p *Problems) Err(op string) error {
	if len(p.List) == 0 {
		return nil
	}
	reported := p.List[:min(len(p.List), maxProblems)]
	texts := make([]string, 0, len(reported))
	for _, q := range reported {
		texts = append(texts, q.Key+": "+q.text)
	}
	text := strings.Join(texts, "; ")
	if len(p.List) > 1 {
		text = fmt.Sprintf("%d problems, nothing was changed: %s", len(p.List), text)
	}
	e := model.Errorf(model.CodeInvalidArgument, op, "%s", text)
	for _, q := range reported {
		if old := e.Details[q.Key]; old != "" {
			q.text = old + "; " + q.text
		}
		_ = e.With(q.Key, q.text)
	}
	return e
}

// Whole reads a number from least to most; null is 0, the default.
func (p *Problems) Whole(key string, value any, least, most uint64) uint64 {
	if value == nil {
		return 0
	}
	if n, ok := value.(json.Number); ok {
		if v, err := strconv.ParseUint(string(n), 10, 64); err == nil && least <= v && v <= most {
			return v
		}
	}
	// This bound stands for "no limit", so the message leaves it out.
	if most == math.MaxInt64 {
		p.Add(key, "must be a whole number, %d or more, not %s", least, Shown(value))
	} else {
		p.Add(key, "must be a whole number from %d to %d, not %s", least, most, Shown(value))
	}
	return 0
}

// Share reads a number from 0 to 1.
func (p *Problems) Share(key string, value any) float64 {
	if n, ok := value.(json.Number); ok {
		if v, err := strconv.ParseFloat(string(n), 64); err == nil && v >= 0 && v <= 1 {
			return v
		}
	}
	p.Add(key, "must be a number from 0 to 1, not %s", Shown(value))
	return 0
}

// Flag returns value as a boolean, or records a problem.
func (p *Problems) Flag(key string, value any) bool {
	v, ok := value.(bool)
	if !ok {
		p.Add(key, "must be true or false, not %s", Shown(value))
	}
	return v
}

// OneOf reads one of some words; null is "", the default.
func (p *Problems) OneOf(key string, value any, words []string) string {
	if value == nil {
		return ""
	}
	if v, ok := value.(string); ok && slices.Contains(words, v) {
		return v
	}
	p.Add(key, "must be one of %s, not %s", strings.Join(words, ", "), Shown(value))
	return ""
}

// Patterns reads a list of distinct strings; null is none. check returns what is wrong with a string, or "".
func (p *Problems) Patterns(key string, value any, check func(string) string) []string {
	list, ok := value.([]any)
	if value != nil && !ok {
		p.Add(key, "must be a list of strings, not %s", Shown(value))
	}
	var out []string
	for _, item := range list {
		text, ok := item.(string)
		if !ok {
			p.Add(key, "must hold strings only, not %s", Shown(item))
			continue
		}
		if wrong := check(text); wrong != "" {
			p.Add(key, "%q: %s", Clip(text), wrong)
			continue
		}
		if slices.Contains(out, text) {
			p.Add(key, "%q is given twice", Clip(text))
			continue
		}
		out = append(out, text)
	}
	return out
}

// Shown formats a value for an error message.
func Shown(value any) string {
	switch v := value.(type) {
	case Object:
		return "an object"
	case []any:
		return "a list"
	case string:
		return strconv.Quote(Clip(v))
	case json.Number:
		return Clip(string(v))
	case nil:
		return "null"
	}
	return fmt.Sprint(value)
}
