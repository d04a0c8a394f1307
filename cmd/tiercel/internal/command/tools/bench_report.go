package tools

import (
	"cmp"
	"fmt"
	"strconv"
	"strings"

	"tiercel/cluster/model"
	"tiercel/cmd/tiercel/internal/cli"
	"tiercel/cmd/tiercel/internal/load"
)

// printBench prints the results, and failures on standard error, like those of other commands.
func printBench(c *cli.Call, server string, kept bool, report *load.Report) error {
	if c.JSON {
		return c.PrintJSON(struct {
			Server string `json:"server"`
			Kept   bool   `json:"kept"`
			*load.Report
		}{server, kept, report})
	}
	for _, w := range report.Workloads {
		for _, f := range w.Errors {
			c.Notef("%s: %s ×%d, the first: %s", w.Workload, f.Code, f.Count, f.First)
		}
	}
	if report.Stopped != "" {
		c.Note(report.Stopped)
	}
	if len(report.Workloads) == 0 {
		return nil
	}
	fmt.Fprintf(c, "%s, %s of %s each\n\n", server, cli.Count(report.Connections, "connection"),
		cli.Bytes(report.SizeBytes))
	for row, w := range cli.Table(c,
		"WORKLOAD\tSECONDS\tREQUESTS\tERRORS\tRETRIED\tREQ/S\tMB/S\tP50 MS\tP90 MS\tP99 MS\tP99.9 MS\tMAX MS",
		report.Workloads) {
		row(w.Workload, strconv.FormatFloat(w.Seconds, 'f', 1, 64), benchCells(&w.Figures))
		for _, p := range w.Parts {
			row("  "+p.Operation, "", benchCells(&p.Figures))
		}
	}
	fmt.Fprintln(c)
	for _, w := range report.Workloads {
		for _, line := range benchLines(&w) {
			fmt.Fprintf(c, "%s: %s\n", w.Workload, line)
		}
	}
	if kept {
		fmt.Fprintln(c, "kept: "+report.Directory)
	}
	return nil
}

func benchCells(f *load.Figures) string {
	latency := "-\t-\t-\t-\t-"
	if l := f.LatencyMs; f.Requests > 0 {
		latency = fmt.Sprintf("%.2f\t%.2f\t%.2f\t%.2f\t%.2f", l.P50, l.P90, l.P99, l.P999, l.Max)
	}
	return fmt.Sprintf("%d\t%d\t%d\t%.0f\t%.1f\t%s", f.Requests, sumOf(f.Errors), sumOf(f.Retried),
		f.RequestsPerSecond, f.BytesPerSecond/1e6, latency)
}

func sumOf(list []load.Failure) (n uint64) {
	for _, f := range list {
		n += f.Count
	}
	return n
}

// benchLines returns the notes on a workload that do not fit into its row.
func benchLines(w *load.Result) []string {
	var out []string
	for _, d := range w.Durability {
		out = append(out, durabilityLine(d))
	}
	if w.VerifiedReads > 0 {
		out = append(out,
			fmt.Sprintf("all %d reads verified against the checksum of what was written", w.VerifiedReads))
	}
	if len(w.Errors) > 0 {
		out = append(out, "errors: "+failureList(w.Errors))
	}
	if len(w.Retried) > 0 {
		out = append(out,
			fmt.Sprintf("tried again: %s; %.1f s waited on all connections together, which counts as latency",
				failureList(w.Retried), w.WaitedSeconds))
	}
	if w.UnfinishedCount > 0 {
		out = append(out, cli.Count(w.UnfinishedCount, "request")+" cut off, neither counted nor an error")
	}
	if w.Note != "" {
		out = append(out, w.Note)
	}
	return out
}

// durabilityLine describes how many copies were durable when writes were acknowledged.
func durabilityLine(d load.Durability) string {
	line := fmt.Sprintf("%d writes in tier %d: %d of %d copies durable when acknowledged", d.Writes, d.TierAchieved,
		d.CopiesDurable, d.CopiesWanted)
	switch {
	case d.CopiesDurable == 0:
		line += "; synced after the response, so a power failure may lose the latest writes"
	case d.LimitedBy == "license":
		line += "; more are not licensed"
	case d.CopiesDurable < d.CopiesWanted:
		line += "; the others were not durable yet, or do not exist"
	}
	if d.TierAsked != d.TierAchieved {
		line += fmt.Sprintf(" (tier %d was asked for)", d.TierAsked)
	}
	return line
}

func failureList(list []load.Failure) string {
	var out []string
	for _, f := range list {
		out = append(out, fmt.Sprintf("%s ×%d", f.Code, f.Count))
	}
	return strings.Join(out, ", ")
}

// benchOutcome is cli.ErrReported unless all went well, with the code of the first failure.
func benchOutcome(report *load.Report) error {
	for _, w := range report.Workloads {
		if len(w.Errors) > 0 {
			f := w.Errors[0]
			return cli.Reported(f.Code, "%s: %s ×%d, the first: %s", w.Workload, f.Code, f.Count, f.First)
		}
	}
	if report.OK() {
		return nil
	}
	// No request has failed, but the run has stopped early, or has cut off requests that may still take effect.
	return cli.Reported(model.CodeOutcomeUnknown, "%s",
		cmp.Or(report.Stopped, cli.Count(report.Unfinished(), "request")+" cut off"))
}
