package auth

import (
	tiercel "tiercel/clients/go"
	"tiercel/cluster/access"
	"tiercel/cmd/tiercel/internal/cli"
	"tiercel/httpapi/api"
)

func principalCommand() *cli.Command {
	return cli.Group(&cli.Command{
		Use:   "principal",
		Short: "Set, list and delete principals",
		Long: `A principal holds the rights that its tokens, keys and sessions share. Bucket policies
refer to it by name.`,
		Example: `  tiercel access principal set trainer --tenant acme --grant read:/datasets/
  tiercel access principal ls`,
	}, setPrincipalCommand(), listPrincipalsCommand(), deletePrincipalCommand())
}

func setPrincipalCommand() *cli.Command {
	var rights rightsFlags
	cmd := scopedCommand(&cli.Command{
		Use:   "set NAME",
		Short: "Create a principal, or replace its rights",
		Long: `Replaces the role and all grants of a principal, which is created if needed. The change
applies to its credentials within seconds. The principal then stays until it is deleted.

` + rightsHelp,
		Example: "  tiercel access principal set trainer --tenant acme --grant read:/datasets/ --grant write:/runs/",
	}, func(c *cli.Call, s tiercel.Scope) error {
		if !rights.given() {
			return cli.Usagef("give the principal rights with --grant or --role")
		}
		grants, err := rights.parseGrants()
		if err != nil {
			return err
		}
		p, err := c.Conn.SetPrincipal(c.Context(), c.Arg(), api.PrincipalRequest{
			Tenant: s.Tenant, Cluster: s.Cluster, Role: rights.role, Grants: apiGrants(grants),
		})
		return c.Result(p, err, "the principal %s of %s has the rights %s\n", p.Name,
			access.Binding(cli.Text(p.Tenant)), formatRights(p.Role, p.Grants))
	})
	rights.addTo(cmd)
	return cmd
}

func listPrincipalsCommand() *cli.Command {
	return scopedCommand(&cli.Command{
		Use:     "ls [NAME]",
		Short:   "List principals and their rights",
		Long:    "Lists the principals of all tenants that you manage. It omits those of token files.",
		Example: "  tiercel access principal ls --tenant acme",
	}, func(c *cli.Call, s tiercel.Scope) error {
		list, err := cli.Collect(c.Conn.Principals(c.Context(), s, c.Arg()))
		return c.Show(map[string]any{"principals": list}, err, func() {
			for row, p := range cli.Table(c, "NAME\tBOUND TO\tRIGHTS", list) {
				row(p.Name, access.Binding(cli.Text(p.Tenant)), formatRights(p.Role, p.Grants))
			}
		})
	})
}

func deletePrincipalCommand() *cli.Command {
	return scopedCommand(&cli.Command{
		Use:   "rm NAME",
		Short: "Delete a principal, and revoke its credentials",
		Long: `Deletes a principal with its tokens and keys, and ends its sessions. Its files stay, and so do
entries of token files. --tenant or --cluster is needed only if the name is ambiguous.`,
		Example: "  tiercel access principal rm trainer --tenant acme",
	}, func(c *cli.Call, s tiercel.Scope) error {
		err := c.Conn.DeletePrincipal(c.Context(), s, c.Arg())
		return c.Result(map[string]any{"name": c.Arg(), "deleted": true}, err,
			"deleted the principal %s and its credentials in the cluster\n", c.Arg())
	})
}
