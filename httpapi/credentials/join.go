package credentials

import (
	"cmp"
	"context"
	"crypto/rand"
	"fmt"
	"strings"
	"time"

	"github.com/valyala/fasthttp"

	"tiercel/cluster/access"
	"tiercel/cluster/model"
	"tiercel/httpapi/api"
	"tiercel/httpapi/backend"
	"tiercel/httpapi/parse"
	"tiercel/httpapi/request"
	"tiercel/messages"
)

const joinTokens = Kind(messages.AccessKind_ACCESS_JOIN_TOKEN)

// openManaged is openView for the authorities and join tokens. A node can do anything, so they need all rights.
func openManaged(c *request.Call) (*view, error) {
	if c.Env.Config.Authority == nil {
		return nil, model.Errorf(model.CodeConflict, op,
			"this cluster does not manage its certificates; that needs 'tiercel server --secure'")
	}
	v, err := openView(c, scope{})
	if err != nil {
		return nil, err
	}
	// Covers fails unless the caller has all rights of this principal, an admin of the cluster. The name is only for
	// the error message.
	return v, v.Covers(&model.Principal{Name: "a node", Role: model.RoleAdmin})
}

// CreateJoinToken answers POST /cluster/join-tokens.
func CreateJoinToken(c *request.Call) error {
	f := c.ReadObject("name", "expires_in_seconds", "rejoin")
	name := cmp.Or(f.Text("name"), "join-"+strings.ToLower(rand.Text()[:8]))
	rejoin := f.Flag("rejoin")
	f.Check(checkName(name))
	const maxSeconds = int64(access.MaxJoinTokenLifetime / time.Second)
	seconds := int64(f.Count("expires_in_seconds"))
	f.Require(!f.Has("expires_in_seconds") || (seconds > 0 && seconds <= maxSeconds),
		`"expires_in_seconds" must be from 1 to %d (30 days)`, maxSeconds)
	if f.Err != nil {
		return f.Err
	}
	v, err := openManaged(c)
	if err != nil {
		return err
	}
	// The token includes the hash of the authority's key, by which the joining node recognizes the cluster.
	pin, err := c.Env.Config.Authority.Pin(v.table)
	if err != nil {
		return err
	}
	token, err := access.NewJoinToken(rand.Reader, pin, rejoin)
	if err != nil {
		return err
	}
	change, err := v.CreateJoinToken(token, name, time.Now(), time.Duration(seconds)*time.Second)
	if err != nil {
		return err
	}
	if err := c.Env.Config.Access.Change(c.Context(), change); err != nil {
		return err
	}
	made := showJoinToken(change.Put[0])
	made.Token = token.Text()
	made.Command = c.Env.Config.Authority.Command(token.Text())
	c.AuditDetail = "created the join token " + name
	c.HTTP.Response.Header.Set("Cache-Control", "no-store")
	return c.AnswerValueAs(fasthttp.StatusCreated, made)
}

func showJoinToken(row *messages.AccessRow) api.JoinToken {
	// A join token has no principal. showRow is used only for the state and the expiry.
	shown := showRow(row, &model.Principal{})
	return api.JoinToken{
		Name: row.Name, Rejoin: row.GetJoinToken().Rejoin, State: shown.State, ExpiresAt: shown.ExpiresAt,
		CreatedBy: row.CreatedBy,
	}
}

// ListJoinTokens answers GET /cluster/join-tokens.
func ListJoinTokens(c *request.Call) error {
	v, err := openManaged(c)
	if err != nil {
		return err
	}
	list := api.JoinTokenList{JoinTokens: []api.JoinToken{}}
	for _, i := range v.items(joinTokens, "") {
		list.JoinTokens = append(list.JoinTokens, showJoinToken(i.row))
	}
	return c.AnswerValue(list)
}

// RevokeJoinToken answers DELETE /cluster/join-tokens/{name}.
func RevokeJoinToken(c *request.Call) error {
	v, err := openManaged(c)
	if err != nil {
		return err
	}
	row, err := v.find(joinTokens, pathName(c))
	if err != nil {
		return err
	}
	change, err := v.Delete(row)
	if err != nil {
		return err
	}
	return c.AnswerEmpty(c.Env.Config.Access.Change(c.Context(), change))
}

// ShowAuthorities answers GET /cluster/authorities.
func ShowAuthorities(c *request.Call) error {
	v, err := openManaged(c)
	if err != nil {
		return err
	}
	shown, err := c.Env.Config.Authority.Describe(c.Context(), v.table)
	if err != nil {
		return err
	}
	return c.AnswerValue(shown)
}

// RotateAuthority answers POST /cluster/authorities.
func RotateAuthority(c *request.Call) error {
	return changeAuthorities(c, backend.Authority.PlanRotation)
}

// WithdrawAuthorities answers DELETE /cluster/authorities.
func WithdrawAuthorities(c *request.Call) error {
	return changeAuthorities(c, backend.Authority.PlanWithdrawal)
}

func changeAuthorities(
	c *request.Call, plan func(backend.Authority, context.Context, *access.Table, *messages.ChangeAccess, bool) error,
) error {
	force, err := parse.HasFlag(c.Query, "force")
	if err != nil {
		return err
	}
	v, err := openManaged(c)
	if err != nil {
		return err
	}
	change := v.Change()
	err = plan(c.Env.Config.Authority, c.Context(), v.table, change, force)
	if err == nil && len(change.Put)+len(change.Delete) > 0 {
		err = c.Env.Config.Access.Change(c.Context(), change)
	}
	if err != nil {
		return err
	}
	if len(change.Delete) > 0 { // nodes store all withdrawals of a change together
		withdrawn := change.Delete[0].GetAuthority()
		c.WarnUnstored("withdrawal", c.Env.Config.Authority.AwaitWithdrawal(c.Context(), withdrawn))
	}
	var done api.AuthorityChange
	for _, row := range change.Delete {
		if row.GetAuthority() != nil {
			done.Withdrawn++
		}
	}
	// The table is from before the change, so a new signer in change.Put must come last.
	for _, row := range append(v.table.Rows(messages.AccessKind_ACCESS_AUTHORITY), change.Put...) {
		if row.GetAuthority().Signs {
			done.Signer = row.Name
		}
	}
	c.AuditDetail = fmt.Sprintf("%s signs; %d withdrawn", done.Signer, done.Withdrawn)
	return c.AnswerValue(done)
}
