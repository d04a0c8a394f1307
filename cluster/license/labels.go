package license

import (
	"cmp"
	"fmt"
	"slices"
	"strings"

	"tiercel/cluster/warning"
	"tiercel/messages"
)

// maxNamed bounds how many names a sentence or a fact lists.
const maxNamed = 5

// DenyDC returns a denial if a worker in dc may not join workers in the datacenters others, else nil. An empty label
// matches any datacenter.
func (g Grant) DenyDC(dc string, others []string) *Denial {
	d := g.Deny(CrossDC)
	elsewhere := func(other string) bool { return other != "" && other != dc }
	if d == nil || dc == "" || !slices.ContainsFunc(others, elsewhere) {
		return nil
	}
	d.facts[factDC] = dc
	d.facts[factOtherDC] = named(others)
	return d
}

// Relabel returns the indexes of the workers that may now take the datacenter label they were started with
// (WorkerRow.dc_asked). Without a cross-datacenter licence, all labelled workers must ask for the same label. So a
// datacenter can be renamed, but a single worker cannot move.
func (g Grant) Relabel(rows []*messages.WorkerRow) (places []int) {
	label := ""
	for i, w := range rows {
		if w.State == messages.WorkerState_LEFT {
			continue
		}
		if w.DcAsked != "" {
			places = append(places, i)
		}
		// DcAsked is set only while a worker's --dc differs from the label in effect, Dc.
		asked := cmp.Or(w.DcAsked, w.Dc)
		if label = cmp.Or(label, asked); asked != "" && asked != label && !g.Has(CrossDC) {
			return nil
		}
	}
	return places
}

// labelWarnings returns warnings about workers whose requested datacenter label is not in effect.
func (g Grant) labelWarnings(nodes []string, rows []*messages.WorkerRow) (out []*messages.Warning) {
	var labels []string
	for _, w := range rows {
		if w.State != messages.WorkerState_LEFT && w.DcAsked != "" {
			labels = append(labels, w.DcAsked)
		}
	}
	for _, label := range distinct(labels) {
		var waiting, stay, others []string
		for i, w := range rows {
			switch {
			case w.State == messages.WorkerState_LEFT:
			case w.DcAsked == label:
				waiting = append(waiting, nodes[i])
				stay = append(stay, w.Dc)
			case cmp.Or(w.DcAsked, w.Dc) != "" && cmp.Or(w.DcAsked, w.Dc) != label:
				others = append(others, nodes[i])
			}
		}
		out = append(out, warning.LicenseLimits.Newf(
			"started with --dc %s and kept in datacenter %s: %s. %s is not part of the licence level %s, so a new "+
				"label applies only when all workers have it. If %s is right, start the others with it, too (%s), or "+
				"remove those that are gone; if it is not, start these workers with their previous label",
			label, named(stay), named(waiting), CrossDC.Title(), g.level, label, named(others)))
	}
	return out
}

// distinct returns the non-empty names, sorted and without duplicates.
func distinct(names []string) []string {
	out := slices.DeleteFunc(slices.Clone(names), func(n string) bool { return n == "" })
	slices.Sort(out)
	return slices.Compact(out)
}

// named formats up to maxNamed distinct names as a list.
func named(names []string) string {
	out := distinct(names)
	switch more := len(out) - maxNamed; {
	case more > 0:
		return fmt.Sprintf("%s and %d more", strings.Join(out[:maxNamed], ", "), more)
	case len(out) > 1:
		return strings.Join(out[:len(out)-1], ", ") + " and " + out[len(out)-1]
	}
	return strings.Join(out, "")
}
