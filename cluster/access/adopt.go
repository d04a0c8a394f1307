package access

import (
	"cmp"
	"crypto/subtle"
	"regexp"
	"slices"
	"strings"
	"time"
	"unicode"

	"tiercel/cluster/model"
	"tiercel/messages"
)

// minAdoptedSecret is the shortest secret key that MinIO allows.
const minAdoptedSecret = 8

// expirySlack is the error of an expiry that a client has converted from a date to a lifetime.
const expirySlack = time.Minute

// adoptedKeyForm lacks the separators of signatures ("/", ":", "," and "=") and the wildcards of policies. It is a rule
// of the catalog, and so part of the format.
var adoptedKeyForm = regexp.MustCompile(`^[A-Za-z0-9._@+-]{3,128}$`)

func validAccessKey(key *messages.S3KeyRow) bool {
	if key.Adopted {
		return adoptedKeyForm.MatchString(key.AccessKey)
	}
	return isKeyText(key.AccessKey, 3)
}

// CheckPair returns invalid_argument unless a key pair of another store can be adopted. The error quotes neither key,
// because the caller may have swapped them.
func CheckPair(accessKey, secret string) error {
	invalid := func(format string, args ...any) error {
		return model.Errorf(model.CodeInvalidArgument, "adopt a key", format, args...)
	}
	switch {
	case !adoptedKeyForm.MatchString(accessKey):
		return invalid("the access key must have 3 to %d letters, digits and ._@+-", maxKeyBytes)
	case slices.Contains(DefaultKeys, accessKey):
		return invalid("this access key is reserved for nodes without authentication")
	case len(secret) < minAdoptedSecret || len(secret) > maxKeyBytes:
		return invalid("the secret key must have %d to %d bytes", minAdoptedSecret, maxKeyBytes)
	case strings.ContainsFunc(secret, unicode.IsControl):
		return invalid("the secret key must be one line without control characters")
	}
	return nil
}

// IsWeakSecret reports whether a secret key is short enough to be guessed from a signature, such as a presigned URL's.
func IsWeakSecret(secret string) bool { return len(secret) < minSecretKey }

// MayAdopt returns permission_denied unless the caller is an admin of the cluster. Access keys are unique among all
// tenants, so anybody else could probe for the keys of other tenants, or take them first.
func (d *Delegator) MayAdopt() error {
	if Holds(d.who, model.ActionAdmin|model.ActionManage) {
		return nil
	}
	return model.Errorf(model.CodePermissionDenied, opDelegate,
		"only an admin of the cluster can adopt an existing access key; omit it to get a new one")
}

// Adoption is a request to store an existing key pair.
type Adoption struct {
	Tenant, Name, Principal string
	Access, Secret          string
	Rights                  *model.Principal // nil: those that the principal has
	Expires                 time.Time        // zero: as late as possible
}

// CheckRepeat returns nil if the stored row of an access key is the result of the same adoption, and otherwise conflict
// with the difference. secret is that of the row. A repeat never changes the expiry.
func (d *Delegator) CheckRepeat(a Adoption, row *messages.AccessRow, secret []byte, now time.Time) error {
	differs := func(how string) error {
		return model.Errorf(model.CodeConflict, opDelegate,
			"nothing was changed: the key %q of %s has this access key %s; to replace that key, revoke it first",
			row.Name, Binding(row.Tenant), how)
	}
	holder := d.table.Principal(row.Tenant, OwnerName(row))
	if row.Tenant != a.Tenant || row.Name != a.Name || holder == nil {
		return differs("already")
	}
	// The errors below describe the key, even whether its secret matches. They are only for a caller who has all of its
	// rights.
	if err := d.Covers(holder); err != nil {
		return err
	}
	wanted := cmp.Or(a.Rights, holder)
	ends := expiryOf(row)
	switch {
	case holder.Name != a.Principal:
		return differs("with another principal")
	// Includes returns nil for "yes". Rights are equal if each side includes the other.
	case Includes(holder, wanted) != nil || Includes(wanted, holder) != nil:
		return differs("with other rights")
	case subtle.ConstantTimeCompare(secret, []byte(a.Secret)) != 1:
		return differs("with another secret key")
	case !ends.IsZero() && !now.Before(ends):
		return differs("and has expired")
	case row.Suspended:
		return differs("and is suspended until 'tiercel access resume'")
	// A request without an expiry means "never" only if the caller's own credential never expires. With an expiry, the
	// key may end earlier than requested, because a repeat of the same lifetime gives a later date.
	case a.Expires.IsZero() && !ends.IsZero() && !d.outlivedBy(0),
		!a.Expires.IsZero() && (ends.IsZero() || ends.After(a.Expires.Add(expirySlack))):
		return differs("with another expiry")
	}
	return nil
}
