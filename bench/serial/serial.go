// Package serial attributes the samples of a server's CPU profile to its actors.
//
// An actor handles one message at a time, so its processor time for a request limits the rate of such requests, however
// many cores the machine has. A profile needs no support from the server, and so also works with released programs.
// Work that an actor offloads runs on other goroutines, and does not count. Neither does time for which it is blocked.
package serial

import (
	"cmp"
	"fmt"
	"io"
	"maps"
	"regexp"
	"slices"
	"strings"
	"time"

	"github.com/google/pprof/profile"
)

// Times is processor time by the package of the actor, such as "catalog". All actors of one package count together.
type Times map[string]time.Duration

// receive matches the Receive method of an actor, and captures its package.
var receive = regexp.MustCompile(`^tiercel/actors/(?:master/)?(\w+)\.\(\*\w+\)\.Receive$`)

// Add adds the samples of a CPU profile in the format of pprof.
func (t Times) Add(encoded []byte) error {
	p, err := profile.ParseData(encoded)
	if err != nil {
		return fmt.Errorf("read a CPU profile: %w", err)
	}
	column := slices.IndexFunc(p.SampleType, func(v *profile.ValueType) bool { return v.Unit == "nanoseconds" })
	if column < 0 {
		return fmt.Errorf("the profile has no processor times")
	}
	for _, sample := range p.Sample {
		if actor := actorOf(sample); actor != "" {
			t[actor] += time.Duration(sample.Value[column])
		}
	}
	return nil
}

// actorOf returns the actor on whose stack a sample was taken, or "". Package runtime has the shell around every actor.
func actorOf(sample *profile.Sample) string {
	for _, location := range slices.Backward(sample.Location) {
		for _, line := range slices.Backward(location.Line) {
			if m := receive.FindStringSubmatch(line.Function.Name); m != nil && m[1] != "runtime" {
				return m[1]
			}
		}
	}
	return ""
}

// Program is the result of one program in one workload.
type Program struct {
	Name  string
	Nodes []Times
	Files uint64 // that all nodes have handled during their profiles
}

// microseconds returns an actor's time for each file, on the node where it is the longest.
func (p Program) microseconds(actor string) float64 {
	var longest time.Duration
	for _, node := range p.Nodes {
		longest = max(longest, node[actor])
	}
	return float64(longest.Nanoseconds()) / 1e3 / float64(max(p.Files, 1))
}

// Table writes a markdown table with the actors' times, the longest first, and the rate that the longest allows.
func Table(w io.Writer, workload string, programs []Program) error {
	worst := map[string]float64{}
	for _, p := range programs {
		for _, node := range p.Nodes {
			for actor := range node {
				worst[actor] = max(worst[actor], p.microseconds(actor))
			}
		}
	}
	actors := slices.SortedFunc(maps.Keys(worst), func(a, b string) int {
		return cmp.Or(cmp.Compare(worst[b], worst[a]), cmp.Compare(a, b))
	})
	var text strings.Builder
	row := func(title string, cell func(Program) string) {
		text.WriteString("| " + title + " |")
		for _, p := range programs {
			text.WriteString(" " + cell(p) + " |")
		}
		text.WriteString("\n")
	}
	row("serial µs/file: "+workload, func(p Program) string { return p.Name })
	text.WriteString("|---|" + strings.Repeat("--:|", len(programs)) + "\n")
	for _, actor := range actors {
		row(actor, func(p Program) string { return fmt.Sprintf("%.1f", p.microseconds(actor)) })
	}
	row("ceiling, files/s", func(p Program) string {
		longest := 0.0
		for _, actor := range actors {
			longest = max(longest, p.microseconds(actor))
		}
		if longest == 0 {
			return "–"
		}
		return fmt.Sprintf("%.0f", 1e6/longest)
	})
	_, err := io.WriteString(w, "\n"+text.String())
	return err
}
