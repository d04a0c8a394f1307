package compaction

import (
	"slices"

	"tiercel/cluster/model"
	"tiercel/messages"
)

// Keeping filters out volumes whose content would lose copies by being moved. single has the tiers whose new volumes
// get one copy. Empty volumes are never filtered out.
func Keeping(rows []*messages.VolumeRow, single map[model.Tier]bool) []*messages.VolumeRow {
	return slices.DeleteFunc(slices.Clone(rows), func(row *messages.VolumeRow) bool {
		return single[model.Tier(row.Tier)] && row.State != messages.VolumeState_OPEN && row.LicensedCopies == 0 &&
			len(row.Members) > 1 && row.LiveBytes > 0
	})
}
