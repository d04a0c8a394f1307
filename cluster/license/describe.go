package license

import (
	"fmt"
	"strings"
	"time"

	"tiercel/cluster/model"
	"tiercel/cluster/warning"
	"tiercel/messages"
)

// WarnBefore is how long before a licence expires the warnings start.
const WarnBefore = 30 * 24 * time.Hour

// AfterExpiry tells an operator what an expiry changes.
const AfterExpiry = "the cluster cannot grow, rebalancing stops, and new uses of licensed features are refused. " +
	"Copies, repair and failover continue, and lost nodes can be replaced"

// The states of a licence.
const (
	StateNone    = "none"
	StateActive  = "active"
	StateExpired = "expired"
)

// Describe returns the features, limits and warnings of a licence, given the number of data workers.
func Describe(row *messages.LicenseRow, workers int, now time.Time) *messages.LicenseInfo {
	g := Of(row)
	info := &messages.LicenseInfo{
		Level: string(g.level), State: StateNone, License: row, MaxWorkers: g.MaxWorkers(), Workers: uint64(workers),
	}
	switch {
	case row == nil:
	case row.Expired:
		info.State = StateExpired
	default:
		info.State = StateActive
	}
	for _, r := range table {
		f := &messages.LicenseFeature{Name: string(r.feature), Title: r.title, Granted: g.Has(r.feature)}
		// Level is the lowest one that has the feature, not that of this licence.
		f.Level = string(lowestWith(r.feature, func(cell) bool { return true }))
		for _, t := range model.Tiers {
			if r.feature == Tiered && strings.Contains(at(g.level, Tiered).tiers, fmt.Sprint(t)) {
				f.Tiers = append(f.Tiers, uint32(t))
			}
		}
		info.Features = append(info.Features, f)
	}
	info.Warnings = g.warnings(row, workers, now)
	return info
}

// DescribeIn is Describe for a cluster whose workers are known by their rows.
func DescribeIn(
	cluster *messages.ClusterRow, nodes []string, workers []*messages.WorkerRow, now time.Time,
) *messages.LicenseInfo {
	row := cluster.GetLicense()
	info := Describe(row, CountWorkers(workers), now)
	// A single worker has one copy whatever the licence allows.
	if info.Workers > 1 {
		info.Warnings = append(info.Warnings, copyWarnings(cluster)...)
	}
	info.Warnings = append(info.Warnings, Of(row).labelWarnings(nodes, workers)...)
	return info
}

// CountWorkers counts the workers that have not left. These count against the licence.
func CountWorkers(rows []*messages.WorkerRow) (n int) {
	for _, w := range rows {
		if w.State != messages.WorkerState_LEFT {
			n++
		}
	}
	return n
}

func (g Grant) warnings(row *messages.LicenseRow, workers int, now time.Time) (out []*messages.Warning) {
	if row != nil {
		ends := time.UnixMilli(row.ExpiresUnixMs).UTC()
		left := ends.Sub(now)
		behind := time.UnixMilli(row.SeenUnixMs).Sub(now)
		if behind >= wrongBy {
			out = append(out, warning.ClockWrong.Newf(
				"the clock of this node is %s behind the time that the licence %s counts by: either this clock is "+
					"slow, or other clocks were ahead earlier. Correct it ('timedatectl' shows the NTP "+
					"status)", span(behind), row.Id))
		}
		switch {
		case row.Expired:
			out = append(out, warning.LicenseExpired.Newf(
				"the licence %s (%s) expired on %s: %s; install a new one with `tiercel license install`",
				row.Id, row.Level, ends.Format(time.RFC3339), AfterExpiry))
		// Only the log expires a licence, by the time of most clocks, and it has not done so.
		case left <= 0:
			out = append(out, warning.ClockWrong.Newf(
				"by the clock of this node the licence %s ended on %s, but most clocks of the cluster disagree: "+
					"correct this node's clock ('timedatectl' shows the NTP status)",
				row.Id, ends.Format(time.RFC3339)))
		case left <= WarnBefore:
			out = append(out, warning.LicenseExpiring.Newf(
				"the licence %s (%s) expires on %s, in %s: from then on %s",
				row.Id, row.Level, ends.Format(time.RFC3339), span(left), AfterExpiry))
		}
	}
	if most := g.MaxWorkers(); most > 0 && uint64(workers) > most {
		out = append(out, warning.LicenseLimits.Newf(
			"the cluster has %d data workers and the licence level %s allows %d: they stay, and no new worker can join",
			workers, g.Kept().level, most))
	}
	return out
}

// copyWarnings returns a warning for each tier that the licence limits to one copy.
func copyWarnings(cluster *messages.ClusterRow) (out []*messages.Warning) {
	for _, t := range model.Tiers[:2] { // tier 3 has one copy anyway
		if !Replicates(cluster, t) {
			out = append(out, warning.LicenseLimits.Newf(
				"new volumes of tier %d have one copy, and requests cannot name this tier: %s. "+
					"Open volumes keep their copies", t, Sentence(Of(cluster.GetLicense()).DenyCopies(t).facts)))
		}
	}
	return out
}

// span formats a duration for people.
func span(d time.Duration) string {
	switch {
	case d >= 48*time.Hour:
		return fmt.Sprintf("%d days", int(d.Hours()/24))
	case d >= 2*time.Hour:
		return fmt.Sprintf("%d hours", int(d.Hours()))
	case d >= 2*time.Minute:
		return fmt.Sprintf("%d minutes", int(d.Minutes()))
	}
	return fmt.Sprintf("%d seconds", max(1, int(d.Seconds())))
}
