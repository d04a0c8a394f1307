package access

import (
	"cmp"
	"crypto/sha256"
	"encoding/binary"
	"slices"
	"time"

	"tiercel/cluster/model"
	"tiercel/messages"
)

// A personal credential and a share link hold no rights. They name their origin: the token or the sign-in of their
// creator. Each use checks that origin against the current table, so no way of revoking it can leave them behind.

const opSelfService = "self-service"

func deniedSelfService(format string, args ...any) error {
	return model.Errorf(model.CodePermissionDenied, opSelfService, format, args...)
}

// mappingID identifies a mapping for as long as its issuer has accepted the same tokens for it without interruption.
func mappingID(issuer *messages.AccessRow, m *messages.ClaimMapping) uint64 {
	// The issuer gets a new id when any mapping is removed. TrustedSince then keeps the earlier id for the others.
	text := binary.BigEndian.AppendUint64(make([]byte, 0, 256), cmp.Or(m.TrustedSince, issuer.Id))
	text = binary.BigEndian.AppendUint64(text, m.PrincipalId)
	for _, c := range m.Claims {
		text = append(binary.AppendUvarint(text, uint64(len(c.Claim))), c.Claim...)
		text = append(binary.AppendUvarint(text, uint64(len(c.Pattern))), c.Pattern...)
	}
	sum := sha256.Sum256(text)
	return binary.BigEndian.Uint64(sum[:])
}

// originOf returns the origin of what a caller creates, or permission_denied if the caller cannot be one.
func (t *Table) originOf(who *model.Principal) (*messages.AccessOrigin, error) {
	switch who.Source {
	case model.SourceCluster:
		return &messages.AccessOrigin{TokenId: who.CredentialID}, nil
	case model.SourceIssuer:
		return &messages.AccessOrigin{
			Issuer: who.Credential, Subject: who.Subject, Sub: who.SignIn.Sub, MappingId: who.SignIn.MappingID,
		}, nil
	default:
		return nil, deniedSelfService("this needs a sign-in or a token that the cluster stores, not the local token " +
			"or one of a token file; create one with 'tiercel access token create NAME --role ROLE'")
	}
}

// checkMayCreate returns permission_denied unless a caller may create something that outlasts their sign-in.
func (t *Table) checkMayCreate(who *model.Principal) error {
	issuer := t.ByID(who.CredentialID).GetIssuer()
	switch {
	// The next two cases concern only sign-ins. An issuer has a client id if people sign in through it interactively.
	case who.Source != model.SourceIssuer:
	case issuer.GetClientId() == "":
		// The token of a pod or of a CI job must not turn into a credential that outlasts it by months.
		return deniedSelfService("this is for people who sign in, but the issuer %q has no client id", who.Credential)
	case slices.Contains(issuer.Scopes, "email") && !who.SignIn.HasEmail:
		// Admins know these people by their address. Leaving out the scope must not hide a credential from them.
		return deniedSelfService("your token lacks a verified email address, although the issuer %q has the scope "+
			"email; verify your address there, and sign in with 'tiercel login' or the dashboard", who.Credential)
	}
	return t.checkSelfService(model.CodePermissionDenied)
}

// checkOrigin returns unauthenticated unless an origin still authenticates its holder as a principal. Otherwise it
// returns when the origin expires, or the zero time for never.
func (t *Table) checkOrigin(o *messages.AccessOrigin, principal *model.Principal, now time.Time) (time.Time, error) {
	var row *messages.AccessRow
	if o.GetIssuer() == "" {
		row = t.ByID(o.GetTokenId())
		if row.GetToken() == nil || row.Tenant != principal.Tenant || OwnerName(row) != principal.Name {
			return time.Time{}, unauthenticated("the token of its creator was revoked")
		}
	} else {
		row = t.Row(messages.AccessKind_ACCESS_ISSUER, "", o.Issuer)
		same := func(m *messages.ClaimMapping) bool {
			return m.PrincipalId == principal.ID && mappingID(row, m) == o.MappingId
		}
		if !slices.ContainsFunc(row.GetIssuer().GetMappings(), same) {
			return time.Time{}, unauthenticated("an admin has withdrawn the mapping or the keys with which its " +
				"creator signed in; sign in, and create another")
		}
	}
	return expiryOf(row), Usable(row, now)
}

// checkSelfService returns an error with the given code if an admin has turned self-service off. The setting is both
// the longest lifetime and, at 0, the switch.
func (t *Table) checkSelfService(code model.Code) error {
	if t.selfService > 0 {
		return nil
	}
	return model.Errorf(code, opSelfService, "personal credentials and share links are turned off; an admin can "+
		"turn them on with 'tiercel config set access.self_service_seconds=7776000'")
}

// lifetime returns the wanted lifetime, or for 0 the usual one within the limit. It rejects one above the limit.
func lifetime(wanted, usual, limit time.Duration) (time.Duration, error) {
	if wanted > limit {
		return 0, model.Errorf(model.CodeInvalidArgument, opSelfService,
			"the lifetime can be at most %d seconds (%.3g days)", limit/time.Second, limit.Hours()/24)
	}
	return cmp.Or(wanted, min(usual, limit)), nil
}
