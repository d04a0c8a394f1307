package manage

import (
	"cmp"
	"fmt"
	"strings"
	"time"

	tiercel "tiercel/clients/go"
	"tiercel/cmd/tiercel/internal/cli"
	"tiercel/httpapi/api"
)

func listLinks(c *cli.Call) error {
	list, err := c.Conn.Links(c.KeepRaw())
	return c.ShowRaw(err, func() {
		const header = "LINK\tSTATE\tROLE\tLAG\tBACKLOG\tHELD\tCONFLICTS\tTENANT\tDIRECTORIES"
		for row, l := range cli.Table(c, header, list.Links) {
			row(l.Name, l.State, l.Role, tenths(l.LagSeconds),
				describeAmount(l.Backlog), l.Held, l.Conflicts, l.Tenant, strings.Join(l.Prefixes, " "))
		}
	})
}

func showLinkCommand() *cli.Command {
	return cli.Client(&cli.Command{
		Use:   "show LINK",
		Short: "Show the state, lag and settings of a link",
		Long: `Shows a link as this cluster sees it. The lag is the age of the oldest change that may not
have arrived. Every change from before "complete until" is in both clusters.`,
		Example: "  tiercel link show west",
	}, func(c *cli.Call) error {
		l, err := c.Conn.Link(c.Context(), c.Args[0])
		return showLink(c, l, err)
	})
}

func describeLink(l api.Link) string {
	var lines []string
	line := func(shown bool, label, value string) {
		if shown {
			lines = append(lines, fmt.Sprintf("%-16s%s", label, value))
		}
	}
	copied := cli.Bytes(l.Copy.DoneBytes) + " of " + cli.Bytes(l.Copy.TotalBytes)
	if l.Copy.ETASeconds != nil {
		copied += ", about " + tenths(*l.Copy.ETASeconds).String() + " left"
	}
	files := "; run 'tiercel link files " + l.Name + "' in both clusters"
	line(true, "link", l.Name)
	line(true, "state", l.State)
	line(l.Error != nil, "error", cli.Text(l.Error))
	line(true, "this cluster", describeRole(l))
	// The link is disconnected while this cluster is read-only, so it would stay so if the other one never returned.
	line(l.Error != nil && (l.Switching || l.Role == "target"), "to take writes",
		"if the other cluster is lost, run 'tiercel link promote "+l.Name+"' here")
	line(true, "other cluster", l.Peer+", "+cmp.Or(strings.Join(l.Endpoints, ", "), "which connects to this one"))
	line(l.TokenName != "", "token name", l.TokenName)
	line(true, "directories", strings.Join(l.Prefixes, " ")+" of the tenant "+l.Tenant)
	line(l.Limit != 0, "limit", cli.Bytes(l.Limit)+"/s")
	line(true, "lag", tenths(l.LagSeconds).String())
	line(true, "complete until", cmp.Or(cli.Text(l.CompleteUntil), "not yet: a copy is in progress"))
	// CompleteUntil is nil during a copy of all files. Its progress is shown then, and the backlog only if there is
	// one.
	line(l.CompleteUntil == nil && l.Copy.TotalBytes > 0, "copied", copied)
	line(l.CompleteUntil != nil || l.Backlog.Files > 0, "backlog", describeAmount(l.Backlog))
	line(l.Held > 0, "held", cli.Count(l.Held, "file")+files)
	line(l.Conflicts > 0, "conflicts", cli.Count(l.Conflicts, "file")+files)
	line(l.Promoted, "promoted", describePromotion(l))
	if c := l.Comparison; c != nil {
		line(true, "comparison", cmp.Or(cli.Text(c.EndedAt), "in progress")+": "+describeComparison(c))
	}
	return strings.Join(lines, "\n")
}

func describeRole(l api.Link) string {
	switch {
	case l.Switching:
		return l.Role + ": read-only until the switch ends"
	case l.Role == "source":
		return "source: it takes the writes"
	case l.Role == "target":
		return "target: the linked files are read-only here"
	}
	return l.Role + ": both clusters take writes"
}

func describePromotion(l api.Link) string {
	if l.PromotedUntil == nil {
		return "before its copy was complete: files of any age may have been missing"
	}
	return "with all changes of the old source up to " + cli.Text(l.PromotedUntil)
}

func describeComparison(c *api.LinkComparison) string {
	out := cli.Count(c.Checked, "file") + " checked, " + cli.Count(c.Differences, "difference")
	if c.OnlyInTarget > 0 {
		out += fmt.Sprintf(" (%d only in the target, and left alone)", c.OnlyInTarget)
	}
	return out
}

func describeAmount(a api.LinkAmount) string {
	if a.Files == 0 {
		return "nothing"
	}
	return cli.Count(a.Files, "file") + ", " + cli.Bytes(a.Bytes)
}

// tenths rounds seconds to a tenth.
func tenths(seconds float64) time.Duration {
	// The limit keeps the conversion from overflowing.
	return time.Duration(min(seconds, 1e9) * float64(time.Second)).Round(100 * time.Millisecond)
}

func linkFilesCommand() *cli.Command {
	var state string
	cmd := cli.Client(&cli.Command{
		Use:   "files LINK",
		Short: "List the files that are held, missing or lost a conflict",
		Long: `Lists the files of this cluster that need attention; the other cluster has its own list.
A held file cannot be sent, and is retried automatically. A missing file was offered by the
other cluster, and has not arrived. A conflict is a version that lost against a change in
the other cluster: copy it back if you want it, then delete it. The paths are those of the
link's tenant: with an admin's token, give get and rm --tenant.`,
		Example: "  tiercel link files west\n  tiercel link files west --state conflict",
	}, func(c *cli.Call) error {
		files, err := cli.Collect(tiercel.Pages(func(cursor string) ([]api.LinkFile, string, error) {
			page, err := c.Conn.LinkFiles(c.Context(), c.Args[0], state, cursor)
			return page.Files, page.NextCursor, err
		}))
		if err != nil || c.JSON || len(files) == 0 {
			return c.Result(api.LinkFileList{Files: files}, err,
				"none in this cluster; the other one has its own list\n")
		}
		for row, f := range cli.Table(c, "STATE\tSIZE\tPATH\tREASON", files) {
			row(f.State, cli.Bytes(f.SizeBytes), f.Path, f.Reason)
		}
		return nil
	})
	cmd.Flags().StringVar(&state, "state", "", "only files in this `STATE`: held, missing or conflict")
	cli.CompleteFlag(cmd, "state", "held", "missing", "conflict")
	return cmd
}

// showLink prints a link, or returns the error of the request for it.
func showLink(c *cli.Call, l api.Link, err error) error {
	return c.Result(l, err, "%s\n", describeLink(l))
}
