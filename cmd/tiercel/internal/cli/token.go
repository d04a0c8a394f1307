package cli

import (
	tiercel "tiercel/clients/go"
	"tiercel/cmd/tiercel/internal/login"
)

// Logins returns the user's saved logins.
func (a *App) Logins() login.Store { return login.UserStore(a.Variable) }

// findToken sets o.TokenSource to TIERCEL_TOKEN_FILE, or else to the saved login for o.Server. --token and
// TIERCEL_TOKEN take precedence.
func (c *Call) findToken(o *tiercel.Options) (err error) {
	if o.Token != "" {
		return nil
	}
	if file := c.Variable("TIERCEL_TOKEN_FILE"); file != "" {
		o.TokenSource = tiercel.TokenFile(file)
		return nil
	}
	c.login, err = c.Logins().Open(o.Server)
	if c.login != nil {
		o.TokenSource = c.login.Token
	}
	return err
}
