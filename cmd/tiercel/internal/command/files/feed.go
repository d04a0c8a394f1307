package files

import (
	"math"
	"strings"
	"time"

	"tiercel/cluster/model"
	"tiercel/cmd/tiercel/internal/cli"
	"tiercel/httpapi/api"
	"tiercel/node/config"
)

func feedCommand() *cli.Command {
	return cli.Tenant(&cli.Command{
		Use:   "feed",
		Short: "Record the changes of a directory, in order",
		Long: `Shows the change feeds of a tenant. A feed records every change of the files and releases below
a directory. Programs read it to keep an index equal to the directory, and 'tiercel watch'
prints it.`,
		Example: "  tiercel feed set /docs/ --keep 7d\n  tiercel feed ls",
	}, listFeeds, setFeedCommand(), removeFeedCommand(), cli.Tenant(&cli.Command{
		Use:   "ls [PREFIX]",
		Short: "List the change feeds",
		Long: `Lists all feeds of the tenant, or those that contain the directory PREFIX or are below it.
With --output json, each has its oldest and its current cursor, for 'tiercel watch --after'.`,
		Example: "  tiercel feed ls\n  tiercel feed ls /docs/",
	}, listFeeds))
}

func listFeeds(c *cli.Call) (err error) {
	prefix := "/"
	if len(c.Args) > 0 {
		if prefix, err = feedPrefix(c.Args[0]); err != nil {
			return err
		}
	}
	list, err := c.Conn.Feeds(c.Context(), prefix)
	if err != nil || c.JSON || len(list.Feeds) == 0 {
		return c.Result(list, err, "The tenant %s has no feeds for %s; see 'tiercel feed set --help'.\n",
			list.Tenant, prefix)
	}
	for row, feed := range cli.Table(c, "PREFIX\tKEEP\tMAX SIZE\tSIZE\tCHANGES\tOLDEST", list.Feeds) {
		oldest := "-"
		if !feed.OldestAt.IsZero() {
			oldest = string(api.TimestampOf(feed.OldestAt))
		}
		row(feed.Prefix, spanText(feed.KeepSeconds), cli.Bytes(feed.MaxBytes), cli.Bytes(feed.Bytes), feed.Changes,
			oldest)
	}
	return nil
}

func setFeedCommand() *cli.Command {
	var keep, maxSize string
	cmd := cli.Tenant(&cli.Command{
		Use:   "set PREFIX",
		Short: "Create the feed of a directory, or change its retention",
		Long: `Records the changes below the directory PREFIX from now on. For an existing feed, it changes
only the limits that are given, and its cursors stay valid.

A change is removed when it is older than --keep, or when the feed exceeds --max-size. It takes
about 100 bytes plus its path. A consumer that falls further behind must list the files again.`,
		Example: "  tiercel feed set /docs/ --keep 7d\n  tiercel feed set /vectors/ --keep 12h --max-size 512MiB",
	}, func(c *cli.Call) error {
		prefix, err := feedPrefix(c.Args[0])
		if err != nil {
			return err
		}
		request := api.FeedRequest{Prefix: prefix}
		// The request omits a zero, so the server would take it for "unchanged" instead of rejecting it.
		if c.Changed("keep") {
			span, ok := c.ParseAge(keep)
			if !ok || span < time.Second {
				return cli.Usagef("--keep %q is not a duration of a second or more; write for example 12h or 7d", keep)
			}
			request.KeepSeconds = uint64(math.Ceil(span.Seconds()))
		}
		if c.Changed("max-size") {
			size, err := config.ParseBytes(maxSize)
			if err != nil || size <= 0 {
				return cli.Usagef("--max-size %q is not a size above zero; write for example 64MiB", maxSize)
			}
			request.MaxBytes = uint64(size)
		}
		feed, err := c.Conn.SetFeed(c.Context(), request)
		return c.Result(feed, err, "%s: changes are kept for %s, up to %s\n",
			feed.Prefix, spanText(feed.KeepSeconds), cli.Bytes(feed.MaxBytes))
	})
	cmd.Flags().StringVar(&keep, "keep", "", "keep each change for this `TIME`, at most 365d (new feed: 7d)")
	cmd.Flags().StringVar(&maxSize, "max-size", "",
		"remove the oldest changes beyond this `SIZE`, from 4KiB to 1GiB (new feed: 64MiB)")
	return cmd
}

func removeFeedCommand() *cli.Command {
	return cli.Tenant(&cli.Command{
		Use:   "rm PREFIX",
		Short: "Remove the feed of a directory",
		Long: `Removes the feed of the directory PREFIX with its changes. The files stay. All cursors of the
feed expire, even if it is created again.`,
		Example: "  tiercel feed rm /docs/",
	}, func(c *cli.Call) error {
		prefix, err := feedPrefix(c.Args[0])
		if err != nil {
			return err
		}
		err = c.Conn.RemoveFeed(c.Context(), prefix)
		// The server's advice to create a feed does not help here.
		if lacksFeed(err) {
			return model.Errorf(model.CodeNotFound, "feed rm", "%s has no feed; see 'tiercel feed ls'", prefix)
		}
		return c.Result(map[string]string{"removed": prefix}, err, "removed the feed of %s\n", prefix)
	})
}

// feedPrefix returns the directory that an argument stands for, with a slash at its end.
func feedPrefix(arg string) (string, error) {
	if strings.HasSuffix(arg, "*") {
		return "", cli.Usagef("%q is not a directory; a feed covers a whole one, such as /docs/", arg)
	}
	return rulePrefix(arg)
}
