package catalog

import (
	"strings"
	"time"

	"tiercel/cluster/catalog/expiry"
	"tiercel/cluster/catalog/namespace"
	"tiercel/cluster/catalog/table"
	"tiercel/cluster/catalog/uploads"
	"tiercel/cluster/encoding"
	"tiercel/cluster/model"
	"tiercel/messages"
)

// multipartRow checks the sums, the deadline and the assembly of an upload.
func (a *audit) multipartRow(key, name, value string) {
	row := &messages.MultipartRow{}
	sum := &messages.MultipartRow{}
	a.chargedRow(key, value, row)
	parts := namespace.PartsOf(name, row.File.GetVersion())
	table.Parts.Scan(&a.c.state, parts, "", func(_ string, part *messages.FileRow) bool {
		uploads.CountPart(sum, part, 1)
		return true
	})
	if row.Parts != sum.Parts || row.SizeBytes != sum.SizeBytes || row.ChargedBytes != sum.ChargedBytes {
		a.problem("upload %q does not have the sums of its parts, %v", key, sum)
	}
	if staged := uploads.StagedKey(name, row); staged != "" && !a.c.state.Exists(staged) {
		a.problem("upload %q is not listed under its staging area", key)
	}
	a.planned(key, expiry.Deadlines(a.c.state.UploadPlan(name)))
	// An upload that is being completed owns the manifest into which its parts are assembled.
	if s := row.Assembly; s.GetExtents() > 0 {
		a.owners(s.Manifest, s.Extents, s.SizeBytes, 1)
	}
}

// stagedUpload checks that an upload into a staging area has not outlived the area.
func (a *audit) stagedUpload(key, rest string) {
	area, name, _ := strings.Cut(rest, "\x00")
	tenant, _ := namespace.ParseMultipart(name)
	if uploads.StagedKey(name, table.Multiparts.Get(&a.c.state, name)) != key ||
		table.Stagings.Get(&a.c.state, namespace.StagingName(tenant, area)) == nil {
		a.problem("row %q lacks its upload or its staging area", key)
	}
}

// partRow checks that a part either has its upload, or waits for its removal.
func (a *audit) partRow(key, name, value string) {
	tenant, ref := namespace.ParseMultipart(name)
	ended := a.c.state.Exists(table.PrefixEndedParts + strings.TrimSuffix(name, ref.Part))
	if ended == (a.c.state.Multipart(tenant, ref) != nil) {
		a.problem("part %q must either have an upload or be queued for removal", key)
	}
	if row := new(messages.FileRow); a.decode(key, value, row) {
		a.content(key, row)
	}
}

func (a *audit) leaseRow(key, value string) {
	if row := new(messages.UploadLeaseRow); a.decode(key, value, row) {
		a.term(key, row.ExpiresMs, model.MaxUploadLeaseTerm)
	}
}

// term checks that a row expires in time, and has its deadline.
func (a *audit) term(key string, expiresMs uint64, longest time.Duration) {
	if expiresMs == 0 || expiresMs > a.c.state.Clock.RunningMs+uint64(longest.Milliseconds()) {
		a.problem("row %q does not expire within %s", key, longest)
	}
	a.planned(key, expiry.Deadlines(a.c.state.TermPlan(key)))
}

func (a *audit) xetEntryRow(key, name, value string) {
	row := &messages.XetEntryRow{}
	if !a.decode(key, value, row) {
		return
	}
	tenant, _, _ := strings.Cut(name, "\x00")
	if !uploads.ValidXetEntry(row) || !a.c.state.Exists(table.XetTotals.Prefix+tenant) {
		a.problem("Xet entry %q is malformed, or is not counted", key)
	}
	a.term(key, row.ExpiresMs, model.XetEntryLifetime)
}

func (a *audit) xetTotalsRow(key, tenant, value string) {
	row := &messages.XetTotalsRow{}
	found := len(a.c.state.KeysBelow(table.XetEntries.Prefix + tenant + "\x00"))
	if a.decode(key, value, row) && row.Entries != uint64(found) {
		a.problem("tenant %q has %d Xet entries, but counts %d", tenant, found, row.Entries)
	}
}

// holdings checks that each holder has its row, and that the holdings are the sums of the rows. A holder row names the
// principal that has created another row. A holding is an amount that counts against a limit, such as the number of a
// principal's buckets.
func (a *audit) holdings(key, value string) {
	s := &a.c.state
	if held, isHolder := strings.CutPrefix(key, table.PrefixHolder); isHolder && !a.heldExists(held) {
		a.problem("row %q is gone, but has a holder", held)
	}
	if strings.HasPrefix(key, table.PrefixHolding) {
		a.tally.add(pairHolding, key, -s.Holding(key))
	}
	s.HoldingsOf(key, value, func(holding string, amount int64) { a.tally.add(pairHolding, holding, amount) })
}

// heldExists reports whether the row or the encoding rule of a holder exists.
func (a *audit) heldExists(key string) bool {
	// All encoding rules of a tenant share one row, so the key in the holder of a rule is not that of a row.
	if rule, isRule := strings.CutPrefix(key, table.Encodings.Prefix); isRule {
		tenant, prefix, _ := strings.Cut(rule, "\x00")
		return encoding.At(a.c.state.Encodings[tenant].GetRules(), prefix) != nil
	}
	return a.c.state.Exists(key)
}
