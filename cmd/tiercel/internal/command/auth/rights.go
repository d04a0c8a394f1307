package auth

import (
	"cmp"
	"strings"

	tiercel "tiercel/clients/go"
	"tiercel/cluster/model"
	"tiercel/cmd/tiercel/internal/cli"
	"tiercel/httpapi/api"
)

const rightsHelp = `Rights are a role, grants, or both. Everything else is denied. The roles:

  read-only    reads files
  read-write   also writes, deletes and publishes them, and changes rules and buckets
  admin        also manages credentials, reads the audit log and bypasses a governance
               retention; with --cluster it manages the cluster and all tenants
  metrics      with --cluster: only reads /metrics
  link         lets another cluster link files with this one (see 'tiercel link add --help')

A grant is ACTIONS:PREFIX, such as read,write:/models/llm/. The actions read, write, delete,
publish and configure apply to any prefix; admin, link, metrics, monitor and manage only to /.`

const expiresUsage = "`WHEN` it expires: a time, a day, or how long from now such as 90d or 12h"

// rightsFlags are --role and --grant.
type rightsFlags struct {
	role   string
	grants []string
}

func (f *rightsFlags) addTo(cmd *cli.Command) {
	roles := []string{"read-only", "read-write", "admin", "metrics", "link"}
	cmd.Flags().StringVar(&f.role, "role", "", "`ROLE`: "+cli.List(roles, "or"))
	cmd.Flags().StringArrayVar(&f.grants, "grant", nil,
		"allow `ACTIONS:PREFIX`, such as read,write:/models/llm/; may be repeated")
	cli.CompleteFlag(cmd, "role", roles...)
}

func (f *rightsFlags) given() bool { return f.role != "" || len(f.grants) > 0 }

func (f *rightsFlags) parseGrants() (grants []model.Grant, err error) {
	for _, text := range f.grants {
		names, prefix, _ := strings.Cut(text, ":")
		if !strings.HasPrefix(prefix, "/") {
			return nil, cli.Usagef("--grant %q is not ACTIONS:PREFIX, such as read,write:/models/llm/", text)
		}
		actions, err := model.ParseActions(strings.Split(names, ",")...)
		if err != nil {
			return nil, cli.Usagef("--grant: %s", tiercel.Message(err))
		}
		grants = append(grants, model.Grant{Prefix: prefix, Actions: actions})
	}
	return grants, nil
}

// apiGrants converts grants. The result is never nil.
func apiGrants(grants []model.Grant) []api.Grant {
	out := []api.Grant{}
	for _, g := range grants {
		out = append(out, api.Grant{Prefix: g.Prefix, Actions: g.Actions.Names()})
	}
	return out
}

// formatRights formats a role and grants as the flags take them.
func formatRights(role string, grants []api.Grant) string {
	parts := strings.Fields(role)
	for _, g := range grants {
		parts = append(parts, strings.Join(g.Actions, ",")+":"+g.Prefix)
	}
	return cmp.Or(strings.Join(parts, " "), "none")
}

// scopedCommand completes a command that takes --tenant or --cluster.
func scopedCommand(cmd *cli.Command, run func(*cli.Call, tiercel.Scope) error) *cli.Command {
	cluster := cmd.Flags().Bool("cluster", false, "bound to the cluster, not to a tenant")
	cli.Writes(cli.Tenant(cmd, func(c *cli.Call) error {
		if !*cluster {
			return run(c, tiercel.Scope{Tenant: c.Options.Tenant})
		}
		// Only the flag conflicts with --cluster. TIERCEL_TENANT is overridden.
		if c.Changed("tenant") {
			return cli.Usagef("give either --tenant or --cluster")
		}
		return run(c, tiercel.Scope{Cluster: true})
	}))
	cmd.Flags().Lookup("tenant").Usage = "bound to this `TENANT`; also TIERCEL_TENANT"
	return cmd
}
