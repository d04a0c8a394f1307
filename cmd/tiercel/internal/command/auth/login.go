package auth

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"os/exec"
	"runtime"
	"strings"
	"time"

	tiercel "tiercel/clients/go"
	"tiercel/cluster/model"
	"tiercel/cmd/tiercel/internal/cli"
	"tiercel/cmd/tiercel/internal/login"
	"tiercel/httpapi/api"
)

// signInTimeout is how long the user has to sign in.
const signInTimeout = 15 * time.Minute

type loginFlags struct {
	device, printToken bool
	port               uint16
	consent            login.Consent
}

func loginCommand() *cli.Command {
	var f loginFlags
	cmd := cli.Client(&cli.Command{
		Use:   "login [ISSUER]",
		Short: "Sign in through your organization's identity provider",
		Long: `Signs you in with a browser, and saves the login in ~/.config/tiercel/logins.json. Later commands
for the same --server use it and refresh it. ISSUER is needed only if the cluster has several.

The first login needs --trust with the client that your organization has registered for the server.
Tokens of that client then go to no other server.

On a machine without a browser, it shows a code to enter on another device. The variable BROWSER
names the program that opens the page.`,
		Example: "  tiercel login --server https://store.example.com:8880 --trust tiercel@https://id.example.com\n" +
			"  tiercel login corp --device\n  tiercel login --print-token",
	}, func(c *cli.Call) error {
		if f.printToken {
			return printToken(c)
		}
		return f.run(c)
	})
	cmd.Flags().StringVar(&f.consent.Client, "trust", "", "the server's `CLIENT`, as CLIENT_ID@ISSUER_URL")
	cmd.Flags().StringVar(&f.consent.SameCluster, "same-cluster", "",
		"`URL` of an earlier login, if --server is another address of that cluster")
	cmd.Flags().BoolVar(&f.device, "device", false, "sign in on another device (default: if there is no browser)")
	cmd.Flags().Uint16Var(&f.port, "port", 0, "local `PORT` to which the browser returns (default: any)")
	cmd.Flags().BoolVar(&f.printToken, "print-token", false,
		"only print the saved login's current token, for example for HF_TOKEN")
	return cmd
}

func (f *loginFlags) run(c *cli.Call) error {
	// c.Conn may have another token or an expired login, so this uses its own client. It sends no token at first, and
	// then the new one. It names no tenant, which the new token may not cover, and discovers no other nodes.
	var token string // none until the sign-in: an older one may have expired
	o := c.Options
	o.Token = ""
	o.Tenant = ""
	o.Learn = false
	o.TokenSource = func(context.Context) (string, error) { return token, nil }
	conn, err := cli.NewClient(o)
	if err != nil {
		return err
	}
	defer conn.Close()
	issuer, err := chooseIssuer(c, conn)
	if err != nil {
		return err
	}
	// The server names the issuer and the client, and will receive the token. Bind requires the user's consent to that
	// pair, or a server could obtain tokens that are meant for another one.
	if err := c.Logins().Bind(o.Server, issuer.URL, issuer.ClientID, f.consent); err != nil {
		return err
	}
	made, err := f.signIn(c, issuer)
	switch {
	case c.Context().Err() != nil:
		return errors.New("the sign-in was interrupted")
	case errors.Is(err, context.DeadlineExceeded):
		return errors.New("the sign-in has timed out; run 'tiercel login' again")
	case err != nil:
		return model.Errorf(model.CodeUnauthenticated, "sign in with "+issuer.Name, "%w", err)
	}
	// The login is saved only if the cluster accepts its token.
	token = made.IDToken
	who, err := conn.WhoAmI(c.Context())
	if err != nil {
		return model.Errorf(model.CodeOf(err), "", "%s has signed you in, but the cluster has not: %s",
			issuer.Name, cli.Reason(err))
	}
	if err := c.Logins().Save(o.Server, made); err != nil {
		return fmt.Errorf("cannot save the login: %w", err)
	}
	if made.RefreshToken == "" {
		c.Notef("the issuer gave no refresh token, so this login ends at %s", made.ExpiresAt.Format(time.DateTime))
	}
	for _, name := range []string{"TIERCEL_TOKEN", "TIERCEL_TOKEN_FILE"} {
		if c.Variable(name) != "" {
			c.Notef("warning: %s takes precedence over this login; unset it", name)
		}
	}
	return c.Result(who, nil, "signed in to %s as %s, with the rights of %s\n", o.Server, who.Subject, who.Name)
}

func chooseIssuer(c *cli.Call, conn *tiercel.Client) (*api.SignInIssuer, error) {
	offered, err := conn.SignIn(c.Context())
	if err != nil {
		return nil, err
	}
	var names []string
	for _, issuer := range offered.Issuers {
		if issuer.Name == c.Arg() || (c.Arg() == "" && len(offered.Issuers) == 1) {
			return &issuer, nil
		}
		names = append(names, issuer.Name)
	}
	if len(names) == 0 {
		return nil, model.Errorf(model.CodeNotFound, "", "%s has no issuer to sign in with; "+
			"an admin adds one with 'tiercel access issuer set --client-id'", conn.Server())
	}
	return nil, cli.Usagef("name one of the cluster's issuers: %s", strings.Join(names, ", "))
}

func (f *loginFlags) signIn(c *cli.Call, with *api.SignInIssuer) (*login.Login, error) {
	ctx, cancel := context.WithTimeout(c.Context(), signInTimeout)
	defer cancel()
	issuer, err := login.Discover(ctx, with.URL, with.CAPEM, with.ClientID, with.Scopes)
	if err != nil {
		return nil, err
	}
	browser := findBrowser(c)
	// --port asks for the browser flow even without a local browser, for example through a forwarded port.
	if !c.Changed("device") {
		f.device = browser == "" && f.port == 0 && issuer.HasDeviceFlow()
	}
	switch {
	case f.device && !issuer.HasDeviceFlow():
		return nil, errors.New("the issuer has no device flow; use --port, and forward that port with 'ssh -L'")
	case f.device:
		return issuer.WithDevice(ctx, func(page, code string) {
			c.Notef("to sign in, open this page on any device, and confirm the code %.40q:\n\n  %s", code, page)
		})
	}
	return issuer.WithBrowser(ctx, f.port, func(page string) {
		c.Notef("to sign in, open this page in a browser on this machine:\n\n  %s", page)
		if browser != "" {
			go func() { _ = exec.Command(browser, page).Run() }() // if it fails, the user has the URL
		}
	})
}

// findBrowser returns the program that opens a URL for the user, or "".
func findBrowser(c *cli.Call) string {
	standard := ""
	switch {
	// Over SSH, the browser would open on a screen that the user does not see.
	case runtime.GOOS == "darwin" && c.Variable("SSH_CONNECTION") == "":
		standard = "open"
	case c.Variable("DISPLAY")+c.Variable("WAYLAND_DISPLAY") != "":
		standard = "xdg-open"
	}
	return cmp.Or(c.Variable("BROWSER"), standard)
}

func printToken(c *cli.Call) error {
	session, err := c.Logins().Open(c.Options.Server)
	if err != nil {
		return err
	}
	if session == nil {
		return model.Errorf(model.CodeUnauthenticated, "", "you are not signed in to %s; run 'tiercel login'",
			c.Options.Server)
	}
	token, err := session.Token(c.Context())
	return c.Result(map[string]string{"token": token}, err, "%s\n", token)
}

func logoutCommand() *cli.Command {
	return cli.Client(&cli.Command{
		Use:   "logout",
		Short: "Delete the saved login for a server",
		Long: `Deletes what 'tiercel login' has saved for --server, and asks the issuer to revoke its refresh token.
A token that you have printed stays valid until it expires.`,
		Example: "  tiercel logout",
	}, func(c *cli.Call) error {
		removed, err := c.Logins().Remove(c.Options.Server)
		result := "you were not signed in to %s\n"
		for _, l := range removed {
			result = "signed out of %s\n"
			if err := l.Revoke(c.Context()); err != nil {
				c.Notef("warning: the refresh token was not revoked: %v; end the session at %s", err, l.Issuer)
			}
		}
		return c.Result(map[string]int{"removed": len(removed)}, err, result, c.Options.Server)
	})
}
