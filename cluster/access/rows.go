package access

import (
	"cmp"
	"crypto/sha256"
	"encoding/binary"
	"io"
	"slices"
	"time"

	"google.golang.org/protobuf/proto"

	"tiercel/cluster/model"
	"tiercel/messages"
)

// MaxLifetimeSeconds limits the lifetime of a credential that expires.
const MaxLifetimeSeconds = 100 * 365 * 24 * 3600

// Limits of one row and of one ChangeAccess.
const (
	MaxRowBytes        = 64 << 10
	maxCredentialBytes = 2 << 10
	MaxChangeRows      = 256
	MaxChangeBytes     = 512 << 10
)

var rowKinds = new(messages.AccessRow).ProtoReflect().Descriptor().Oneofs().ByName("kind")

// KindOf returns the kind of a row, which may be nil.
func KindOf(row *messages.AccessRow) messages.AccessKind {
	if field := row.ProtoReflect().WhichOneof(rowKinds); field != nil {
		// The values of AccessKind are the field numbers of the oneof.
		return messages.AccessKind(field.Number())
	}
	return messages.AccessKind_ACCESS_NONE
}

// KindName returns the kind of a row for people.
func KindName(row *messages.AccessRow) string {
	if field := row.ProtoReflect().WhichOneof(rowKinds); field != nil {
		return string(field.Name())
	}
	return "row"
}

// KindPrefix returns the beginning of the RowKey of all rows of a kind.
func KindPrefix(kind messages.AccessKind) string { return string('A' + rune(kind)) }

func rowKey(kind messages.AccessKind, tenant, name string) string {
	return KindPrefix(kind) + tenant + "\x00" + name
}

// RowKey identifies a row, and orders rows by kind, tenant and name.
func RowKey(row *messages.AccessRow) string {
	return rowKey(KindOf(row), row.GetTenant(), row.GetName())
}

// OwnerKey returns the RowKey of the principal of a token or key, and "" for other rows.
func OwnerKey(row *messages.AccessRow) string {
	if row.GetToken() == nil && row.GetKey() == nil {
		return ""
	}
	return rowKey(messages.AccessKind_ACCESS_PRINCIPAL, row.Tenant, OwnerName(row))
}

// OwnerName returns the name of the principal of a token or key, or "" for another row.
func OwnerName(row *messages.AccessRow) string {
	return cmp.Or(row.GetToken().GetPrincipal(), row.GetKey().GetPrincipal())
}

// NewID draws the id of a row.
func NewID(random io.Reader) (uint64, error) {
	var raw [8]byte
	if _, err := io.ReadFull(random, raw[:]); err != nil {
		return 0, model.Errorf(model.CodeInternal, "make an id", "no random bytes: %w", err)
	}
	// 0 is not a valid id.
	return max(1, binary.BigEndian.Uint64(raw[:])), nil
}

// KeyPurpose returns the purpose with which the secret of an S3 key is sealed.
func KeyPurpose(accessKey string) string { return "s3 key " + accessKey }

// WebhookPurpose returns the purpose with which the secret of a webhook is sealed.
func WebhookPurpose(tenant, name string) string { return WebhookPurposes + tenant + "/" + name }

// WebhookPurposes begins each result of WebhookPurpose.
const WebhookPurposes = "webhook "

// GrantsOf converts stored grants.
func GrantsOf(rows []*messages.AccessGrant) (grants []model.Grant) {
	for _, g := range rows {
		grants = append(grants, model.Grant{Prefix: g.GetPrefix(), Actions: model.Actions(g.GetActions())})
	}
	return grants
}

// GrantRows is the inverse of GrantsOf.
func GrantRows(grants []model.Grant) (rows []*messages.AccessGrant) {
	for _, g := range grants {
		rows = append(rows, &messages.AccessGrant{Prefix: g.Prefix, Actions: uint32(g.Actions)})
	}
	return rows
}

// CheckRow returns invalid_argument unless the catalog can store a row. It does not parse URLs, keys or certificates.
func CheckRow(row *messages.AccessRow) error {
	op := "check " + KindName(row)
	if err := CheckName(row.GetName()); err != nil {
		return model.Errorf(model.CodeInvalidArgument, op, "%w", err)
	}
	if field := BadField(row); field != "" {
		return model.Errorf(model.CodeInvalidArgument, op, "the %s of %q is missing, too large or not valid", field,
			row.Name)
	}
	return nil
}

// BadField returns the first invalid field of a row, or "". It is a rule of the catalog, and so part of the format.
func BadField(row *messages.AccessRow) string {
	ofCluster := row.GetJoinToken() != nil || row.GetAuthority() != nil || row.GetSealingKey() != nil
	role := model.Role(row.GetPrincipal().GetRole())
	owned := OwnerKey(row) != ""
	switch size := proto.Size(row); {
	case row.GetKind() == nil:
		return "kind"
	case CheckName(row.Name) != nil:
		return "name"
	case row.Tenant != "" && (ofCluster || model.CheckTenant(row.Tenant) != nil):
		return "tenant"
	case row.Id == 0:
		return "id"
	case row.ExpiresUnixMs < 0:
		return "expiry"
	case row.Suspended && !Suspendable(KindOf(row)):
		return "suspension"
	case size > MaxRowBytes, owned && size > maxCredentialBytes:
		return "size"
	case role != "" && !role.Valid():
		return "role"
	case badGrants(row.GetPrincipal().GetGrants()), badGrants(row.GetAuditRule().GetWatched()):
		return "list of grants"
	// Only a token or a key (owned) can be personal, and it must expire.
	case row.Personal != nil && (!owned || row.ExpiresUnixMs == 0 || badGrants(row.Personal.Limit)):
		return "limit"
	case owned && CheckName(OwnerName(row)) != nil:
		return "principal"
	case row.GetToken() != nil && len(row.GetToken().Sha256) != sha256.Size,
		row.GetJoinToken() != nil && len(row.GetJoinToken().Sha256) != sha256.Size:
		return "hash"
	case row.GetKey() != nil && (!validAccessKey(row.GetKey()) || len(row.GetKey().SealedSecret) == 0):
		return "key pair"
	}
	return ""
}

func badGrants(rows []*messages.AccessGrant) bool {
	return len(rows) > model.MaxGrants || slices.ContainsFunc(GrantsOf(rows), func(g model.Grant) bool {
		return g.Prefix == "" || g.Prefix[0] != '/' || g.Actions&^model.AllActions != 0
	})
}

// RowDigest returns what a stored row adds to the digest of the table.
func RowDigest(row *messages.AccessRow) uint64 {
	encoded, _ := messages.AppendCanonical(nil, row) // cannot fail: it was decoded from this format
	sum := sha256.Sum256(encoded)
	return binary.BigEndian.Uint64(sum[:])
}

// Suspendable reports whether rows of a kind let somebody in, and are suspended when a revocation may have been lost.
func Suspendable(kind messages.AccessKind) bool {
	return kind == messages.AccessKind_ACCESS_TOKEN || kind == messages.AccessKind_ACCESS_KEY ||
		kind == messages.AccessKind_ACCESS_ISSUER || kind == messages.AccessKind_ACCESS_JOIN_TOKEN
}

// Effective returns a stored row as readers see it. A suspension of all rows also changes their version, so that a
// change that was prepared before it cannot resume a row by accident.
func Effective(row *messages.AccessRow, suspendedBelow uint64) *messages.AccessRow {
	// A recovery suspends all credentials by recording one version, and rewrites no row. A row that was stored since,
	// as by Resume, is not affected.
	if row.GetVersion() < suspendedBelow && Suspendable(KindOf(row)) {
		row = proto.CloneOf(row)
		row.Suspended = true
		row.Version = suspendedBelow
	}
	return row
}

// Usable returns unauthenticated if a row is nil, has expired or is suspended.
func Usable(row *messages.AccessRow, now time.Time) error {
	switch {
	case row == nil:
		return unauthenticated("the credential was revoked")
	case row.ExpiresUnixMs != 0 && now.UnixMilli() >= row.ExpiresUnixMs:
		return rowExpired(row, time.UnixMilli(row.ExpiresUnixMs))
	case row.Suspended:
		return unauthenticated("the %s %q is suspended, because the cluster was restored or has lost changes; "+
			"ask an operator to resume it", KindName(row), row.Name)
	}
	return nil
}

func unauthenticated(format string, args ...any) error {
	return model.Errorf(model.CodeUnauthenticated, "authenticate", format, args...)
}

func expired(kind, name string, at time.Time) error {
	return unauthenticated("the %s %q has expired at %s; ask for a new one", kind, name, at.UTC().Format(time.RFC3339))
}

// rowExpired is expired for a row of the cluster. It gives a personal credential the name that its creator chose.
func rowExpired(row *messages.AccessRow, at time.Time) error {
	if row.Personal == nil {
		return expired(KindName(row), row.Name, at)
	}
	return unauthenticated("the personal %s %q has expired at %s; sign in, and create another", KindName(row),
		PersonalName(row), at.UTC().Format(time.RFC3339))
}

// Retains returns unauthenticated unless a credential still has the principal and all the rights with which a request
// in flight began.
func Retains(current, was *model.Principal) error {
	// Rights change only at the prefix of a grant, so it is enough to compare them there, and at "/" for the role.
	lost := func(g model.Grant) bool { return was.Granted(g.Prefix)&^current.Granted(g.Prefix) != 0 }
	// Principals are cached and never modified, so the same pointer means that nothing has changed.
	if current != was && (current.ID != was.ID || current.Name != was.Name || current.Tenant != was.Tenant ||
		lost(model.Grant{Prefix: "/"}) || slices.ContainsFunc(was.Grants, lost)) {
		return unauthenticated("the rights of %q have changed", was.Name)
	}
	return nil
}
