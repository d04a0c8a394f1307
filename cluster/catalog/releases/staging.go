package releases

import (
	"cmp"
	"strconv"

	"tiercel/cluster/catalog/core"
	"tiercel/cluster/catalog/namespace"
	"tiercel/cluster/catalog/refusal"
	"tiercel/cluster/catalog/table"
	"tiercel/cluster/model"
	"tiercel/cluster/quota"
	"tiercel/messages"
)

// A staging area is open, sealed or ended (docs/design.md "Staging areas"). Its files are read like those of any
// directory, by its address. SealStaging, ReopenStaging and EndStaging do nothing for any other directory.

// beginStaging creates a staging area, unless the command has the key or the private address of one that exists.
func (c *State) beginStaging(e core.Entry, m *messages.ChangeRelease) *messages.CommandResult {
	tenant := m.Tenant
	if area := c.stagingWithKey(m); area != "" {
		c.RenewStaging(tenant, area, c.Clock.RunningMs)
		return &messages.CommandResult{Version: e.Index, Details: map[string]string{"path": area}}
	}
	// From is set only for a private area, whose address the sender chooses. Any other gets a new address.
	area := cmp.Or(m.From, model.OrdinaryStaging(m.Directory, e.UniqueID(), model.StagingWriters(m.Writers)))
	res := &messages.CommandResult{Version: e.Index, Details: map[string]string{"path": area}}
	if table.Stagings.Get(c, namespace.StagingName(tenant, area)) != nil {
		// An open area is returned as it is. An ended one can begin again only after its row is removed.
		return cmp.Or(c.CheckStagingOpen(tenant, area), res)
	}
	if refused := c.CheckHolding(tenant, table.Stagings.Prefix, 1); refused != nil {
		return refused
	}
	areas := len(c.KeysBelow(table.Stagings.Prefix + namespace.StagingName(tenant, "")))
	if areas >= model.MaxStagings {
		return refusal.New("stagings_full", "limit", strconv.Itoa(model.MaxStagings))
	}
	// The area itself is not charged. This rejects it if not even one file would fit.
	if refused := c.CheckQuota(tenant, quota.Usage{Files: 1}); refused != nil {
		return refused
	}
	table.Stagings.Put(c, namespace.StagingName(tenant, area),
		&messages.StagingRow{State: messages.StagingRow_OPEN, ActiveMs: c.Clock.RunningMs, Key: m.StagingKey})
	return res
}

// stagingWithKey returns the area that has the directory, the writers and the key of a command, or "". It may be
// sealed: the sender then finds its files complete, and waits for the publish.
func (c *State) stagingWithKey(m *messages.ChangeRelease) (found string) {
	if m.StagingKey == "" {
		return ""
	}
	root := namespace.StagingName(m.Tenant, "")
	table.Stagings.Scan(c, root+model.StagingPrefix(m.Directory), "", func(name string, row *messages.StagingRow) bool {
		if area := name[len(root):]; row.Key == m.StagingKey && row.State != messages.StagingRow_ENDED &&
			string(model.WritersOf(area)) == m.Writers && model.Destination(area) == m.Directory {
			found = area
		}
		return found == ""
	})
	return found
}

// setStaging changes the state of an area that has a row.
func (c *State) setStaging(tenant, area string, state messages.StagingRow_State) {
	name := namespace.StagingName(tenant, area)
	row := table.Stagings.Get(c, name)
	row.State = state
	row.ActiveMs = c.Clock.RunningMs
	table.Stagings.Put(c, name, row)
}

// CheckStaging refuses to publish or rename a directory in a staging area that is not open.
func (c *State) CheckStaging(tenant, dir string) *messages.CommandResult {
	if area := model.StagingOf(dir); area != "" && c.Staging(tenant, area) == nil {
		return refusal.New(model.ReasonNoStaging, "directory", area)
	}
	return c.CheckStagingOpen(tenant, dir)
}

// SealStaging rejects all changes of an area's files, and suspends its expiry. The caller must end or reopen it.
func (c *State) SealStaging(tenant, area string) {
	if c.Staging(tenant, area) != nil {
		c.setStaging(tenant, area, messages.StagingRow_SEALED)
	}
}

// ReopenStaging undoes SealStaging.
func (c *State) ReopenStaging(tenant, area string) {
	if c.Staging(tenant, area) != nil {
		c.setStaging(tenant, area, messages.StagingRow_OPEN)
	}
}

// EndStaging ends an area, removes as many of its files and uploads as the budget allows, and returns the number of
// files. Expire calls it again while any are left.
func (c *State) EndStaging(e core.Entry, tenant, area string) (removed int) {
	name := namespace.StagingName(tenant, area)
	files := namespace.FileKey(tenant, area)
	if table.Stagings.Get(c, name) == nil {
		return 0
	}
	for after := ""; removed < core.ExpiryRowsPerEntry && (removed == 0 || !c.Exhausted()); {
		var page []*messages.ListedFile
		page, _, after = c.List(tenant, area, "", after, filesPerStep)
		for _, f := range page {
			c.RemoveFile(e, tenant, f.Path, f.Row)
		}
		removed += len(page)
		if after == "" {
			break
		}
	}
	// While anything is left, the row stays as ENDED, which rejects writes and makes Expire continue.
	if !c.EndStagedUploads(tenant, area) || c.Has(files) {
		c.setStaging(tenant, area, messages.StagingRow_ENDED)
	} else {
		table.Stagings.Delete(c, name)
	}
	return removed
}

// filesPerStep is the number of files that EndStaging removes between two checks of the budget.
const filesPerStep = 20

// discardStaging ends an area, unless it is being published. The result's id is 1 while files or uploads are left.
func (c *State) discardStaging(e core.Entry, tenant, area string, onlyIfEmpty bool) *messages.CommandResult {
	if c.Staging(tenant, area).GetState() == messages.StagingRow_SEALED {
		return c.CheckStagingOpen(tenant, area)
	}
	res := &messages.CommandResult{Version: e.Index}
	if !onlyIfEmpty || (!c.Has(namespace.FileKey(tenant, area)) && !c.HasStagedUploads(tenant, area)) {
		c.EndStaging(e, tenant, area)
	}
	if table.Stagings.Get(c, namespace.StagingName(tenant, area)) != nil {
		res.Id = 1
	}
	return res
}
