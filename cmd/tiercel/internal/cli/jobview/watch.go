package jobview

import (
	"errors"
	"fmt"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/schollz/progressbar/v3"
	"github.com/spf13/pflag"

	"tiercel/cmd/tiercel/internal/cli"
	"tiercel/httpapi/api"
)

// Watch holds the flags of a command that can follow jobs to their end.
type Watch struct {
	On    bool
	every time.Duration
}

// AddTo adds --watch and --every.
func (w *Watch) AddTo(flags *pflag.FlagSet) {
	flags.BoolVarP(&w.On, "watch", "w", false, "follow until it ends: a bar on a terminal, otherwise a line per change")
	flags.DurationVar(&w.every, "every", time.Second, "with --watch: the polling interval")
}

// Check validates the flags.
func (w *Watch) Check() error {
	if w.every < 10*time.Millisecond {
		return cli.Usagef("--every %s is too short", w.every)
	}
	return nil
}

// Follow follows a job until it ends, or all active jobs if id is empty. If there are none, it waits for the next
// one. The error says what was not done.
func Follow(c *cli.Call, w *Watch, id string) error {
	err := followJobs(c, w, id)
	if err != nil && c.Context().Err() != nil {
		return errors.New("watch: interrupted; the server continues the operation")
	}
	return err
}

// Await returns a job when it has ended. It notes the progress on standard error, for a command with another result.
func Await(c *cli.Call, job api.Job) (_ api.Job, err error) {
	id := job.JobID
	for polls := 1; !(*Job)(&job).Ended(); polls++ {
		if polls%10 == 0 {
			c.Note((*Job)(&job).line())
		}
		if err = cli.Sleep(c.Context(), time.Second); err == nil {
			job, err = c.Conn.Job(c.Context(), id)
		}
		if err != nil {
			c.Notef("the job continues; 'tiercel jobs %s --watch' shows its progress", id)
			break
		}
	}
	return job, err
}

func followJobs(c *cli.Call, w *Watch, id string) error {
	shown := newWatchView(c)
	defer shown.finish()
	var old []Job // ended before the watch began
	for first := true; ; first = false {
		jobs, err := readJobs(c, id)
		if err != nil {
			return err
		}
		var open, ended []Job
		for _, j := range jobs {
			switch {
			case !j.Ended():
				open = append(open, j)
			// The list also has jobs that ended earlier. They must neither end the watch nor decide its exit status. A
			// job that the user has named is reported even if it has ended already.
			case first && id == "":
				old = append(old, j)
				continue
			case slices.ContainsFunc(old, func(o Job) bool { return o.JobID == j.JobID }):
				continue
			default:
				ended = append(ended, j)
			}
			if err := shown.job(&j); err != nil {
				return err
			}
		}
		if len(open)+len(ended) == 0 && first {
			c.Note("no job is running; waiting for the next one (Ctrl-C to stop). " +
				"'tiercel jobs --all' lists finished jobs")
		}
		// Without a printed job, none has run since the watch began, so it continues to wait for one.
		if len(open) == 0 && len(shown.lastPrinted) > 0 {
			shown.finish()
			for i := range ended {
				if err := ended[i].Outcome(); err != nil {
					return err
				}
				if next := ended[i].next(); next != "" && !c.JSON {
					fmt.Fprintln(c, next)
				}
			}
			return nil
		}
		shown.draw(open)
		if err := cli.Sleep(c.Context(), w.every); err != nil {
			return err
		}
	}
}

// readJobs fetches one job, or all if id is empty.
func readJobs(c *cli.Call, id string) ([]Job, error) {
	if id != "" {
		one, err := c.Conn.Job(c.Context(), id)
		return []Job{Job(one)}, err
	}
	list, err := c.Conn.Jobs(c.Context(), "", "")
	return JobsOf(list.Jobs), err
}

// watchView shows the progress of jobs: as a bar on a terminal, otherwise as lines.
type watchView struct {
	c           *cli.Call
	bar         *progressbar.ProgressBar // nil: lines
	lastPrinted map[string]string        // by job
}

func newWatchView(c *cli.Call) *watchView {
	v := &watchView{c: c, lastPrinted: map[string]string{}}
	if !c.Quiet && !c.JSON && cli.IsTerminal(c.Stderr) {
		v.bar = cli.NewProgressBar(c.Stderr, 1)
	}
	return v
}

// job prints a line for each change of a job. With a progress bar, it prints only the final one.
func (v *watchView) job(j *Job) error {
	if v.bar != nil && !j.Ended() {
		return nil
	}
	line := j.line()
	if v.lastPrinted[j.JobID] == line {
		return nil
	}
	v.lastPrinted[j.JobID] = line
	if v.bar != nil {
		_ = v.bar.Clear()
	}
	return v.c.Result(j, nil, "%s\n", line)
}

// draw shows the sum of the jobs in one bar.
func (v *watchView) draw(jobs []Job) {
	if v.bar == nil || len(jobs) == 0 {
		return
	}
	what := cli.Count(len(jobs), "job")
	if len(jobs) == 1 {
		what = jobs[0].About() + " " + jobs[0].State
	}
	var done, total int64
	for i := range jobs {
		done += jobs[i].Progress.DoneBytes
		total += jobs[i].Progress.TotalBytes
	}
	v.bar.Describe(strings.Trim(strconv.Quote(what), `"`)) // the bar is written unescaped
	v.bar.ChangeMax64(max(total, done) + 1)                // never full before finish: a full bar ends itself
	_ = v.bar.Set64(done)
}

func (v *watchView) finish() {
	if v.bar != nil {
		_ = v.bar.Clear()
		v.bar = nil
	}
}
