package main

import (
	"cmp"
	"fmt"
	"io"
	"strings"
	"time"

	tiercel "tiercel/clients/go"
	"tiercel/cluster/model"
	"tiercel/cmd/tiercel/internal/config"
	"tiercel/httpapi/api"
)

// job formats an entry of /cluster/jobs.
type job api.Job

func jobsOf(list []api.Job) []job {
	out := make([]job, len(list))
	for i := range list {
		out[i] = job(list[i])
	}
	return out
}

// isRunning reports whether the job is running.
func (j *job) isRunning() bool { return !j.ended() && j.State != "paused" }

func (j *job) ended() bool { return j.State == "done" || j.State == "cancelled" || j.State == "failed" }

// worker returns the name of the job's worker, or "".
func (j *job) worker() string { return cmp.Or(j.SubjectName, j.Subject) }

// about is the job in a few words: "drain 9 of n-1".
func (j *job) about() string {
	out := j.Kind + " " + j.JobID
	if j.Tier != 0 {
		out += fmt.Sprintf(" of tier %d", j.Tier)
	}
	if j.Subject != "" {
		out += " of " + j.worker()
	}
	return out
}

// line is the job's progress for a person: "drain 9 of n-1: running, 33.3 %, …".
func (j *job) line() string {
	out := j.about() + ": " + j.State + ", " + j.amount()
	if j.BytesPerSecond > 0 && j.isRunning() {
		out += ", " + config.FormatBytes(int64(j.BytesPerSecond)) + "/s"
	}
	if j.EtaSeconds != nil && j.isRunning() {
		out += ", " + seconds(*j.EtaSeconds) + " left"
	}
	if len(j.Blockers) > 0 && !j.ended() {
		out += "; waits: " + strings.Join(j.Blockers, ", ")
	}
	return out
}

func (j *job) amount() string {
	p := &j.Progress
	switch {
	case p.TotalBytes > 0:
		return fmt.Sprintf("%.1f %%, %s of %s", p.Percent, config.FormatBytes(p.DoneBytes),
			config.FormatBytes(p.TotalBytes))
	case p.TotalItems > 0:
		return fmt.Sprintf("%.1f %%, %d of %d items", p.Percent, p.DoneItems, p.TotalItems)
	case j.State == "done":
		return "nothing was left to do"
	}
	return "not planned yet"
}

// seconds is a duration for a person.
func seconds(s float64) string {
	return time.Duration(s * float64(time.Second)).Round(time.Second).String()
}

func printJobs(out io.Writer, jobs []job) error {
	t := newTable(out, "JOB\tKIND\tSTATE\tOF\tPROGRESS\tSPEED\tLEFT\tCAUSE")
	for _, j := range jobs {
		of, speed, left := j.worker(), "", ""
		if j.Tier != 0 {
			of = fmt.Sprintf("tier %d", j.Tier)
		}
		if j.isRunning() {
			speed, left = config.FormatBytes(int64(j.BytesPerSecond))+"/s", "unknown"
			if j.EtaSeconds != nil {
				left = seconds(*j.EtaSeconds)
			}
		}
		fmt.Fprintf(t,
			"%s\t%s\t%s\t%s\t%s\t%s\t%s\t%s\n", j.JobID, j.Kind, j.State, of, j.amount(), speed, left, j.Cause)
	}
	return t.Flush()
}

// print shows one job with all that is known of it.
func (j *job) print(out io.Writer) error {
	if err := printJobs(out, []job{*j}); err != nil {
		return err
	}
	waits := "waits: "
	if j.ended() {
		waits = "left: "
	}
	for _, b := range j.Blockers {
		fmt.Fprintln(out, waits+b)
	}
	for _, q := range j.Quarantined {
		fmt.Fprintf(out, "set aside: volume %d: %s\n", q.VolumeID, q.Reason)
	}
	if next := j.next(); next != "" {
		fmt.Fprintln(out, next)
	}
	if len(j.Moves) == 0 {
		return nil
	}
	fmt.Fprintln(out)
	return printMoves(out, j.Moves)
}

// next returns a hint at the usual next step after a finished job, or "".
func (j *job) next() string {
	if j.Kind != "drain" || j.State != "done" || len(j.Quarantined) > 0 {
		return ""
	}
	return fmt.Sprintf("%s holds nothing any more: 'tiercel workers remove %[1]s' takes it out of the cluster, "+
		"'tiercel drain %[1]s --cancel' gives it new content again", j.worker())
}

func printMoves(out io.Writer, moves []api.Move) error {
	t := newTable(out, "VOLUME\tFROM\tTO\tSIZE\tWHY")
	for _, m := range moves {
		fmt.Fprintf(t, "%d\t%s\t%s\t%s\t%s\n", m.VolumeID, cmp.Or(m.FromName, m.From, "-"), cmp.Or(m.ToName, m.To, "-"),
			config.FormatBytes(m.Bytes), m.Why)
	}
	return t.Flush()
}

func orDash(text string) string { return cmp.Or(text, "-") }

// plan formats the result of a dry run.
type plan api.Plan

func (p *plan) print(out io.Writer) error {
	defer printWarnings(out, p.Warnings)
	if len(p.Plan) > 0 {
		if err := printMoves(out, p.Plan); err != nil {
			return err
		}
	}
	if more := p.PlanItems - int64(len(p.Plan)); more > 0 {
		fmt.Fprintf(out, "and %d more\n", more)
	}
	for _, b := range p.Blockers {
		fmt.Fprintln(out, "in the way: "+b)
	}
	if p.PlanItems == 0 {
		_, err := fmt.Fprintln(out, "nothing would move")
		return err
	}
	took := ""
	if p.EstimateSeconds != nil {
		took = ", in about " + seconds(*p.EstimateSeconds)
	}
	_, err := fmt.Fprintf(out, "%s planned, %s%s\n", counted(int(p.PlanItems), "volume move"),
		config.FormatBytes(p.PlanBytes), took)
	return err
}

// printWarnings prints one line for each warning.
func printWarnings(out io.Writer, warnings []string) {
	for _, w := range warnings {
		fmt.Fprintln(out, "warning: "+w)
	}
}

// started prints the answer of a request that starts a job, and watches that if asked to.
func (a *app) started(c *command, r *remote, w *watch, answer tiercel.Started, err error) error {
	j := (*job)(answer.Job)
	switch {
	case err == nil && j != nil && w.on:
		if r.output != "json" {
			printWarnings(a.stdout, j.Warnings)
		}
		return a.watchJobs(c, r, w, j.JobID)
	case err != nil || r.output == "json":
		return a.orJSON(r, err)
	case j != nil:
		fmt.Fprintf(a.stdout, "%s\n'tiercel jobs %s --watch' shows its progress\n", j.line(), j.JobID)
		printWarnings(a.stdout, j.Warnings)
		return nil
	}
	return (*plan)(answer.Plan).print(a.stdout)
}

// parseRate reads a limit such as 50MiB/s; an empty string is 0, which means no per-job limit.
func parseRate(flag, text string) (int64, error) {
	if text == "" {
		return 0, nil
	}
	n, err := config.ParseRate(text)
	if err != nil {
		return 0, usagef("--%s: %w", flag, err)
	}
	if n == 0 {
		return 0, usagef("--%s must be greater than zero; leave it out for the cluster's own limit", flag)
	}
	return n, nil
}

// leaves describes the work that a job could not do, or returns "".
func (j *job) leaves() string {
	switch {
	case j.State == "cancelled":
		return ""
	case j.State == "failed":
		return "it has failed: " + strings.Join(j.Blockers, "; ")
	case len(j.Quarantined) > 0:
		return counted(len(j.Quarantined), "item") + " could not be done"
	case j.State == "done" && len(j.Blockers) > 0:
		return "it has ended, and leaves: " + strings.Join(j.Blockers, "; ")
	}
	return ""
}

// outcome returns an error if a watched job was cancelled or left work undone.
func (j *job) outcome() error {
	switch {
	case j.State == "cancelled":
		return model.Errorf(model.CodeConflict, j.about(), "it was cancelled: %s", j.Cause)
	case len(j.Quarantined) > 0:
		return model.Errorf(model.CodeUnavailable, j.about(), "%s; 'tiercel jobs %s' says why", j.leaves(), j.JobID)
	case j.leaves() != "":
		return model.Errorf(model.CodeUnavailable, j.about(), "%s", j.leaves())
	}
	return nil
}
