package policy

import (
	"bytes"
	"encoding/json"
	"fmt"
	"maps"
	"slices"
	"strings"

	"tiercel/cluster/model"
	"tiercel/messages/decode"
)

// maxBytes is S3's limit on the text of a policy.
const maxBytes = 20 << 10

var (
	errPrincipal = malformed("Invalid principal in policy")
	errResource  = malformed("Policy has invalid resource")
)

func malformed(format string, args ...any) error {
	return model.Errorf(model.CodeInvalidArgument, "read policy", format, args...)
}

// Parse reads a new or a stored policy of a bucket. It returns invalid_argument for any part that it cannot evaluate.
func Parse(text []byte, bucket string) (*Policy, error) {
	switch {
	case len(text) > maxBytes:
		return nil, malformed("Policies cannot exceed %d bytes", maxBytes)
	case !bytes.HasPrefix(text, []byte("{")):
		return nil, malformed("Policies must be valid JSON and the first byte must be '{'")
	case !json.Valid(text):
		return nil, malformed("This policy contains invalid Json")
	}
	var document struct {
		Version   *string
		ID        string
		Statement list[statementJSON]
	}
	// The text is read twice: into the document, and token by token to find names that are given twice.
	names, err := decode.Small.JSONDecoder(text)
	if err == nil {
		err = decodeStrictly(text, &document)
	}
	if err == nil {
		err = checkNames(names)
	}
	switch version := document.Version; {
	case err != nil:
		return nil, malformed("This policy cannot be enforced: %v", err)
	case document.Statement == nil:
		return nil, malformed("Missing required field Statement")
	case len(document.Statement) == 0:
		return nil, malformed("Could not parse the policy: Statement is empty!")
	case version != nil && *version != "2008-10-17" && *version != "2012-10-17":
		return nil, malformed("The policy must contain a valid version string")
	}
	p := &Policy{bucket: bucket, statements: make([]statement, len(document.Statement))}
	for i := range document.Statement {
		if p.statements[i], err = document.Statement[i].parse(bucket); err != nil {
			return nil, err
		}
	}
	return p, nil
}

// ParseSession reads the policy of a session, which names no principals and applies to all buckets.
func ParseSession(text string) (*Policy, error) { return Parse([]byte(text), "") }

type statementJSON struct {
	Sid              string
	Effect           Effect
	Principal        principals
	Action, Resource texts
	Condition        map[string]map[string]texts // by operator and key
}

func (j *statementJSON) parse(bucket string) (statement, error) {
	s := statement{
		effect: j.Effect, actionNames: j.Action, actions: compileActions(j.Action...),
		resources: compileAll(j.Resource),
	}
	for _, text := range j.Principal.AWS {
		_, name := parsePrincipal(text)
		s.principals = append(s.principals, name)
	}
	// elsewhere reports whether a resource cannot match this bucket or its objects.
	elsewhere := func(resource string) bool {
		name, _, _ := strings.Cut(resource, "/")
		p := compile(name)
		return bucket != "" && !p.matches(ARNPrefix+bucket)
	}
	// The policy of a session must name no principal, and applies to whichever one has the session.
	if bucket == "" {
		if s.principals != nil {
			return s, errPrincipal
		}
		s.principals = []string{everybody}
	}
	switch {
	case s.effect != Allow && s.effect != Deny:
		return s, malformed("Invalid effect: %s", s.effect)
	// parsePrincipal has returned "" for an invalid one. That must not pass, because "" stands for an unsigned request.
	case len(s.principals) == 0 || slices.Contains(s.principals, ""):
		return s, errPrincipal
	case len(s.resources) == 0 || slices.ContainsFunc(j.Resource, elsewhere):
		return s, errResource
	case len(s.actions) == 0:
		return s, malformed("Policy has invalid action")
	}
	for _, operator := range slices.Sorted(maps.Keys(j.Condition)) {
		for _, key := range slices.Sorted(maps.Keys(j.Condition[operator])) {
			c, err := parseCondition(operator, key, j.Condition[operator][key])
			if err != nil {
				return s, err
			}
			s.conditions = append(s.conditions, c)
		}
	}
	return s, nil
}

// list is an array that may be written as its only element.
type list[T any] []T

// UnmarshalJSON implements json.Unmarshaler.
func (l *list[T]) UnmarshalJSON(text []byte) error {
	if text[0] != '[' {
		text = slices.Concat([]byte("["), text, []byte("]"))
	}
	return decodeStrictly(text, (*[]T)(l))
}

// texts is a list of strings, which may be written as booleans or numbers.
type texts []string

// UnmarshalJSON implements json.Unmarshaler.
func (t *texts) UnmarshalJSON(text []byte) error {
	var items list[any]
	if err := items.UnmarshalJSON(text); err != nil {
		return err
	}
	for _, item := range items {
		switch item.(type) {
		case string, bool, json.Number:
		default:
			return fmt.Errorf("%v is not a string", item)
		}
		value := fmt.Sprint(item)
		if strings.Contains(value, "${") {
			return fmt.Errorf("variables are not supported: %q", value)
		}
		*t = append(*t, value)
	}
	return nil
}

// principals are names, ARNs of users, or "*" for everybody.
type principals struct{ AWS texts }

// UnmarshalJSON implements json.Unmarshaler.
func (p *principals) UnmarshalJSON(text []byte) error {
	if text[0] == '{' {
		return decodeStrictly(text, (*struct{ AWS texts })(p))
	}
	return p.AWS.UnmarshalJSON(text)
}

func decodeStrictly(text []byte, into any) error {
	d, err := decode.Small.JSONDecoder(text)
	if err != nil {
		return err
	}
	d.DisallowUnknownFields()
	d.UseNumber()
	return d.Decode(into)
}

// checkNames reads one JSON value and rejects an object that has a name twice, of which decoding would drop one.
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
			// encoding/json matches the names of fields in any case.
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
