package main

import "fmt"

func (a *app) whoamiCommand() *command {
	var r remote
	cmd := &command{
		Use:     "whoami",
		Short:   "Show what your token may do",
		Long:    `Asks the server for the name, the role, the tenant and the expiry of the token that you use.`,
		Example: "  tiercel whoami\n  tiercel whoami --output json",
		Args:    wantArgs(0, 0, ""),
		RunE: func(c *command, _ []string) error {
			conn, err := a.connect(c, &r)
			if err != nil {
				return err
			}
			defer conn.Close()
			who, err := conn.WhoAmI(c.Context())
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
		},
	}
	r.addTo(cmd.Flags())
	return cmd
}
