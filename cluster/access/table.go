package access

import (
	"cmp"
	"crypto/sha256"
	"encoding/binary"
	"fmt"
	"time"

	"tiercel/cluster/model"
)

// MaxTokens bounds a table.
const MaxTokens = 10_000

const maxNameBytes = 128

// reservedNode is what the audit log calls the node itself.
const reservedNode = "node"

// Entry is one token as it is kept.
type Entry struct {
	Name    string
	Hash    Hash
	Role    model.Role // may be empty if there are grants
	Grants  []model.Grant
	Tenant  string    // empty if Cluster is set
	Cluster bool      // bound to the cluster instead
	Expires time.Time // zero: never

	PrincipalName string // empty: Name
}

// Check lists what is wrong with an entry by itself.
func (e *Entry) Check() (problems []error) {
	add := func(format string, args ...any) { problems = append(problems, fmt.Errorf(format, args...)) }
	if err := CheckName(e.Name); err != nil {
		problems = append(problems, err)
	}
	if err := CheckName(e.PrincipalName); err != nil && e.PrincipalName != "" {
		add("principal: %w", err)
	}
	// The role may be omitted only if there are grants.
	if !e.Role.Valid() && (e.Role != "" || len(e.Grants) == 0) {
		add("role: %q is not one of read-only, read-write, admin, metrics and link", e.Role)
	}
	if err := CheckGrants(e.Grants); err != nil {
		add("grants: %w", err)
	}
	switch {
	case e.Tenant != "" && e.Cluster:
		add("give either a tenant or \"cluster: true\", not both")
	case e.Tenant == "" && !e.Cluster:
		add("give the tenant it is bound to, or \"cluster: true\"")
	case e.Tenant != "":
		if err := model.CheckTenant(e.Tenant); err != nil {
			add("tenant: %q: %w", e.Tenant, err)
		}
	}
	if e.Hash == (Hash{}) {
		add("sha256: the hash of the token is missing")
	}
	return problems
}

// CheckName returns an error if a token's name is reserved or not safe to log.
func CheckName(name string) error {
	if name == "" || len(name) > maxNameBytes {
		return fmt.Errorf("name: must have 1 to %d characters", maxNameBytes)
	}
	if name == reservedNode || name == model.Anonymous.Name {
		return fmt.Errorf("name: %q is what the audit log calls %s; choose another", name,
			map[string]string{reservedNode: "a node itself", model.Anonymous.Name: "a caller without a token"}[name])
	}
	for _, r := range name {
		if r <= ' ' || r > '~' || r == '"' || r == '\\' {
			return fmt.Errorf("name: %q has a character other than printable ASCII without spaces and quotes", name)
		}
	}
	return nil
}

// Warning returns what the creator of a token may not expect of its rights, or "".
func (e *Entry) Warning() string {
	switch {
	case e.Cluster:
	case e.Role == model.RoleAdmin:
		return "an admin bound to a tenant can manage its credentials, read its audit log and delete versions under " +
			"a governance retention; only an admin bound to the cluster can manage the cluster"
	case e.Role == model.RoleMetrics:
		return "the role metrics allows nothing unless it is bound to the cluster"
	}
	return ""
}

// Expired reports whether the token has ended at a moment.
func (e *Entry) Expired(now time.Time) bool { return !e.Expires.IsZero() && !now.Before(e.Expires) }

// Principal returns the identity that the token grants.
func (e *Entry) Principal() model.Principal {
	return model.Principal{
		Name: cmp.Or(e.PrincipalName, e.Name), Role: e.Role, Grants: e.Grants, Tenant: e.Tenant, Expires: e.Expires,
		Source: model.SourceFile, Credential: e.Name,
	}
}

// NewTable makes the table of a file, or lists everything that is wrong with the entries.
func NewTable(entries []Entry, keys ...Key) (*Table, []error) {
	t := &Table{entries: append([]Entry(nil), entries...)}
	var problems []error
	if count := len(entries) + len(keys); count > MaxTokens {
		problems = append(problems,
			fmt.Errorf("there are %d tokens and keys; at most %d are allowed", count, MaxTokens))
	}
	names := make(map[string]bool, len(entries))
	for i := range t.entries {
		e := &t.entries[i]
		where := fmt.Sprintf("token %d (%s)", i+1, e.Name)
		for _, p := range e.Check() {
			problems = append(problems, fmt.Errorf("%s: %w", where, p))
		}
		// Check has reported a missing name or hash. Two missing ones are not also reported as duplicates.
		if names[e.Name] && e.Name != "" {
			problems = append(problems, fmt.Errorf("%s: the name is given twice", where))
		}
		if t.HasToken(e.Hash) && e.Hash != (Hash{}) {
			problems = append(problems, fmt.Errorf("%s: another token has the same hash", where))
		}
		names[e.Name] = true
		t.tokens.Set(string(e.Hash[:]), fileItem(e.Principal()))
		// A sum does not depend on the order of the entries.
		t.digest += e.digest(e.Hash.String())
	}
	t.listed = make([]Key, len(keys))
	for i, k := range keys {
		k = k.hashed()
		where := fmt.Sprintf("key %d (%s)", i+1, k.Name)
		for _, p := range k.Check() {
			problems = append(problems, fmt.Errorf("%s: %w", where, p))
		}
		if names[k.Name] && k.Name != "" {
			problems = append(problems, fmt.Errorf("%s: the name is given twice", where))
		}
		if t.HasKey(k.Access) {
			problems = append(problems, fmt.Errorf("%s: another key has the same access_key", where))
		}
		names[k.Name] = true
		t.listed[i] = k
		it := fileItem(k.Principal())
		it.secret.Store(&k.Secret)
		t.keys.Set(k.Access, it)
		// The digest is shown to other nodes, so it must not depend on a secret that could be guessed.
		t.digest += k.digest(k.unguessable())
	}
	if len(problems) > 0 {
		return nil, problems
	}
	return t, nil
}

// all returns the tokens and the keys.
func (t *Table) all() []Entry {
	out := t.Entries()
	for _, k := range t.listed {
		out = append(out, k.Entry)
	}
	return out
}

// digest returns what an entry with a credential adds to the digest of its table. Nodes with different programs compare
// that, so it names each value, and does not follow the fields of a struct.
func (e *Entry) digest(credential string) uint64 {
	p := e.Principal()
	text := fmt.Appendf(nil, "%+q %+q %+q %+q %+q %s", credential, p.Credential, p.Name, p.Role, p.Tenant,
		p.Expires.UTC().Format(time.RFC3339Nano))
	for _, g := range p.Grants {
		text = fmt.Appendf(text, " %+q %d", g.Prefix, g.Actions)
	}
	sum := sha256.Sum256(text)
	return binary.BigEndian.Uint64(sum[:])
}

// Entries lists the tokens in the order in which they were given.
func (t *Table) Entries() []Entry { return append([]Entry(nil), t.entries...) }
