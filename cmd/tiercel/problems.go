package main

import (
	"cmp"
	"context"
	"fmt"
	"io"
	"regexp"
	"slices"
	"strings"
	"time"

	tiercel "tiercel/clients/go"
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
		if i == 0 && s.State == "no_master" {
			if !strings.Contains(t.what, "no master") {
				t.what = "there is no master: " + t.what
			}
			t.remedy = cmp.Or(t.remedy, "wait some seconds, and ask again")
		}
		t.what = w.Severity + ": " + t.what
		t.print(out)
		if w.Command != "" && !strings.Contains(w.Text, w.Command) {
			fmt.Fprintln(out, "  helps: "+w.Command)
		}
	}
	fmt.Fprintln(out)
}

// machineID matches an automatic host label, which means nothing to a person.
var machineID = regexp.MustCompile(`^[0-9a-f]{32}$`)

// place is where a person finds a worker: "n-1 on host-2 (10.0.0.2:8892)".
func (w *worker) place() string {
	switch {
	case w.Address == "":
		return w.WorkerID
	case w.Host == "" || machineID.MatchString(w.Host):
		return w.WorkerID + " at " + w.Address
	}
	return fmt.Sprintf("%s on %s (%s)", w.WorkerID, w.Host, w.Address)
}

// nameHosts adds host and address to the worker ids in warnings, if the server answers in time.
func (s *clusterStatus) nameHosts(ctx context.Context, conn *tiercel.Client) {
	if !slices.ContainsFunc(s.Warnings, func(w api.Warning) bool { return strings.Contains(w.Text, "n-") }) {
		return
	}
	ctx, cancel := context.WithTimeout(ctx, 3*time.Second)
	defer cancel()
	list, err := conn.Workers(ctx)
	if err != nil {
		return
	}
	var pairs []string
	for _, w := range workersOf(list.Workers) {
		pairs = append(pairs, w.WorkerID, w.place())
	}
	names := strings.NewReplacer(pairs...)
	for i := range s.Warnings {
		s.Warnings[i].Text = names.Replace(s.Warnings[i].Text)
	}
}
