package monitor

import (
	"fmt"
	"time"

	tiercel "tiercel/clients/go"
	"tiercel/cmd/tiercel/internal/cli"
	"tiercel/httpapi/api"
)

// eventsRun is one run of 'tiercel inspect events'.
type eventsRun struct {
	c      *cli.Call
	follow bool
	limit  int
	after  uint64 // the flag, and then the newest event that was printed
}

func eventsCommand() *cli.Command {
	var v eventsRun
	cmd := cli.Client(&cli.Command{
		Use:   "events",
		Short: "Show what happened to the cluster, and why",
		Long: `Shows the newest events: elections, workers that failed or returned, jobs, the storm brake,
damage, and changes of settings, licence and links. It also works without a master.

--follow runs until interrupted, even if nodes fail, and shows each event once.
With --output json it prints a line for each event.`,
		Example: "  tiercel inspect events\n  tiercel inspect events --follow\n" +
			"  tiercel inspect events --after 120 --output json",
	}, v.run)
	flags := cmd.Flags()
	flags.BoolVarP(&v.follow, "follow", "f", false, "keep running and show new events as they happen")
	flags.IntVarP(&v.limit, "limit", "n", 50, "show at most `N` events; with --follow, the number shown at the start")
	flags.Uint64Var(&v.after, "after", 0, "show the events after this `ID` instead of the newest; 0: from the oldest")
	return cmd
}

func (v *eventsRun) run(c *cli.Call) (err error) {
	v.c = c
	if v.limit < 1 || v.limit > tiercel.MaxEvents {
		return cli.Usagef("--limit must be between 1 and %d", tiercel.MaxEvents)
	}
	var list api.EventList
	// --after 0 means "from the oldest", so the value alone does not show whether the flag was given.
	if c.Changed("after") {
		list, err = c.Conn.EventsAfter(c.Context(), v.after, v.limit)
	} else {
		list, err = c.Conn.Events(c.Context(), v.limit)
	}
	switch {
	case err != nil:
		return err
	case v.c.JSON && !v.follow:
		return v.c.PrintJSON(list)
	case list.Unchecked:
		v.c.Note("this node has no master, so newer events may be missing; 'tiercel status' says why")
	}
	for _, e := range list.Events {
		if err := v.print(e); err != nil {
			return err
		}
	}
	if v.follow {
		// An interrupt is the normal end of --follow, and no error.
		if err := c.Conn.FollowEvents(c.Context(), v.after, v.print); c.Context().Err() == nil {
			return err
		}
	}
	return nil
}

func (v *eventsRun) print(e api.Event) error {
	// Ids are consecutive, so a gap means that the cluster has discarded old events.
	if v.after != 0 && e.ID > v.after+1 {
		v.c.Notef("the cluster no longer keeps events %d to %d", v.after+1, e.ID-1)
	}
	v.after = e.ID
	text := e.Text
	if e.Cause != "" {
		text += ": " + e.Cause
	}
	if e.WritesWaitedMs > 0 {
		text += fmt.Sprintf("; writes waited about %s", time.Duration(e.WritesWaitedMs)*time.Millisecond)
	}
	return v.c.Result(e, nil, "%5d  %s  %-8s  %s\n", e.ID, e.At, e.Severity, text)
}
