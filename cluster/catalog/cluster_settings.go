package catalog

import (
	"slices"
	"strconv"

	"google.golang.org/protobuf/proto"

	"tiercel/cluster/catalog/core"
	"tiercel/cluster/catalog/refusal"
	"tiercel/cluster/catalog/table"
	"tiercel/cluster/license"
	"tiercel/cluster/model"
	"tiercel/cluster/settings"
	"tiercel/cluster/tier"
	"tiercel/messages"
)

// setSettings replaces the settings of the cluster.
func (c *Catalog) setSettings(e core.Entry, set *messages.SetSettings) *messages.CommandResult {
	now := c.state.ClusterRow.GetSettings().GetVersion()
	if set.IfVersion != 0 && set.IfVersion != now {
		return refusal.New("settings_version", "version", refusal.Decimal(now))
	}
	if field := wrongSetting(set.GetSettings()); field != "" {
		return refusal.BadField(field)
	}
	// An unlicensed value that is set already does not keep operators from changing other settings. It is rejected only
	// if the command sets it explicitly.
	if set.Settings.AutoRebalance && (set.AutoRebalanceAsked || !c.state.ClusterRow.GetSettings().GetAutoRebalance()) {
		if d := c.state.Grant().Deny(license.AutoRebalance).ForSetting("rebalance.automatic"); d != nil {
			return c.state.Unlicensed(d)
		}
	}
	row := c.state.NextCluster()
	row.Settings = proto.CloneOf(set.Settings)
	row.Settings.Version = e.Index
	c.state.RecordEvent(e, messages.EventRow_SETTINGS_CHANGED,
		&core.Event{OldSettings: c.state.ClusterRow.Settings, NewSettings: row.Settings})
	// Stored files depend on two settings: this one decides which records are erasure-coded, and the next one their
	// deadlines. Later Expire commands do the scans that are started here.
	if row.Settings.ErasureMinBytes != c.state.ClusterRow.Settings.GetErasureMinBytes() {
		c.state.ReviewAll()
	}
	if row.Settings.UploadExpirySeconds != c.state.ClusterRow.Settings.GetUploadExpirySeconds() {
		// Reschedule starts a scan that computes the deadlines of all rows with a prefix again.
		c.state.Reschedule(table.PrefixMultipart)
		c.state.Reschedule(table.PrefixFile)
		c.state.Reschedule(table.Stagings.Prefix)
	}
	c.state.SetCluster(row)
	return &messages.CommandResult{Version: e.Index}
}

// wrongSetting returns the name of the first invalid field, or "".
func wrongSetting(s *messages.Settings) string {
	if s == nil {
		return "settings"
	}
	sum := 0.0
	for _, w := range [...]float64{s.WeightFree, s.WeightDisk, s.WeightLoad, s.WeightLatency} {
		if !isShare(w) {
			return "placement weights"
		}
		sum += w
	}
	// The weights must add up to 1, within rounding.
	if sum < 0.999 || sum > 1.001 {
		return "placement weights"
	}
	if field := settings.WrongShare(s); field != "" {
		return field
	}
	if s.WarnUsedShare > s.FullUsedShare || s.FullUsedShare > s.ReadOnlyUsedShare {
		return "used shares"
	}
	return ""
}

// isShare reports whether v is between 0 and 1. It is false for NaN.
func isShare(v float64) bool { return v >= 0 && v <= 1 }

// setTier replaces the row of a tier. Stored files stay in their volumes, new ones follow the new row, and a job adapts
// the number of copies.
func (c *Catalog) setTier(e core.Entry, set *messages.SetTier) *messages.CommandResult {
	t := set.GetTier()
	switch {
	case t == nil || !core.ValidTier(t.Tier):
		return refusal.BadField("tier")
	case t.Copies > core.MaxReplicas:
		return refusal.BadField("copies")
	case t.MinCopies > core.MaxReplicas || (t.Copies != 0 && t.MinCopies > t.Copies):
		return refusal.BadField("min_copies")
	case !slices.Contains([]string{"", "any", "nvme", "ssd", "hdd"}, t.DiskPreference):
		return refusal.BadField("disk_preference")
	case set.IfRow != nil && !proto.Equal(set.IfRow, tier.RowOrEmpty(c.state.ClusterRow.Tiers, model.Tier(t.Tier))):
		return refusal.New("tier_changed", "tier", strconv.Itoa(int(t.Tier)))
	}
	if refused := c.checkLicensedTier(set); refused != nil {
		return refused
	}
	row := c.state.NextCluster()
	row.Tiers = slices.DeleteFunc(row.Tiers, func(r *messages.TierRow) bool { return r.Tier == t.Tier })
	for _, other := range row.Tiers {
		for _, p := range slices.Concat(t.Prefixes, t.Suffixes) {
			if slices.Contains(other.Prefixes, p) || slices.Contains(other.Suffixes, p) {
				return refusal.New("pattern_taken", "pattern", p, "tier", strconv.Itoa(int(other.Tier)))
			}
		}
	}
	changed := proto.CloneOf(t)
	changed.ChangedUnixMs = e.Cmd.ProposedUnixMs
	row.Tiers = append(row.Tiers, changed)
	slices.SortStableFunc(row.Tiers, func(a, b *messages.TierRow) int { return int(a.Tier) - int(b.Tier) })
	if !validTiers(row.Tiers) {
		return refusal.BadField("prefixes and suffixes")
	}
	copies := func(r *messages.ClusterRow) int {
		return tier.Wanted(r.Tiers, model.Tier(t.Tier), int(r.ReplicationFactor))
	}
	// The number of copies decides which erasure schemes the tier allows, so records may need another scheme.
	if copies(row) != copies(c.state.ClusterRow) {
		c.state.ReviewAll()
	}
	c.state.SetCluster(row)
	c.state.RecordEvent(e, messages.EventRow_TIER_CHANGED, &core.Event{Number: uint64(t.Tier)})
	return &messages.CommandResult{Version: e.Index}
}
