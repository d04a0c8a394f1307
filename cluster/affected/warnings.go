package affected

import (
	"fmt"
	"slices"
	"strings"

	"tiercel/cluster/compaction"
	"tiercel/cluster/model"
	"tiercel/cluster/replication"
	"tiercel/cluster/warning"
	"tiercel/messages"
)

// problems has the texts of the warnings about unreadable content.
var problems = [...]struct {
	kind          warning.Kind
	cause, remedy string
}{
	{warning.ContentLost, "are lost with the disks that held them", "store them again"},
	{warning.ContentStranded, "cannot be read until their workers are back", "start those workers"},
	{warning.ContentDamaged, "are in a volume with no intact copy", "let the compaction job save the readable ones"},
}

// Warnings returns the warnings about live data that is lost, stranded or damaged. Tier 3 can be rebuilt, so it has
// separate warnings, which are not critical.
func Warnings(s *messages.ClusterStatusReply) (out []*messages.Warning) {
	states := make(map[string]messages.WorkerState, len(s.Workers))
	for i, node := range s.WorkerNodes {
		states[node] = s.Workers[i].State
	}
	var tiers [len(problems)][]uint32
	for _, row := range s.Volumes {
		stands := replication.AvailabilityOf(row, func(node string) messages.WorkerState { return states[node] })
		damaged := compaction.Damaged(row)
		i := slices.Index([]bool{stands.Lost && !damaged, stands.Stranded && !damaged, damaged}, true)
		if i >= 0 && row.LiveBytes > 0 && !slices.Contains(tiers[i], row.Tier) {
			tiers[i] = append(tiers[i], row.Tier)
		}
	}
	for i, p := range problems {
		var valuable []string
		for _, t := range slices.Sorted(slices.Values(tiers[i])) {
			if model.Tier(t) != model.TierRebuildable {
				valuable = append(valuable, fmt.Sprintf("tier %d (%s)", t, model.Tier(t).Name()))
			}
		}
		if len(valuable) > 0 {
			out = append(out, p.kind.Newf("files of %s %s; %s ('%s' lists them)",
				strings.Join(valuable, " and "), p.cause, p.remedy, p.kind.Command))
		}
		if len(valuable) < len(tiers[i]) {
			kind := warning.Kind{Code: p.kind.Code, Severity: warning.Warning, Command: "tiercel replication drop"}
			out = append(out, kind.Newf(
				"files of tier 3 (rebuildable) %s; %s, or delete the unreadable files with '%s'",
				p.cause, p.remedy, kind.Command))
		}
	}
	return out
}
