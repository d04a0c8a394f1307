package credentials

import (
	"cmp"
	"fmt"
	"maps"
	"time"

	"github.com/valyala/fasthttp"

	"tiercel/cluster/access"
	"tiercel/cluster/model"
	"tiercel/httpapi/api"
	"tiercel/httpapi/parse"
	"tiercel/httpapi/render"
	"tiercel/httpapi/request"
	"tiercel/messages"
)

// readCreation reads the body of POST /tokens or POST /keys. The audit log gets it without the secret key. Masking by
// pattern would miss a secret that is escaped.
func (k Kind) readCreation(c *request.Call, known ...string) *parse.Fields {
	if k == Keys {
		known = append(known, "access_key", "secret_key")
	}
	f := readBody(c, known...)
	if f.Err == nil && adopts(f) {
		logged := maps.Clone(f.Object)
		delete(logged, "secret_key")
		delete(logged, "access_key") // it may be the secret, by mistake; the detail has it after a success
		c.OmitAuditBody()
		c.AuditDecoded(logged)
	}
	return f
}

func adopts(f *parse.Fields) bool { return f.Has("access_key") || f.Has("secret_key") }

// adopt answers POST /keys with an existing key pair: 201, or 200 if the cluster has that very key already.
func adopt(c *request.Call, f *parse.Fields, a access.Adoption) error {
	a.Access = f.Text("access_key")
	a.Secret = f.Text("secret_key")
	f.Require(f.Has("access_key") && f.Has("secret_key"), `give both "access_key" and "secret_key", or neither`)
	if f.Err != nil {
		return f.Err
	}
	if err := access.CheckPair(a.Access, a.Secret); err != nil {
		return err
	}
	var shown api.Credential
	err := commit(c, scope{tenant: a.Tenant}, func(v *view) (change *messages.ChangeAccess, err error) {
		row, change, err := v.planAdoption(c, a)
		if err == nil {
			shown = showRow(row, cmp.Or(v.table.Principal(a.Tenant, a.Principal), a.Rights))
			shown.Unchanged = change == nil
		}
		return change, err
	})
	if err != nil {
		return err
	}
	status := fasthttp.StatusOK
	outcome := "had already adopted"
	if !shown.Unchanged {
		status = fasthttp.StatusCreated
		outcome = "adopted"
		shown.CreatedAt = render.OptionalTimestamp(time.Now().UnixMilli())
	}
	c.AuditDetail = fmt.Sprintf("%s the access key %s as the key %s for the principal %s of %s", outcome, a.Access,
		a.Name, a.Principal, access.Binding(a.Tenant))
	return c.AnswerValueAs(status, shown)
}

// planAdoption returns the row of the key, and the change that stores it. That is nil if the row is stored already.
func (v *view) planAdoption(c *request.Call, a access.Adoption) (*messages.AccessRow, *messages.ChangeAccess, error) {
	// This comes first, because the errors below reveal whether any tenant has the access key.
	if err := v.MayAdopt(); err != nil {
		return nil, nil, err
	}
	if v.file.HasKey(a.Access) { // the node would never look at the adopted key
		return nil, nil, model.Errorf(model.CodeConflict, op,
			"this access key is in this node's token file, or is its root key; remove it there first")
	}
	store := c.Env.Config.Access
	purpose := access.KeyPurpose(a.Access)
	// The cluster has this access key. That is a success only if the request repeats the adoption that stored it, with
	// the same secret. CheckRepeat returns conflict otherwise.
	if row := v.table.KeyRow(a.Access); row != nil {
		secret, err := store.Open(purpose, row.GetKey().SealedSecret)
		if err != nil {
			return nil, nil, &model.Error{Code: model.CodeUnavailable, Op: op, Err: err,
				Message: "the cluster has this access key, but this node cannot decrypt its secret; try another node"}
		}
		return row, nil, v.CheckRepeat(a, row, secret, time.Now())
	}
	if err := v.claimNames(c, Keys, a.Name, a.Principal); err != nil {
		return nil, nil, err
	}
	sealed, err := store.Seal(c.Context(), purpose, []byte(a.Secret))
	if err != nil {
		return nil, nil, err
	}
	key := &messages.S3KeyRow{Principal: a.Principal, AccessKey: a.Access, SealedSecret: sealed, Adopted: true}
	row := &messages.AccessRow{Tenant: a.Tenant, Name: a.Name, Kind: &messages.AccessRow_Key{Key: key}}
	change, err := v.Create(row, a.Rights, a.Expires)
	if err != nil {
		return nil, nil, err
	}
	// The key is the last row of the change. A new principal comes before it.
	return change.Put[len(change.Put)-1], change, nil
}
