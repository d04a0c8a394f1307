package auth

import (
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
		if err != nil {
			return err
		}
		if c.JSON {
			return c.PrintJSON(who)
		}
		name, tenant, expires := who.Name, "none: the whole cluster", "never"
		if !who.Authenticated {
			name += ": this server asks for no token"
		}
		if who.Tenant != nil {
			tenant = *who.Tenant
		}
		if who.ExpiresAt != nil {
			expires = string(*who.ExpiresAt)
		}
		_, err = fmt.Fprintf(c, "name     %s\nrole     %s\ntenant   %s\nexpires  %s\n",
			name, who.Role, tenant, expires)
		return err
	})
}
