package uploads

import (
	"crypto/sha256"
	"strconv"

	"google.golang.org/protobuf/proto"

	"tiercel/cluster/catalog/core"
	"tiercel/cluster/catalog/refusal"
	"tiercel/cluster/catalog/table"
	"tiercel/cluster/model"
	"tiercel/messages"
)

// xetEntriesPerPage keeps a page of entries with the longest paths within one message.
const xetEntriesPerPage = 256

// SetXetEntry stores or deletes an entry of the Xet index. Entries are not charged to the quota, because no client can
// see or delete them. Their number is limited instead.
//
// An entry's chunk list is a file with the entry's name, in the private staging area ListArea.
func (c *State) SetXetEntry(e core.Entry, m *messages.SetXetEntry) *messages.CommandResult {
	switch {
	case model.CheckTenant(m.GetTenant()) != nil:
		return refusal.New("bad_tenant")
	case !validName(m.Name):
		return refusal.BadField("name")
	case m.Row == nil:
		c.RemoveXetEntry(e, m.Tenant, m.Name)
		return &messages.CommandResult{Version: e.Index}
	case !ValidXetEntry(m.Row):
		return refusal.BadField("row")
	}
	if table.XetEntries.Get(c, owned(m.Tenant, m.Name)) == nil {
		entries := table.XetTotals.Get(c, m.Tenant).GetEntries()
		if c.NoRoom {
			return refusal.New("no_room")
		}
		if entries >= model.MaxXetEntries {
			return refusal.New("xet_index_full", "limit", strconv.Itoa(model.MaxXetEntries))
		}
		if refused := c.CheckHolding(m.Tenant, table.XetEntries.Prefix, 1); refused != nil {
			return refused
		}
		table.XetTotals.Put(c, m.Tenant, &messages.XetTotalsRow{Entries: entries + 1})
	}
	row := proto.CloneOf(m.Row)
	// Storing an entry again renews it. The checks above apply only to a new one, so a full index still allows that.
	row.ExpiresMs = c.Clock.RunningMs + uint64(model.XetEntryLifetime.Milliseconds())
	table.XetEntries.Put(c, owned(m.Tenant, m.Name), row)
	return &messages.CommandResult{Version: e.Index}
}

// ValidXetEntry reports whether a row keeps the limits. Its list must be private, or its expiry could remove a file of
// a client.
func ValidXetEntry(row *messages.XetEntryRow) bool {
	return (len(row.Sha256) == 0 || len(row.Sha256) == sha256.Size) &&
		core.ValidText(row.Path, model.MaxStoredPathBytes) &&
		model.CheckStoredPrefix(row.ListArea) == nil && model.InPrivateStaging(row.ListArea)
}

// RemoveXetEntry removes an entry and its chunk list, if they exist.
func (c *State) RemoveXetEntry(e core.Entry, tenant, name string) {
	row := table.XetEntries.Get(c, owned(tenant, name))
	if row == nil {
		return
	}
	if list := c.chunkList(tenant, name, row); list != nil {
		c.RemoveFile(e, tenant, row.ListArea+name, list)
	}
	table.XetEntries.Delete(c, owned(tenant, name))
	if entries := table.XetTotals.Get(c, tenant).GetEntries(); entries > 1 {
		table.XetTotals.Put(c, tenant, &messages.XetTotalsRow{Entries: entries - 1})
	} else {
		table.XetTotals.Delete(c, tenant)
	}
}

// chunkList returns the file with the chunk list of an entry, or nil if there is none in an open area.
func (c *State) chunkList(tenant, name string, row *messages.XetEntryRow) *messages.FileRow {
	if list, found := c.Stat(tenant, row.ListArea+name); found && c.CheckStagingOpen(tenant, row.ListArea) == nil {
		return list
	}
	return nil
}

// XetEntriesPage answers an XetEntriesQuery.
func (c *State) XetEntriesPage(tenant string, m *messages.XetEntriesQuery) *messages.XetEntriesPage {
	page := &messages.XetEntriesPage{}
	add := func(name string, row *messages.XetEntryRow) {
		page.Entries = append(page.Entries, &messages.ListedXetEntry{Name: name, Row: row})
	}
	page.Next = table.XetEntries.Page(c, owned(tenant, ""), m.NamePrefix, m.After, xetEntriesPerPage, add)
	for _, x := range page.Entries {
		x.HasList = c.chunkList(tenant, x.Name, x.Row) != nil
	}
	return page
}
