package auth

import (
	"cmp"
	"fmt"
	"strings"

	"tiercel/cluster/model"
	"tiercel/cmd/tiercel/internal/cli"
	"tiercel/httpapi/api"
)

func whoamiCommand() *cli.Command {
	var actions string
	cmd := cli.Tenant(&cli.Command{
		Use:   "whoami [PATH]",
		Short: "Show what your token may do",
		Long: `Shows the principal of your token, its grants, and where the token is defined.

With --can, says whether you may do something with PATH, and why. The exit status is 1 if you may
not. A PATH that ends with / stands for all files below it; the default is /.`,
		Example: "  tiercel whoami\n  tiercel whoami --can write /models/llm/config.json",
	}, func(c *cli.Call) error {
		if actions != "" {
			return explainDecision(c, actions)
		}
		if len(c.Args) > 0 {
			return cli.Usagef("a PATH needs --can, such as --can read")
		}
		who, err := c.Conn.WhoAmI(c.Context())
		return c.Show(who, err, func() { printIdentity(c, &who) })
	})
	cmd.Flags().StringVar(&actions, "can", "", "explain the decision on an `ACTION`, such as read, write or delete")
	return cmd
}

func printIdentity(c *cli.Call, who *api.Identity) {
	line := func(label, text string) {
		if text != "" {
			fmt.Fprintf(c, "%-8s %s\n", label, text)
		}
	}
	name := who.Name
	if !who.Authenticated {
		name += ": this server does not require a token"
	}
	line("name", name)
	line("role", who.Role)
	line("tenant", cmp.Or(cli.Text(who.Tenant), "none: the whole cluster"))
	line("expires", cmp.Or(cli.Text(who.ExpiresAt), "never"))
	line("source", strings.TrimSuffix(who.Source+": "+who.Credential, ": "))
	line("subject", who.Subject)
	for _, g := range who.Grants {
		line("grant", strings.Join(g.Actions, ",")+" on "+g.Prefix)
	}
}

func explainDecision(c *cli.Call, actions string) error {
	if _, err := model.ParseActions(strings.Split(actions, ",")...); err != nil {
		return cli.Usagef("--can: %s", cli.Reason(err))
	}
	who, err := c.Conn.Can(c.Context(), actions, cmp.Or(c.Args...))
	// After an error there is no decision. The second call of Result then returns that error, and prints nothing.
	d := cmp.Or(who.Decision, &api.Decision{})
	if d.Allowed {
		return c.Result(who, err, "allowed: %s\n", d.Reason)
	}
	if err := c.Result(who, err, "denied: %s\n", d.Reason); err != nil {
		return err
	}
	return cli.Reported(model.CodePermissionDenied, "%s", d.Reason)
}
