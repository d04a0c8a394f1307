package main

import "fmt"

func (a *app) whoamiCommand() *command {
	return a.clientCommand(&command{
		Use:     "whoami",
		Short:   "Show what your token may do",
		Long:    `Asks the server for the name, the role, the tenant and the expiry of the token that you use.`,
		Example: "  tiercel whoami\n  tiercel whoami --output json",
		Args:    wantArgs(0, 0, ""),
	}, func(c *command, r *remote, _ []string) error {
		who, err := r.conn.WhoAmI(c.Context())
		if err != nil {
			return err
		}
		if r.output == "json" {
			return a.printJSON(who)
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
		_, err = fmt.Fprintf(a.stdout, "name     %s\nrole     %s\ntenant   %s\nexpires  %s\n",
			name, who.Role, tenant, expires)
		return err
	})
}
