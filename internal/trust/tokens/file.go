package tokens

import (
	"bytes"
	"encoding/binary"
	"errors"
	"fmt"
	"io"
	"os"
	"slices"
	"strings"
	"time"

	"go.yaml.in/yaml/v3"

	"tiercel/cluster/access"
	"tiercel/cluster/model"
	"tiercel/internal/platform"
)

// maxFileBytes bounds a token file: access.MaxTokens fit.
const maxFileBytes = 8 << 20

// Problems is everything wrong with one token file.
type Problems struct {
	Path string
	List []error
}

// Error lists the problems one a line.
func (p *Problems) Error() string {
	if len(p.List) == 1 {
		return fmt.Sprintf("auth-tokens %s: %v", p.Path, p.List[0])
	}
	var b strings.Builder
	fmt.Fprintf(&b, "auth-tokens %s: %d problems:", p.Path, len(p.List))
	for _, err := range p.List {
		b.WriteString("\n  - " + err.Error())
	}
	return b.String()
}

// credential has the fields that tokens and keys share in the file.
type credential struct {
	Name      string     `yaml:"name"`
	Principal string     `yaml:"principal,omitempty"`
	Role      model.Role `yaml:"role,omitempty"`
	Grants    []grant    `yaml:"grants,omitempty"`
	Tenant    string     `yaml:"tenant,omitempty"`
	Cluster   bool       `yaml:"cluster,omitempty"`
	Expires   string     `yaml:"expires,omitempty"`
}

type grant struct {
	Prefix  string   `yaml:"prefix"`
	Actions []string `yaml:"actions,flow"`
}

func credentialOf(e access.Entry) credential {
	c := credential{Name: e.Name, Principal: e.PrincipalName, Role: e.Role, Tenant: e.Tenant, Cluster: e.Cluster}
	for _, g := range e.Grants {
		c.Grants = append(c.Grants, grant{g.Prefix, g.Actions.Names()})
	}
	if !e.Expires.IsZero() {
		c.Expires = e.Expires.UTC().Format(time.RFC3339)
	}
	return c
}

// entry reverses credentialOf. It returns the errors in the actions and the expiry, and sets the other fields anyway.
func (c credential) entry() (e access.Entry, problems []error) {
	e = access.Entry{Name: c.Name, PrincipalName: c.Principal, Role: c.Role, Tenant: c.Tenant, Cluster: c.Cluster}
	for _, g := range c.Grants {
		actions, err := model.ParseActions(g.Actions...)
		if err != nil {
			problems = append(problems, fmt.Errorf("grants: %s", err.(*model.Error).Message))
		}
		e.Grants = append(e.Grants, model.Grant{Prefix: g.Prefix, Actions: actions})
	}
	if c.Expires != "" {
		var err error
		if e.Expires, err = ParseTime(c.Expires); err != nil {
			problems = append(problems, fmt.Errorf("expires: %w", err))
		}
	}
	return e, problems
}

// line is one token as the file has it.
type line struct {
	credential `yaml:",inline"`
	SHA256     string `yaml:"sha256"`
}

// keyLine is one key of S3 as the file has it.
type keyLine struct {
	credential `yaml:",inline"`
	AccessKey  string `yaml:"access_key"`
	SecretKey  string `yaml:"secret_key"`
}

type document struct {
	Tokens []line    `yaml:"tokens"`
	Keys   []keyLine `yaml:"keys,omitempty"`
}

// Read reads a token file, and adds keys that come from elsewhere. The error is Problems.
func Read(path string, more ...access.Key) (*access.Table, error) {
	text, err := readText(path)
	if err != nil {
		return nil, &Problems{path, []error{err}}
	}
	table, problems := parse(text, more...)
	// Only a file with S3 keys must be private. Of tokens it has just the hashes.
	if len(problems) == 0 && len(table.Keys()) > len(more) {
		problems = append(problems, othersRead(path)...)
	}
	if len(problems) > 0 {
		return nil, &Problems{path, problems}
	}
	return table, nil
}

// othersRead refuses a file with secret keys that others can read.
func othersRead(path string) []error {
	info, err := os.Stat(path)
	if err == nil && OthersAccess(info) != 0 {
		err = fmt.Errorf("it holds secret keys, and others on this machine can read it (%#o); chmod 600 it",
			info.Mode().Perm())
	}
	if err != nil {
		return []error{err}
	}
	return nil
}

func readText(path string) ([]byte, error) {
	info, err := os.Stat(path)
	switch {
	case errors.Is(err, os.ErrNotExist):
		return nil, errors.New("there is no such file; make it and its first token with " +
			"'tiercel security token-file create --file " + path + " --name NAME --role admin --cluster'")
	case err != nil:
		return nil, err
	case !info.Mode().IsRegular():
		return nil, errors.New("it is not a regular file")
	case platform.Permissions(info)&0o002 != 0:
		return nil, fmt.Errorf("anybody on this machine could write it (%#o); chmod o-w it", info.Mode().Perm())
	case info.Size() > maxFileBytes:
		return nil, fmt.Errorf("it has %d bytes; at most %d are read", info.Size(), maxFileBytes)
	}
	return os.ReadFile(path)
}

// parse makes a table of a file's text, or lists all that is wrong with it.
func parse(text []byte, more ...access.Key) (*access.Table, []error) {
	var doc document
	var problems []error
	dec := yaml.NewDecoder(bytes.NewReader(text))
	dec.KnownFields(true)
	var wrong *yaml.TypeError
	switch err := dec.Decode(&doc); {
	case errors.Is(err, io.EOF):
		return nil, []error{errors.New("it is empty; write \"tokens: []\" if nobody shall have access")}
	// After a type error the rest of the document is still decoded, so its problems can be reported, too.
	case errors.As(err, &wrong):
		for _, text := range wrong.Errors {
			problems = append(problems, errors.New(redactTypeError(text)))
		}
	case err != nil:
		return nil, []error{err}
	}
	if err := dec.Decode(new(document)); !errors.Is(err, io.EOF) {
		problems = append(problems, errors.New("it has more than one YAML document"))
	}
	entries := make([]access.Entry, len(doc.Tokens))
	for i, l := range doc.Tokens {
		found := l.into(&entries[i], i+1)
		for _, err := range found {
			problems = append(problems, fmt.Errorf("token %d (%s): %w", i+1, l.Name, err))
		}
	}
	keys := make([]access.Key, len(doc.Keys))
	for i, l := range doc.Keys {
		e, found := l.entry()
		keys[i] = access.Key{Entry: e, Access: l.AccessKey, Secret: l.SecretKey}
		for _, err := range found {
			problems = append(problems, fmt.Errorf("key %d (%s): %w", i+1, l.Name, err))
		}
	}
	table, found := access.NewTable(entries, slices.Concat(keys, more)...)
	problems = append(problems, found...)
	if len(problems) > 0 {
		return nil, problems
	}
	return table, nil
}

// into fills e from the line, and returns the errors in its actions, expiry and hash.
func (l *line) into(e *access.Entry, number int) (problems []error) {
	*e, problems = l.entry()
	if l.SHA256 != "" {
		var err error
		if e.Hash, err = access.ParseHash(l.SHA256); err != nil {
			problems = append(problems, fmt.Errorf("sha256: %s", err.(*model.Error).Message))
			binary.BigEndian.PutUint64(e.Hash[:], uint64(number)) // avoids errors for a missing or duplicate hash
		}
	}
	return problems
}

// ParseTime parses an expiry: RFC 3339, or a day, which means its first moment in UTC.
func ParseTime(text string) (time.Time, error) {
	for _, form := range []string{time.RFC3339, time.DateOnly} {
		// The year 1 would allow the zero time, which means that the credential never expires.
		if t, err := time.Parse(form, text); err == nil && t.Year() > 1 {
			return t, nil
		}
	}
	return time.Time{}, fmt.Errorf("%q is neither a time such as 2027-01-31T12:00:00Z nor a day such as 2027-01-31",
		text)
}

// redactTypeError rewrites a YAML type error without the quoted value, which may be a secret.
func redactTypeError(text string) string {
	line, _, kind := strings.Cut(text, ": cannot unmarshal ")
	if !kind {
		return text
	}
	return line + ": something else belongs here; the file is \"tokens:\" and below it a list, " +
		"as 'tiercel security token-file create' writes it"
}
