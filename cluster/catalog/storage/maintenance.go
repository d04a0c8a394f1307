package storage

import (
	"slices"

	"tiercel/cluster/catalog/core"
	"tiercel/cluster/catalog/refusal"
	"tiercel/cluster/model"
	"tiercel/messages"
)

// SetMaintenance starts, replaces or ends the maintenance of a host.
func (c *State) SetMaintenance(e core.Entry, set *messages.SetMaintenance) *messages.CommandResult {
	old := c.ClusterRow.MaintenanceOf(set.GetHost())
	ends := set.GetDurationMs() == 0
	switch {
	case set.GetHost() == "" || !core.ValidText(set.Host, core.MaxNameBytes):
		return refusal.BadField("host")
	case !core.ValidText(set.Name, 2*core.MaxNameBytes):
		return refusal.BadField("name")
	case set.DurationMs < 0 || set.DurationMs > model.MaxMaintenance.Milliseconds():
		return refusal.BadField("duration_ms")
	case ends && (old == nil || (set.Expired != 0 && set.Expired != old.StartedAt)):
		return &messages.CommandResult{Version: e.Index}
	case old == nil && len(c.ClusterRow.Maintenance) >= model.MaxHostsInMaintenance:
		return refusal.New("too_large", "field", "the number of hosts in maintenance",
			"limit", refusal.Decimal(model.MaxHostsInMaintenance))
	}
	row := c.NextCluster()
	row.Maintenance = slices.DeleteFunc(slices.Clone(row.Maintenance),
		func(m *messages.MaintenanceRow) bool { return m.Host == set.Host })
	switch {
	case !ends:
		row.Maintenance = append(row.Maintenance, &messages.MaintenanceRow{
			Host: set.Host, Name: set.Name, StartedAt: e.Index, DurationMs: set.DurationMs,
			UntilUnixMs: e.Cmd.ProposedUnixMs + set.DurationMs,
		})
		c.RecordEvent(e, messages.EventRow_MAINTENANCE_STARTED,
			&core.Event{Subject: set.Name, Number: uint64(set.DurationMs)})
	case set.Expired != 0:
		c.RecordEvent(e, messages.EventRow_MAINTENANCE_EXPIRED, &core.Event{Subject: old.Name})
	default:
		c.RecordEvent(e, messages.EventRow_MAINTENANCE_ENDED, &core.Event{Subject: old.Name})
	}
	c.SetCluster(row)
	return &messages.CommandResult{Version: e.Index}
}
