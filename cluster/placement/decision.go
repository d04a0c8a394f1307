package placement

import (
	"fmt"
	"maps"
	"slices"
	"strings"
)

// maxListedBytes ends the list of disks in a decision, so that the text for a wide volume fits into its row.
const maxListedBytes = 600

// Decision describes a choice for the volume's row: the chosen disks with their terms, and how many were eligible.
// judged is the result of Pick, and copies the number of members that were asked for.
func Decision(judged []Evaluation, copies int) string {
	var b strings.Builder
	eligible := 0
	for _, j := range judged {
		if j.Refusal == "" || j.Chosen > 0 {
			eligible++
		}
		if j.Chosen == 0 || b.Len() > maxListedBytes {
			continue
		}
		if b.Len() > 0 {
			b.WriteString(", ")
		}
		fmt.Fprintf(&b, "%s %.2f (free %.2f, disk %.2f, load %.2f, latency %.2f, %d open)",
			j.ID, j.Score, j.Terms.Free, j.Terms.Disk, j.Terms.Load, j.Terms.Latency, j.Open)
	}
	fmt.Fprintf(&b, "; %d of %d disks eligible, %d wanted", eligible, len(judged), copies)
	return b.String()
}

// Refusals sums up in words why disks were refused, such as " (2 disk full)"; empty: none was.
func Refusals(judged []Evaluation) string {
	counts := make(map[string]int)
	for _, j := range judged {
		if j.Refusal != "" {
			counts[string(j.Refusal)]++
		}
	}
	var parts []string
	for _, name := range slices.Sorted(maps.Keys(counts)) {
		parts = append(parts, fmt.Sprintf("%d %s", counts[name], strings.ReplaceAll(name, "_", " ")))
	}
	if len(parts) == 0 {
		return ""
	}
	return " (" + strings.Join(parts, ", ") + ")"
}
