package credentials

import (
	"cmp"
	"fmt"
	"net"
	"net/url"
	"os"
	"slices"
	"strconv"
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

// openSelfService reads the table with a quorum, and returns it with the caller's self-service.
func openSelfService(c *request.Call) (*access.Table, *access.SelfService, error) {
	if err := checkAuthenticates(c); err != nil {
		return nil, nil, err
	}
	if c.Env.Config.Access == nil {
		return nil, nil, request.NoRoute(c)
	}
	table, err := c.Env.Config.Access.Refresh(c.Context())
	if err != nil {
		return nil, nil, err
	}
	self, err := access.NewSelfService(table, c.Who, time.Now())
	return table, self, err
}

// ListPersonal answers GET /personal/credentials. A caller who can have none gets empty lists and the reason.
func ListPersonal(c *request.Call) error {
	list := api.PersonalCredentials{Tokens: []api.Credential{}, Keys: []api.Credential{}}
	table, self, err := openSelfService(c)
	if err == nil {
		for k, shown := range map[Kind]*[]api.Credential{Tokens: &list.Tokens, Keys: &list.Keys} {
			for _, row := range self.Rows(messages.AccessKind(k)) {
				*shown = append(*shown, showOwn(table, row))
			}
		}
		var longest time.Duration
		longest, err = self.MaxLifetime()
		list.MaxLifetimeSeconds = int64(longest / time.Second)
	}
	// These codes mean that the caller can have no personal credentials, as on a node without authentication.
	if code := model.CodeOf(err); code == model.CodePermissionDenied || code == model.CodeConflict {
		list.Refusal = render.ClientError(err).Message
		err = nil
	}
	if err != nil {
		return err
	}
	cfg := &c.Env.Config
	if cfg.CAFile != "" {
		roots, err := os.ReadFile(cfg.CAFile) // a rotation changes it
		if err != nil {
			return fmt.Errorf("read the cluster's CA: %w", err)
		}
		list.CAPEM = string(roots)
	}
	list.MayShare = c.MayShare()
	list.S3Endpoint = s3Endpoint(cfg.S3, c.HTTP.LocalAddr(), string(c.HTTP.Host()), cfg.TLS != nil)
	return c.AnswerValue(list)
}

// s3Endpoint returns the URL of the S3 listener for a client whose request for host has arrived at local, or "" if S3
// is off. It prefers that host, because the client may be unable to reach the node's own address.
func s3Endpoint(s3 *net.TCPAddr, local net.Addr, host string, secure bool) string {
	if s3 == nil {
		return ""
	}
	name := (&url.URL{Host: host}).Hostname()
	// If S3 listens on only one address, and the request has arrived at another, host does not lead there.
	if arrived, ok := local.(*net.TCPAddr); !s3.IP.IsUnspecified() && (!ok || !arrived.IP.Equal(s3.IP)) {
		name = s3.IP.String()
	}
	endpoint := url.URL{Scheme: "http", Host: net.JoinHostPort(name, strconv.Itoa(s3.Port))}
	if secure {
		endpoint.Scheme = "https"
	}
	return endpoint.String()
}

// CreatePersonal answers POST /personal/tokens and POST /personal/keys.
func (k Kind) CreatePersonal(c *request.Call) error {
	f := readFields(c, "name", "role", "grants", "expires_in_seconds")
	name := f.Text("name")
	lasts := request.Lifetime(f)
	// The role and the grants only narrow the caller's own rights. Without them, the limit is the role read-write.
	limit := readRights(f, c.Who.Tenant, c.Who.Name)
	f.Check(checkName(name))
	if f.Err != nil {
		return f.Err
	}
	_, self, err := openSelfService(c)
	if err != nil {
		return err
	}
	row := &messages.AccessRow{Name: name}
	secret, err := k.generate(c, row, c.Who.Name)
	if err != nil {
		return err
	}
	change, err := self.Create(row, limit, lasts)
	if err != nil {
		return err
	}
	if err := c.Env.Config.Access.Change(c.Context(), change); err != nil {
		return err
	}
	// The catalog sees no conflict between two creations, or with the revocation of a sign-in. So the secret is handed
	// out only after a check against a newer table.
	made, err := confirm(c, change.Put[0])
	if err != nil {
		return err
	}
	c.AuditDetail = fmt.Sprintf("created the %s %s", k, change.Put[0].Name)
	made.Token = secret.Token
	made.SecretKey = secret.SecretKey
	if k == Keys {
		c.AuditDetail += ", with the access key " + made.AccessKey
	}
	c.HTTP.Response.Header.Set("Cache-Control", "no-store")
	return c.AnswerValueAs(fasthttp.StatusCreated, made)
}

// confirm describes a credential that was just stored. If its creator was revoked or has reached the limit meanwhile,
// it deletes the credential and fails. A revocation that is logged later finds the row by itself.
func confirm(c *request.Call, row *messages.AccessRow) (api.Credential, error) {
	table, self, err := openSelfService(c)
	if err == nil {
		err = self.Confirm(row)
	}
	if err != nil {
		// Nobody gets the secret, so a row that stays only takes its name until it is revoked or expires.
		_ = c.Env.Config.Access.Change(c.Context(), &messages.ChangeAccess{Delete: []*messages.AccessRow{row}})
		return api.Credential{}, err
	}
	return showOwn(table, cmp.Or(table.ByID(row.Id), row)), nil
}

// DeletePersonal answers DELETE of a personal token or key.
func (k Kind) DeletePersonal(c *request.Call) error {
	_, self, err := openSelfService(c)
	if err != nil {
		return err
	}
	change, found := self.Delete(messages.AccessKind(k), pathName(c))
	if !found {
		return model.Errorf(model.CodeNotFound, op, "you have no personal %s %q", k,
			request.WithoutSecrets([]byte(parse.Clip(pathName(c)))))
	}
	c.AuditDetail = fmt.Sprintf("the %s %s", k, change.Delete[0].Name)
	return c.AnswerEmpty(c.Env.Config.Access.Change(c.Context(), change))
}

// removeCreatedWith deletes the personal credentials that were created with a revoked token. They have ended with it,
// so a failure only leaves their rows until they expire. They are not deleted in the same change as the token, because
// its holder could then make the revocation fail, by deleting one of them at the same time.
func removeCreatedWith(c *request.Call, token *messages.AccessRow) {
	store := c.Env.Config.Access
	table, err := store.Table(time.Now()) // the revocation has refreshed it
	if err != nil {
		return
	}
	for rows := range slices.Chunk(table.CreatedWith(token), access.MaxChangeRows) {
		_ = store.Change(c.Context(), &messages.ChangeAccess{Delete: rows})
	}
}

// showOwn describes a personal credential to its creator, who knows it by the name that they chose.
func showOwn(t *access.Table, row *messages.AccessRow) api.Credential {
	shown := showPersonal(t, row)
	shown.Name = access.PersonalName(row)
	return shown
}

// showPersonal describes a personal credential with the rights and the expiry that it has now.
func showPersonal(t *access.Table, row *messages.AccessRow) api.Credential {
	name := access.OwnerName(row)
	now := time.Now()
	owner := cmp.Or(t.Principal(row.Tenant, name), &model.Principal{Name: name, Tenant: row.Tenant})
	shown := showRow(row, new(access.Narrowed(owner, row.Personal)))
	ends, err := t.CheckPersonal(row, now)
	shown.Personal = true
	shown.ExpiresAt = render.OptionalTimestamp(ends.UnixMilli())
	switch {
	case !now.Before(ends):
		shown.State = "expired"
	// Its principal or its origin is gone, or the cluster has turned self-service off.
	case err != nil && !row.Suspended:
		shown.State = "ended"
	}
	return shown
}
