package core

import (
	"cmp"
	"slices"
	"strings"

	"google.golang.org/protobuf/proto"

	"tiercel/cluster/catalog/refusal"
	"tiercel/cluster/catalog/table"
	"tiercel/messages"
)

// The audit outbox has the effects of entries until the master's node has written them to its files (decision 94).
const (
	// MaxAuditRows is the size of the outbox at which requests may not change releases, buckets or rules.
	MaxAuditRows      = 100_000
	effectsPerRow     = 32
	effectBytesPerRow = 32 << 10 // unless it has only one
	auditPageBytes    = 256 << 10
)

func (c *State) outbox() *messages.AuditOutboxRow {
	return cmp.Or(table.AuditOutbox.Get(c, ""), &messages.AuditOutboxRow{})
}

func auditJournal(box *messages.AuditOutboxRow) table.Journal[messages.AuditRow, *messages.AuditRow] {
	return table.AuditRows.Journal("", &box.Acked, &box.Last)
}

// AuditBacklog returns the number of rows in the outbox.
func (c *State) AuditBacklog() uint64 {
	box := c.outbox()
	return box.Last - box.Acked
}

// AuditRow returns a row for effects of the entry.
func (e Entry) AuditRow(tenant, dir string) *messages.AuditRow {
	return &messages.AuditRow{
		Index: e.Index, AtUnixMs: e.Cmd.ProposedUnixMs, Tenant: tenant, Directory: dir,
		Author: e.Author, ByRule: e.ByRule, Rule: e.Rule,
	}
}

// RecordEffects adds a row to the outbox. It adds none without effects, and several if there are many.
func (c *State) RecordEffects(row *messages.AuditRow) {
	for rest := row.Effects; len(rest) > 0; {
		n := 1
		for bytes := proto.Size(rest[0]); n < min(len(rest), effectsPerRow); n++ {
			bytes += proto.Size(rest[n])
			if bytes > effectBytesPerRow {
				break
			}
		}
		box := c.outbox()
		row.Id = box.Last + 1
		row.Effects = rest[:n]
		rest = rest[n:]
		auditJournal(box).Append(c, row)
		table.AuditOutbox.Put(c, "", box)
	}
}

// CheckAuthor returns a refusal if the audit log cannot take further effects of a request: the outbox is full, or the
// author has used up its allowance. Lifecycle rules are exempt, because they must free space even then.
func (c *State) CheckAuthor(e Entry) *messages.CommandResult {
	if e.Author == nil || e.ByRule {
		return nil
	}
	switch box := c.outbox(); {
	case box.Last-box.Acked >= MaxAuditRows:
		return refusal.New("audit_backlog")
	// The name of an account begins with those of its creators' groups, so a prefix throttles a whole group.
	case slices.ContainsFunc(box.Throttled, func(p string) bool { return strings.HasPrefix(e.Author.Account, p) }):
		return refusal.New("audit_allowance")
	}
	return nil
}

// AckAudit removes the rows that the master's node has written, and replaces the list of accounts that have used up
// their allowance. The work budget suffices for the rows of one page.
func (c *State) AckAudit(m *messages.AckAudit) *messages.CommandResult {
	if len(m.GetThrottled()) > messages.MaxThrottled {
		return refusal.BadField("throttled")
	}
	box := c.outbox()
	for box.Acked < min(m.GetThrough(), box.Last) && !c.Exhausted() {
		auditJournal(box).Trim(c)
	}
	box.Throttled = m.GetThrottled()
	table.AuditOutbox.Put(c, "", box)
	return &messages.CommandResult{}
}

// AuditOutboxPage answers an AuditOutboxQuery.
func (c *State) AuditOutboxPage() *messages.AuditOutboxPage {
	box := c.outbox()
	bytes := 0
	page := &messages.AuditOutboxPage{Throttled: box.Throttled}
	auditJournal(box).Read(c, box.Acked, func(_ uint64, key, value string) bool {
		row := &messages.AuditRow{}
		if !c.Decode(key, value, row) {
			return false
		}
		bytes += len(value)
		page.Rows = append(page.Rows, row)
		page.More = row.Id < box.Last
		return bytes < auditPageBytes
	})
	return page
}
