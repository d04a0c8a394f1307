package auth

import (
	"cmp"
	"fmt"

	"tiercel/cmd/tiercel/internal/cli"
)

func whoamiCommand() *cli.Command {
	return cli.Client(&cli.Command{
		Use:     "whoami",
		Short:   "Show what your token may do",
		Long:    `Asks the server for the name, the role, the tenant and the expiry of the token that you use.`,
		Example: "  tiercel whoami\n  tiercel whoami --output json",
	}, func(c *cli.Call) error {
		who, err := c.Conn.WhoAmI(c.Context())
		return c.Show(who, err, func() {
			name := who.Name
			if !who.Authenticated {
				name += ": this server does not require a token"
			}
			fmt.Fprintf(c, "name     %s\nrole     %s\ntenant   %s\nexpires  %s\n", name, who.Role,
				cmp.Or(cli.Text(who.Tenant), "none: the whole cluster"), cmp.Or(cli.Text(who.ExpiresAt), "never"))
		})
	})
}
