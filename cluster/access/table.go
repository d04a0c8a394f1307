package access

import (
	"crypto/subtle"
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
	Role    model.Role
	Tenant  string    // empty if Cluster is set
	Cluster bool      // bound to the cluster instead
	Expires time.Time // zero: never
}

// Check lists what is wrong with an entry by itself.
func (e *Entry) Check() (problems []error) {
	add := func(format string, args ...any) { problems = append(problems, fmt.Errorf(format, args...)) }
	if err := CheckName(e.Name); err != nil {
		problems = append(problems, err)
	}
	if !e.Role.Valid() {
		add("role: %q is not one of read-only, read-write, admin and link", e.Role)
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

// Warning returns a warning for the creator of a token, or "". The admin role adds nothing to a tenant's token, because
// all admin routes concern the whole cluster (httpapi/routes.go).
func (e *Entry) Warning() string {
	if e.Role == model.RoleAdmin && !e.Cluster {
		return "an admin bound to a tenant has only read-write rights; only an admin bound to the cluster can manage it"
	}
	return ""
}

// Expired reports whether the token has ended at a moment.
func (e *Entry) Expired(now time.Time) bool { return !e.Expires.IsZero() && !now.Before(e.Expires) }

// Principal returns the identity that the token grants.
func (e *Entry) Principal() model.Principal {
	return model.Principal{Name: e.Name, Role: e.Role, Tenant: e.Tenant, Expires: e.Expires}
}

// Table is a set of tokens; it never changes.
type Table struct {
	entries []Entry
	// byStart finds entries by the first bytes of their hash. The lookup time leaks nothing about a secret, because an
	// attacker cannot choose the hash of a guess.
	byStart map[uint64][]*Entry
	listed  []Key
	keys    map[string]*Key // by access key
}

// NewTable makes a table, or lists everything that is wrong with the entries.
func NewTable(entries []Entry, keys ...Key) (*Table, []error) {
	t := &Table{entries: append([]Entry(nil), entries...), byStart: make(map[uint64][]*Entry, len(entries))}
	var problems []error
	if count := len(entries) + len(keys); count > MaxTokens {
		problems = append(problems,
			fmt.Errorf("there are %d tokens and keys; at most %d are allowed", count, MaxTokens))
	}
	names := make(map[string]bool, len(entries))
	hashes := make(map[Hash]bool, len(entries))
	for i := range t.entries {
		e := &t.entries[i]
		where := fmt.Sprintf("token %d (%s)", i+1, e.Name)
		for _, p := range e.Check() {
			problems = append(problems, fmt.Errorf("%s: %w", where, p))
		}
		if names[e.Name] && e.Name != "" {
			problems = append(problems, fmt.Errorf("%s: the name is given twice", where))
		}
		if hashes[e.Hash] && e.Hash != (Hash{}) {
			problems = append(problems, fmt.Errorf("%s: another token has the same hash", where))
		}
		names[e.Name], hashes[e.Hash] = true, true
		start := startOf(e.Hash)
		t.byStart[start] = append(t.byStart[start], e)
	}
	t.listed, t.keys = make([]Key, len(keys)), make(map[string]*Key, len(keys))
	for i, k := range keys {
		k = k.hashed()
		where := fmt.Sprintf("key %d (%s)", i+1, k.Name)
		for _, p := range k.Check() {
			problems = append(problems, fmt.Errorf("%s: %w", where, p))
		}
		if names[k.Name] && k.Name != "" {
			problems = append(problems, fmt.Errorf("%s: the name is given twice", where))
		}
		if t.keys[k.Access] != nil {
			problems = append(problems, fmt.Errorf("%s: another key has the same access_key", where))
		}
		names[k.Name], t.listed[i] = true, k
		t.keys[k.Access] = &t.listed[i]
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

func startOf(h Hash) uint64 { return binary.BigEndian.Uint64(h[:8]) }

// Entries lists the tokens in the order in which they were given.
func (t *Table) Entries() []Entry { return append([]Entry(nil), t.entries...) }

// Identify returns the principal of a secret, or unauthenticated if the token is malformed, unknown or expired.
func (t *Table) Identify(secret string, now time.Time) (*model.Principal, error) {
	const op = "authenticate"
	hash, err := HashOf(secret)
	if err != nil {
		return nil, model.Errorf(model.CodeUnauthenticated, op, "%s", err.(*model.Error).Message)
	}
	for _, e := range t.byStart[startOf(hash)] {
		if subtle.ConstantTimeCompare(e.Hash[:], hash[:]) != 1 {
			continue
		}
		if e.Expired(now) {
			return nil, model.Errorf(model.CodeUnauthenticated, op, "the token %q has expired at %s; ask for a new one",
				e.Name, e.Expires.UTC().Format(time.RFC3339))
		}
		p := e.Principal()
		return &p, nil
	}
	return nil, model.Errorf(model.CodeUnauthenticated, op,
		"the token is not known to this node; it was revoked, is of another cluster, or has not reached this node's "+
			"token file yet")
}
