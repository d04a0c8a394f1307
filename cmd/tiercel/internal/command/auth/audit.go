package auth

import (
	"bufio"
	"cmp"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"math"
	"regexp"
	"slices"
	"strings"
	"time"
	"unicode"

	"tiercel/cmd/tiercel/internal/cli"
	"tiercel/httpapi/api"
	"tiercel/internal/trust/audit"
	"tiercel/internal/trust/tokens"
)

func auditCommand() *cli.Command {
	var (
		filter audit.Filter
		limit  int64
		since  string
		dirs   []string
	)
	cmd := cli.Tenant(&cli.Command{
		Use:   "audit [--data-dir DIR…] [FILE…]",
		Short: "Show who changed what, and who was refused, from the audit logs of all nodes",
		Long: audit.Help + `

The command needs an admin, and a tenant's admin sees only that tenant. It shows the newest
records, the newest last, and warns about nodes that do not answer. With --data-dir or FILE
it reads files instead, so no node needs to run. Run it as the node's user then.`,
		Example: `  tiercel security audit --since 1h --kind change
  tiercel security audit --tenant acme --principal trainer --action /models/
  tiercel security audit --data-dir /srv/tiercel --since 2027-01-31 --outcome unauthenticated --limit 0
  tiercel security audit --limit 0 --output json | jq -r '.lines[] | select(.status == 403) | .token'`,
	}, func(c *cli.Call) (err error) {
		if filter.Kind != "" && !slices.Contains(api.AuditKinds, filter.Kind) {
			return cli.Usagef("--kind must be one of %s", strings.Join(api.AuditKinds, ", "))
		}
		if limit < 0 {
			return cli.Usagef("--limit %d must not be negative", limit)
		}
		if filter.Since, err = parseSince(since, time.Now()); err != nil {
			return cli.Usagef("--since: %w", err)
		}
		if c.Changed("tenant") { // TIERCEL_TENANT must not hide records
			filter.Tenant = c.Options.Tenant
		}
		if len(dirs)+len(c.Args) > 0 {
			return auditFiles(c, dirs, filter, limit)
		}
		return auditCluster(c, filter, limit)
	}, auditRulesCommand(), auditWatchCommand(), auditUnwatchCommand())
	flags := cmd.Flags()
	flags.StringArrayVar(&dirs, "data-dir", nil,
		"read the `DIR` of a node, or a copy of its audit directory; more than once for several nodes")
	flags.StringVar(&filter.Kind, "kind", "", "only records of this `KIND`: change, routine, data or refusal")
	flags.StringVar(&filter.Principal, "principal", "", "only of the principal, credential or person with this `NAME`")
	flags.StringVar(&since, "since", "", "only entries since `WHEN`: an age such as 1h or 7d, a time, or a day")
	flags.StringVar(&filter.Action, "action", "",
		"only with `TEXT` in the action, such as drain, \"POST /quotas\" or \"reload tokens\"")
	flags.StringVar(&filter.Outcome, "outcome", "",
		"only with this `OUTCOME`: done, or an error code such as unauthenticated or permission_denied")
	flags.Int64VarP(&limit, "limit", "n", 100, "the newest `N` lines; 0: all")
	return cli.Offline(cmd, "data-dir")
}

// parseSince parses a past time or an age. An empty text gives the zero time.
func parseSince(text string, now time.Time) (time.Time, error) {
	if text == "" {
		return time.Time{}, nil
	}
	at, err := tokens.ParseTime(text)
	if span, ok := cli.ParseSpan(text); ok && span >= 0 {
		at = now.Add(-span)
		err = nil
	}
	if err != nil {
		return at, fmt.Errorf("%w, nor a duration before now, such as 90m, 1h or 7d", err)
	}
	return at, nil
}

// auditCluster shows the newest records of all nodes.
func auditCluster(c *cli.Call, filter audit.Filter, limit int64) error {
	var found struct {
		Lines       []api.AuditRecord `json:"lines"`
		More        bool              `json:"more"`
		Unreachable []string          `json:"unreachable_nodes,omitempty"`
		Removed     int               `json:"removed_nodes,omitempty"`
	}
	found.Lines = []api.AuditRecord{}
	found.More = true
	for cursor, left := "", cmp.Or(int(limit), math.MaxInt); found.More && left > 0; {
		page, err := c.Conn.Audit(c.Context(), filter, cursor, min(left, api.MaxAuditRecords))
		if err != nil {
			c.Note("note: 'tiercel security audit --data-dir DIR' reads the log of one node without a server")
			return err
		}
		found.Lines = append(found.Lines, page.Records[:min(left, len(page.Records))]...)
		found.Unreachable = append(found.Unreachable, page.Unreachable...)
		found.Removed = page.Removed
		cursor = page.NextCursor
		left -= len(page.Records)
		// left is negative if the page had more records than were asked for, and some were dropped above.
		found.More = cursor != "" || left < 0
	}
	// The server returns the newest records first.
	slices.Reverse(found.Lines)
	slices.Sort(found.Unreachable)
	found.Unreachable = slices.Compact(found.Unreachable)
	err := c.Show(found, nil, func() {
		row := auditRows(c, true)
		for i := range found.Lines {
			row(&found.Lines[i])
		}
		if found.More {
			c.Note("note: earlier records are not shown (--limit 0 shows all)")
		}
	})
	if found.Removed > 0 {
		c.Notef("note: the records of %s are not included; --data-dir reads a copy of them",
			cli.Count(found.Removed, "removed node"))
	}
	if len(found.Unreachable) > 0 {
		fmt.Fprintln(c.Stderr, "warning: records are missing; no answer from", strings.Join(found.Unreachable, ", "))
	}
	return err
}

// auditFiles shows the newest records of data directories, and of the files in the arguments.
func auditFiles(c *cli.Call, dirs []string, filter audit.Filter, limit int64) error {
	log, err := audit.OpenReader(dirs, c.Args)
	if err != nil {
		return err
	}
	// The first pass counts the matching lines, so that the second can print the newest ones as it reads them.
	report, err := log.Survey(filter, limit)
	if err == nil && c.JSON {
		err = auditJSON(c, log, filter, report)
	} else if err == nil {
		err = auditTable(c, log, filter, report)
	}
	return errors.Join(err, log.Close())
}

// auditJSON streams the lines as one JSON object, without holding them in memory.
func auditJSON(c *cli.Call, log *audit.Reader, filter audit.Filter, report audit.Report) error {
	out := bufio.NewWriter(c)
	// before precedes the next line: the opening of the object at first, and then a comma. If there is no line, the
	// opening is still due at the end.
	before := "{\"lines\":["
	err := log.Show(filter, report, func(line *api.AuditRecord) error {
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

// auditRows prints the head of the table, and returns the function that prints a row.
func auditRows(out io.Writer, withNode bool) func(*api.AuditRecord) {
	row := func(node string, cells ...any) {
		if withNode {
			fmt.Fprintf(out, "%-18s  ", node)
		}
		fmt.Fprintf(out, "%-20s  %-14s  %-21s  %-17s  %s\n", cells...)
	}
	row("NODE", "TIME", "WHO", "FROM", "OUTCOME", "WHAT")
	return func(l *api.AuditRecord) {
		who := cmp.Or(l.Principal, l.Name, "-")
		// Several people and credentials can share a principal. So the person (Identity), or else the name of the
		// credential, follows it.
		if via := cmp.Or(l.Identity, l.Name, who); via != who {
			who += "(" + via + ")"
		}
		if l.Tenant != "" {
			who = l.Tenant + "/" + who
		}
		row(cmp.Or(shown(l.Node), "-"), l.At.UTC().Format(time.RFC3339), shown(who), cmp.Or(shown(l.Remote), "-"),
			shown(l.Outcome), auditWhat(l))
	}
}

func auditTable(c *cli.Call, log *audit.Reader, filter audit.Filter, report audit.Report) error {
	out := bufio.NewWriter(c)
	row := auditRows(out, report.Nodes > 1 || log.Dirs() > 1)
	err := log.Show(filter, report, func(l *api.AuditRecord) error {
		row(l)
		return nil
	})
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

// publicKeys matches the fields of a body that would push the others out of a table cell.
var publicKeys = regexp.MustCompile(`("(?:ca_pem|jwks)":)"(?:[^"\\]|\\.)+"`)

// auditWhat describes a line's action, with its body, repeat count and detail.
func auditWhat(l *api.AuditRecord) string {
	what := audit.Summary(l)
	// Tenant is that of the caller, and Affected the one acted on. They differ if the caller is bound to the cluster.
	if l.Affected != "" && l.Affected != l.Tenant {
		what = "[" + l.Affected + "] " + what
	}
	if l.Body != "" {
		what += " " + publicKeys.ReplaceAllString(l.Body, `$1"…"`)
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
