package main

import (
	"encoding/json"
	"fmt"
	"io"
	"math"
	"os"
	"runtime"
	"slices"
	"sort"
	"strconv"
	"strings"
	"time"

	"tiercel/bench/serial"
	"tiercel/internal/loadgen"
)

// throughput is operations and megabytes (10⁶ bytes) of content per second.
func (m measurement) throughput() (operations, megabytes float64) {
	if m.Seconds <= 0 {
		return 0, 0
	}
	return float64(m.Operations) / m.Seconds, float64(m.Moved) / 1e6 / m.Seconds
}

// failureList is "code ×n" for each code, sorted, or a dash.
func (m measurement) failureList() string {
	var list []string
	for code, n := range m.Failures {
		list = append(list, fmt.Sprintf("%s ×%d", code, n))
	}
	sort.Strings(list)
	if len(list) == 0 {
		return "–"
	}
	return strings.Join(list, ", ")
}

// perOperation divides processor time among the operations.
func (m measurement) perOperation(cpu time.Duration) string {
	if m.Operations == 0 || cpu == 0 {
		return "?"
	}
	return microseconds(cpu / time.Duration(m.Operations))
}

// table writes measurements as a markdown table.
func table(w io.Writer, all []measurement) error {
	rows := []string{
		"| workload | sync | conns | ops/s | MB/s | p50 µs | p99 µs | p99.9 µs | server CPU µs/op | client CPU µs/op " +
			"| server peak MiB | errors |",
		"|---|---|--:|--:|--:|--:|--:|--:|--:|--:|--:|---|",
	}
	for _, m := range all {
		operations, megabytes := m.throughput()
		peak := "?"
		if m.ServerPeak > 0 {
			peak = fmt.Sprintf("%d", m.ServerPeak>>20)
		}
		rows = append(rows, fmt.Sprintf("| %s | %s | %d | %.0f | %.1f | %s | %s | %s | %s | %s | %s | %s |",
			m.Name, m.Sync, m.Connections, operations, megabytes,
			microseconds(m.P50), microseconds(m.P99), microseconds(m.P999),
			m.perOperation(m.ServerCPU), m.perOperation(m.ClientCPU), peak, m.failureList()))
	}
	_, err := io.WriteString(w, strings.Join(rows, "\n")+"\n")
	return err
}

// machine describes the machine in one line.
func machine() string {
	return fmt.Sprintf("%s, %d CPUs, %s, client on the same machine, %s\n",
		runtime.GOOS+"/"+runtime.GOARCH, runtime.NumCPU(), runtime.Version(), time.Now().UTC().Format("2006-01-02"))
}

func microseconds(d time.Duration) string { return fmt.Sprintf("%d", d.Microseconds()) }

// sizeName is a size for people, in binary units when it is a whole number of them.
func sizeName(n int64) string {
	for _, unit := range []struct {
		name  string
		bytes int64
	}{{"TiB", 1 << 40}, {"GiB", 1 << 30}, {"MiB", 1 << 20}, {"KiB", 1 << 10}} {
		if n >= unit.bytes && n%unit.bytes == 0 {
			return fmt.Sprintf("%d %s", n/unit.bytes, unit.name)
		}
	}
	return fmt.Sprintf("%d B", n)
}

// syncMode says what is durable when a write of a tier is acknowledged on one node.
func syncMode(tier int) string {
	switch tier {
	case 1, 2:
		return fmt.Sprintf("tier %d: data and log fsynced", tier)
	case 3:
		return "tier 3: log fsynced, data not"
	}
	return "tier of the path (1): data and log fsynced"
}

// byteSize is a flag: 4096, 4KiB, 8MiB, 5GiB.
type byteSize int64

// String renders the size as Set reads it.
func (b *byteSize) String() string { return strings.ReplaceAll(sizeName(int64(*b)), " ", "") }

// Set parses a number with an optional binary unit.
func (b *byteSize) Set(text string) error {
	number := text
	unit := int64(1)
	for suffix, bytes := range map[string]int64{"KiB": 1 << 10, "MiB": 1 << 20, "GiB": 1 << 30, "B": 1} {
		// "4KiB" also ends in "B", and the order of a map is random, so the larger unit must win.
		if rest, ok := strings.CutSuffix(text, suffix); ok && bytes >= unit {
			number = rest
			unit = bytes
		}
	}
	n, err := strconv.ParseInt(strings.TrimSpace(number), 10, 64)
	if err != nil || n < 0 || n > math.MaxInt64/unit {
		return fmt.Errorf("%q is no size; write 4096, 4KiB, 8MiB or 5GiB", text)
	}
	*b = byteSize(n * unit)
	return nil
}

// comparison is the result of one workload.
type comparison struct {
	Work        string     `json:"work"`
	Name        string     `json:"name"`
	Connections int        `json:"connections"`
	Programs    []compared `json:"programs"` // the first is the baseline

	actors []serial.Program
}

// compared is one program in a comparison.
type compared struct {
	Name     string                    `json:"name"`
	Path     string                    `json:"path"`
	Figures  map[string]comparedFigure `json:"figures"`
	Failures string                    `json:"failures"` // "code ×n", or a dash
}

// comparedFigure is the median of all rounds, and the ratio to the first program.
type comparedFigure struct {
	Median float64   `json:"median"`
	Ratio  *ratio    `json:"ratio,omitempty"` // nil: of the first program
	Rounds []float64 `json:"rounds"`
}

// figure is one metric of a comparison.
type figure struct {
	key   string // in JSON
	name  string
	title string // of the column
	of    func(m measurement, files int) float64
}

// figures are the table's columns, the steadiest first. Latencies are per request, the others per file.
var figures = []figure{
	{"server_cpu_us", "processor time", "server CPU µs/file", func(m measurement, files int) float64 {
		return float64(m.ServerCPU.Nanoseconds()) / 1e3 / float64(m.Operations) / float64(files)
	}},
	{"files_per_second", "throughput", "files/s", func(m measurement, files int) float64 {
		return float64(m.Operations) * float64(files) / m.Seconds
	}},
	{"p50_us", "p50", "p50 µs", func(m measurement, _ int) float64 { return float64(m.P50.Nanoseconds()) / 1e3 }},
	{"p99_us", "p99", "p99 µs", func(m measurement, _ int) float64 { return float64(m.P99.Nanoseconds()) / 1e3 }},
}

// compareRounds pairs each round of a program with the same round of the first. Rounds in which
// either had no right answer do not count.
func compareRounds(w work, all []*contender) (comparison, error) {
	c := comparison{Work: w.key, Name: w.name, Connections: w.connections}
	for _, each := range all {
		p := compared{Name: each.name, Path: each.path, Figures: make(map[string]comparedFigure)}
		sum := measurement{Tally: loadgen.Tally{Failures: make(map[string]uint64)}}
		for _, m := range each.rounds {
			for code, n := range m.Failures {
				sum.Failures[code] += n
			}
		}
		p.Failures = sum.failureList()
		for _, f := range figures {
			var values, ratios []float64
			for round, m := range each.rounds {
				first := all[0].rounds[round]
				if m.Operations == 0 || first.Operations == 0 {
					continue
				}
				values = append(values, f.of(m, w.files))
				ratios = append(ratios, f.of(m, w.files)/f.of(first, w.files))
			}
			if len(values) < minRounds {
				return c, fmt.Errorf("%s and %s both had right answers in %d rounds only; errors: %s", all[0].name,
					each.name, len(values), p.Failures)
			}
			result := comparedFigure{Median: median(slices.Sorted(slices.Values(values))), Rounds: values}
			if each != all[0] {
				r := ratioOf(ratios)
				result.Ratio = &r
			}
			p.Figures[f.key] = result
		}
		c.Programs = append(c.Programs, p)
	}
	return c, nil
}

// verdict describes which figures differ from the first program's.
func (p compared) verdict() string {
	var differs, same []string
	for _, f := range figures {
		if r := p.Figures[f.key].Ratio; r == nil {
			return ""
		} else if r.noise() {
			same = append(same, f.name)
		} else {
			differs = append(differs, f.name+" "+r.change())
		}
	}
	if len(same) > 0 {
		differs = append(differs, strings.Join(same, ", ")+" within the noise")
	}
	return strings.Join(differs, "; ")
}

// comparisonTable writes comparisons as a markdown table.
func comparisonTable(w io.Writer, all []comparison) error {
	head := "| workload | conns | program |"
	line := "|---|--:|---|"
	for _, f := range figures {
		head = head + " " + f.title + " |"
		line += "--:|"
	}
	rows := []string{head + " errors | difference |", line + "---|---|"}
	for _, c := range all {
		for _, p := range c.Programs {
			row := fmt.Sprintf("| %s | %d | %s |", c.Name, c.Connections, p.Name)
			for _, f := range figures {
				row += " " + p.Figures[f.key].String() + " |"
			}
			rows = append(rows, row+" "+p.Failures+" | "+p.verdict()+" |")
		}
	}
	_, err := io.WriteString(w, strings.Join(rows, "\n")+"\n")
	return err
}

// String is the median, and the ratio with its interval: "51.2 ×0.43 (0.41–0.44)".
func (f comparedFigure) String() string {
	text := fmt.Sprintf("%.0f", f.Median)
	if f.Median < 100 {
		text = fmt.Sprintf("%.1f", f.Median)
	}
	if f.Ratio != nil {
		text += fmt.Sprintf(" ×%.2f (%.2f–%.2f)", f.Ratio.Median, f.Ratio.Low, f.Ratio.High)
	}
	return text
}

func writeJSON(name string, all []comparison) error {
	text, err := json.MarshalIndent(all, "", "  ")
	if err == nil {
		err = os.WriteFile(name, append(text, '\n'), 0o644)
	}
	if err != nil {
		return fmt.Errorf("write the figures: %w", err)
	}
	return nil
}

// ratio is the median of one figure's ratios in paired rounds, and the interval in which the
// true median lies with a probability of 99 %.
type ratio struct {
	Median float64 `json:"median"`
	Low    float64 `json:"low"`
	High   float64 `json:"high"`
}

// minRounds is the fewest rounds that give a 99 % interval.
const minRounds = 8

// ratioOf takes one ratio a round. The interval is that of the sign test: it lies between the
// k-th smallest and the k-th largest, and needs no assumption about how noise is distributed.
func ratioOf(rounds []float64) ratio {
	sorted := slices.Sorted(slices.Values(rounds))
	k := signRank(len(sorted))
	return ratio{Median: median(sorted), Low: sorted[k-1], High: sorted[len(sorted)-k]}
}

// signRank returns the largest k for which fewer than k of n fair coins fall on one given side
// with a probability of 0.5 % at most; 1 if there is none.
func signRank(n int) int {
	probability := math.Pow(0.5, float64(n)) // that exactly k coins do
	sum := probability
	k := 0
	for sum <= 0.005 {
		k++
		probability *= float64(n-k+1) / float64(k)
		sum += probability
	}
	return max(k, 1)
}

func median(values []float64) float64 {
	sorted := slices.Sorted(slices.Values(values))
	n := len(values)
	return (sorted[(n-1)/2] + sorted[n/2]) / 2
}

// noise reports whether the interval includes 1, so that the difference is not significant.
func (r ratio) noise() bool { return r.Low <= 1 && r.High >= 1 }

// change is the difference in percent: "+12 %", "−0.4 %".
func (r ratio) change() string {
	percent := 100 * (r.Median - 1)
	sign := "+"
	if percent < 0 {
		sign = "−"
		percent = -percent
	}
	if percent < 10 {
		return fmt.Sprintf("%s%.1f %%", sign, percent)
	}
	return fmt.Sprintf("%s%.0f %%", sign, percent)
}
