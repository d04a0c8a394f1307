package namespace

import (
	"tiercel/cluster/catalog/refusal"
	"tiercel/cluster/catalog/table"
	"tiercel/cluster/model"
	"tiercel/messages"
)

// StagingName returns the name of a staging area in table.Stagings. For a directory, it returns the prefix of the names
// of all areas in and below it.
func StagingName(tenant, area string) string { return tenant + "\x00" + area }

// Staging returns the row of the staging area with exactly this address, or nil if it has ended or never existed.
func (c *State) Staging(tenant, area string) *messages.StagingRow {
	if row := table.Stagings.Get(c, StagingName(tenant, area)); row.GetState() != messages.StagingRow_ENDED {
		return row
	}
	return nil
}

// CheckStagingOpen refuses a path in a staging area that accepts no changes.
func (c *State) CheckStagingOpen(tenant, path string) *messages.CommandResult {
	area := model.StagingOf(path)
	if area == "" {
		return nil
	}
	switch c.Staging(tenant, area).GetState() {
	case messages.StagingRow_OPEN:
		return nil
	case messages.StagingRow_SEALED:
		return refusal.New(model.ReasonStagingSealed, "directory", area)
	}
	// An area that never existed gets this refusal, too: the row of an ended one is removed with its last file.
	return refusal.New(model.ReasonStagingEnded, "directory", area)
}

// RenewStaging restarts the idle time of the staging area of a path, if it has one, at a time of the expiry clock.
func (c *State) RenewStaging(tenant, path string, atMs uint64) {
	area := model.StagingOf(path)
	if area == "" {
		return
	}
	// The time only moves forward. A caller may pass that of an older write, which must not hasten the expiry.
	if row := c.Staging(tenant, area); row != nil && row.ActiveMs < atMs {
		row.ActiveMs = atMs
		table.Stagings.Put(c, StagingName(tenant, area), row)
	}
}

// EndStagingsBelow ends the staging areas in and below a directory within the budget, and reports whether none is
// left. Expire removes their files.
func (c *State) EndStagingsBelow(tenant, dir string) bool {
	var open []string
	table.Stagings.Scan(c, StagingName(tenant, dir), "", func(name string, row *messages.StagingRow) bool {
		if row.State != messages.StagingRow_ENDED {
			open = append(open, name)
		}
		return true
	})
	for i, name := range open {
		// The first area ends even without budget, so that each call makes progress.
		if i > 0 && c.Exhausted() {
			return false
		}
		row := table.Stagings.Get(c, name)
		row.State = messages.StagingRow_ENDED
		row.ActiveMs = c.Clock.RunningMs
		table.Stagings.Put(c, name, row)
	}
	return true
}

// StagingsPage answers a StagingsQuery.
func (c *State) StagingsPage(tenant string, m *messages.StagingsQuery) *messages.StagingsPage {
	page := &messages.StagingsPage{}
	root := StagingName(tenant, "")
	table.Stagings.Scan(c, root+m.Prefix, root+m.After+"\x00", func(name string, row *messages.StagingRow) bool {
		if len(page.Areas) == stagingsPerPage {
			page.Next = page.Areas[stagingsPerPage-1]
			return false
		}
		if row.State != messages.StagingRow_ENDED {
			page.Areas = append(page.Areas, name[len(root):])
		}
		return true
	})
	if m.Principal != "" {
		page.PendingBytes = c.Holding(HoldingKey(tenant, pendingBytes, m.Principal))
	}
	return page
}

// stagingsPerPage keeps a page of the longest addresses within one message.
const stagingsPerPage = 500
