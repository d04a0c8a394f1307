package affected

import (
	"fmt"
	"slices"
	"strings"

	"tiercel/cluster/model"
	"tiercel/cluster/warning"
	"tiercel/messages"
)

// problems has the texts of the warnings about unreadable content.
var problems = [...]struct {
	state         messages.ContentState
	kind          warning.Kind
	cause, remedy string
}{
	{
		messages.ContentState_CONTENT_LOST, warning.ContentLost,
		"are lost with the disks that held them",
		"if those disks are intact, add them to a node; or store the files again",
	},
	{
		messages.ContentState_CONTENT_STRANDED, warning.ContentStranded,
		"cannot be read until their workers or disks are back", "start those workers, or mount those disks",
	},
	{
		messages.ContentState_CONTENT_DAMAGED, warning.ContentDamaged,
		"are in a volume with no intact copy or too few intact fragments",
		"let the compaction job save the readable ones",
	},
}

// Warnings returns the warnings about live data that is lost, stranded or damaged. Tier 3 can be rebuilt, so it has
// separate warnings, which are not critical.
func Warnings(totals *messages.VolumeTotals) (out []*messages.Warning) {
	for _, p := range problems {
		var tiers []uint32
		for _, c := range totals.GetClasses() {
			if c.Content == p.state && !slices.Contains(tiers, c.Tier) {
				tiers = append(tiers, c.Tier)
			}
		}
		var valuable []string
		for _, t := range tiers {
			if model.Tier(t) != model.TierRebuildable {
				valuable = append(valuable, fmt.Sprintf("tier %d (%s)", t, model.Tier(t).Name()))
			}
		}
		if len(valuable) > 0 {
			out = append(out, p.kind.Newf("files of %s %s; %s ('%s' lists them)",
				strings.Join(valuable, " and "), p.cause, p.remedy, p.kind.Command))
		}
		// Tier 3 is among the affected tiers.
		if len(valuable) < len(tiers) {
			kind := warning.Kind{
				Code: p.kind.Code, Severity: warning.Warning, Command: "tiercel cluster replication drop",
			}
			out = append(out, kind.Newf(
				"files of tier 3 (rebuildable) %s; %s, or delete the unreadable files with '%s'",
				p.cause, p.remedy, kind.Command))
		}
	}
	return out
}
