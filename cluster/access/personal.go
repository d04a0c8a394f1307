package access

import (
	"cmp"
	"crypto/sha256"
	"encoding/hex"
	"slices"
	"strings"
	"time"

	"google.golang.org/protobuf/proto"

	"tiercel/cluster/model"
	"tiercel/messages"
)

// Limits of personal credentials.
const (
	MaxPersonal           = 20 // tokens of one person, and as many keys
	maxPersonalNameBytes  = 64
	usualPersonalLifetime = 30 * 24 * time.Hour
	// personalActions leaves out all that changes the cluster or its access, which needs a sign-in or a stored token.
	personalActions = model.FileActions | model.ActionMetrics | model.ActionMonitor
)

const personalMark = "personal:"

// IsPersonal reports whether a name is that of a personal credential.
func IsPersonal(credential string) bool { return strings.HasPrefix(credential, personalMark) }

// creatorOf returns the stableName of the creator of a personal credential, and "" for another row.
func creatorOf(row *messages.AccessRow) string {
	switch o := row.GetPersonal().GetOrigin(); {
	case o.GetIssuer() != "":
		return o.Issuer + ":" + o.Sub
	// The origin is a token. CreatedBy is that token's lineage, which ends with its holder.
	case o != nil && len(row.CreatedBy) > 0:
		return row.CreatedBy[len(row.CreatedBy)-1]
	}
	return ""
}

// personalPrefix begins the names of the rows of a person. It keeps their names apart from those of other people and of
// admins, which have no colon, and makes them one range of the table.
func personalPrefix(person string) string {
	sum := sha256.Sum256([]byte(person))
	return personalMark + hex.EncodeToString(sum[:8]) + ":"
}

// PersonalName returns the name that its creator gave to a personal credential.
func PersonalName(row *messages.AccessRow) string {
	return row.Name[strings.LastIndexByte(row.Name, ':')+1:]
}

// personalRows returns the personal credentials of a kind that a person has in a tenant, by name. The prefix has only a
// short hash of the person, so the creator of each row is compared, too.
func (t *Table) personalRows(kind messages.AccessKind, tenant, person string) []*messages.AccessRow {
	return slices.DeleteFunc(t.rowsBelow(rowKey(kind, tenant, personalPrefix(person))),
		func(row *messages.AccessRow) bool { return creatorOf(row) != person })
}

// CreatedWith returns the personal credentials whose origin is a token, which need not exist any longer.
func (t *Table) CreatedWith(token *messages.AccessRow) []*messages.AccessRow {
	person := Person(&model.Principal{Tenant: token.Tenant, Name: OwnerName(token), Credential: token.Name})
	rows := slices.Concat(t.personalRows(messages.AccessKind_ACCESS_TOKEN, token.Tenant, person),
		t.personalRows(messages.AccessKind_ACCESS_KEY, token.Tenant, person))
	// An earlier or later token of the same name is the same person, but has another id.
	ofAnother := func(row *messages.AccessRow) bool { return row.Personal.Origin.TokenId != token.Id }
	return slices.DeleteFunc(rows, ofAnother)
}

// CheckPersonal returns when a personal credential ends at the latest. It returns unauthenticated if its origin or the
// cluster's setting has ended it. The caller checks the row itself with Usable.
func (t *Table) CheckPersonal(row *messages.AccessRow, now time.Time) (ends time.Time, err error) {
	owner := t.Principal(row.Tenant, OwnerName(row))
	if owner == nil {
		// Usable of nil is the error for a revoked credential.
		return expiryOf(row), Usable(nil, now)
	}
	if err := t.checkSelfService(model.CodeUnauthenticated); err != nil {
		return expiryOf(row), err
	}
	ends, err = t.checkOrigin(row.Personal.Origin, owner, now)
	// The current setting counts, so lowering it also shortens the credentials that exist.
	ends = earlierExpiry(earlierExpiry(ends, expiryOf(row)), time.UnixMilli(row.CreatedUnixMs).Add(t.selfService).UTC())
	if err == nil && !now.Before(ends) {
		err = rowExpired(row, ends)
	}
	return ends, err
}

// Narrowed returns a principal as the holder of a personal credential: with the rights that both it and the limit have.
func Narrowed(who *model.Principal, personal *messages.Personal) model.Principal {
	limit := &model.Principal{Tenant: who.Tenant, Grants: GrantsOf(personal.GetLimit())}
	narrow := *who
	narrow.Role = ""
	narrow.Grants = nil
	narrow.Subject = personal.GetOrigin().GetSubject()
	narrow.Personal = &model.Personal{Issuer: personal.GetOrigin().GetIssuer(), Limit: limit.Grants}
	// Rights change only at the prefix of a grant. Sorted, each prefix follows those that cover it.
	all := append(Rights(who), limit.Grants...)
	slices.SortFunc(all, func(a, b model.Grant) int { return cmp.Compare(a.Prefix, b.Prefix) })
	for _, g := range all {
		both := who.Granted(g.Prefix) & limit.Granted(g.Prefix) & personalActions
		// Add only the actions that the grants of shorter prefixes do not give already.
		if more := both &^ narrow.Granted(g.Prefix); more != 0 {
			narrow.Grants = append(narrow.Grants, model.Grant{Prefix: g.Prefix, Actions: more})
		}
	}
	return narrow
}

// exceedsLimit reports whether a request has a personal credential, and needs an action outside of its limit.
func (r *Request) exceedsLimit() bool {
	if r.Who == nil || r.Who.Personal == nil {
		return false
	}
	limited := *r
	limited.Who = &model.Principal{Tenant: r.Who.Tenant, Grants: r.Who.Personal.Limit}
	return limited.missing() != 0
}

// SelfService plans the changes that a person may make to their own credentials. It needs no action.
type SelfService struct {
	d      *Delegator
	origin *messages.AccessOrigin
	now    time.Time
}

// NewSelfService returns the self-service of an authenticated caller. It returns unauthenticated if t no longer admits
// the caller, and permission_denied if the caller is not a person.
func NewSelfService(t *Table, who *model.Principal, now time.Time) (*SelfService, error) {
	d, err := currentCaller(t, who, now)
	if err != nil {
		return nil, err
	}
	origin, err := t.originOf(who)
	if err != nil {
		return nil, err
	}
	if _, err := t.checkOrigin(origin, who, now); err != nil {
		return nil, err
	}
	return &SelfService{d, origin, now}, nil
}

// Rows returns the caller's personal tokens or keys, by name.
func (s *SelfService) Rows(kind messages.AccessKind) []*messages.AccessRow {
	return s.d.table.personalRows(kind, s.d.who.Tenant, stableName(s.d.who))
}

// MaxLifetime returns the longest lifetime of a new credential, or permission_denied if the caller can create none.
func (s *SelfService) MaxLifetime() (time.Duration, error) {
	if err := s.d.table.checkMayCreate(s.d.who); err != nil {
		return 0, err
	}
	longest := s.d.table.selfService
	if ends := s.d.who.Expires; !ends.IsZero() {
		longest = min(longest, ends.Sub(s.now))
	}
	return longest, nil
}

// Create plans a personal token or key, which is the only row that the change puts. credential has the chosen name, and
// a secret for the caller's principal. The role and the grants of limit narrow the caller's rights; nil is the role
// read-write. A wanted lifetime of 0 is the usual one.
//
// Two creations, or a creation and the revocation of a sign-in, do not conflict in the catalog. So the caller must ask
// Confirm with a later table before it hands out the secret.
func (s *SelfService) Create(
	credential *messages.AccessRow, limit *model.Principal, wanted time.Duration,
) (*messages.ChangeAccess, error) {
	longest, err := s.MaxLifetime()
	if err != nil {
		return nil, err
	}
	lasts, err := lifetime(wanted, usualPersonalLifetime, longest)
	personal, limitErr := s.personal(cmp.Or(limit, &model.Principal{Role: model.RoleReadWrite}))
	if err != nil {
		return nil, err
	}
	if limitErr != nil {
		return nil, limitErr
	}
	if err := s.d.checkDepth(); err != nil {
		return nil, err
	}
	if err := s.checkRoom(credential); err != nil {
		return nil, err
	}
	row := proto.CloneOf(credential)
	row.Tenant = s.d.who.Tenant
	row.Name = personalPrefix(stableName(s.d.who)) + credential.Name
	row.Personal = personal
	row.CreatedBy = lineage(s.d.who)
	row.ExpiresUnixMs = s.now.Add(lasts).UnixMilli()
	const addedByCatalog = 64 // an id, a version and two times
	if proto.Size(row)+addedByCatalog > maxCredentialBytes {
		return nil, model.Errorf(model.CodeInvalidArgument, opSelfService,
			"the grants are too long for a personal credential, which has %d bytes in all; use fewer",
			maxCredentialBytes)
	}
	change := s.d.Change()
	change.Put = append(change.Put, row)
	return change, nil
}

// personal returns what ties a new credential with a limit to the caller.
func (s *SelfService) personal(limit *model.Principal) (*messages.Personal, error) {
	who := s.d.who
	grants := Rights(&model.Principal{Tenant: who.Tenant, Role: limit.Role, Grants: limit.Grants})
	for _, g := range grants {
		if g.Actions&^personalActions != 0 {
			return nil, deniedSelfService("a personal credential cannot have the action %s", g.Actions&^personalActions)
		}
	}
	// A role is only an upper limit, but a grant that would have no effect is a mistake.
	if err := Includes(who, &model.Principal{Tenant: who.Tenant, Grants: limit.Grants}); err != nil {
		return nil, err
	}
	personal := &messages.Personal{Origin: s.origin, Limit: GrantRows(grants)}
	if len(Narrowed(who, personal).Grants) == 0 {
		return nil, deniedSelfService("%q has none of the rights that this credential could have", who.Name)
	}
	return personal, nil
}

func (s *SelfService) checkRoom(credential *messages.AccessRow) error {
	rows := s.Rows(KindOf(credential))
	name := credential.Name
	switch {
	case len(name) > maxPersonalNameBytes || strings.Contains(name, ":"):
		return model.Errorf(model.CodeInvalidArgument, opSelfService,
			"the name has more than %d characters, or a colon", maxPersonalNameBytes)
	case slices.ContainsFunc(rows, func(row *messages.AccessRow) bool { return PersonalName(row) == name }):
		return model.Errorf(model.CodeConflict, opSelfService,
			"you have a %s %q; choose another name, or revoke it first", KindName(credential), name)
	case len(rows) >= MaxPersonal:
		return tooManyPersonal(credential)
	}
	return nil
}

func tooManyPersonal(row *messages.AccessRow) error {
	return model.Errorf(model.CodeConflict, opSelfService, "a person has at most %d %ss; revoke one first", MaxPersonal,
		KindName(row))
}

// Confirm returns conflict if concurrent creations, among them that of row, have exceeded the caller's limit.
func (s *SelfService) Confirm(row *messages.AccessRow) error {
	// Unlike in checkRoom, the table has the new row already.
	if len(s.Rows(KindOf(row))) > MaxPersonal {
		return tooManyPersonal(row)
	}
	return nil
}

// Delete plans to revoke a personal credential of the caller. It works while self-service is off.
func (s *SelfService) Delete(kind messages.AccessKind, name string) (*messages.ChangeAccess, bool) {
	for _, row := range s.Rows(kind) {
		if PersonalName(row) == name {
			return &messages.ChangeAccess{Delete: []*messages.AccessRow{row}}, true
		}
	}
	return nil, false
}
