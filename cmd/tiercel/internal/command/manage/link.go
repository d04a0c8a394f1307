package manage

import (
	"cmp"

	"tiercel/cmd/tiercel/internal/cli"
	"tiercel/httpapi/api"
	"tiercel/node/config"
)

func linkCommand() *cli.Command {
	return cli.Client(&cli.Command{
		Use:   "link",
		Short: "Keep the same files in another cluster",
		Long: `A link keeps directories of one tenant equal in two clusters. Clients never wait for the
other cluster. In a one-way link the source takes the writes and the target is read-only;
in a two-way link both take writes.

To move the writes while both clusters run, use 'switch'. If the source is lost, run
'promote' in the target. Without a subcommand, this lists the links.`,
		Example: `  tiercel link add west --endpoints https://west-1.example:8880 --token-name west
  tiercel link show west
  tiercel dev --sites 2       # two linked clusters to try it on`,
	}, listLinks, cli.Client(&cli.Command{
		Use:     "ls",
		Short:   "List the links of this cluster",
		Long:    "Lists the links of this cluster. LAG is the age of the oldest change that may not have arrived.",
		Example: "  tiercel link ls",
	}, listLinks), addLinkCommand(), showLinkCommand(), setLinkCommand(), linkFilesCommand(),
		compareLinkCommand(), switchLinkCommand(), promoteLinkCommand(), removeLinkCommand(),
		changeLinkCommand("pause", "Pause a link",
			"Stops sending in both directions. Changes are remembered, and sent after 'tiercel link resume'."),
		changeLinkCommand("resume", "Continue a paused link", "Continues a paused link where it has stopped."))
}

// linkFlags are the flags that add and set share.
type linkFlags struct {
	endpoints        []string
	tokenName, limit string
}

func (f *linkFlags) addTo(cmd *cli.Command) {
	cmd.Flags().StringSliceVar(&f.endpoints, "endpoints", nil,
		"comma-separated `URLS` of nodes of the other cluster")
	cmd.Flags().StringVar(&f.tokenName, "token-name", "",
		"`NAME` of an entry in the --link-secrets of this cluster's nodes")
	cmd.Flags().StringVar(&f.limit, "limit", "", "send at most this `RATE`, such as 50MiB/s; 0: no limit")
}

func (f *linkFlags) rate() (int64, error) {
	rate, err := config.ParseRate(cmp.Or(f.limit, "0"))
	if err != nil {
		return 0, cli.Usagef("--limit: %w", err)
	}
	return rate, nil
}

func addLinkCommand() *cli.Command {
	var (
		f      linkFlags
		asked  api.LinkRequest
		dryRun bool
	)
	cmd := cli.Tenant(&cli.Command{
		Use:   "add NAME --endpoints URLS",
		Short: "Link directories of this cluster with another cluster",
		Long: `Creates the link in both clusters, with this one as the source, and starts the first copy.
This cluster makes all connections, also after the roles have changed. Name several
endpoints, so that the link works while one node is down.

If the other cluster requires tokens, create one there with
'tiercel access token create NAME --role link'.
Give it to every node of this cluster in the file of 'tiercel server --link-secrets':

  secrets:
    - name: west              # for --token-name
      token: tiercel_…
      ca: west-ca.crt         # optional: the authority of the other cluster
      endpoints: [https://west-1.example:8880]   # optional: the token goes nowhere else`,
		Example: `  tiercel link add west --endpoints https://west-1.example:8880,https://west-2.example:8880 --token-name west
  tiercel link add models --endpoints http://127.0.0.1:9880 --prefix /models/ --mode two_way --dry-run`,
	}, func(c *cli.Call) (err error) {
		if len(f.endpoints) == 0 {
			return cli.Usagef("give --endpoints: the URLs of nodes of the other cluster")
		}
		if asked.Mode != "one_way" && asked.Mode != "two_way" {
			return cli.Usagef("--mode %q is neither one_way nor two_way", asked.Mode)
		}
		if asked.Limit, err = f.rate(); err != nil {
			return err
		}
		asked.Name = c.Args[0]
		asked.Tenant = c.Options.Tenant
		asked.Endpoints = f.endpoints
		asked.TokenName = f.tokenName
		if !dryRun {
			l, err := c.Conn.AddLink(c.Context(), asked)
			return showLink(c, l, err)
		}
		plan, err := c.Conn.PlanLink(c.Context(), asked)
		return c.Result(plan, err, "%s\n", "the other cluster answers; the link would copy "+describeAmount(plan))
	})
	f.addTo(cmd)

	cmd.Flags().StringArrayVar(&asked.Prefixes, "prefix", nil,
		"link this `DIRECTORY`; may be repeated (default: all files)")
	cmd.Flags().StringVar(&asked.Mode, "mode", "one_way", "`MODE`: one_way, or two_way if both clusters take writes")
	cmd.Flags().BoolVar(&dryRun, "dry-run", false, "only test the connection, and show how much would be copied")
	cli.CompleteFlag(cmd, "mode", "one_way", "two_way")
	return cmd
}

func setLinkCommand() *cli.Command {
	var f linkFlags
	cmd := &cli.Command{
		Use:   "set LINK",
		Short: "Change the bandwidth limit, endpoints or token of a link",
		Long: `Changes the limit in either cluster, and endpoints and token name in the cluster in which
the link was added. For other directories or another mode, remove the link and add it again.`,
		Example: "  tiercel link set west --limit 50MiB/s\n" +
			"  tiercel link set west --endpoints https://west-3.example:8880",
	}
	f.addTo(cmd)
	return cli.Client(cmd, func(c *cli.Call) error {
		rate, err := f.rate()
		if err != nil {
			return err
		}
		change := api.LinkChange{Endpoints: f.endpoints}
		if f.limit != "" {
			change.Limit = &rate
		}
		// An empty name is a change, too, so the value does not tell whether the flag was given.
		if cmd.Flags().Changed("token-name") {
			change.TokenName = &f.tokenName
		}
		if len(change.Endpoints) == 0 && change.Limit == nil && change.TokenName == nil {
			return cli.Usagef("give --limit, --endpoints or --token-name")
		}
		l, err := c.Conn.SetLink(c.Context(), c.Args[0], change)
		return showLink(c, l, err)
	})
}

func removeLinkCommand() *cli.Command {
	return cli.Client(&cli.Command{
		Use:   "rm LINK",
		Short: "Remove a link; all files stay",
		Long: `Removes a link. All files stay and become writable; changes that were not sent yet are never
sent. In the cluster in which the link was added, this removes the other cluster's end, too.`,
		Example: "  tiercel link rm west",
	}, func(c *cli.Call) error {
		before, _ := c.Conn.Link(c.Context(), c.Args[0]) // a link can be removed even if this fails
		removal, err := c.Conn.RemoveLink(c.Context(), c.Args[0])
		if err == nil && before.Backlog.Files > 0 {
			c.Note("never sent: " + describeAmount(before.Backlog) +
				"; a new link will copy files, but will not know of deletions")
		}
		where := "in both clusters"
		if !removal.RemovedInPeer {
			where = "here; if the other cluster still has it, remove it there, too"
		}
		return c.Result(removal, err, "%s\n", "the link "+c.Args[0]+" is removed "+where)
	})
}
