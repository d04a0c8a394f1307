package files

import (
	"fmt"
	"time"

	"tiercel/cluster/model"
	"tiercel/cmd/tiercel/internal/cli"
	"tiercel/cmd/tiercel/internal/transfer"
)

// maxShown bounds how many failures a person is shown.
const maxShown = 50

// report prints the summary of a transfer, and returns cli.ErrReported if anything failed. action is in the past
// tense: "stored". moved adds bytes and speed.
func report(c *cli.Call, action string, moved bool, s transfer.Summary, err error) error {
	if err != nil {
		return err
	}
	if !c.JSON { // the JSON result includes the failures
		showFailures(c, s)
	}
	notes(c, s)
	if c.Quiet && !c.JSON {
		return outcomeOf(s)
	}
	if err := c.Result(s, nil, "%s\n", sentence(action, moved, s)); err != nil {
		return err
	}
	return outcomeOf(s)
}

func showFailures(c *cli.Call, s transfer.Summary) {
	for _, f := range s.Failed[:min(len(s.Failed), maxShown)] {
		c.Notef("%s: %s", f.Path, f.Error)
	}
	// Failed has only the first failures, and FailedFiles counts all. Stopped says why the transfer gave up early, and
	// is shown in place of the count.
	if more := s.FailedFiles - int64(min(len(s.Failed), maxShown)); more > 0 && s.Stopped == "" {
		c.Notef("and %d more failed", more)
	}
	if s.Stopped != "" {
		c.Note(s.Stopped)
	}
}

// outcomeOf is cli.ErrReported unless all went well, with the code of the first failure.
func outcomeOf(s transfer.Summary) error {
	switch {
	case s.OK():
		return nil
	case len(s.Failed) == 0:
		return cli.Reported(model.CodeUnavailable, "%s", s.Stopped)
	case s.FailedFiles == 1:
		return cli.Reported(s.Failed[0].Code, "%s: %s", s.Failed[0].Path, s.Failed[0].Error)
	}
	return cli.Reported(s.Failed[0].Code,
		"%d files failed; the first: %s: %s", s.FailedFiles, s.Failed[0].Path, s.Failed[0].Error)
}

// notes prints the notes of a transfer. Even --quiet does not hide that files were skipped.
func notes(c *cli.Call, s transfer.Summary) {
	for _, note := range s.Notes {
		if !c.Quiet {
			c.Note(note)
		}
	}
	if s.SkippedSymlinks > 0 {
		c.Notef("skipped %s; --follow stores what they point to", cli.Count(s.SkippedSymlinks, "symlink"))
	}
	if s.SkippedSpecial > 0 {
		c.Notef("skipped %s (pipes, sockets, devices)", cli.Count(s.SkippedSpecial, "special file"))
	}
}

// sentence is the summary for a person: "stored 3 files, 1.5 MiB in 0.2s (7.5 MB/s)".
func sentence(action string, moved bool, s transfer.Summary) string {
	out := action + " " + cli.Count(s.Files, "file")
	if moved {
		out += ", " + cli.Bytes(s.Bytes)
	}
	elapsed := time.Duration(s.Seconds * float64(time.Second))
	out += " in " + elapsed.Round(time.Millisecond).String()
	if moved && s.Seconds > 0 && s.Bytes > 0 {
		out += fmt.Sprintf(" (%.1f MB/s)", float64(s.Bytes)/1e6/s.Seconds)
	}
	if s.Unchanged > 0 && s.ReusedFrom != "" {
		out += fmt.Sprintf(", reused %s (%s) of %s", cli.Count(s.Unchanged, "file"), cli.Bytes(s.ReusedBytes),
			s.ReusedFrom)
	} else if s.Unchanged > 0 {
		out += fmt.Sprintf(", %d unchanged", s.Unchanged)
	}
	if s.Resumed > 0 {
		out += fmt.Sprintf(", %d sent earlier", s.Resumed)
	}
	if s.Deleted > 0 {
		out += fmt.Sprintf(", %d deleted", s.Deleted)
	}
	if s.FailedFiles > 0 {
		out += fmt.Sprintf(", %d failed", s.FailedFiles)
	}
	return out
}
