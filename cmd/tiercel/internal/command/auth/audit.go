package auth

import (
	"bufio"
	"cmp"
	"encoding/json"
	"errors"
	"fmt"
	"time"
	"unicode"

	"tiercel/cmd/tiercel/internal/audit"
	"tiercel/cmd/tiercel/internal/cli"
	"tiercel/cmd/tiercel/internal/tokens"
	"tiercel/httpapi"
)

func auditCommand() *cli.Command {
	var (
		filter audit.Filter
		limit  int64
		since  string
		dirs   []string
	)
	cmd := cli.Local(&cli.Command{
		Use:   "audit [--data-dir DIR…] [FILE…]",
		Short: "Show who managed a node, and who was refused, from its audit log",
		Long: audit.Help + `

Run this on the node's machine, as the node's user. It reads the files directly, so the node
need not run. It shows the newest lines, the newest last. To see a whole cluster, copy the
audit directories of all nodes to one place and name each with --data-dir. The lines are
then merged by time and show their node. A directory that is named twice counts once. To
follow a log use tail -F on its files. Lines that cannot be read are left out and counted.`,
		Example: `  tiercel audit --data-dir /srv/tiercel
  tiercel audit --data-dir /srv/tiercel --since 1h --action drain
  tiercel audit --since 2027-01-31 --outcome unauthenticated --limit 0
  for n in node-1 node-2; do scp -rq $n:/srv/tiercel/audit ./audit-$n; done; tiercel audit --data-dir audit-node-1 --data-dir audit-node-2
  tiercel audit --limit 0 --output json | jq -r '.lines[] | select(.status == 403) | .token'`,
	}, func(c *cli.Call) (err error) {
		files := c.Args
		if limit < 0 {
			return cli.Usagef("--limit %d must not be negative", limit)
		}
		if filter.Since, err = parseSince(since, time.Now()); err != nil {
			return cli.Usagef("--since: %w", err)
		}
		if len(files) > 0 && !c.Changed("data-dir") {
			dirs = nil
		}
		log, err := audit.OpenReader(dirs, files)
		if err != nil {
			return err
		}
		report, err := log.Survey(filter, limit)
		if err == nil && c.JSON {
			err = auditJSON(c, log, filter, report)
		} else if err == nil {
			err = auditTable(c, log, filter, report)
		}
		return errors.Join(err, log.Close())
	})
	flags := cmd.Flags()
	flags.StringArrayVar(&dirs, "data-dir", []string{"./tiercel-data"},
		"`DIR` of the node, or a copy of its audit directory; more than once for several nodes")
	flags.StringVar(&since, "since", "", "only entries since `WHEN`: an age such as 1h or 7d, a time, or a day")
	flags.StringVar(&filter.Action, "action", "",
		"only with `TEXT` in the action, such as drain, \"POST /quotas\" or \"reload tokens\"")
	flags.StringVar(&filter.Outcome, "outcome", "",
		"only with this `OUTCOME`: done, or an error code such as unauthenticated or permission_denied")
	flags.Int64VarP(&limit, "limit", "n", 100, "the newest `N` lines; 0: all")
	return cmd
}

// parseSince parses a past time or an age. An empty text gives the zero time.
func parseSince(text string, now time.Time) (time.Time, error) {
	if text == "" {
		return time.Time{}, nil
	}
	at, err := tokens.ParseTime(text)
	if span, ok := cli.ParseSpan(text); ok && span >= 0 {
		at, err = now.Add(-span), nil
	}
	if err != nil {
		return at, fmt.Errorf("%w, nor a duration before now, such as 90m, 1h or 7d", err)
	}
	return at, nil
}

// auditJSON streams the lines as one JSON object, without holding them in memory.
func auditJSON(c *cli.Call, log *audit.Reader, filter audit.Filter, report audit.Report) error {
	out := bufio.NewWriter(c)
	before := "{\"lines\":["
	err := log.Show(filter, report, func(line *httpapi.Action) error {
		text, err := json.Marshal(line)
		if err != nil {
			return err
		}
		_, err = fmt.Fprintf(out, "%s\n%s", before, text)
		before = ","
		return err
	})
	if err != nil {
		return err
	}
	if report.Shown > 0 {
		before = ""
	}
	fmt.Fprintf(out, "%s],\n\"earlier_lines\":%d,\"unreadable_lines\":%d,\"torn_lines\":%d}\n", before,
		report.Lines-report.Shown, report.Unreadable, report.Torn)
	return out.Flush()
}

func auditTable(c *cli.Call, log *audit.Reader, filter audit.Filter, report audit.Report) error {
	out := bufio.NewWriter(c)
	row := func(node, at, token, from, outcome, what string) error {
		if report.Nodes > 1 || log.Dirs() > 1 {
			fmt.Fprintf(out, "%-18s  ", node) // Flush reports any error
		}
		_, err := fmt.Fprintf(out, "%-20s  %-14s  %-21s  %-17s  %s\n", at, token, from, outcome, what)
		return err
	}
	err := row("NODE", "TIME", "TOKEN", "FROM", "OUTCOME", "WHAT")
	if err == nil {
		err = log.Show(filter, report, func(l *httpapi.Action) error {
			return row(cmp.Or(l.Node, "-"), l.At.UTC().Format(time.RFC3339), cmp.Or(shown(l.Name), "-"),
				cmp.Or(shown(l.Remote), "-"), shown(l.Outcome), auditWhat(l))
		})
	}
	if err = errors.Join(err, out.Flush()); err != nil {
		return err
	}
	for _, note := range []struct {
		n    int64
		what string
	}{
		{report.Lines - report.Shown, "earlier lines that are not shown (--limit 0 shows all)"},
		{report.Unreadable, "lines that cannot be read (cut short by a crash or a full disk, or of no audit log)"},
		{report.Torn, "files that end in the middle of a line (a crash, or it is being written)"},
	} {
		if note.n > 0 {
			fmt.Fprintf(c.Stderr, "note: %s: %d\n", note.what, note.n)
		}
	}
	return nil
}

// maxAuditWhat limits the length of a table cell. JSON output is not cut.
const maxAuditWhat = 300

// auditWhat describes a line's action, with its body, repeat count and detail.
func auditWhat(l *httpapi.Action) string {
	what := audit.Summary(l)
	if l.Body != "" {
		what += " " + l.Body
	}
	if l.Repeated > 0 {
		what += fmt.Sprintf("  ×%d until %s", l.Repeated, l.Until.UTC().Format(time.RFC3339))
	}
	if l.Detail != "" {
		what += "  (" + l.Detail + ")"
	}
	return shown(what)
}

// shown makes untrusted text safe for a terminal: one line of printable characters, of limited length.
func shown(text string) string {
	runes := []rune(text)
	if len(runes) > maxAuditWhat {
		runes = append(runes[:maxAuditWhat], '…')
	}
	for i, r := range runes {
		if !unicode.IsPrint(r) {
			runes[i] = '·'
		}
	}
	return string(runes)
}
