package credentials

import (
	"cmp"
	"crypto/rand"
	"fmt"
	"strings"
	"time"

	"github.com/valyala/fasthttp"

	"tiercel/cluster/access"
	"tiercel/cluster/model"
	"tiercel/httpapi/api"
	"tiercel/httpapi/render"
	"tiercel/httpapi/request"
	"tiercel/messages"
)

// Kind is a kind of rows. Its exported methods are handlers.
type Kind messages.AccessKind

// The kinds that have routes here.
const (
	Tokens     = Kind(messages.AccessKind_ACCESS_TOKEN)
	Keys       = Kind(messages.AccessKind_ACCESS_KEY)
	Principals = Kind(messages.AccessKind_ACCESS_PRINCIPAL)
)

// String returns the name of the kind in the API, such as "token".
func (k Kind) String() string {
	return strings.ToLower(strings.TrimPrefix(messages.AccessKind(k).String(), "ACCESS_"))
}

// Create answers POST /tokens and POST /keys.
func (k Kind) Create(c *request.Call) error {
	f := k.readCreation(c, "name", "principal", "expires_in_seconds")
	s := bodyScope(c, f)
	name := f.Text("name")
	// Without "principal", the credential belongs to a principal of the same name, which is created if needed.
	holder := cmp.Or(f.Text("principal"), name)
	f.Check(checkName(name))
	f.Check(checkName(holder))
	rights := readRights(f, s.tenant, holder)
	f.Require(rights != nil || f.Text("principal") != "", `give "grants", a "role" or an existing "principal"`)
	var expires time.Time
	if lasts := request.Lifetime(f); lasts > 0 {
		expires = time.Now().Add(lasts)
	}
	if f.Err != nil {
		return f.Err
	}
	if adopts(f) {
		return adopt(c, f, access.Adoption{
			Tenant: s.tenant, Name: name, Principal: holder, Rights: rights, Expires: expires,
		})
	}
	var made api.Credential
	// Without scope.unnamed, names are compared only within the tenant of the new credential.
	err := commit(c, scope{tenant: s.tenant}, func(v *view) (*messages.ChangeAccess, error) {
		if err := v.claimNames(c, k, name, holder); err != nil {
			return nil, err
		}
		row := &messages.AccessRow{Tenant: s.tenant, Name: name}
		secret, err := k.generate(c, row, holder)
		if err != nil {
			return nil, err
		}
		change, err := v.Create(row, rights, expires)
		if err != nil {
			return nil, err
		}
		// The credential is the last row of the change. A new principal is not in the table yet.
		made = showRow(change.Put[len(change.Put)-1], cmp.Or(v.table.Principal(s.tenant, holder), rights))
		made.Token = secret.Token
		made.SecretKey = secret.SecretKey
		return change, nil
	})
	if err != nil {
		return err
	}
	made.CreatedAt = render.OptionalTimestamp(time.Now().UnixMilli())
	c.AuditDetail = fmt.Sprintf("created the %s %s for the principal %s of %s", k, name, holder,
		access.Binding(s.tenant))
	if k == Keys {
		c.AuditDetail += ", with the access key " + made.AccessKey
	}
	c.HTTP.Response.Header.Set("Cache-Control", "no-store")
	return c.AnswerValueAs(fasthttp.StatusCreated, made)
}

// claimNames returns an error unless a new credential and its principal may have their names.
func (v *view) claimNames(c *request.Call, k Kind, name, holder string) error {
	// An item without a row is from the token file. Delegator.Create rejects a name that the table has.
	if found := v.items(k, name); len(found) > 0 && found[0].row == nil {
		return model.Errorf(model.CodeConflict, op, "this node's token file has a %s %q; choose another name", k, name)
	}
	return v.claimName(c, holder)
}

// generate returns a new secret, and puts its stored form into row.
func (k Kind) generate(c *request.Call, row *messages.AccessRow, holder string) (secret api.Credential, err error) {
	if k == Tokens {
		if secret.Token, err = access.NewSecret(rand.Reader); err != nil {
			return secret, err
		}
		hash, err := access.HashOf(secret.Token)
		row.Kind = &messages.AccessRow_Token{Token: &messages.TokenRow{Principal: holder, Sha256: hash[:]}}
		return secret, err
	}
	key := &messages.S3KeyRow{Principal: holder}
	row.Kind = &messages.AccessRow_Key{Key: key}
	if key.AccessKey, secret.SecretKey, err = access.NewKey(rand.Reader); err != nil {
		return secret, err
	}
	purpose := access.KeyPurpose(key.AccessKey)
	key.SealedSecret, err = c.Env.Config.Access.Seal(c.Context(), purpose, []byte(secret.SecretKey))
	return secret, err
}

// List answers GET /tokens and GET /keys.
func (k Kind) List(c *request.Call) error {
	shown, next, err := page(c, k, (*view).showCredential)
	if err != nil {
		return err
	}
	if k == Keys {
		return c.AnswerValue(api.S3KeyList{Keys: shown, NextCursor: next})
	}
	return c.AnswerValue(api.TokenList{Tokens: shown, NextCursor: next})
}

func (v *view) showCredential(i item) api.Credential {
	if i.row.GetPersonal() != nil {
		return showPersonal(v.table, i.row)
	}
	if i.row != nil {
		return showRow(i.row, v.principalOf(i))
	}
	row := &messages.AccessRow{Name: i.name}
	if !i.entry.Expires.IsZero() {
		row.ExpiresUnixMs = i.entry.Expires.UnixMilli()
	}
	shown := showRow(row, v.principalOf(i))
	shown.Source = string(model.SourceFile)
	shown.AccessKey = i.entry.Access
	return shown
}

func showRow(row *messages.AccessRow, holder *model.Principal) api.Credential {
	p := showPrincipal(holder)
	return api.Credential{
		Name: row.Name, Tenant: p.Tenant, Principal: p.Name, Role: p.Role, Grants: p.Grants,
		Source: string(model.SourceCluster), State: stateOf(row), AccessKey: row.GetKey().GetAccessKey(),
		ExpiresAt: render.OptionalTimestamp(row.ExpiresUnixMs),
		CreatedAt: render.OptionalTimestamp(row.CreatedUnixMs), CreatedBy: row.CreatedBy,
		Adopted: row.GetKey().GetAdopted(),
	}
}

func stateOf(row *messages.AccessRow) string {
	switch {
	case row.ExpiresUnixMs != 0 && row.ExpiresUnixMs <= time.Now().UnixMilli():
		return "expired"
	case row.Suspended:
		return "suspended"
	}
	return "active"
}

// Delete answers DELETE of a token, a key or a principal.
func (k Kind) Delete(c *request.Call) error {
	s, err := queryScope(c)
	if err != nil {
		return err
	}
	var deleted *messages.AccessRow
	err = commit(c, s, func(v *view) (_ *messages.ChangeAccess, err error) {
		if deleted, err = v.find(k, pathName(c)); err != nil {
			return nil, err
		}
		c.AuditDetail = fmt.Sprintf("the %s %s of %s", k, deleted.Name, access.Binding(deleted.Tenant))
		c.AuditTenant = deleted.Tenant
		return v.Delete(deleted)
	})
	// The personal credentials that were created with this token have ended with it. Remove their rows, too.
	if err == nil && k == Tokens {
		removeCreatedWith(c, deleted)
	}
	return c.AnswerEmpty(err)
}
