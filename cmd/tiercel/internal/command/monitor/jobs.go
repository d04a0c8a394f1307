package monitor

import (
	"errors"
	"fmt"
	"slices"
	"strconv"
	"strings"

	"tiercel/cmd/tiercel/internal/cli"
	"tiercel/cmd/tiercel/internal/cli/jobview"
	"tiercel/httpapi/api"
	"tiercel/messages"
)

func jobsCommand() *cli.Command {
	var (
		w           jobview.Watch
		kind, state string
		all         bool
	)
	kinds := cli.WordsOf(messages.JobKind_name)
	states := cli.WordsOf(messages.JobState_name)
	cmd := cli.Client(&cli.Command{
		Use:   "jobs [ID]",
		Short: "Show and control the cluster's background jobs",
		Long: `Lists the active jobs, and ended jobs that had to skip items. --all, --kind or --state adds
recently finished jobs. With an ID it shows that job, its blockers, its skipped items and
the moves in progress.

With --watch it follows the job ID, or all active jobs, until they finish. If no job is
active, it waits for the next one. The exit status is 1 if a job was cancelled or skipped items.`,
		Example: `  tiercel jobs
  tiercel jobs --kind repair --state running
  tiercel jobs 4711 --watch
  tiercel jobs pause 4711
  tiercel jobs --output json | jq '.jobs[].progress.percent'`,
	}, func(c *cli.Call) error {
		if err := w.Check(); err != nil {
			return err
		}
		id := c.Arg()
		if (w.On || id != "") && kind+state != "" {
			return cli.Usagef("--kind and --state filter the list; they cannot be used with an ID or --watch")
		}
		// The ID is optional here, but checkJobID rejects an empty one.
		if err := checkJobID(id); err != nil && id != "" {
			return err
		}
		if err := errors.Join(oneOf("kind", kind, kinds), oneOf("state", state, states)); err != nil {
			return cli.Usage(err)
		}
		switch {
		case w.On:
			return jobview.Follow(c, &w, id)
		case id != "":
			one, err := c.Conn.Job(c.KeepRaw(), id)
			return showJob(c, one, err)
		}
		return listJobs(c, kind, state, all || kind+state != "")
	})
	w.AddTo(cmd.Flags())
	cmd.Flags().StringVar(&kind, "kind", "", "only of this `KIND`: "+strings.Join(kinds, ", "))
	cmd.Flags().BoolVar(&all, "all", false, "include finished jobs")
	cmd.Flags().StringVar(&state, "state", "", "only in this `STATE`: "+strings.Join(states, ", "))
	cmd.AddCommand(
		changeJobCommand("pause", "Pause a job until 'jobs resume'"),
		changeJobCommand("resume", "Resume a paused job"),
		changeJobCommand("cancel", "Cancel a job; its finished work is kept"),
	)
	return cmd
}

func listJobs(c *cli.Call, kind, state string, all bool) error {
	list, err := c.Conn.Jobs(c.KeepRaw(), kind, state)
	return c.ShowRaw(err, func() {
		if list.Unchecked {
			problem{
				"there is no master, so no job is running; this is the last state known to this node",
				"see 'tiercel status'",
			}.print(c)
		}
		shown := jobview.JobsOf(list.Jobs)
		if !all {
			// Leaves describes the work that a job could not do. An ended job with such work stays in the list.
			shown = slices.DeleteFunc(shown, func(j jobview.Job) bool { return j.Ended() && j.Leaves() == "" })
		}
		for _, j := range shown {
			if left := j.Leaves(); left != "" {
				problem{j.About() + ": " + left, "see 'tiercel jobs " + j.JobID + "'"}.print(c)
			}
		}
		if len(shown) > 0 || all {
			jobview.PrintJobs(c, shown)
		} else {
			fmt.Fprintln(c, "no jobs are in progress, and none has failed")
		}
		if done := len(list.Jobs) - len(shown); done > 0 {
			fmt.Fprintf(c, "%s done; --all includes finished jobs\n", cli.Count(done, "job"))
		}
	})
}

// showJob prints a job, or returns the error of the call that asked for it.
func showJob(c *cli.Call, one api.Job, err error) error {
	return c.ShowRaw(err, func() { (*jobview.Job)(&one).Print(c) })
}

func changeJobCommand(action, short string) *cli.Command {
	return cli.Client(&cli.Command{
		Use:     action + " ID",
		Short:   short,
		Long:    short + ".\n'tiercel jobs' lists the IDs.",
		Example: "  tiercel jobs " + action + " 4711",
	}, func(c *cli.Call) error {
		if err := checkJobID(c.Args[0]); err != nil {
			return err
		}
		one, err := c.Conn.ChangeJob(c.KeepRaw(), c.Args[0], action)
		return showJob(c, one, err)
	})
}

func checkJobID(id string) error {
	if n, err := strconv.ParseUint(id, 10, 64); err != nil || n == 0 {
		return cli.Usagef("the ID %q is not the number of a job; 'tiercel jobs' lists them", id)
	}
	return nil
}

// oneOf checks a flag that takes one of some words, or nothing.
func oneOf(flag, text string, words []string) error {
	if text == "" || slices.Contains(words, text) {
		return nil
	}
	return fmt.Errorf("--%s %q is not one of %s", flag, text, strings.Join(words, ", "))
}
