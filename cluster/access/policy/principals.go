package policy

import (
	"encoding/json"
	"maps"
	"slices"
	"strings"
)

const iamPrefix, userInfix = "arn:aws:iam::", ":user/"

// UserARN returns the ARN of a principal.
func UserARN(tenant, name string) string { return iamPrefix + tenant + userInfix + name }

// parsePrincipal reads "*", a name, or the ARN of a user. Only an ARN has a tenant. The name is "" if text is invalid.
func parsePrincipal(text string) (tenant, name string) {
	rest, isARN := strings.CutPrefix(text, iamPrefix)
	if !isARN {
		return "", text
	}
	if tenant, name, _ = strings.Cut(rest, userInfix); tenant == "" || strings.ContainsAny(name, "*?") {
		return "", ""
	}
	return tenant, name
}

// Resolver returns the name of the principal that an access key or a name stands for, or "" if there is none.
type Resolver func(keyOrName string) (name string, err error)

// Bind returns the text to store for a new policy that Parse has accepted. Each access key is replaced with the ARN of
// its principal, so that the statement outlasts the key. A text without access keys is returned unchanged.
//
// A bare name must exist, because it could be a mistyped key. An ARN only has to be of the tenant.
func Bind(text []byte, tenant string, resolve Resolver) ([]byte, error) {
	var document any
	if err := decodeStrictly(text, &document); err != nil {
		return nil, err
	}
	b := binder{tenant: tenant, resolve: resolve}
	b.walk(document, false)
	if b.err != nil || !b.changed {
		return text, b.err
	}
	return json.Marshal(document)
}

type binder struct {
	tenant  string
	resolve Resolver
	changed bool
	err     error
}

// walk binds the principals in a JSON value.
func (b *binder) walk(value any, inPrincipal bool) any {
	switch v := value.(type) {
	case map[string]any:
		for _, field := range slices.Sorted(maps.Keys(v)) {
			v[field] = b.walk(v[field], inPrincipal || strings.EqualFold(field, "Principal"))
		}
	case []any:
		for i := range v {
			v[i] = b.walk(v[i], inPrincipal)
		}
	default:
		// A number or a boolean becomes "", which bind rejects.
		if text, _ := v.(string); inPrincipal && b.err == nil {
			value, b.err = b.bind(text)
		}
	}
	return value
}

// bind returns what to store for one principal: an ARN in place of an access key, and otherwise the text itself. It
// rejects the ARN of another tenant, and a bare name that does not exist.
func (b *binder) bind(text string) (string, error) {
	switch tenant, name := parsePrincipal(text); {
	// Only an ARN has a tenant. Text that passes both cases is a bare name or an access key.
	case text == everybody || tenant == b.tenant:
		return text, nil
	case tenant != "" || name == "":
		return "", errPrincipal
	}
	switch name, err := b.resolve(text); {
	// The name of a principal resolves to itself, and an access key to the name of its owner.
	case err != nil || name == text:
		return text, err
	case name == "":
		return "", errPrincipal
	default:
		b.changed = true
		return UserARN(b.tenant, name), nil
	}
}

// HasDeny reports whether any statement is a Deny.
func (p *Policy) HasDeny() bool {
	return slices.ContainsFunc(p.statements, func(s statement) bool { return s.effect == Deny })
}

// Restricts reports whether a Deny is about a principal or everybody, under any conditions.
func (p *Policy) Restricts(name string) bool {
	return p.Naming(name).HasDeny() || p.Naming(everybody).HasDeny()
}

// Naming returns a policy with only the statements that name a principal.
func (p *Policy) Naming(name string) *Policy {
	other := func(s statement) bool { return !slices.Contains(s.principals, name) }
	return &Policy{bucket: p.bucket, statements: slices.DeleteFunc(slices.Clone(p.statements), other)}
}
