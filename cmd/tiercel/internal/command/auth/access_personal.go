package auth

import (
	"cmp"
	"context"
	"slices"

	tiercel "tiercel/clients/go"
	"tiercel/cluster/model"
	"tiercel/cmd/tiercel/internal/cli"
	"tiercel/httpapi/api"
)

const personalHelp = `Without the action admin, or with --personal, this is about your personal credentials. They
expire, never have more than your current rights, and end when you are revoked.`

// personalKind has the calls for the personal credentials of one kind.
type personalKind struct {
	create func(*tiercel.Client, context.Context, api.PersonalRequest) (api.Credential, error)
	of     func(api.PersonalCredentials) []api.Credential
	revoke func(*tiercel.Client, context.Context, string) error
}

var (
	personalTokens = personalKind{
		(*tiercel.Client).CreatePersonalToken, func(all api.PersonalCredentials) []api.Credential { return all.Tokens },
		(*tiercel.Client).RevokePersonalToken,
	}
	personalKeys = personalKind{
		(*tiercel.Client).CreatePersonalKey, func(all api.PersonalCredentials) []api.Credential { return all.Keys },
		(*tiercel.Client).RevokePersonalKey,
	}
)

// list returns the caller's credentials. An empty name matches all.
func (k personalKind) list(c *cli.Call, name string) ([]api.Credential, error) {
	all, err := c.Conn.PersonalCredentials(c.Context())
	// Refusal says why the caller can create no personal credentials. The listing has succeeded nevertheless.
	if all.Refusal != "" && !c.Quiet {
		c.Notef("note: %s", all.Refusal)
	}
	return slices.DeleteFunc(k.of(all), func(t api.Credential) bool { return name != "" && t.Name != name }), err
}

// checkNotPersonal keeps an admin who means their personal credential from revoking another one of that name.
func (k credentialKind) checkNotPersonal(c *cli.Call, s tiercel.Scope) error {
	// These flags show that the admin means a managed credential. TIERCEL_TENANT does not, as it applies to all
	// commands.
	if s.Cluster || c.Changed("tenant") {
		return nil
	}
	own, _ := c.Conn.PersonalCredentials(c.Context()) // a node of release 0.1.0 has none
	if slices.ContainsFunc(k.personal.of(own), func(t api.Credential) bool { return t.Name == c.Arg() }) {
		return cli.Usagef("you have a personal %s %s; add --personal to revoke it, or --tenant or --cluster for "+
			"another of that name", k.noun, c.Arg())
	}
	return nil
}

// credentialCommand completes a command for the credentials that an admin manages, or for the caller's personal ones.
func credentialCommand(cmd *cli.Command, run func(c *cli.Call, s tiercel.Scope, personal bool) error) *cli.Command {
	asked := cmd.Flags().Bool("personal", false, "your own credentials, also if you are an admin")
	cmd.Long += "\n\n" + personalHelp
	return scopedCommand(cmd, func(c *cli.Call, s tiercel.Scope) error {
		// These flags never mean a personal credential. The request is sent even if the caller is no admin, so that the
		// server explains which right is missing.
		forOthers := s.Cluster || c.Changed("principal") || c.Changed("access-key") || c.Changed("secret-key-file")
		if forOthers && !*asked {
			return run(c, s, false)
		}
		who, err := c.Conn.WhoAmI(c.Context())
		if err != nil {
			return err
		}
		// A caller who is bound to the cluster has no tenant, and counts as one of the default tenant.
		own := cmp.Or(cli.Text(who.Tenant), model.DefaultTenant)
		forOthers = forOthers || (s.Tenant != "" && s.Tenant != own)
		if forOthers && *asked {
			return cli.Usagef("a personal credential has your principal, the tenant %s and a new secret; leave out "+
				"the flags that choose others", own)
		}
		// Without --personal, a caller who is no admin and names no other tenant means their personal credentials.
		ofAdmin := func(g api.Grant) bool { return slices.Contains(g.Actions, "admin") }
		return run(c, s, *asked || (!forOthers && !slices.ContainsFunc(who.Grants, ofAdmin)))
	})
}
