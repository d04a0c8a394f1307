package expiry

import (
	"slices"
	"strings"

	"tiercel/cluster/catalog/core"
	"tiercel/messages"
)

// maxNamedRules limits the summaries of an entry that name their rule. The others are for a whole tenant.
const maxNamedRules = 16

// summaries count the files that rules delete in one entry. Each row has one effect.
type summaries []*messages.AuditRow

// summarize counts a deleted file.
func (c *State) summarize(
	e core.Entry, all *summaries, kind messages.AuditEffect_Kind, tenant, path string, file *messages.FileRow,
) {
	if file.DeleteMarker {
		return
	}
	rule := c.Lifecycle[tenant].Causing(kind, path)
	matches := func(row *messages.AuditRow) bool {
		return row.Tenant == tenant && row.Rule == rule.GetPrefix() && row.Effects[0].Kind == kind
	}
	if len(*all) >= maxNamedRules && !slices.ContainsFunc(*all, matches) {
		// matches reads this variable, so from here on it finds the summary for the whole tenant.
		rule = nil
	}
	i := slices.IndexFunc(*all, matches)
	if i < 0 {
		row := e.For(rule).AuditRow(tenant, directoryOf(path))
		row.Effects = []*messages.AuditEffect{{Kind: kind, Name: path}}
		i = len(*all)
		*all = append(*all, row)
	}
	row := (*all)[i]
	// Widen the directory until it contains all files of the summary.
	for !strings.HasPrefix(path, row.Directory) {
		row.Directory = directoryOf(row.Directory[:len(row.Directory)-1])
	}
	row.Effects[0].Files++
	row.Effects[0].Bytes += file.SizeBytes
}

func directoryOf(path string) string { return path[:strings.LastIndexByte(path, '/')+1] }

// recordSummaries leaves half of the outbox to releases. Rules must free space even if no record can be written.
func (c *State) recordSummaries(all summaries) {
	for _, row := range all {
		if c.AuditBacklog() < core.MaxAuditRows/2 {
			c.RecordEffects(row)
		}
	}
}
