package monitor

import (
	"cmp"
	"fmt"
	"io"
	"strings"

	"tiercel/cluster/warning"
	"tiercel/httpapi/api"
)

// problem is a problem and its remedy.
type problem struct{ what, remedy string }

// problemOf splits a warning of the server, which is written "what is wrong; what to do".
func problemOf(text string) problem {
	if i := strings.LastIndex(text, "; "); i >= 0 {
		return problem{text[:i], text[i+2:]}
	}
	return problem{what: text}
}

func (t problem) print(out io.Writer) {
	fmt.Fprintln(out, t.what)
	if t.remedy != "" {
		fmt.Fprintln(out, "  to do: "+t.remedy)
	}
}

// printProblems prints what is wrong with the cluster, the worst first, and an empty line after it.
func (s *clusterStatus) printProblems(out io.Writer) {
	all := s.Warnings
	switch {
	// The server's warnings are printed as they are. Without any, one is derived from the state, so that an unhealthy
	// cluster always shows a problem.
	case len(all) > 0:
	case s.State == "healthy":
		return
	case s.State == "no_master":
		all = []api.Warning{{Severity: warning.Critical, Text: "there is no master"}}
	default:
		all = []api.Warning{{Severity: warning.Warning, Text: "not all workers are healthy",
			Command: "tiercel workers"}}
	}
	for i, w := range all {
		t := problemOf(w.Text)
		// The first line must say that there is no master and what to do, even if the warning names only the cause.
		if i == 0 && s.State == "no_master" {
			if !strings.Contains(t.what, "no master") {
				t.what = "there is no master: " + t.what
			}
			t.remedy = cmp.Or(t.remedy, "a failover takes a few seconds; if it takes longer, start the voters that "+
				"are down ('tiercel workers' lists them)")
		}
		t.what = w.Severity + ": " + t.what
		t.print(out)
		if w.Command != "" && !strings.Contains(w.Text, w.Command) {
			fmt.Fprintln(out, "  fix: "+w.Command)
		}
	}
	fmt.Fprintln(out)
}

// place is where a person finds a worker: "store-2 (10.0.0.2:8892)".
func (w *worker) place() string {
	name := cmp.Or(w.Name, w.WorkerID)
	if w.Address == "" { // a recovery forgets the addresses
		return name
	}
	return fmt.Sprintf("%s (%s)", name, w.Address)
}
