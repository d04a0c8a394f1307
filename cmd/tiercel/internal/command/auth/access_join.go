package auth

import (
	"cmp"
	"fmt"
	"math"
	"time"

	tiercel "tiercel/clients/go"
	"tiercel/cmd/tiercel/internal/cli"
	"tiercel/httpapi/api"
)

func joinTokenCommand() *cli.Command {
	list := cli.Client(&cli.Command{
		Use:     "ls",
		Short:   "List join tokens, without their secrets",
		Long:    "An expired token is listed for one more day.",
		Example: "  tiercel access join-token ls",
	}, func(c *cli.Call) error {
		list, err := c.Conn.JoinTokens(c.Context())
		return c.Show(list, err, func() {
			for row, t := range cli.Table(c, "NAME\tREJOIN\tSTATE\tEXPIRES\tCREATED BY", list.JoinTokens) {
				row(t.Name, t.Rejoin, t.State, formatExpiry(t.ExpiresAt), formatCreators(t.CreatedBy))
			}
		})
	})
	revoke := cli.Client(&cli.Command{
		Use: "revoke NAME", Aliases: []string{"rm"},
		Short:   "Revoke a join token",
		Long:    "Nodes that have used the token stay. 'tiercel security audit' lists them.",
		Example: "  tiercel access join-token revoke first",
	}, func(c *cli.Call) error {
		return c.Result(map[string]any{"name": c.Arg(), "revoked": true}, c.Conn.RevokeJoinToken(c.Context(), c.Arg()),
			"revoked the join token %s\n", c.Arg())
	})
	return cli.Group(&cli.Command{
		Use:   "join-token",
		Short: "Create, list and revoke the tokens with which nodes join",
		Long: `A join token lets any number of nodes join a cluster that runs with --secure, until it
expires. Keep it secret: a node has full control of the cluster.`,
		Example: "  tiercel access join-token create",
	}, createJoinTokenCommand(), list, revoke)
}

func createJoinTokenCommand() *cli.Command {
	var rejoin bool
	var expires string
	cmd := cli.Client(&cli.Command{
		Use:   "create [NAME]",
		Short: "Create a join token, and print the command for a new node",
		Long:  "The token pins the cluster's CA. It cannot be shown again.",
		Example: `  tiercel access join-token create
  tiercel access join-token create rack-7 --expires 1h`,
	}, func(c *cli.Call) error {
		r := api.JoinTokenRequest{Name: c.Arg(), Rejoin: rejoin}
		now := time.Now()
		if expires != "" {
			at, err := parseExpiry(expires, now)
			// The zero time means no expiry, which a join token cannot have. The server checks the limit of 30 days.
			if err != nil || at.IsZero() {
				return cli.Usagef("--expires: give a duration of at most 30 days, such as 1h or 7d")
			}
			// 0 would select the default.
			r.ExpiresInSeconds = max(1, int64(math.Ceil(at.Sub(now).Seconds())))
		}
		made, err := c.Conn.CreateJoinToken(c.Context(), r)
		if err != nil || c.JSON {
			return c.Show(made, err, nil)
		}
		if !c.Quiet {
			c.Notef("created the join token %s (expires: %s)", made.Name, formatExpiry(made.ExpiresAt))
		}
		return c.Printf("%s\n", made.Command)
	})
	cmd.Flags().StringVar(&expires, "expires", "", "`DURATION` for which it is valid, up to 30d (default: 24h)")
	cmd.Flags().BoolVar(&rejoin, "rejoin", false, "also for a member whose certificate is lost or no longer valid")
	return cmd
}

func authorityCommand() *cli.Command {
	var force, withdrawNow bool
	withdrawOld := func(c *cli.Call) error {
		// A withdrawal takes effect even on a node that cannot store it. The server reports that as a warning.
		var unstored []string
		done, err := c.Conn.WithdrawAuthorities(tiercel.KeepWarnings(c.Context(), &unstored), force)
		for _, warning := range unstored {
			c.Note("warning: " + warning)
		}
		return c.Result(done, err, "nodes trust only %s; withdrew %s. Give clients the new CA or its pin; "+
			"see 'tiercel access ca show'\n", done.Signer, cli.Count(done.Withdrawn, "CA"))
	}
	rotate := cli.Client(&cli.Command{
		Use:   "rotate",
		Short: "Create a new CA, with which all nodes renew their certificates",
		Long: `No node restarts. The old CA signs the new one, so clients and stopped nodes continue to
work. Nodes trust the old CA until it is withdrawn. The sealing key is rotated first, which ends
all STS sessions, even if the command then fails.`,
		Example: "  tiercel access ca rotate\n  tiercel access ca rotate --withdraw",
	}, func(c *cli.Call) error {
		done, err := c.Conn.RotateAuthority(c.Context(), force)
		if err != nil || !withdrawNow {
			return c.Result(done, err, "%s signs now; give clients the output of 'tiercel access ca show --pem', "+
				"and run 'tiercel access ca withdraw'\n", done.Signer)
		}
		// If only the withdrawal fails, the rotation stays, and must not be repeated.
		if err = withdrawOld(c); err != nil {
			c.Notef("%s signs now; finish with 'tiercel access ca withdraw'", done.Signer)
		}
		return err
	})
	rotate.Flags().BoolVar(&withdrawNow, "withdraw", false, "also withdraw the older CAs")
	rotate.Flags().BoolVar(&force, "force", false, "even if the old key is lost; with --withdraw, if nodes are down")
	withdraw := cli.Client(&cli.Command{
		Use:   "withdraw",
		Short: "Stop trusting all CAs but the newest",
		Long: `Fails unless every node has a certificate of the newest CA. Certificates and join tokens of
the older ones then stop working, and nodes reconnect.`,
		Example: "  tiercel access ca withdraw",
	}, withdrawOld)
	withdraw.Flags().BoolVar(&force, "force", false, "even if nodes are down; they then need a rejoin token")
	return cli.Group(&cli.Command{
		Use:     "ca",
		Short:   "Show, rotate and withdraw the cluster's certificate authority",
		Long:    "A cluster that runs with --secure has its own CA. Nodes renew their certificates by themselves.",
		Example: "  tiercel access ca show\n  tiercel access ca rotate --withdraw",
	}, showAuthorityCommand(), rotate, withdraw)
}

func showAuthorityCommand() *cli.Command {
	var pem bool
	cmd := cli.Client(&cli.Command{
		Use:     "show",
		Short:   "Show the CAs, and the certificate of each node",
		Long:    "Each node also has the output of --pem in tls/ca.crt in its data directory.",
		Example: "  tiercel access ca show\n  tiercel access ca show --pem > ca.crt",
	}, func(c *cli.Call) error {
		shown, err := c.Conn.Authorities(c.Context())
		return c.Show(shown, err, func() {
			if pem {
				for _, a := range shown.Authorities {
					fmt.Fprint(c, a.PEM)
				}
				return
			}
			for row, a := range cli.Table(c, "CA\tSIGNS\tEXPIRES\tSHA-256 OF THE KEY", shown.Authorities) {
				row(a.Name, a.Signs, formatExpiry(a.ExpiresAt), a.SHA256)
			}
			fmt.Fprintln(c)
			for row, n := range cli.Table(c, "NODE\tADDRESS\tCA\tEXPIRES", shown.Nodes) {
				expires := "-"
				if n.ExpiresAt != nil {
					expires = formatExpiry(n.ExpiresAt)
				}
				row(n.Node, n.Address, cmp.Or(n.Authority, "unknown"), expires)
			}
		})
	})
	cmd.Flags().BoolVar(&pem, "pem", false, "print only the certificates of the CAs, for --tls-ca of clients")
	return cmd
}
