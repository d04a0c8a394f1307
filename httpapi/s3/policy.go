package s3

import (
	"bytes"
	"encoding/json"
	"errors"
	"fmt"
	"net/netip"
	"slices"
	"strconv"
	"strings"
	"unicode/utf8"

	"github.com/versity/versitygw/auth"
)

// policy is a bucket policy. The library checks the version, the effects and the names of actions when one is put.
// It does not decide on requests: it would miss the key of a form, the version in an unsigned request, and keys with *.
type policy struct {
	Version, ID string
	Statement   []statement
}

type statement struct {
	Sid              string
	Effect           effect
	Principal        principals
	Action, Resource texts
	Condition        map[string]map[string]texts // by operator and key
}

// effect is what a policy says about an attempt; empty if it says nothing.
type effect string

const (
	allow effect = "Allow"
	deny  effect = "Deny"
)

// texts is a list of strings that may be written as a single value.
type texts []string

// UnmarshalJSON implements json.Unmarshaler.
func (t *texts) UnmarshalJSON(text []byte) error {
	var value any
	if err := json.Unmarshal(text, &value); err != nil {
		return err
	}
	list, several := value.([]any)
	if !several {
		list = []any{value}
	}
	for _, item := range list {
		switch item := item.(type) {
		case bool:
			*t = append(*t, strconv.FormatBool(item))
		case string:
			if strings.Contains(item, "${") {
				return fmt.Errorf("variables are not supported: %q", item)
			}
			*t = append(*t, item)
		default:
			return fmt.Errorf("%v is not a string", item)
		}
	}
	return nil
}

// principals are access keys, or "*" for everybody.
type principals struct{ AWS texts }

// UnmarshalJSON implements json.Unmarshaler.
func (p *principals) UnmarshalJSON(text []byte) error {
	if text[0] == '{' {
		return decodeStrictly(text, (*struct{ AWS texts })(p))
	}
	return p.AWS.UnmarshalJSON(text)
}

func decodeStrictly(text []byte, into any) error {
	d := json.NewDecoder(bytes.NewReader(text))
	d.DisallowUnknownFields()
	return d.Decode(into)
}

// checkNames reads one JSON value and refuses an object that has a name twice, of which decoding would drop one.
func checkNames(d *json.Decoder) error {
	open, err := d.Token()
	if _, nested := open.(json.Delim); !nested {
		return err
	}
	for seen := map[string]bool{}; d.More(); {
		if open == json.Delim('{') {
			token, err := d.Token()
			if err != nil {
				return err
			}
			name := strings.ToLower(fmt.Sprint(token))
			if seen[name] {
				return fmt.Errorf("%q is given twice", token)
			}
			seen[name] = true
		}
		if err := checkNames(d); err != nil {
			return err
		}
	}
	_, err = d.Token()
	return err
}

// parsePolicy reads the policy of a bucket. It refuses every part that decide would not enforce.
func parsePolicy(text []byte, bucket string) (*policy, error) {
	p := &policy{}
	if err := decodeStrictly(text, p); err != nil {
		return nil, err
	}
	for i := range p.Statement {
		if err := p.Statement[i].check(bucket); err != nil {
			return nil, fmt.Errorf("statement %d: %w", i+1, err)
		}
	}
	return p, checkNames(json.NewDecoder(bytes.NewReader(text)))
}

func (s *statement) check(bucket string) error {
	if len(s.Principal.AWS) == 0 || len(s.Action) == 0 || len(s.Resource) == 0 {
		return errors.New("it needs Principal, Action and Resource")
	}
	for _, resource := range s.Resource {
		if name, _, _ := strings.Cut(resource, "/"); !like(name, auth.ResourceArnPrefix+bucket) {
			return fmt.Errorf("the resource %q is not in this bucket", resource)
		}
	}
	for name, keys := range s.Condition {
		op := operators[name]
		for key, values := range keys {
			if !slices.Contains(op.keys, strings.ToLower(key)) {
				return fmt.Errorf("the condition %s on %s is not supported", name, key)
			}
			if len(values) == 0 || op.invalid != nil && slices.ContainsFunc(values, op.invalid) {
				return fmt.Errorf("the condition %s on %s cannot have the values %q", name, key, values)
			}
		}
	}
	return nil
}

// Keys of conditions, in lower case.
const (
	factAddress   = "aws:sourceip"
	factTLS       = "aws:securetransport"
	factReferer   = "aws:referer"
	factAgent     = "aws:useragent"
	factPrefix    = "s3:prefix"
	factDelimiter = "s3:delimiter"
)

var textFacts = []string{factReferer, factAgent, factPrefix, factDelimiter}

// operators are the supported operators of conditions.
var operators = map[string]struct {
	keys    []string
	matches func(value, fact string) bool
	negated bool
	invalid func(value string) bool // nil: any value will do
}{
	"StringEquals":    {keys: textFacts, matches: equal},
	"StringNotEquals": {keys: textFacts, matches: equal, negated: true},
	"StringLike":      {keys: textFacts, matches: like},
	"StringNotLike":   {keys: textFacts, matches: like, negated: true},
	"IpAddress":       {keys: []string{factAddress}, matches: inNetwork, invalid: notNetwork},
	"NotIpAddress":    {keys: []string{factAddress}, matches: inNetwork, invalid: notNetwork, negated: true},
	"Bool":            {keys: []string{factTLS}, matches: equal, invalid: notBool},
}

func equal(value, fact string) bool { return value == fact }
func notBool(value string) bool     { return value != "true" && value != "false" }
func notNetwork(value string) bool {
	return !network(value).IsValid() || network(value).Addr().Is4In6()
}

func inNetwork(value, fact string) bool { return network(value).Contains(network(fact).Addr()) }

// network reads an address or a CIDR block.
func network(text string) netip.Prefix {
	if addr, err := netip.ParseAddr(text); err == nil {
		return netip.PrefixFrom(addr, addr.BitLen())
	}
	prefix, _ := netip.ParsePrefix(text) // invalid after an error
	return prefix
}

// like reports whether text matches a pattern in which * stands for any characters and ? for one.
func like(pattern, text string) bool {
	var afterStar, skipped string // where to go on if the last * must cover one more character
	for starred := false; text != ""; {
		_, size := utf8.DecodeRuneInString(text)
		switch {
		case strings.HasPrefix(pattern, "*"):
			pattern = pattern[1:]
			starred, afterStar, skipped = true, pattern, text
		case strings.HasPrefix(pattern, "?"):
			pattern, text = pattern[1:], text[size:]
		case strings.HasPrefix(pattern, text[:size]):
			pattern, text = pattern[size:], text[size:]
		case starred:
			_, size = utf8.DecodeRuneInString(skipped)
			skipped = skipped[size:]
			pattern, text = afterStar, skipped
		default:
			return false
		}
	}
	return strings.Trim(pattern, "*") == ""
}

// attempt is one action on one resource.
type attempt struct {
	accessKey        string // empty for an unsigned request
	action, resource string
	facts            map[string]string // by the key of a condition
}

// decide returns deny if any statement denies an attempt, else allow if any allows it.
func (p *policy) decide(a *attempt) (result effect) {
	for i := range p.Statement {
		if s := &p.Statement[i]; result != deny && s.covers(a) {
			result = s.Effect
		}
	}
	return result
}

func (t texts) match(matches func(value, fact string) bool, fact string) bool {
	return slices.ContainsFunc(t, func(value string) bool { return matches(value, fact) })
}

func (s *statement) isPublic() bool { return slices.Contains(s.Principal.AWS, "*") }

func (s *statement) covers(a *attempt) bool {
	named := s.isPublic() || slices.Contains(s.Principal.AWS, a.accessKey)
	if !named || !s.Action.match(like, a.action) || !s.Resource.match(like, a.resource) {
		return false
	}
	for name, keys := range s.Condition {
		op := operators[name]
		for key, values := range keys {
			fact, present := a.facts[strings.ToLower(key)]
			if matched := present && values.match(op.matches, fact); matched == op.negated {
				return false
			}
		}
	}
	return true
}

// public reports whether the policy allows anything without a key, under whatever conditions.
func (p *policy) public() bool {
	return slices.ContainsFunc(p.Statement, func(s statement) bool { return s.Effect == allow && s.isPublic() })
}
