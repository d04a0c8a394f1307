package main

import (
	"errors"
	"fmt"
	"slices"
	"strconv"
	"strings"

	"tiercel/httpapi/api"
	"tiercel/messages"
)

func (a *app) jobsCommand() *command {
	var (
		w           watch
		kind, state string
		all         bool
	)
	cmd := a.clientCommand(&command{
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
		Args: wantArgs(0, 1, "one ID"),
	}, func(c *command, r *remote, args []string) error {
		if err := w.check(); err != nil {
			return err
		}
		id := ""
		if len(args) == 1 {
			id = args[0]
		}
		if (w.on || id != "") && kind+state != "" {
			return usagef("--kind and --state filter the list; they cannot be used with an ID or --watch")
		}
		if id != "" {
			if err := checkJobID(id); err != nil {
				return err
			}
		}
		if err := errors.Join(oneOf("kind", kind, wordsOf(messages.JobKind_name)),
			oneOf("state", state, wordsOf(messages.JobState_name))); err != nil {
			return &usageError{err: err}
		}
		switch {
		case w.on:
			return a.watchJobs(c, r, &w, id)
		case id != "":
			one, err := r.conn.Job(r.keepRaw(c), id)
			return a.showJob(r, one, err)
		}
		return a.listJobs(c, r, kind, state, all || kind+state != "")
	})
	w.addTo(cmd.Flags())
	cmd.Flags().StringVar(&kind, "kind", "", "only of this `KIND`: "+strings.Join(wordsOf(messages.JobKind_name), ", "))
	cmd.Flags().BoolVar(&all, "all", false, "include finished jobs")
	cmd.Flags().StringVar(&state, "state", "",
		"only in this `STATE`: "+strings.Join(wordsOf(messages.JobState_name), ", "))
	cmd.AddCommand(
		a.changeJobCommand("pause", "Pause a job until 'jobs resume'"),
		a.changeJobCommand("resume", "Resume a paused job"),
		a.changeJobCommand("cancel", "Cancel a job; its finished work is kept"),
	)
	return cmd
}

func (a *app) listJobs(c *command, r *remote, kind, state string, all bool) error {
	list, err := r.conn.Jobs(r.keepRaw(c), kind, state)
	if err != nil || r.output == "json" {
		return a.orJSON(r, err)
	}
	if list.Unchecked {
		problem{
			"there is no master, so no job is running; this is the last state known to this node",
			"see 'tiercel status'",
		}.print(a.stdout)
	}
	shown := jobsOf(list.Jobs)
	if !all {
		shown = slices.DeleteFunc(shown, func(j job) bool { return j.ended() && j.leaves() == "" })
	}
	for _, j := range shown {
		if left := j.leaves(); left != "" {
			problem{j.about() + ": " + left, "see 'tiercel jobs " + j.JobID + "'"}.print(a.stdout)
		}
	}
	if len(shown) > 0 || all {
		if err := printJobs(a.stdout, shown); err != nil {
			return err
		}
	} else {
		fmt.Fprintln(a.stdout, "nothing is under way, and nothing has failed")
	}
	if done := len(list.Jobs) - len(shown); done > 0 {
		fmt.Fprintf(a.stdout, "%s done: --all shows them, too\n", counted(done, "job"))
	}
	return nil
}

// showJob prints a job, or returns the error of the call that asked for it.
func (a *app) showJob(r *remote, one api.Job, err error) error {
	if err != nil || r.output == "json" {
		return a.orJSON(r, err)
	}
	return (*job)(&one).print(a.stdout)
}

func (a *app) changeJobCommand(action, short string) *command {
	return a.clientCommand(&command{
		Use:     action + " ID",
		Short:   short,
		Long:    short + ".\n'tiercel jobs' lists the IDs.",
		Example: "  tiercel jobs " + action + " 4711",
		Args:    wantArgs(1, 1, "one ID"),
	}, func(c *command, r *remote, args []string) error {
		if err := checkJobID(args[0]); err != nil {
			return err
		}
		one, err := r.conn.ChangeJob(r.keepRaw(c), args[0], action)
		return a.showJob(r, one, err)
	})
}

func checkJobID(id string) error {
	if n, err := strconv.ParseUint(id, 10, 64); err != nil || n == 0 {
		return usagef("the ID %q is not the number of a job; 'tiercel jobs' lists them", id)
	}
	return nil
}

// oneOf checks a flag that takes one of some words, or nothing.
func oneOf(flag, text string, words []string) error {
	if text == "" || slices.Contains(words, text) {
		return nil
	}
	return fmt.Errorf("--%s %q is none of %s", flag, text, strings.Join(words, ", "))
}

// wordsOf lists the values of an enum of messages as they are written in a flag.
func wordsOf(names map[int32]string) (words []string) {
	for i := int32(1); names[i] != ""; i++ {
		words = append(words, strings.ToLower(names[i]))
	}
	return words
}
