package main

import (
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/schollz/progressbar/v3"
	"github.com/spf13/pflag"

	tiercel "tiercel/clients/go"
)

// watch holds the flags of a command that can follow jobs to their end.
type watch struct {
	on    bool
	every time.Duration
}

func (w *watch) addTo(flags *pflag.FlagSet) {
	flags.BoolVarP(&w.on, "watch", "w", false, "follow until it ends: a bar on a terminal, otherwise a line per change")
	flags.DurationVar(&w.every, "every", time.Second, "with --watch: the polling interval")
}

func (w *watch) check() error {
	if w.every < 10*time.Millisecond {
		return usagef("--every %s is too short", w.every)
	}
	return nil
}

// watchJobs follows a job until it ends, or all active jobs if id is empty. If there are none, it waits for the next
// one. The error says what was not done.
func (a *app) watchJobs(c *command, r *remote, w *watch, id string) error {
	err := a.followJobs(c, r, w, id)
	if err != nil && c.Context().Err() != nil {
		return errors.New("watch: interrupted; the server continues the operation")
	}
	return err
}

func (a *app) followJobs(c *command, r *remote, w *watch, id string) error {
	shown := a.newWatchView(r)
	defer shown.finish()
	var old []job // ended before the watch began
	for first := true; ; first = false {
		jobs, err := readJobs(c, r.conn, id)
		if err != nil {
			return err
		}
		var open, ended []job
		for _, j := range jobs {
			switch {
			case !j.ended():
				open = append(open, j)
			case first && id == "":
				old = append(old, j)
				continue
			case slices.ContainsFunc(old, func(o job) bool { return o.JobID == j.JobID }):
				continue
			default:
				ended = append(ended, j)
			}
			if err := shown.job(&j); err != nil {
				return err
			}
		}
		if len(open)+len(ended) == 0 && first {
			a.printError("no job is running; waiting for the next one (Ctrl-C to stop). " +
				"'tiercel jobs --all' lists finished jobs")
		}
		if len(open) == 0 && len(shown.lastPrinted) > 0 {
			shown.finish()
			for i := range ended {
				if err := ended[i].outcome(); err != nil {
					return err
				}
				if next := ended[i].next(); next != "" && r.output != "json" {
					fmt.Fprintln(a.stdout, next)
				}
			}
			return nil
		}
		shown.draw(open)
		select {
		case <-time.After(w.every):
		case <-c.Context().Done():
			return c.Context().Err()
		}
	}
}

// readJobs fetches one job, or all if id is empty.
func readJobs(c *command, conn *tiercel.Client, id string) ([]job, error) {
	if id != "" {
		one, err := conn.Job(c.Context(), id)
		return []job{job(one)}, err
	}
	list, err := conn.Jobs(c.Context(), "", "")
	return jobsOf(list.Jobs), err
}

// watchView shows the progress of jobs: as a bar on a terminal, otherwise as lines.
type watchView struct {
	a           *app
	json        bool
	bar         *progressbar.ProgressBar // nil: lines
	lastPrinted map[string]string        // by job
}

func (a *app) newWatchView(r *remote) *watchView {
	v := &watchView{a: a, json: r.output == "json", lastPrinted: map[string]string{}}
	if !r.quiet && !v.json && isTerminal(a.stderr) {
		v.bar = newJobBar(a.stderr)
	}
	return v
}

// job prints a line for each change of a job. With a progress bar, it prints only the final one.
func (v *watchView) job(j *job) error {
	if v.bar != nil && !j.ended() {
		return nil
	}
	line := j.line()
	if v.lastPrinted[j.JobID] == line {
		return nil
	}
	v.lastPrinted[j.JobID] = line
	if v.json {
		return v.a.printJSON(j)
	}
	if v.bar != nil {
		_ = v.bar.Clear()
	}
	_, err := fmt.Fprintln(v.a.stdout, line)
	return err
}

// draw shows the sum of the jobs in one bar.
func (v *watchView) draw(jobs []job) {
	if v.bar == nil || len(jobs) == 0 {
		return
	}
	what := counted(len(jobs), "job")
	if len(jobs) == 1 {
		what = jobs[0].about() + " " + jobs[0].State
	}
	var done, total int64
	for i := range jobs {
		done, total = done+jobs[i].Progress.DoneBytes, total+jobs[i].Progress.TotalBytes
	}
	v.bar.Describe(what)
	v.bar.ChangeMax64(max(total, done) + 1) // never full before finish: a full bar ends itself
	_ = v.bar.Set64(done)
}

func (v *watchView) finish() {
	if v.bar != nil {
		_ = v.bar.Clear()
		v.bar = nil
	}
}
