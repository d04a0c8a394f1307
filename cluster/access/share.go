package access

import (
	"time"

	"tiercel/cluster/model"
	"tiercel/messages"
)

// The lifetimes of a share link. The longest is that of a presigned URL, and is below keepRevocations.
const (
	usualShareLifetime = 24 * time.Hour
	maxShareLifetime   = 7 * 24 * time.Hour
)

// ShareLink is the sealed content of a URL that lets anybody read one file with the current rights of its creator.
type ShareLink struct {
	Tenant  string `json:"t"`
	Path    string `json:"p"`
	Created int64  `json:"c"` // Unix milliseconds
	Expires int64  `json:"e"` // Unix milliseconds

	// Token is the hash of the creator's token. Unlike an id, it also finds a token of the token file.
	Token []byte `json:"h,omitempty"`

	// After a sign-in.
	Origin      *messages.AccessOrigin `json:"o,omitempty"`
	PrincipalID uint64                 `json:"i,omitempty"`
	SignedIn    int64                  `json:"s,omitempty"` // Unix milliseconds
	CreatedBy   []string               `json:"b,omitempty"` // of the sign-in
}

// NewShareLink returns a link of an authenticated caller, who has presented bearer. The caller sets its tenant and
// path. A wanted lifetime of 0 is the usual one.
func NewShareLink(t *Table, who *model.Principal, bearer string, wanted time.Duration, now time.Time) (
	link ShareLink, err error,
) {
	if err := t.checkMayCreate(who); err != nil {
		return link, err
	}
	lasts, err := lifetime(wanted, usualShareLifetime, min(maxShareLifetime, t.selfService))
	if err != nil {
		return link, err
	}
	ends := who.Expires
	switch who.Source {
	case model.SourceCluster, model.SourceFile:
		var hash Hash
		hash, err = HashOf(bearer)
		link.Token = hash[:]
	case model.SourceNode:
		err = deniedSelfService("the local token is valid only on this machine, so it cannot share a file; use a " +
			"token of 'tiercel access token create'")
	// originOf rejects an STS session. After a sign-in the link may outlast the JWT, but not the issuer.
	case model.SourceIssuer, model.SourceSession:
		link.PrincipalID = who.ID
		link.CreatedBy = who.CreatedBy
		link.SignedIn = who.IssuedUnixMs
		if link.Origin, err = t.originOf(who); err == nil {
			ends, err = t.checkOrigin(link.Origin, who, now)
		}
	}
	link.Created = now.UnixMilli()
	link.Expires = earlierExpiry(ends, now.Add(lasts)).UnixMilli()
	return link, err
}

// TokenLookup returns the principal of a token's hash.
type TokenLookup = func(hash Hash, now time.Time) (*model.Principal, error)

// Principal returns the creator of the link with their current rights. It returns unauthenticated if the link has
// expired, or its creator is no longer admitted. The caller must let that principal do nothing but read l.Path.
func (l *ShareLink) Principal(t *Table, tokens TokenLookup, now time.Time) (*model.Principal, error) {
	// selfService is the longest lifetime that the cluster allows now. Lowering it also shortens existing links, and 0
	// ends them all.
	if now.UnixMilli() >= min(l.Expires, l.Created+t.selfService.Milliseconds()) || t.selfService == 0 {
		return nil, unauthenticated("the link has expired")
	}
	// A link that was created after a sign-in has an origin in place of a token.
	if len(l.Token) != len(Hash{}) {
		return l.signedInCreator(t, now)
	}
	who, err := tokens(Hash(l.Token), now)
	if err == nil && who.Source == model.SourceFile { // a revocation cannot delete such a token
		err = t.checkRevoked(who.Tenant, lineage(who), l.Created)
	}
	return who, err
}

func (l *ShareLink) signedInCreator(t *Table, now time.Time) (*model.Principal, error) {
	row := t.ByID(l.PrincipalID)
	if row.GetPrincipal() == nil {
		// Usable of nil is the error for a revoked credential.
		return nil, Usable(nil, now)
	}
	who := *t.Principal(row.Tenant, row.Name)
	who.Source = model.SourceIssuer
	who.Credential = l.Origin.GetIssuer()
	who.Subject = l.Origin.GetSubject()
	who.CreatedBy = l.CreatedBy
	who.SignIn.Sub = l.Origin.GetSub()
	_, err := t.checkOrigin(l.Origin, &who, now)
	if err != nil {
		return &who, err
	}
	// The time of the sign-in counts: a node that is cut off can create a link long after the revocation.
	return &who, t.checkRevoked(who.Tenant, revocableNames(&who), l.SignedIn)
}
