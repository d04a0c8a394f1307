package license

import (
	"cmp"
	"fmt"
	"slices"
	"strings"
	"time"
)

// Clock is the wall time of a node.
type Clock struct {
	Node string
	Time time.Time
}

// EstimateClock estimates a node's clock from the time it reported and the age of that report.
func EstimateClock(node string, reported time.Time, ago time.Duration) Clock {
	return Clock{Node: node, Time: reported.Add(ago)}
}

// AgreedTime is the common time of the known clocks; agreed is false when those of half the
// workers or more are unknown.
func AgreedTime(clocks []Clock, workers int) (common time.Time, agreed bool) {
	return CommonTime(clocks), 2*len(clocks) > workers
}

// CommonTime returns the lower median of the clocks, so that one wrong clock does not decide. It needs at least one
// clock, and sorts the slice.
func CommonTime(clocks []Clock) time.Time {
	slices.SortFunc(clocks, func(a, b Clock) int { return cmp.Or(a.Time.Compare(b.Time), cmp.Compare(a.Node, b.Node)) })
	return clocks[(len(clocks)-1)/2].Time
}

// wrongBy is the smallest difference that counts as a wrong clock. Late heartbeats cause smaller ones.
const wrongBy = time.Minute

// WrongClocks returns a warning for each clock that differs from the majority. If most clocks do not agree, it names
// them all. It sorts the clocks.
func WrongClocks(clocks []Clock) (warnings []string) {
	if len(clocks) == 0 {
		return nil
	}
	common := CommonTime(clocks)
	for _, k := range clocks {
		off := k.Time.Sub(common)
		side := "ahead of"
		if off < 0 {
			off = -off
			side = "behind"
		}
		if off = off.Round(time.Minute); off >= wrongBy {
			warnings = append(warnings,
				fmt.Sprintf("the clock of %s is %s %s most others: correct it on that machine ('timedatectl' shows "+
					"the NTP status)", k.Node, span(off), side))
		}
	}
	// Only if the deviating clocks are a minority can they be called the wrong ones.
	if 2*len(warnings) < len(clocks) {
		return warnings[:min(len(warnings), maxNamed)]
	}
	var all []string
	for _, k := range clocks[:min(len(clocks), maxNamed)] {
		all = append(all, k.Node+" has "+k.Time.UTC().Format(time.RFC3339))
	}
	return []string{
		"the clocks of the nodes do not agree: " + strings.Join(all, ", ") +
			"; correct them on those machines ('timedatectl' shows the NTP status)",
	}
}
