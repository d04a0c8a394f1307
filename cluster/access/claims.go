package access

import (
	"encoding/json"
	"errors"
	"slices"
	"strconv"
	"strings"
	"time"

	"tiercel/cluster/access/policy"
	"tiercel/cluster/model"
	"tiercel/messages"
)

// MaxJWTBytes limits a token of an issuer. AWS STS has the same limit.
const MaxJWTBytes = 20_000

// maxSubjectBytes is the limit of OpenID Connect Core, section 2.
const maxSubjectBytes = 255

// Causes of unauthenticated that STS reports with separate codes.
var (
	ErrJWTExpired = errors.New("the token has expired")
	ErrUnmapped   = errors.New("no mapping to an existing principal matches the token")
)

// Claims is the payload of a verified JWT. Its numbers are json.Number.
type Claims map[string]any

// Subject returns the verified email address, or else the claim sub. It returns "" if sub is missing, too long or
// looks like the name of a session.
func (c Claims) Subject() string {
	sub, _ := c["sub"].(string)
	if sub == "" || len(sub) > maxSubjectBytes || strings.HasPrefix(sub, chosenSubject) {
		return ""
	}
	if email, _ := c.value("email").(string); email != "" && len(email) <= maxSubjectBytes {
		return email
	}
	return sub
}

// SignIn returns the facts of the claims, without a mapping.
func (c Claims) SignIn() model.SignIn {
	sub, _ := c["sub"].(string)
	email, _ := c.value("email").(string)
	return model.SignIn{Sub: sub, HasEmail: email != "" && email == c.Subject()}
}

// Matching returns the mappings of which all claims match, in order.
func (c Claims) Matching(mappings []*messages.ClaimMapping) (matching []*messages.ClaimMapping) {
	differs := func(m *messages.ClaimMatch) bool { return !claimMatches(c.value(m.Claim), policy.Matcher(m.Pattern)) }
	for _, m := range mappings {
		// A mapping without claims would otherwise match every token.
		if len(m.Claims) > 0 && !slices.ContainsFunc(m.Claims, differs) {
			matching = append(matching, m)
		}
	}
	return matching
}

// value returns a claim, or nil. It omits an unverified email address, which its user may have chosen freely.
func (c Claims) value(path string) any {
	// The claim email_verified is accepted both as a boolean and as a string.
	if verified := c["email_verified"]; path == "email" && verified != true && verified != "true" {
		return nil
	}
	return nestedClaim(c, path)
}

// nestedClaim follows a path of names that are joined by slashes. Names may contain slashes; the longest one applies.
func nestedClaim(object map[string]any, path string) any {
	if value, found := object[path]; found {
		return value
	}
	for i := len(path) - 1; i > 0; i-- {
		if path[i] != '/' {
			continue
		}
		if inner, found := object[path[:i]].(map[string]any); found {
			return nestedClaim(inner, path[i+1:])
		}
	}
	return nil
}

func claimMatches(value any, matches func(string) bool) bool {
	switch v := value.(type) {
	case string:
		return v != "" && matches(v)
	case json.Number:
		return matches(string(v))
	case bool:
		return matches(strconv.FormatBool(v))
	case []any:
		return slices.ContainsFunc(v, func(element any) bool { return claimMatches(element, matches) })
	}
	return false
}

// VerifiedJWT is a token whose signature and audience were checked against one version of an issuer.
type VerifiedJWT struct {
	Issuer   *messages.AccessRow
	Subject  string
	Issued   time.Time // zero if the token does not say
	Expires  time.Time
	Mappings []*messages.ClaimMapping // those that match it
	SignIn   model.SignIn             // without a mapping
}

// Principals returns at least one principal of the token, in the order of its mappings, or unauthenticated.
func (v *VerifiedJWT) Principals(t *Table, now time.Time) (all []model.Principal, err error) {
	if err := Usable(v.Issuer, now); err != nil {
		return nil, err
	}
	if !now.Before(v.Expires) {
		return nil, JWTExpired(v.Expires)
	}
	for _, m := range v.Mappings {
		// A mapping is bound to the id of its principal. It gives nothing to a later principal of the same name.
		if Usable(t.ByID(m.PrincipalId), now) != nil {
			continue
		}
		p := *t.Principal(m.Tenant, m.Principal)
		p.Source = model.SourceIssuer
		p.Credential = v.Issuer.Name
		p.CredentialID = v.Issuer.Id
		p.Subject = v.Subject
		p.Expires = v.Expires
		p.SignIn = v.SignIn
		p.SignIn.MappingID = mappingID(v.Issuer, m)
		p.CreatedBy = Union(v.Issuer.CreatedBy, m.CreatedBy)
		p.IssuedUnixMs = v.Issued.UnixMilli()
		if err = t.checkRevoked(p.Tenant, revocableNames(&p), p.IssuedUnixMs); err == nil {
			all = append(all, p)
		}
	}
	// A revocation may apply to one tenant only, so it is an error only if no other mapping is left.
	if len(all) == 0 && err != nil {
		return nil, err
	}
	if len(all) == 0 {
		return nil, unauthenticated("%w of %q; ask an admin to check the issuer %q", ErrUnmapped, v.Subject,
			v.Issuer.Name)
	}
	return all, nil
}

// JWTExpired returns unauthenticated, with the cause ErrJWTExpired.
func JWTExpired(at time.Time) error {
	return unauthenticated("%w at %s; get a new one from its issuer", ErrJWTExpired, at.UTC().Format(time.RFC3339))
}
