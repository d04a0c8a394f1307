package catalog

import (
	"maps"
	"slices"

	"tiercel/cluster/license"
	"tiercel/cluster/model"
	"tiercel/messages"
)

// grant returns what the licence allows at this log entry.
func (c *Catalog) grant() license.Grant { return license.Of(c.cluster.GetLicense()) }

// unlicensed returns the refusal for what the licence denies, or nil if d is nil.
func (c *Catalog) unlicensed(d *license.Denial) *messages.CommandResult {
	if d == nil {
		return nil
	}
	res := refuse("unlicensed")
	maps.Copy(res.Details, d.Facts())
	return explain(res)
}

// wrongLicense returns the name of the first invalid field of a licence, or "". The proposer has verified the
// signature.
func wrongLicense(set *messages.SetLicense) string {
	l := set.GetLicense()
	switch {
	case l == nil:
		return "license"
	case !validName(l.Id):
		return "id"
	case !validName(l.Customer):
		return "customer"
	case !license.Level(l.Level).Known():
		return "level"
	case l.IssuedUnixMs >= l.ExpiresUnixMs:
		return "expires_unix_ms"
	case !validText(l.Key, MaxNameBytes):
		return "key"
	case !validText(l.Cluster, MaxNameBytes):
		return "cluster"
	case set.AtUnixMs <= 0:
		return "at_unix_ms"
	}
	return ""
}

// setLicense installs a licence.
func (c *Catalog) setLicense(e entry, set *messages.SetLicense) *messages.CommandResult {
	if field := wrongLicense(set); field != "" {
		return badField(field)
	}
	next, changed, expired := license.Install(c.cluster.GetLicense(), set, e.index)
	switch {
	case expired:
		return refuse("license_expired", "license", set.License.Id)
	case changed:
		row := c.nextCluster()
		row.License = next
		c.setCluster(row)
		c.record(e, messages.EventRow_LICENSE_INSTALLED, &event{Subject: next.Id})
		c.liftCopies()
		c.relabel()
	}
	return &messages.CommandResult{Version: e.index, Created: changed}
}

// noteLicenseTime records the time that the master reports. A licence may expire by it, or become valid again if an
// earlier time was wrong.
func (c *Catalog) noteLicenseTime(e entry, note *messages.NoteLicenseTime) *messages.CommandResult {
	old := c.cluster.GetLicense()
	if next := license.Note(old, note.GetAtUnixMs()); next != nil {
		row := c.nextCluster()
		row.License = next
		c.setCluster(row)
		if next.Expired && !old.Expired {
			c.record(e, messages.EventRow_LICENSE_EXPIRED, &event{Subject: next.Id})
		}
		if old.Expired && !next.Expired {
			c.liftCopies()
			c.relabel()
			c.record(e, messages.EventRow_LICENSE_REVIVED, &event{Subject: next.Id})
		}
	}
	return &messages.CommandResult{Version: e.index}
}

// liftCopies allows more copies of volumes that were created with one copy because the licence had no replication. It
// never takes copies away: volumes with several copies keep them, and are repaired, even if the licence ends.
func (c *Catalog) liftCopies() {
	g := c.grant()
	for _, id := range c.order {
		if v := c.volumes[id]; v.row.LicensedCopies > 0 && g.Replicates(model.Tier(v.row.Tier)) {
			v.row.LicensedCopies = 0
			c.changed(v)
		}
	}
}

// checkNewWorker refuses a new worker if the licence does not allow that many. Registered workers stay.
func (c *Catalog) checkNewWorker(row *messages.WorkerRow) *messages.CommandResult {
	present := 0
	for _, n := range c.labels { // a sum: the order does not matter
		present += n
	}
	if d := c.grant().DenyWorker(present); d != nil {
		return c.unlicensed(d)
	}
	return c.checkDC("", row.Dc)
}

// checkDC refuses a worker that would be in a second datacenter, by joining or by a changed label, if the licence
// allows only one.
func (c *Catalog) checkDC(node, dc string) *messages.CommandResult {
	own := c.workers[node]
	var others []string
	for _, label := range slices.Sorted(maps.Keys(c.labels)) {
		if n := c.labels[label]; n > 1 || own == nil || own.State == messages.WorkerState_LEFT || own.Dc != label {
			others = append(others, label)
		}
	}
	return c.unlicensed(c.grant().DenyDC(dc, others))
}

// checkLicensedTier refuses settings of a tier that the licence does not allow. Settings that the row already has may
// stay, unless the command asks for them by name.
func (c *Catalog) checkLicensedTier(set *messages.SetTier) *messages.CommandResult {
	t, old := set.Tier, &messages.TierRow{}
	for _, row := range c.cluster.Tiers {
		if row.Tier == t.Tier {
			old = row
		}
	}
	more := func(now, before uint32) bool { return now > 1 && (set.CopiesAsked || now != before) }
	if more(t.Copies, old.Copies) || more(t.MinCopies, old.MinCopies) {
		if d := c.grant().DenyCopies(model.Tier(t.Tier)); d != nil {
			return c.unlicensed(d)
		}
	}
	if t.DiskPreference != "" && t.DiskPreference != "any" &&
		(set.DiskAsked || t.DiskPreference != old.DiskPreference) {
		return c.unlicensed(c.grant().Deny(license.DiskPlacement))
	}
	return nil
}

// checkRequestedTier refuses a file whose tier was requested by name and is not licensed. Files that get their tier
// from their path are stored in any case, with as many copies as there are.
func (c *Catalog) checkRequestedTier(file *messages.FileAttributes) *messages.CommandResult {
	if file.TierAsked == 0 || file.Tenant == model.SystemTenant { // the archive of the catalog needs no licence
		return nil
	}
	return c.unlicensed(c.grant().DenyTier(model.Tier(file.TierAsked)))
}
