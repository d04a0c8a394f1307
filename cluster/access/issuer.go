package access

import (
	"bytes"
	"cmp"
	"encoding/json"
	"slices"

	"google.golang.org/protobuf/proto"

	"tiercel/cluster/model"
	"tiercel/messages"
	"tiercel/messages/decode"
)

const (
	maxIssuers       = 32
	maxMappings      = 200 // their principals fit into one change
	maxMappingClaims = 8
	maxIssuerTexts   = 16 // audiences, and scopes
	maxIssuerText    = 512
)

// checkIssuer returns invalid_argument unless the audiences, scopes and mappings are valid.
func checkIssuer(issuer *messages.IssuerRow) error {
	invalid := func(format string, args ...any) error {
		return model.Errorf(model.CodeInvalidArgument, "check issuer", format, args...)
	}
	texts := slices.Concat([]string{issuer.Url}, issuer.Audiences, issuer.Scopes)
	for _, m := range issuer.Mappings {
		if len(m.Claims) == 0 || len(m.Claims) > maxMappingClaims {
			return invalid("a mapping needs 1 to %d claims", maxMappingClaims)
		}
		for _, c := range m.Claims {
			texts = append(texts, c.Claim, c.Pattern)
		}
	}
	switch {
	case len(issuer.Audiences) == 0:
		return invalid("give an audience; without one, tokens for any other service would work here")
	case len(issuer.Audiences) > maxIssuerTexts || len(issuer.Scopes) > maxIssuerTexts:
		return invalid("an issuer has at most %d audiences, and as many scopes", maxIssuerTexts)
	case issuer.ClientId != "" && !slices.Contains(issuer.Audiences, issuer.ClientId):
		return invalid("add the client id to the audiences, because it is the audience of the client's ID tokens")
	case len(issuer.Mappings) == 0 || len(issuer.Mappings) > maxMappings:
		return invalid("an issuer needs 1 to %d mappings", maxMappings)
	case slices.ContainsFunc(texts, func(text string) bool { return text == "" || len(text) > maxIssuerText }):
		return invalid("the URL, and each audience, scope, claim and pattern must have 1 to %d bytes", maxIssuerText)
	}
	return nil
}

// SetIssuer plans to create or replace an issuer, which is the last row that the change puts. The caller needs all
// rights in the cluster, so no mapping gives more than they have. A change that withdraws any trust gives the row a new
// id, which ends the sessions of the old one.
func (d *Delegator) SetIssuer(name string, issuer *messages.IssuerRow) (*messages.ChangeAccess, error) {
	change := d.Change()
	issuer = proto.CloneOf(issuer)
	row := &messages.AccessRow{Name: name, Kind: &messages.AccessRow_Issuer{Issuer: issuer}}
	// An issuer has neither a principal nor a tenant, so this demands all rights of an admin of the cluster.
	if err := d.control(change, row); err != nil {
		return nil, err
	}
	if err := checkIssuer(issuer); err != nil {
		return nil, err
	}
	if err := d.checkDepth(); err != nil {
		return nil, err
	}
	if err := d.bindMappings(change, issuer.Mappings); err != nil {
		return nil, err
	}
	change.Put = append(change.Put, row)
	// If the caller's access expires, so does the issuer. Otherwise the caller could sign in through it afterwards.
	if d.outlivedBy(0) {
		row.ExpiresUnixMs = d.who.Expires.UnixMilli()
	}
	old := d.table.Row(messages.AccessKind_ACCESS_ISSUER, "", name)
	d.attribute(row, old)
	continueTrust(issuer, old)
	if old == nil {
		if len(d.table.Rows(messages.AccessKind_ACCESS_ISSUER)) >= maxIssuers {
			return nil, model.Errorf(model.CodeConflict, opDelegate,
				"a cluster has at most %d issuers; delete one first", maxIssuers)
		}
		return change, nil
	}
	// The stored issuer lasts longer than the caller's access. It keeps its expiry, so the caller must add no trust
	// that they could use after their own access has ended.
	if d.outlivedBy(old.ExpiresUnixMs) {
		if !d.trustsAllOf(old.GetIssuer(), issuer) {
			return nil, model.Errorf(model.CodePermissionDenied, opDelegate,
				"the issuer %q outlives your credential, so you can only remove mappings, audiences and keys", name)
		}
		row.ExpiresUnixMs = old.ExpiresUnixMs
	}
	// Sessions refer to the issuer's id. It stays only if no trust is withdrawn, and the row is not suspended: a
	// suspended issuer may have been revoked in changes that were lost.
	// A mapping to a deleted principal counts as withdrawn, because a restore can bring that principal back.
	orphaned := slices.ContainsFunc(old.GetIssuer().GetMappings(), func(m *messages.ClaimMapping) bool {
		return d.table.ByID(m.PrincipalId) == nil
	})
	if !old.Suspended && !orphaned && d.trustsAllOf(issuer, old.GetIssuer()) {
		row.Id = old.Id
		row.Version = old.Version
	} else {
		// The new row has no id yet, and so gets a new one. That ends the sessions of the old row.
		change.Require = append(change.Require, old)
		change.Delete = append(change.Delete, old)
	}
	return change, nil
}

// attribute sets the creators of an issuer that replaces old, which may be nil. Whatever stays keeps its creators, so
// that a later change hides nobody. The caller is added to new mappings, and to an issuer that accepts more tokens.
func (d *Delegator) attribute(row, old *messages.AccessRow) {
	row.CreatedBy = old.GetCreatedBy()
	if old == nil || !verifiesAllOf(old.GetIssuer(), row.GetIssuer()) {
		row.CreatedBy = Union(row.CreatedBy, d.creators())
	}
	for _, m := range row.GetIssuer().Mappings {
		m.CreatedBy = d.creators()
		for _, before := range old.GetIssuer().GetMappings() {
			if sameMapping(m, before) {
				m.CreatedBy = before.CreatedBy
			}
		}
	}
}

// continueTrust lets the mappings that stay keep their mappingID, although the removal of another one gives the issuer
// a new id. That does not hold once a key or an audience is withdrawn: it may have been used to forge a sign-in.
func continueTrust(issuer *messages.IssuerRow, old *messages.AccessRow) {
	continues := old != nil && !old.Suspended && verifiesAllOf(issuer, old.GetIssuer())
	for _, m := range issuer.Mappings {
		m.TrustedSince = 0
		for _, before := range old.GetIssuer().GetMappings() {
			if continues && sameMapping(m, before) {
				m.TrustedSince = cmp.Or(before.TrustedSince, old.Id)
			}
		}
	}
}

func sameMapping(a, b *messages.ClaimMapping) bool {
	return a.PrincipalId == b.PrincipalId &&
		slices.EqualFunc(a.Claims, b.Claims, func(x, y *messages.ClaimMatch) bool { return proto.Equal(x, y) })
}

// bindMappings sets the ids of the principals. Implicit ones become explicit, so that they outlive their last token.
// The change need not require the others: a mapping to a deleted id matches nothing.
func (d *Delegator) bindMappings(change *messages.ChangeAccess, mappings []*messages.ClaimMapping) error {
	bound := map[uint64]bool{}
	for _, m := range mappings {
		row := d.table.Row(messages.AccessKind_ACCESS_PRINCIPAL, m.Tenant, m.Principal)
		if row == nil {
			return model.Errorf(model.CodeNotFound, opDelegate,
				"%s has no principal %q; create it with 'tiercel access principal set'", Binding(m.Tenant), m.Principal)
		}
		// Several mappings may name one principal, whose row is put only once.
		if row.GetPrincipal().Implicit && !bound[row.Id] {
			row = proto.CloneOf(row)
			row.GetPrincipal().Implicit = false
			change.Put = append(change.Put, row)
		}
		m.PrincipalId = row.Id
		bound[row.Id] = true
	}
	return nil
}

// Unbind returns a copy of an issuer's row whose mappings to a principal match nothing, and reports whether it has any.
// They stay in the row, so that an admin sees them as deleted, and binds them again by setting the issuer.
func Unbind(issuer *messages.AccessRow, principalID uint64) (unbound *messages.AccessRow, found bool) {
	unbound = proto.CloneOf(issuer)
	for _, m := range unbound.GetIssuer().GetMappings() {
		if m.PrincipalId == principalID {
			m.PrincipalId = 0 // no row has this id
			found = true
		}
	}
	return unbound, found
}

// trustsAllOf reports whether a certainly gives each token all principals that b gives it.
func (d *Delegator) trustsAllOf(a, b *messages.IssuerRow) bool {
	return verifiesAllOf(a, b) && containsAll(a.Mappings, b.Mappings, func(ofA, ofB *messages.ClaimMapping) bool {
		// A mapping to a deleted principal gives nothing, so dropping it withdraws no trust.
		return d.table.ByID(ofB.PrincipalId) == nil || sameMapping(ofA, ofB)
	})
}

// verifiesAllOf reports whether a certainly accepts each signature and audience that b accepts.
func verifiesAllOf(a, b *messages.IssuerRow) bool {
	return a.Url == b.Url && a.CaPem == b.CaPem && hasAllKeys(a.Jwks, b.Jwks) &&
		containsAll(a.Audiences, b.Audiences, func(x, y string) bool { return x == y })
}

// hasAllKeys reports whether the JWKS a has each key of b, in the same spelling.
func hasAllKeys(a, b string) bool {
	var ofA, ofB struct{ Keys []json.RawMessage }
	return a == b || (decode.Small.JSON([]byte(a), &ofA) == nil && decode.Small.JSON([]byte(b), &ofB) == nil &&
		containsAll(ofA.Keys, ofB.Keys, func(x, y json.RawMessage) bool { return bytes.Equal(x, y) }))
}

func containsAll[T any](a, b []T, equal func(ofA, ofB T) bool) bool {
	for _, wanted := range b {
		if !slices.ContainsFunc(a, func(element T) bool { return equal(element, wanted) }) {
			return false
		}
	}
	return true
}
