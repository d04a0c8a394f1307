package main

import (
	"encoding/json"
	"fmt"
	"slices"
	"strings"
	"time"

	tiercel "tiercel/clients/go"
	"tiercel/cluster/warning"
	"tiercel/cmd/tiercel/internal/config"
	"tiercel/httpapi/api"
	"tiercel/internal/version"
)

// clusterStatus formats the answer of /cluster/status.
type clusterStatus api.ClusterStatus

func (a *app) statusCommand() *command {
	var r remote
	cmd := &command{
		Use:   "status",
		Short: "Show the state of the cluster",
		Long: `Shows problems first, each with what to do about it. Then it shows the state (healthy,
degraded, read_only or no_master), the master, workers, capacity, files and missing copies.
It also works while parts of the cluster are down, and marks unknown values.`,
		Example: "  tiercel status\n  tiercel status --output json | jq .capacity",
		Args:    wantArgs(0, 0, ""),
		RunE: func(c *command, _ []string) error {
			conn, err := a.connect(c, &r)
			if err != nil {
				return err
			}
			defer conn.Close()
			var raw json.RawMessage
			answer, err := conn.Status(tiercel.KeepRaw(c.Context(), &raw))
			if raw != nil && r.output == "json" {
				return a.printJSON(raw)
			}
			if err != nil {
				return err
			}
			s := clusterStatus(answer)
			s.nameHosts(c.Context(), conn)
			s.printProblems(a.stdout)
			_, err = fmt.Fprint(a.stdout, s.table())
			return err
		},
	}
	r.addTo(cmd.Flags())
	return cmd
}

// table renders the status for a person, "unknown" for missing parts.
func (s clusterStatus) table() string {
	var b strings.Builder
	row := func(name, format string, args ...any) {
		fmt.Fprintf(&b, "%-10s %s\n", name, fmt.Sprintf(format, args...))
	}
	row("state", "%s", orUnknown(s.State))
	row("cluster", "%s", orUnknown(s.ClusterID))
	if m := s.Master; m != nil && m.WorkerID != "" {
		since := ""
		if m.Since != nil {
			since = " since " + string(*m.Since)
		}
		row("master", "%s at %s, epoch %s%s", m.WorkerID, orUnknown(m.Address), orUnknown(s.Epoch), since)
	} else {
		row("master", "none")
	}
	row("workers", "%s", s.workers())
	if c := s.Capacity; c != nil {
		row("capacity", "%s free of %s, %s used", config.FormatBytes(c.FreeBytes), config.FormatBytes(c.TotalBytes),
			config.FormatBytes(c.UsedBytes))
		if at := c.ForecastFullAt; at != nil {
			row("forecast", "full on %s at the present growth", at.Time().Format(time.DateOnly))
		}
	} else {
		row("capacity", "unknown")
	}
	if f := s.Files; f != nil {
		row("files", "%d, %s of content, %s on disk", f.Count, config.FormatBytes(f.LogicalBytes),
			config.FormatBytes(f.RawBytes))
	} else {
		row("files", "unknown")
	}
	row("debt", "%s", s.debt())
	if r := s.Archive; r != nil {
		row("archive", "checkpoint at %d, journal to %d, %s behind at most", r.CheckpointIndex, r.JournalIndex,
			seconds(r.LagSeconds))
	}
	row("license", "%s", licenseLine(s.License))
	return b.String()
}

func (s clusterStatus) workers() string {
	w := s.Workers
	if w == nil {
		return "unknown"
	}
	// A worker is silent long before its missed heartbeats change its state.
	silent := slices.ContainsFunc(s.Warnings, func(w api.Warning) bool { return w.Code == warning.WorkersSilent.Code })
	if silent && w.Healthy != nil && *w.Healthy == w.Total {
		return fmt.Sprintf("%d: not all answer", w.Total)
	}
	var states []string
	count := func(name string, counts ...*int) {
		sum := 0
		for _, n := range counts {
			if n != nil {
				sum += *n
			}
		}
		if sum > 0 {
			states = append(states, fmt.Sprintf("%d %s", sum, name))
		}
	}
	count("healthy", w.Healthy)
	count("degraded", w.Degraded)
	count("down", w.Unreachable, w.Decommissioned)
	count("draining", &w.Draining)
	if len(states) == 0 {
		return fmt.Sprint(w.Total)
	}
	return fmt.Sprintf("%d: %s", w.Total, strings.Join(states, ", "))
}

// debt describes the missing copies: "2.0 MiB of tier 1, for 7s at most".
func (s clusterStatus) debt() string {
	d := s.Replication
	if d == nil {
		return "unknown"
	}
	var parts []string
	for _, tier := range []string{"1", "2", "3"} {
		if n := d.DebtBytes[tier]; n > 0 {
			parts = append(parts, config.FormatBytes(n)+" of tier "+tier)
		}
	}
	if len(parts) == 0 {
		return "none"
	}
	out := strings.Join(parts, ", ")
	if d.OldestDebtSeconds != nil {
		out += ", for " + seconds(*d.OldestDebtSeconds) + " at most"
	}
	return out
}

func orUnknown(text string) string {
	if text == "" {
		return "unknown"
	}
	return text
}

func size(n *int64) string {
	if n == nil {
		return "unknown"
	}
	return config.FormatBytes(*n)
}

func (a *app) versionCommand() *command {
	var output string
	cmd := &command{
		Use:   "version",
		Short: "Show which build this is",
		Long: `Shows the version of this program. It asks no server; 'tiercel workers --output json' has
the versions of the nodes.`,
		Example: "  tiercel version\n  tiercel version --output json",
		Args:    wantArgs(0, 0, ""),
		RunE: func(*command, []string) error {
			if err := checkOutput(output); err != nil {
				return err
			}
			if output == "json" {
				return a.printJSON(version.Get())
			}
			_, err := fmt.Fprintln(a.stdout, "tiercel "+version.String())
			return err
		},
	}
	addOutput(cmd.Flags(), &output)
	return cmd
}
