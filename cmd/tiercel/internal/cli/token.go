package cli

import (
	"errors"
	"fmt"
	"slices"
	"strings"

	tiercel "tiercel/clients/go"
	"tiercel/cluster/model"
	"tiercel/cmd/tiercel/internal/login"
)

// Logins returns the user's saved logins.
func (a *App) Logins() login.Store { return login.UserStore(a.Variable) }

// findToken uses the first of --token, TIERCEL_TOKEN, TIERCEL_TOKEN_FILE, the saved login for o.Server, and the local
// node's token.
func (c *Call) findToken(o *tiercel.Options) (err error) {
	// o.Token has --token or TIERCEL_TOKEN. An explicitly empty --token means to send none.
	if o.Token != "" || c.Changed("token") {
		return nil
	}
	if file := c.Variable("TIERCEL_TOKEN_FILE"); file != "" {
		o.TokenSource = tiercel.TokenFile(file)
		return nil
	}
	// A script whose token is empty by mistake must not act as the user, or become an admin.
	if slices.Contains(c.Environ, "TIERCEL_TOKEN=") || slices.Contains(c.Environ, "TIERCEL_TOKEN_FILE=") {
		return nil
	}
	c.login, err = c.Logins().Open(o.Server)
	if c.login != nil {
		o.TokenSource = c.login.Token
	} else if c.localToken != "" {
		o.Token = c.localToken
		o.NoSpread = true // other nodes must not see the token
	}
	return err
}

// explainLogin adds where the user is signed in to the error of a request that had no token.
func (c *Call) explainLogin(err error) error {
	e, ok := errors.AsType[*model.Error](err)
	if !ok || e.Code != model.CodeUnauthenticated || c.Options.Token != "" || c.Options.TokenSource != nil {
		return err
	}
	session, _ := c.Logins().Open(c.Options.Server)
	if servers := c.Logins().Servers(); session == nil && len(servers) > 0 {
		e.Message += fmt.Sprintf("; you are signed in only with --server %s, and a login applies to no other address",
			strings.Join(servers, " or "))
	}
	return err
}
