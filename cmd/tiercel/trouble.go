package main

import (
	"context"
	"fmt"
	"io"
	"regexp"
	"strings"
	"time"

	tiercel "tiercel/clients/go"
)

// trouble is a problem and its remedy.
type trouble struct{ what, remedy string }

// troubleOf splits a warning of the server, which is written "what is wrong; what to do".
func troubleOf(warning string) trouble {
	if i := strings.LastIndex(warning, "; "); i >= 0 {
		return trouble{warning[:i], warning[i+2:]}
	}
	return trouble{what: warning}
}

func (t trouble) print(out io.Writer) {
	fmt.Fprintln(out, t.what)
	if t.remedy != "" {
		fmt.Fprintln(out, "  to do: "+t.remedy)
	}
}

// troubles are what is wrong with the cluster, the worst first, which says the state, too.
func (s *clusterStatus) troubles() []trouble {
	var all []trouble
	for _, w := range s.Warnings {
		all = append(all, troubleOf(w))
	}
	if len(all) == 0 {
		switch s.State {
		case "healthy":
			return nil
		case "no_master":
			all = []trouble{{"there is no master", "wait some seconds: one is being elected"}}
		default:
			all = []trouble{{"not all workers are well", "'tiercel workers' shows which, and since when"}}
		}
	}
	first := &all[0]
	switch s.State {
	case "healthy":
		first.what = "healthy, but " + first.what
	case "no_master":
		if !strings.Contains(first.what, "no master") {
			first.what = "there is no master: " + first.what
		}
		if first.remedy == "" {
			first.remedy = "wait some seconds, and ask again"
		}
	default:
		first.what = strings.ReplaceAll(orUnknown(s.State), "_", " ") + ": " + first.what
	}
	return all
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
	if !strings.Contains(strings.Join(s.Warnings, " "), "n-") {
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
		s.Warnings[i] = names.Replace(s.Warnings[i])
	}
}
