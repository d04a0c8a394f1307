package access

import (
	"cmp"
	"maps"
	"slices"
	"time"

	"google.golang.org/protobuf/proto"

	"tiercel/cluster/access/policy"
	"tiercel/cluster/model"
	"tiercel/messages"
)

const opDelegate = "manage access"

// Delegator plans the changes of a table that one caller may make. Each change requires the rows on which the decision
// depended, so the catalog rejects it if one of them has changed meanwhile.
type Delegator struct {
	table *Table
	who   *model.Principal
	own   []*messages.AccessRow // the caller's principal and credential, if they are in the log
}

// NewDelegator returns the delegator of an authenticated caller. The rights of a principal in the log are those that it
// has in t.
func NewDelegator(t *Table, who *model.Principal, now time.Time) (*Delegator, error) {
	d, err := currentCaller(t, who, now)
	if err == nil && !Holds(d.who, model.ActionAdmin) {
		return nil, model.Errorf(model.CodePermissionDenied, opDelegate, "%q lacks the action admin", who.Name)
	}
	return d, err
}

// currentCaller is NewDelegator without the need for the action admin.
func currentCaller(t *Table, who *model.Principal, now time.Time) (*Delegator, error) {
	switch {
	case who.Source == model.SourceSession:
		return nil, model.Errorf(model.CodePermissionDenied, opDelegate, "an STS session cannot manage credentials")
	case who.Personal != nil:
		return nil, model.Errorf(model.CodePermissionDenied, opDelegate,
			"a personal token cannot manage credentials; unset TIERCEL_TOKEN and sign in, or use the token that "+
				"created it")
	}
	d := &Delegator{table: t, who: new(*who)}
	if who.Source == model.SourceIssuer { // its holder can get another token for as long as the issuer lasts
		d.who.Expires = time.Time{}
		if err := t.checkRevoked(who.Tenant, revocableNames(who), who.IssuedUnixMs); err != nil { // t may be newer
			return nil, err
		}
	}
	for _, id := range []uint64{who.ID, who.CredentialID} {
		// The local token and those of a token file have no rows, so nothing can be checked or required for them.
		if id == 0 {
			continue
		}
		row := t.ByID(id)
		if err := Usable(row, now); err != nil {
			return nil, err
		}
		if p := row.GetPrincipal(); p != nil {
			d.who.Role = model.Role(p.Role)
			d.who.Grants = GrantsOf(p.Grants)
		}
		d.own = append(d.own, row)
		d.who.Expires = earlierExpiry(d.who.Expires, expiryOf(row))
	}
	return d, nil
}

// Reaches returns permission_denied unless the caller manages the rows of a tenant, or with "" those of the cluster.
func (d *Delegator) Reaches(tenant string) error {
	own := cmp.Or(d.who.Tenant, model.DefaultTenant)
	// Only a principal that is bound to the cluster can hold the action manage.
	if tenant == own || Holds(d.who, model.ActionManage) {
		return nil
	}
	return model.Errorf(model.CodePermissionDenied, opDelegate, "%q manages only the tenant %q", d.who.Name, own)
}

// Covers returns permission_denied unless the caller reaches p's tenant and has all rights of p.
func (d *Delegator) Covers(p *model.Principal) error {
	if err := d.Reaches(p.Tenant); err != nil {
		return err
	}
	return Includes(d.who, p)
}

// CoversPolicies returns permission_denied if a bucket's policy allows something to another principal by name, and the
// caller lacks full rights on that bucket. A credential of that principal could then do more than the caller.
func (d *Delegator) CoversPolicies(tenant, name string, byBucket map[string]*policy.Policy) error {
	if tenant == d.who.Tenant && name == d.who.Name {
		return nil
	}
	for _, bucket := range slices.Sorted(maps.Keys(byBucket)) {
		if byBucket[bucket].AllowsPrincipal(name) && model.FileActions&^d.who.Granted("/"+bucket+"/") != 0 {
			return model.Errorf(model.CodePermissionDenied, opDelegate,
				"a bucket policy gives rights to %q, so this needs %s on that bucket", name, model.FileActions)
		}
	}
	return nil
}

// outlivedBy reports whether an expiry, in which 0 means never, is after that of the caller's credential or issuer. So
// outlivedBy(0) reports whether the caller's access expires at all.
func (d *Delegator) outlivedBy(unixMs int64) bool {
	return !d.who.Expires.IsZero() && (unixMs == 0 || unixMs > d.who.Expires.UnixMilli())
}

// Expiry returns when a new credential expires. A zero wanted means as late as possible, and a zero result never.
func (d *Delegator) Expiry(wanted time.Time) (time.Time, error) {
	switch {
	case wanted.IsZero():
		return d.who.Expires, nil
	case d.outlivedBy(wanted.UnixMilli()):
		return wanted, model.Errorf(model.CodePermissionDenied, opDelegate,
			"your credential expires at %s, and cannot create one that expires later",
			d.who.Expires.UTC().Format(time.RFC3339))
	}
	return wanted, nil
}

// Change returns an empty change that requires the caller's own rows.
func (d *Delegator) Change() *messages.ChangeAccess {
	return &messages.ChangeAccess{Require: slices.Clone(d.own)}
}

// Create plans a new token or key, which is the last row that the change puts. If rights is nil, its principal must
// exist. Otherwise the principal is created with the role and grants of rights, or must already have equal rights.
func (d *Delegator) Create(
	credential *messages.AccessRow, rights *model.Principal, expires time.Time,
) (*messages.ChangeAccess, error) {
	tenant := credential.Tenant
	name := OwnerName(credential)
	// The error of Expiry is returned only after the next two checks, whose errors take precedence.
	expires, err := d.Expiry(expires)
	if err := d.Reaches(tenant); err != nil {
		return nil, err
	}
	if err := d.checkDepth(); err != nil {
		return nil, err
	}
	if err != nil {
		return nil, err
	}
	existing := d.table.Principal(tenant, name)
	wanted := existing
	if rights != nil {
		wanted = &model.Principal{Name: name, Tenant: tenant, Role: rights.Role, Grants: rights.Grants}
	}
	if wanted == nil {
		return nil, model.Errorf(model.CodeNotFound, opDelegate,
			"the cluster stores no principal %q for %s; give a role or grants to create it", name, Binding(tenant))
	}
	if err := d.Covers(wanted); err != nil {
		return nil, err
	}
	change := d.Change()
	switch {
	case d.table.Row(KindOf(credential), tenant, credential.Name) != nil:
		return nil, model.Errorf(model.CodeConflict, opDelegate,
			"the name %q is taken in %s; choose another, or revoke the credential first",
			credential.Name, Binding(tenant))
	case existing == nil:
		// The principal is implicit: it is deleted with its last credential.
		change.Put = append(change.Put, d.newPrincipal(wanted, true))
	// Includes returns nil for "yes". Rights are equal if each side includes the other.
	case Includes(existing, wanted) != nil || Includes(wanted, existing) != nil:
		return nil, model.Errorf(model.CodeConflict, opDelegate,
			"the principal %q exists with other rights; choose another name, or give it as the principal without a "+
				"role or grants", name)
	default:
		change.Require = append(change.Require, d.table.ByID(existing.ID))
	}
	credential = proto.CloneOf(credential)
	credential.CreatedBy = d.creators()
	if !expires.IsZero() {
		credential.ExpiresUnixMs = expires.UnixMilli()
	}
	change.Put = append(change.Put, credential)
	return change, nil
}

// Binding returns "tenant NAME", or "the cluster" for an empty tenant.
func Binding(tenant string) string {
	if tenant == "" {
		return "the cluster"
	}
	return "tenant " + tenant
}

func (d *Delegator) newPrincipal(p *model.Principal, implicit bool) *messages.AccessRow {
	rights := &messages.PrincipalRow{Role: string(p.Role), Grants: GrantRows(p.Grants), Implicit: implicit}
	return &messages.AccessRow{
		Tenant: p.Tenant, Name: p.Name, CreatedBy: d.creators(),
		Kind: &messages.AccessRow_Principal{Principal: rights},
	}
}

// SetPrincipal plans to create a principal or to replace its rights. The caller must cover the old and the new rights.
// Afterwards the principal is not implicit.
func (d *Delegator) SetPrincipal(p *model.Principal) (*messages.ChangeAccess, error) {
	if err := d.Covers(p); err != nil {
		return nil, err
	}
	row := d.newPrincipal(p, false)
	old := d.table.Principal(p.Tenant, p.Name)
	if old != nil {
		if err := d.Covers(old); err != nil {
			return nil, err
		}
		// The change adds rights if the old ones do not include the new ones. A caller whose access expires must not
		// pass its rights to a credential that lasts longer.
		if Includes(old, p) != nil && d.outlivedByCredentialOf(p) {
			return nil, model.Errorf(model.CodePermissionDenied, opDelegate,
				"%q has a credential or an issuer that outlives your credential, so you cannot add to its rights",
				p.Name)
		}
		stored := proto.CloneOf(d.table.ByID(old.ID))
		stored.Kind = row.Kind
		// Only a caller who adds rights is recorded as a creator. WidenedBy finds the principal by that.
		if Includes(old, p) != nil {
			stored.CreatedBy = Union(stored.CreatedBy, row.CreatedBy)
		}
		row = stored
	}
	change := d.Change()
	change.Put = append(change.Put, row)
	return change, nil
}

// outlivedByCredentialOf reports whether somebody can authenticate as p after the caller's credential has expired.
func (d *Delegator) outlivedByCredentialOf(p *model.Principal) bool {
	mapped := func(m *messages.ClaimMapping) bool { return m.Tenant == p.Tenant && m.Principal == p.Name }
	for _, kind := range []messages.AccessKind{
		messages.AccessKind_ACCESS_TOKEN, messages.AccessKind_ACCESS_KEY, messages.AccessKind_ACCESS_ISSUER,
	} {
		for _, row := range d.table.Rows(kind) {
			held := row.Tenant == p.Tenant && OwnerName(row) == p.Name
			if (held || slices.ContainsFunc(row.GetIssuer().GetMappings(), mapped)) && d.outlivedBy(row.ExpiresUnixMs) {
				return true
			}
		}
	}
	return false
}

// control adds to change what the caller's control of a row depends on, or returns permission_denied. Rows that belong
// to no principal need all rights of an admin.
func (d *Delegator) control(change *messages.ChangeAccess, row *messages.AccessRow) error {
	name := OwnerName(row)
	if row.GetPrincipal() != nil {
		name = row.Name
	}
	p := d.table.Principal(row.Tenant, name)
	// An issuer or a join token, for example, has no principal. Demand the rights of an admin of the row's tenant.
	if p == nil {
		return d.Covers(&model.Principal{Name: row.Name, Tenant: row.Tenant, Role: model.RoleAdmin})
	}
	if err := d.Covers(p); err != nil {
		return err
	}
	change.Require = append(change.Require, d.table.ByID(p.ID))
	return nil
}

// Delete plans to revoke a credential, or to delete a principal with its credentials.
func (d *Delegator) Delete(row *messages.AccessRow) (*messages.ChangeAccess, error) {
	change := d.Change()
	if err := d.control(change, row); err != nil {
		return nil, err
	}
	change.Delete = append(change.Delete, row)
	return change, nil
}

// Resume plans to end the suspension of rows, in as many changes as the limits of a command need. It fails unless the
// caller controls all of them.
func (d *Delegator) Resume(rows []*messages.AccessRow) (changes []*messages.ChangeAccess, err error) {
	for _, row := range rows {
		change := d.batch(&changes)
		if err := d.control(change, row); err != nil {
			return nil, err
		}
		row = proto.CloneOf(row)
		row.Suspended = false
		change.Put = append(change.Put, row)
	}
	return changes, nil
}

// batch returns the last of the changes. It first appends a new one, unless the last has room for another row.
func (d *Delegator) batch(changes *[]*messages.ChangeAccess) *messages.ChangeAccess {
	const batchBytes = 128 << 10 // leaves room for a row and its principal of the largest size
	if n := len(*changes); n > 0 {
		last := (*changes)[n-1]
		// A row takes up to two places: its own, and that of its principal in Require.
		if len(last.Put)+len(last.Delete)+len(last.Require)+2 <= MaxChangeRows && proto.Size(last) <= batchBytes {
			return last
		}
	}
	change := d.Change()
	*changes = append(*changes, change)
	return change
}
