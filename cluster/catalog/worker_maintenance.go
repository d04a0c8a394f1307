package catalog

import (
	"slices"

	"tiercel/cluster/model"
	"tiercel/messages"
)

// setMaintenance starts, replaces or ends the maintenance of a host.
func (c *Catalog) setMaintenance(e entry, set *messages.SetMaintenance) *messages.CommandResult {
	old, ends := c.cluster.MaintenanceOf(set.GetHost()), set.GetDurationMs() == 0
	switch {
	case set.GetHost() == "" || !validText(set.Host, MaxNameBytes):
		return badField("host")
	case !validText(set.Name, 2*MaxNameBytes):
		return badField("name")
	case set.DurationMs < 0 || set.DurationMs > model.MaxMaintenance.Milliseconds():
		return badField("duration_ms")
	case ends && (old == nil || set.Expired != 0 && set.Expired != old.StartedAt):
		return &messages.CommandResult{Version: e.index}
	case old == nil && len(c.cluster.Maintenance) >= model.MaxHostsInMaintenance:
		return refuse("too_large", "field", "the number of hosts in maintenance",
			"limit", decimal(model.MaxHostsInMaintenance))
	}
	row := c.nextCluster()
	row.Maintenance = slices.DeleteFunc(slices.Clone(row.Maintenance),
		func(m *messages.MaintenanceRow) bool { return m.Host == set.Host })
	switch {
	case !ends:
		row.Maintenance = append(row.Maintenance, &messages.MaintenanceRow{
			Host: set.Host, Name: set.Name, StartedAt: e.index, DurationMs: set.DurationMs,
			UntilUnixMs: e.cmd.ProposedUnixMs + set.DurationMs,
		})
		c.record(e, messages.EventRow_MAINTENANCE_STARTED, &event{Subject: set.Name, Number: uint64(set.DurationMs)})
	case set.Expired != 0:
		c.record(e, messages.EventRow_MAINTENANCE_EXPIRED, &event{Subject: old.Name})
	default:
		c.record(e, messages.EventRow_MAINTENANCE_ENDED, &event{Subject: old.Name})
	}
	c.setCluster(row)
	return &messages.CommandResult{Version: e.index}
}
