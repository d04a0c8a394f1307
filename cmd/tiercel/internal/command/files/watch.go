package files

import (
	"errors"
	"fmt"
	"strings"
	"time"

	tiercel "tiercel/clients/go"
	"tiercel/cluster/model"
	"tiercel/cmd/tiercel/internal/cli"
	"tiercel/httpapi/api"
)

// watchRun is one run of 'tiercel watch'.
type watchRun struct {
	after      string
	list, json bool
}

func watchCommand() *cli.Command {
	var w watchRun
	cmd := cli.Tenant(&cli.Command{
		Use:   "watch PREFIX",
		Short: "Print the changes below a directory as they happen",
		Long: `Prints each change below PREFIX, in order, from now or from the cursor of --after. It runs until
interrupted, even if nodes fail. A feed must contain PREFIX; 'tiercel feed set' creates one.
If the cursor expires, changes are missing, and the command fails with cursor_expired.

With --list it lists all files first, unless --after is given, and again whenever the cursor has
expired. A program can then keep a copy equal to the directory: at listing_ends it deletes the
files that were not listed since listing_begins. Later changes may repeat what was listed.

With --json, each line is an object whose "type" is put, delete, attributes, release, checkpoint,
listing_begins, listed or listing_ends. If it has a "cursor", --after continues after that line.

` + prefixHelp,
		Example: `  tiercel watch /docs/
  tiercel watch /docs/ --list --json
  tiercel watch /docs/ --after CURSOR`,
	}, w.run)
	flags := cmd.Flags()
	flags.StringVar(&w.after, "after", "", "continue after this `CURSOR` instead of beginning now")
	flags.BoolVar(&w.list, "list", false, "list all files if there is no cursor, or if it has expired")
	flags.BoolVar(&w.json, "json", false, "print one JSON object per line; the same as --output json")
	flags.Lookup("allow-stale").Hidden = true // a watch never accepts stale reads
	return cmd
}

func (w *watchRun) run(c *cli.Call) error {
	prefix, err := rulePrefix(c.Args[0])
	if err != nil {
		return err
	}
	// A script that has lost its cursor must not skip changes silently.
	if c.Changed("after") && w.after == "" && !w.list {
		return cli.Usagef("--after is empty; omit it to begin now, or add --list to begin with all files")
	}
	if w.json {
		c.JSON = true
		_ = c.Flags().Set("output", "json") // so that an error is JSON, too; every text is valid for this flag
	}

	options := tiercel.WatchOptions{After: w.after, ChangesOnly: !w.list}
	resumeAt := w.after // empty during a listing
	for event, err := range c.Conn.Watch(c.Context(), prefix, options) {
		if err != nil {
			return watchEnded(c, prefix, resumeAt, err)
		}
		if resumeAt == "" && event.Type == tiercel.WatchCheckpoint && !c.JSON && !c.Quiet {
			c.Notef("watching %s; Ctrl-C ends it", prefixArgument(prefix))
		}
		// The output is not buffered, because a program at the other end of a pipe is waiting for each line.
		if c.JSON {
			err = c.PrintJSON(watchJSON{
				WatchEvent: event, Cursor: event.Cursor, Path: event.Path, Cause: event.Cause, At: event.At,
			})
		} else if event.Type != tiercel.WatchCheckpoint {
			err = c.Printf("%s\n", watchLine(event))
		}
		if err != nil {
			return err
		}
		resumeAt = event.Cursor
	}
	return nil
}

// watchEnded returns the result of the command for the error that has ended its events.
func watchEnded(c *cli.Call, prefix, resumeAt string, err error) error {
	op := "watch " + prefixArgument(prefix)
	var coded *model.Error
	switch {
	case c.Context().Err() != nil: // an interrupt is the normal end
		if resumeAt != "" && !c.JSON && !c.Quiet {
			c.Notef("to continue from here, use --after %s", resumeAt)
		}
		return nil
	case lacksFeed(err):
		directory := prefix[:strings.LastIndexByte(prefix, '/')+1]
		return model.Errorf(model.CodeNotFound, op,
			"no feed records these changes; create one with 'tiercel feed set %s'", directory)
	case errors.As(err, &coded) && coded.Code == model.CodeCursorExpired:
		return model.Errorf(coded.Code, op, "%s; --list does that", coded.Message)
	}
	return err
}

// lacksFeed reports whether err says that there is no feed for a prefix.
func lacksFeed(err error) bool {
	var e *model.Error
	return errors.As(err, &e) && e.Details[model.DetailReason] == model.ReasonNoFeed
}

// watchJSON is an event without the empty fields. Its own fields hide those of the event, which JSON always has.
type watchJSON struct {
	tiercel.WatchEvent
	Cursor string    `json:"cursor,omitempty"`
	Path   string    `json:"path,omitempty"`
	Cause  string    `json:"cause,omitempty"`
	At     time.Time `json:"at,omitzero"`
}

// watchLine describes an event, as in "2027-01-05T15:02:20.000Z  put         /docs/a.txt  (5 B, write)".
func watchLine(e tiercel.WatchEvent) string {
	var details []string
	switch {
	case e.Type == tiercel.WatchListingBegins:
		return "listing begins"
	case e.Type == tiercel.WatchListingEnds:
		return "listing ends"
	case e.Type == api.ChangeRelease && e.Release == "":
		details = append(details, e.RefType+" "+e.Ref+" removed")
	case e.Type == api.ChangeRelease:
		details = append(details, e.RefType+" "+e.Ref+" -> "+e.Release)
	case e.SizeBytes != nil:
		details = append(details, cli.Bytes(*e.SizeBytes))
	}
	if e.Cause != "" {
		details = append(details, e.Cause)
	}
	at := "-"
	if !e.At.IsZero() {
		at = string(api.TimestampOf(e.At))
	}
	line := fmt.Sprintf("%-24s  %-10s  %s  (%s)", at, e.Type, e.Path, strings.Join(details, ", "))
	return strings.ReplaceAll(line, "\n", `\n`) // a path must not forge a line
}
