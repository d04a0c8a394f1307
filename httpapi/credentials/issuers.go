package credentials

import (
	"cmp"
	"fmt"
	"maps"
	"slices"
	"time"

	"tiercel/cluster/access"
	"tiercel/cluster/model"
	"tiercel/httpapi/api"
	"tiercel/httpapi/parse"
	"tiercel/httpapi/render"
	"tiercel/httpapi/request"
	"tiercel/messages"
)

// SignIn answers GET /sign-in.
func SignIn(c *request.Call) error {
	if c.Env.Config.Issuers == nil {
		return c.AnswerValue(api.SignIn{Issuers: []api.SignInIssuer{}})
	}
	return c.AnswerValue(c.Env.Config.Issuers.SignIn())
}

// ListIssuers answers GET /issuers.
func ListIssuers(c *request.Call) error {
	v, err := openView(c, scope{})
	if err != nil {
		return err
	}
	list := []api.Issuer{}
	for _, row := range v.table.Rows(messages.AccessKind_ACCESS_ISSUER) {
		shown := showIssuer(c, row, c.Start)
		for i, m := range row.GetIssuer().Mappings {
			// A mapping refers to its principal by id, so a new principal of the same name does not revive it.
			shown.Mappings[i].Deleted = v.table.ByID(m.PrincipalId) == nil
		}
		list = append(list, shown)
	}
	return c.AnswerValue(api.IssuerList{Issuers: list})
}

// SetIssuer answers PUT /issuers/{name}.
func SetIssuer(c *request.Call) error {
	issuer, err := readIssuer(c)
	if err == nil && c.Env.Config.Issuers != nil {
		err = c.Env.Config.Issuers.Check(issuer)
	}
	if err == nil {
		err = checkName(pathName(c))
	}
	if err != nil {
		c.OmitAuditBody() // it may have a private key
		return err
	}
	var row *messages.AccessRow
	err = commit(c, scope{}, func(v *view) (*messages.ChangeAccess, error) {
		change, err := v.SetIssuer(pathName(c), issuer)
		if err != nil {
			return nil, err
		}
		row = change.Put[len(change.Put)-1]
		return change, nil
	})
	if err != nil {
		return err
	}
	return c.AnswerValue(showIssuer(c, row, time.Now()))
}

// DeleteIssuer answers DELETE /issuers/{name}.
func DeleteIssuer(c *request.Call) error {
	return c.AnswerEmpty(commit(c, scope{}, func(v *view) (*messages.ChangeAccess, error) {
		row, err := v.find(Kind(messages.AccessKind_ACCESS_ISSUER), pathName(c))
		if err != nil {
			return nil, err
		}
		c.AuditDetail = fmt.Sprintf("the issuer %s at %s", row.Name, row.GetIssuer().Url)
		return v.Delete(row)
	}))
}

func readIssuer(c *request.Call) (*messages.IssuerRow, error) {
	text, err := c.ReadJSON()
	if err != nil {
		return nil, err
	}
	f := parse.FieldsOf(c.Decoded(parse.DecodeTree(text)))
	allowOnly(f, "url", "audiences", "client_id", "scopes", "ca_pem", "jwks", "mappings")
	issuer := &messages.IssuerRow{
		Url: f.Text("url"), Audiences: f.Texts("audiences"), ClientId: f.Text("client_id"), Scopes: f.Texts("scopes"),
		CaPem: f.Text("ca_pem"), Jwks: f.Text("jwks"),
	}
	list, isList := f.Object["mappings"].([]any)
	f.Require(isList, `the field "mappings" must be a list`)
	for _, item := range list {
		mapping, err := readMapping(item)
		f.Check(err)
		issuer.Mappings = append(issuer.Mappings, mapping)
	}
	return issuer, f.Err
}

func readMapping(item any) (*messages.ClaimMapping, error) {
	object, _ := item.(parse.Object)
	claims, isObject := object["claims"].(parse.Object)
	f := parse.FieldsOf(object, nil)
	f.Require(isObject, `a mapping must be an object whose "claims" are an object of patterns`)
	allowOnly(f, "claims", "tenant", "cluster", "principal")
	m := &messages.ClaimMapping{Tenant: f.Text("tenant"), Principal: f.Text("principal")}
	// Exactly one of the two must be given.
	f.Require(f.Flag("cluster") != (m.Tenant != ""), `a mapping needs either "tenant" or "cluster"`)
	f.Check(checkName(m.Principal))
	// A mapping to the cluster has no tenant. The default one stands in, so that the check passes.
	f.Check(model.CheckTenant(cmp.Or(m.Tenant, model.DefaultTenant)))
	for _, claim := range slices.Sorted(maps.Keys(claims)) {
		pattern, isText := claims[claim].(string)
		f.Require(isText, "the pattern of a claim must be a string")
		m.Claims = append(m.Claims, &messages.ClaimMatch{Claim: claim, Pattern: pattern})
	}
	return m, f.Err
}

func showIssuer(c *request.Call, row *messages.AccessRow, now time.Time) api.Issuer {
	issuer := row.GetIssuer()
	shown := api.Issuer{
		Name: row.Name, State: stateOf(row), ExpiresAt: render.OptionalTimestamp(row.ExpiresUnixMs),
		CreatedBy: row.CreatedBy,
		IssuerRequest: api.IssuerRequest{
			URL: issuer.Url, Audiences: issuer.Audiences, ClientID: issuer.ClientId, Scopes: issuer.Scopes,
			CAPEM: issuer.CaPem, JWKS: issuer.Jwks,
		},
	}
	for _, m := range issuer.Mappings {
		shown.CreatedBy = access.Union(shown.CreatedBy, m.CreatedBy)
		claims := map[string]string{}
		for _, match := range m.Claims {
			claims[match.Claim] = match.Pattern
		}
		shown.Mappings = append(shown.Mappings,
			api.ClaimMapping{Claims: claims, Tenant: m.Tenant, Cluster: m.Tenant == "", Principal: m.Principal})
	}
	if c.Env.Config.Issuers != nil {
		shown.Problem = c.Env.Config.Issuers.Problem(row, now)
	}
	return shown
}
