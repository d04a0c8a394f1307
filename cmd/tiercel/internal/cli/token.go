package cli

import (
	"slices"

	tiercel "tiercel/clients/go"
	"tiercel/cmd/tiercel/internal/login"
)

// Logins returns the user's saved logins.
func (a *App) Logins() login.Store { return login.UserStore(a.Variable) }

// findToken uses the first of --token, TIERCEL_TOKEN, TIERCEL_TOKEN_FILE, the saved login for o.Server, and the local
// node's token.
func (c *Call) findToken(o *tiercel.Options) (err error) {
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
		o.Token, o.NoSpread = c.localToken, true // other nodes must not see the token
	}
	return err
}
