package manage

import (
	"time"

	"tiercel/cluster/model"
	"tiercel/cmd/tiercel/internal/cli"
	"tiercel/httpapi/api"
)

func changeLinkCommand(action, short, long string) *cli.Command {
	return cli.Client(&cli.Command{
		Use:     action + " LINK",
		Short:   short,
		Long:    long,
		Example: "  tiercel link " + action + " west",
	}, func(c *cli.Call) error {
		l, err := c.Conn.ChangeLink(c.Context(), c.Args[0], action)
		return showLink(c, l, err)
	})
}

func compareLinkCommand() *cli.Command {
	return cli.Client(&cli.Command{
		Use:   "compare LINK",
		Short: "Check that both clusters have the same files",
		Long: `Compares all linked paths in the catalogs of both clusters, and waits for the result and for
all earlier changes to arrive. The link repairs the differences, except that it leaves
files alone that only the target has. The exit status is 1 if there were differences, or if
files are held. It reads no content; 'tiercel cluster scrub' does that in each cluster.`,
		Example: "  tiercel link compare west",
	}, func(c *cli.Call) error {
		began := time.Now()
		l, err := await(c, "compare", func(l api.Link) bool {
			// Under constant writes the backlog is never empty. The earlier changes have then arrived once the lag is
			// shorter than the time since the start. Held files and differences fail the command anyway, so they end
			// the wait.
			arrived := l.Backlog.Files == 0 || (l.CompleteUntil != nil && l.LagSeconds < time.Since(began).Seconds())
			return !l.Comparing && l.Comparison != nil && (arrived || l.Held > 0 || l.Comparison.Differences > 0)
		})
		if err != nil {
			return err
		}
		description := describeComparison(l.Comparison)
		if l.Backlog.Files > 0 {
			description += "; not sent yet: " + describeAmount(l.Backlog)
		}
		switch err := c.Result(l, nil, "%s\n", description); {
		case err != nil:
			return err
		case l.Comparison.Differences > 0:
			return cli.Reported(model.CodeConflict, "%s", description)
		case l.Held > 0:
			return model.Errorf(model.CodeConflict, "", "%s cannot be sent; see 'tiercel link files %s'",
				cli.Count(l.Held, "file"), l.Name)
		}
		return nil
	})
}

func switchLinkCommand() *cli.Command {
	return cli.Client(&cli.Command{
		Use:   "switch LINK",
		Short: "Reverse a healthy link without losing a write",
		Long: `The source stops taking writes and sends what is left; then the target becomes the source.
Run it in either cluster; it waits for the end. If the connection is lost meanwhile,
neither cluster takes writes until it is back, or until you run 'tiercel link promote' in
one.`,
		Example: "  tiercel link switch west",
	}, func(c *cli.Call) error {
		l, err := await(c, "switch", func(l api.Link) bool { return !l.Switching })
		return c.Result(l, err, "%s\n", "this cluster is now the "+describeRole(l))
	})
}

func promoteLinkCommand() *cli.Command {
	return cli.Client(&cli.Command{
		Use:   "promote LINK",
		Short: "Take writes in this cluster because the source is lost",
		Long: `Immediately makes this cluster the source, without contacting the other one, and prints
the time up to which it has all changes, and the files that are known to be missing. When
the old source returns, it becomes the target and delivers its unsent changes. If both
clusters run, use 'tiercel link switch'.`,
		Example: "  tiercel link promote west --server https://west-1.example:8880",
	}, func(c *cli.Call) error {
		l, err := c.Conn.ChangeLink(c.Context(), c.Args[0], "promote")
		description := "this cluster is the " + describeRole(l)
		if l.Promoted {
			description += "\nit was promoted " + describePromotion(l)
		}
		if l.Backlog.Files > 0 {
			description += "\nnot delivered at the last contact: " + describeAmount(l.Backlog)
		}
		if err == nil && !c.JSON {
			description += describeMissing(c, l.Name)
		}
		return c.Result(l, err, "%s\n", description)
	})
}

// maxNamedMissing is how many missing files a promotion prints.
const maxNamedMissing = 20

// describeMissing returns lines that name the first missing files. An error is only mentioned, because the promotion
// has succeeded.
func describeMissing(c *cli.Call, name string) (lines string) {
	page, err := c.Conn.LinkFiles(c.Context(), name, "missing", "")
	for _, f := range page.Files[:min(len(page.Files), maxNamedMissing)] {
		lines += "\nmissing: " + f.Path
	}
	if err != nil || len(page.Files) > maxNamedMissing {
		lines += "\nfor all files that are known to be missing, run 'tiercel link files " + name + " --state missing'"
	}
	return lines
}

// await requests an action and waits for it to finish. It fails if the link is paused, or disconnected for --timeout.
func await(c *cli.Call, action string, done func(api.Link) bool) (api.Link, error) {
	l, err := c.Conn.ChangeLink(c.Context(), c.Args[0], action)
	if err == nil && !done(l) && !l.Paused && !c.Quiet {
		c.Notef("waiting for the link, which is %s; Ctrl-C ends only the wait", l.State)
	}
	// connected is when the link last had no error. The timeout thus limits an outage, and not the whole action.
	for connected := time.Now(); err == nil && !done(l); l, err = c.Conn.Link(c.Context(), c.Args[0]) {
		switch {
		case l.Paused:
			return l, model.Errorf(model.CodeConflict, "",
				"the link is paused; it will %s after 'tiercel link resume %s'", action, c.Args[0])
		case l.Error == nil:
			connected = time.Now()
		case time.Since(connected) > c.Options.Timeout:
			return l, model.Errorf(model.CodeUnavailable, "",
				"the link is disconnected, and will %s when it has contact again: %s", action, *l.Error)
		}
		if err := cli.Sleep(c.Context(), 250*time.Millisecond); err != nil {
			return l, err
		}
	}
	return l, err
}
