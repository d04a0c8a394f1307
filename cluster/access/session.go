package access

import (
	"bytes"
	"cmp"
	"crypto/sha256"
	"slices"
	"strings"
	"time"

	"tiercel/cluster/access/policy"
	"tiercel/cluster/model"
	"tiercel/messages"
)

// Limits of a session, as at AWS.
const (
	MinSession            = 15 * time.Minute
	DefaultSession        = time.Hour
	MaxSession            = 12 * time.Hour
	MaxSessionPolicyBytes = 2048
)

// chosenSubject begins a subject that the caller has chosen, so that it cannot pass for a verified identity.
const chosenSubject = "session:"

// maxSessionCreators limits a chain of sessions, because each audit record lists it.
const maxSessionCreators = 64

// STSSession is the content of a session token. It holds no rights, only the origin from which they are looked up.
type STSSession struct {
	Access  string `json:"a"`
	Secret  string `json:"s"`
	Expires int64  `json:"e"` // Unix seconds
	Subject string `json:"u,omitempty"`
	Policy  string `json:"-"`

	PrincipalID  uint64 `json:"p,omitempty"`
	CredentialID uint64 `json:"c,omitempty"` // of the key or the issuer
	ParentKey    string `json:"k,omitempty"` // empty for an issuer
	ParentDigest []byte `json:"d,omitempty"` // identifies a key of the token file, which has no id

	// CreatedBy is the lineage of the key or the sign-in, followed by the access keys of the sessions in between.
	CreatedBy []string `json:"b,omitempty"`
	// StableName is ISSUER:SUB after a sign-in, whose lineage may have only its email address.
	StableName string `json:"n,omitempty"`
	// Started is the time of the first of those sessions, or of the sign-in, in Unix milliseconds. A revocation before
	// it does not apply.
	Started int64 `json:"t"`
}

// CreatorsOfOrigin returns the creators of the key or the sign-in that has started a session, given Session.CreatedBy.
func CreatorsOfOrigin(createdBy []string) []string {
	for i, name := range slices.Backward(createdBy) {
		if strings.ContainsAny(name, "/:") { // a Person, unlike an access key
			return createdBy[:i]
		}
	}
	return nil
}

// KeyLookup returns the secret key and the principal of an access key.
type KeyLookup = func(access string, now time.Time) (secret string, who *model.Principal, err error)

// SessionOfKey returns the longest session that a key can start.
func SessionOfKey(access, secret string, who *model.Principal, now time.Time) STSSession {
	return STSSession{
		PrincipalID: who.ID, CredentialID: who.CredentialID, ParentKey: access, ParentDigest: parentDigest(secret, who),
		Expires: now.Add(MaxSession).Unix(), CreatedBy: lineage(who), Started: now.UnixMilli(), Subject: who.Subject,
	}
}

// SessionOfIssuer returns the longest session that a web identity can start. It may outlast a short identity token,
// because SDKs refresh a session at each request during its last 15 minutes.
func SessionOfIssuer(who *model.Principal, now time.Time) STSSession {
	return STSSession{
		PrincipalID: who.ID, CredentialID: who.CredentialID, Subject: who.Subject,
		Expires:   max(who.Expires.Unix(), now.Add(DefaultSession).Unix()),
		CreatedBy: lineage(who), StableName: stableName(who),
		// A node that is cut off can start a session long after a revocation, and an issuer's clock may be ahead.
		Started: min(who.IssuedUnixMs, now.UnixMilli()),
	}
}

// parentDigest identifies the key that has started a session. A key of the token file has no id, so only this shows
// that its secret or its principal was replaced.
func parentDigest(secret string, who *model.Principal) []byte {
	sum := sha256.Sum256([]byte(who.Tenant + "\x00" + who.Name + "\x00" + secret))
	return sum[:16]
}

// Narrow returns a session without keys that has the origin and subject of s, and ends no later. name and policy may be
// empty. It returns permission_denied if s has a policy.
func (s STSSession) Narrow(name, policy string, until time.Time) (STSSession, error) {
	// A session has room for one policy. The new session would replace it, and so escape its limits.
	if s.Policy != "" {
		return STSSession{}, model.Errorf(model.CodePermissionDenied, opAuthorize,
			"a session with a policy cannot start another one; use the credentials that started it")
	}
	if len(s.CreatedBy) >= maxSessionCreators {
		return STSSession{}, model.Errorf(model.CodePermissionDenied, opAuthorize,
			"these credentials were delegated too often to start a session; use those that created them")
	}
	// A caller can name only a session that has no subject yet, and so cannot hide an identity from the audit log.
	if s.Subject == "" && name != "" {
		s.Subject = chosenSubject + name
	}
	// s is itself a session, not a key or a sign-in. Listing its access key lets a revocation of it end the new one.
	if s.Access != "" {
		s.CreatedBy = append(slices.Clip(s.CreatedBy), s.Access)
	}
	s.Access = ""
	s.Secret = ""
	s.Policy = policy
	s.Expires = min(s.Expires, until.Unix())
	return s, nil
}

// Principal returns the sender of the session's requests, with its current rights. It returns unauthenticated once the
// key, the issuer or the principal is unusable, or the session is revoked. The caller checks s.Expires.
func (s STSSession) Principal(t *Table, keys KeyLookup, now time.Time) (*model.Principal, error) {
	who, err := s.origin(t, keys, now)
	if err != nil {
		return nil, err
	}
	names := append(slices.Clip(s.CreatedBy), s.Access, s.StableName)
	if err := t.checkRevoked(who.Tenant, names, s.Started); err != nil {
		return nil, err
	}
	who.Source = model.SourceSession
	who.Subject = s.Subject
	who.SessionPolicy = s.Policy
	who.CreatedBy = s.CreatedBy
	who.Expires = earlierExpiry(who.Expires, time.Unix(s.Expires, 0))
	return who, nil
}

// origin returns a copy of the principal of the key or the issuer.
func (s STSSession) origin(t *Table, keys KeyLookup, now time.Time) (*model.Principal, error) {
	// The ids are 0 for a key of the token file, so only the digest shows that such a key was replaced.
	if s.ParentKey != "" {
		secret, who, err := keys(s.ParentKey, now)
		if err != nil {
			return nil, err
		}
		if who.ID != s.PrincipalID || who.CredentialID != s.CredentialID ||
			!bytes.Equal(parentDigest(secret, who), s.ParentDigest) {
			return nil, unauthenticated("the key of the session was replaced")
		}
		return new(*who), nil
	}
	issuer := t.ByID(s.CredentialID)
	owner := t.ByID(s.PrincipalID)
	if issuer.GetIssuer() == nil || owner.GetPrincipal() == nil {
		return nil, unauthenticated("the issuer or the principal of the session was deleted or replaced")
	}
	// A restore gives a deleted principal its id again, but unbinds the mappings to it.
	if !slices.ContainsFunc(issuer.GetIssuer().Mappings, func(m *messages.ClaimMapping) bool {
		return m.PrincipalId == s.PrincipalID
	}) {
		return nil, unauthenticated("the issuer of the session no longer maps to its principal")
	}
	if err := Usable(issuer, now); err != nil {
		return nil, err
	}
	if err := Usable(owner, now); err != nil {
		return nil, err
	}
	who := *t.Principal(owner.Tenant, owner.Name)
	who.Credential = issuer.Name
	who.CredentialID = issuer.Id
	who.Expires = earlierExpiry(who.Expires, expiryOf(issuer))
	return &who, nil
}

// earlierExpiry treats the zero time as never.
func earlierExpiry(a, b time.Time) time.Time {
	if a.IsZero() || (!b.IsZero() && b.Before(a)) {
		return b
	}
	return a
}

// ARN returns the name of a principal in bucket policies and in RoleArn.
func ARN(who *model.Principal) string {
	return policy.UserARN(cmp.Or(who.Tenant, model.DefaultTenant), who.Name)
}

// ChooseRole returns the principal that a RoleArn names, or permission_denied. An empty one names the first. An ARN
// outside of AWS's partitions is a placeholder, as clients of MinIO send it, and is accepted if there is no choice.
func ChooseRole(arn string, among []model.Principal) (*model.Principal, error) {
	placeholder := strings.HasPrefix(arn, "arn:") && !strings.HasPrefix(arn, "arn:aws") && len(among) == 1
	var valid []string
	for i := range among {
		own := ARN(&among[i])
		if arn == "" || placeholder || arn == own || arn == strings.Replace(own, ":user/", ":role/", 1) {
			return &among[i], nil
		}
		valid = append(valid, own)
	}
	return nil, model.Errorf(model.CodePermissionDenied, opAuthorize,
		"these credentials cannot assume that role; set RoleArn to %s", strings.Join(valid, " or "))
}
