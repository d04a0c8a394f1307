package catalog

import (
	"tiercel/cluster/catalog/core"
	"tiercel/cluster/catalog/refusal"
	"tiercel/cluster/license"
	"tiercel/cluster/model"
	"tiercel/cluster/tier"
	"tiercel/messages"
)

// wrongLicense returns the name of the first invalid field of a licence, or "". The proposer has verified the
// signature.
func wrongLicense(set *messages.SetLicense) string {
	l := set.GetLicense()
	switch {
	case l == nil:
		return "license"
	case !core.ValidName(l.Id):
		return "id"
	case !core.ValidName(l.Customer):
		return "customer"
	case !license.Level(l.Level).Known():
		return "level"
	case l.IssuedUnixMs >= l.ExpiresUnixMs:
		return "expires_unix_ms"
	case !core.ValidText(l.Key, core.MaxNameBytes):
		return "key"
	case !core.ValidText(l.Cluster, core.MaxNameBytes):
		return "cluster"
	case set.AtUnixMs <= 0:
		return "at_unix_ms"
	}
	return ""
}

// setLicense installs a licence.
func (c *Catalog) setLicense(e core.Entry, set *messages.SetLicense) *messages.CommandResult {
	if field := wrongLicense(set); field != "" {
		return refusal.BadField(field)
	}
	// Neither flag is set if the command has IfNewer, and the licence is not newer. That succeeds without a change.
	next, changed, expired := license.Install(c.state.ClusterRow.GetLicense(), set, e.Index)
	switch {
	case expired:
		return refusal.New("license_expired", "license", set.License.Id)
	case changed:
		row := c.state.NextCluster()
		row.License = next
		c.state.SetCluster(row)
		c.state.RecordEvent(e, messages.EventRow_LICENSE_INSTALLED, &core.Event{Subject: next.Id})
		// The new licence may allow copies and datacenter labels that the old one has denied.
		c.state.NotePeakWorkers()
		c.state.LiftCopies()
		c.state.Relabel()
	}
	return &messages.CommandResult{Version: e.Index, Created: changed}
}

// noteLicenseTime records the time that the master reports. A licence may expire by it, or become valid again if an
// earlier time was wrong.
func (c *Catalog) noteLicenseTime(e core.Entry, note *messages.NoteLicenseTime) *messages.CommandResult {
	old := c.state.ClusterRow.GetLicense()
	if next := license.Note(old, note.GetAtUnixMs()); next != nil {
		row := c.state.NextCluster()
		row.License = next
		c.state.SetCluster(row)
		if next.Expired && !old.Expired {
			c.state.RecordEvent(e, messages.EventRow_LICENSE_EXPIRED, &core.Event{Subject: next.Id})
		}
		if old.Expired && !next.Expired {
			c.state.Relabel()
			c.state.RecordEvent(e, messages.EventRow_LICENSE_REVIVED, &core.Event{Subject: next.Id})
		}
	}
	return &messages.CommandResult{Version: e.Index}
}

// checkLicensedTier refuses settings of a tier that the licence does not allow. Settings that the row already has may
// stay, unless the command asks for them by name.
func (c *Catalog) checkLicensedTier(set *messages.SetTier) *messages.CommandResult {
	t := set.Tier
	old := &messages.TierRow{}
	for _, row := range c.state.ClusterRow.Tiers {
		if row.Tier == t.Tier {
			old = row
		}
	}
	// more reports whether a number of copies needs the licence: it is above one, and is changed or named explicitly.
	more := func(now, before uint32) bool { return now > 1 && (set.CopiesAsked || now != before) }
	if more(t.Copies, old.Copies) || more(t.MinCopies, old.MinCopies) {
		if d := c.state.Grant().DenyCopies(model.Tier(t.Tier)); d != nil && !c.withinKeptCopies(t) {
			return c.state.Unlicensed(d)
		}
	}
	// Having no preference needs no licence. DiskAsked, like CopiesAsked, says that the command sets the field
	// explicitly.
	if t.DiskPreference != "" && t.DiskPreference != "any" &&
		(set.DiskAsked || t.DiskPreference != old.DiskPreference) {
		return c.state.Unlicensed(c.state.Grant().Deny(license.DiskPlacement))
	}
	return nil
}

// withinKeptCopies reports whether a tier's new row needs no more copies than the tier keeps after an expiry. An
// operator who cannot replace a lost host must be able to lower copies and min_copies.
func (c *Catalog) withinKeptCopies(next *messages.TierRow) bool {
	cluster := c.state.ClusterRow
	t := model.Tier(next.Tier)
	// Kept is the grant at the level of the installed licence, even if that has expired.
	return c.state.Grant().Kept().DenyCopies(t) == nil &&
		int(max(next.Copies, next.MinCopies)) <= tier.Wanted(cluster.Tiers, t, int(cluster.ReplicationFactor))
}
