package jobview

import (
	"cmp"
	"fmt"
	"io"
	"strings"

	tiercel "tiercel/clients/go"
	"tiercel/cluster/model"
	"tiercel/cmd/tiercel/internal/cli"
	"tiercel/httpapi/api"
)

// Job formats an entry of /cluster/jobs.
type Job api.Job

// JobsOf converts the jobs of a response.
func JobsOf(list []api.Job) []Job {
	out := make([]Job, len(list))
	for i := range list {
		out[i] = Job(list[i])
	}
	return out
}

// isRunning reports whether the job is neither paused nor ended.
func (j *Job) isRunning() bool { return !j.Ended() && j.State != "paused" }

// Ended reports whether the job is done, cancelled or failed.
func (j *Job) Ended() bool { return j.State == "done" || j.State == "cancelled" || j.State == "failed" }

// subject returns the name of the job's disk or worker, or "".
func (j *Job) subject() string { return cmp.Or(j.DiskName, j.DiskID, j.SubjectName, j.Subject) }

// About is the job in a few words: "drain 9 of n-1".
func (j *Job) About() string {
	out := j.Kind + " " + j.JobID
	if j.Tier != 0 {
		out += fmt.Sprintf(" of tier %d", j.Tier)
	}
	if j.Subject != "" {
		out += " of " + j.subject()
	}
	return out
}

// line is the job's progress for a person: "drain 9 of n-1: running, 33.3 %, …".
func (j *Job) line() string {
	out := j.About() + ": " + j.State + ", " + j.amount()
	if j.BytesPerSecond > 0 && j.isRunning() {
		out += ", " + cli.Bytes(j.BytesPerSecond) + "/s"
	}
	if j.EtaSeconds != nil && j.isRunning() {
		out += ", " + cli.Seconds(*j.EtaSeconds) + " left"
	}
	if len(j.Blockers) > 0 && !j.Ended() {
		out += "; waits: " + strings.Join(j.Blockers, ", ")
	}
	return out
}

func (j *Job) amount() string {
	p := &j.Progress
	switch {
	case p.TotalBytes > 0:
		return fmt.Sprintf("%.1f %%, %s of %s", p.Percent, cli.Bytes(p.DoneBytes),
			cli.Bytes(p.TotalBytes))
	case p.TotalItems > 0:
		return fmt.Sprintf("%.1f %%, %d of %d items", p.Percent, p.DoneItems, p.TotalItems)
	case j.State == "done":
		return "nothing was left to do"
	}
	return "not planned yet"
}

// PrintJobs prints a table of jobs.
func PrintJobs(out io.Writer, jobs []Job) {
	for row, j := range cli.Table(out, "JOB\tKIND\tSTATE\tOF\tPROGRESS\tSPEED\tLEFT\tCAUSE", jobs) {
		of := j.subject()
		speed := ""
		left := ""
		if j.Tier != 0 {
			of = fmt.Sprintf("tier %d", j.Tier)
		}
		if j.isRunning() {
			speed = cli.Bytes(j.BytesPerSecond) + "/s"
			left = "unknown"
			if j.EtaSeconds != nil {
				left = cli.Seconds(*j.EtaSeconds)
			}
		}
		row(j.JobID, j.Kind, j.State, of, j.amount(), speed, left, j.Cause)
	}
}

// Print shows one job with all that is known of it.
func (j *Job) Print(out io.Writer) {
	PrintJobs(out, []Job{*j})
	waits := "waits: "
	if j.Ended() {
		waits = "left: "
	}
	for _, b := range j.Blockers {
		fmt.Fprintln(out, waits+b)
	}
	for _, q := range j.Quarantined {
		fmt.Fprintf(out, "quarantined: volume %d: %s\n", q.VolumeID, q.Reason)
	}
	if next := j.next(); next != "" {
		fmt.Fprintln(out, next)
	}
	if len(j.Moves) > 0 {
		fmt.Fprintln(out)
		printMoves(out, j.Moves)
	}
}

// next returns a hint at the usual next step after a finished job, or "".
func (j *Job) next() string {
	// Quarantined volumes could not be moved, so such a drain has not emptied its disk.
	if j.Kind != "drain" || j.State != "done" || len(j.Quarantined) > 0 {
		return ""
	}
	if j.DiskID != "" {
		return fmt.Sprintf("disk %s is empty: 'tiercel disks rm %[1]s' removes it from the cluster", j.subject())
	}
	return fmt.Sprintf("%s is empty: 'tiercel workers rm %[1]s' removes it from the cluster, "+
		"'tiercel cluster drain %[1]s --cancel' lets it accept new data", j.subject())
}

func printMoves(out io.Writer, moves []api.Move) {
	for row, m := range cli.Table(out, "VOLUME\tFROM\tTO\tSIZE\tWHY", moves) {
		row(m.VolumeID, cmp.Or(m.FromDiskName, m.From, "-"), cmp.Or(m.ToDiskName, m.To, "-"),
			cli.Bytes(m.Bytes), m.Why)
	}
}

// plan formats the result of a dry run.
type plan api.Plan

func (p *plan) print(out io.Writer) {
	defer cli.PrintWarnings(out, p.Warnings)
	if len(p.Plan) > 0 {
		printMoves(out, p.Plan)
	}
	if more := p.PlanItems - int64(len(p.Plan)); more > 0 {
		fmt.Fprintf(out, "and %d more\n", more)
	}
	for _, b := range p.Blockers {
		fmt.Fprintln(out, "blocked: "+b)
	}
	if p.PlanItems == 0 {
		fmt.Fprintln(out, "nothing would move")
		return
	}
	took := ""
	if p.EstimateSeconds != nil {
		took = ", in about " + cli.Seconds(*p.EstimateSeconds)
	}
	fmt.Fprintf(out, "%s planned, %s%s\n", cli.Count(p.PlanItems, "volume move"),
		cli.Bytes(p.PlanBytes), took)
}

// Started prints the answer of a request that starts a job, and watches that if asked to. The answer of a dry run has a
// plan and no job.
func Started(c *cli.Call, w *Watch, answer tiercel.Started, err error) error {
	j := (*Job)(answer.Job)
	if err == nil && j != nil && w.On {
		if !c.JSON {
			cli.PrintWarnings(c, j.Warnings)
		}
		return Follow(c, w, j.JobID)
	}
	return c.ShowRaw(err, func() {
		if j == nil {
			(*plan)(answer.Plan).print(c)
			return
		}
		fmt.Fprintf(c, "%s\n'tiercel jobs %s --watch' shows its progress\n", j.line(), j.JobID)
		cli.PrintWarnings(c, j.Warnings)
	})
}

// Leaves describes the work that a job could not do, or returns "". The blockers of an ended job say what it has left
// undone.
func (j *Job) Leaves() string {
	switch {
	case j.State == "cancelled":
		return ""
	case j.State == "failed":
		return "it has failed: " + strings.Join(j.Blockers, "; ")
	case len(j.Quarantined) > 0:
		return cli.Count(len(j.Quarantined), "item") + " could not be done"
	case j.State == "done" && len(j.Blockers) > 0:
		return "it has ended, and leaves: " + strings.Join(j.Blockers, "; ")
	}
	return ""
}

// Outcome returns an error if a watched job was cancelled or left work undone.
func (j *Job) Outcome() error {
	switch {
	case j.State == "cancelled":
		return model.Errorf(model.CodeConflict, j.About(), "it was cancelled: %s", j.Cause)
	case len(j.Quarantined) > 0:
		return model.Errorf(model.CodeUnavailable, j.About(), "%s; 'tiercel jobs %s' says why", j.Leaves(), j.JobID)
	case j.Leaves() != "":
		return model.Errorf(model.CodeUnavailable, j.About(), "%s", j.Leaves())
	}
	return nil
}
