package versions

import (
	"bytes"
	"slices"
	"strings"

	"tiercel/cluster/catalog/namespace"
	"tiercel/cluster/catalog/table"
	"tiercel/messages"
)

// A tenant's ExpiredRow has at most maxGaps prefixes of at most maxGapBytes. Beyond that it gets coarser, so that more
// moments are refused than would have to be, but never fewer.
const (
	maxGaps     = 256
	maxGapBytes = 128
)

type Gap = messages.ExpiredRow_Gap

// expiredBefore returns the end of the newest gap that began at or before a stamp, among the paths with a prefix.
func expiredBefore(row *messages.ExpiredRow, prefix string, at uint64) (stamp uint64) {
	for _, g := range row.Gaps {
		// A gap counts if its paths begin with the prefix, or if its own prefix, which may have been shortened, covers
		// that.
		if g.FromStamp <= at &&
			(strings.HasPrefix(prefix, string(g.Prefix)) || strings.HasPrefix(string(g.Prefix), prefix)) {
			stamp = max(stamp, g.BeforeStamp)
		}
	}
	return stamp
}

// GapOf returns the gap that a removed version leaves. It appends OldEnd, a byte that no path contains, so that the gap
// of /a does not cover /ab.
func GapOf(path string, row *messages.FileRow) *Gap {
	path += namespace.OldEnd
	return &Gap{
		Prefix: []byte(path[:min(len(path), maxGapBytes)]), FromStamp: row.StoredStamp, BeforeStamp: row.ReplacedStamp,
	}
}

// AddGaps records gaps of a tenant. If there are too many, it joins those that have the most in common.
func (c *State) AddGaps(tenant string, added []*Gap) {
	row := c.ExpiredOf(tenant)
	row.Gaps = append(row.Gaps, added...)
	slices.SortFunc(row.Gaps, func(a, b *Gap) int { return bytes.Compare(a.Prefix, b.Prefix) })
	// The first round always runs, and joins a gap with those that its whole prefix covers. Each further round compares
	// one byte less.
	for shared := maxGapBytes; shared == maxGapBytes || len(row.Gaps) > maxGaps; shared-- {
		joined := row.Gaps[:1]
		for _, g := range row.Gaps[1:] {
			last := joined[len(joined)-1]
			if start := last.Prefix[:min(len(last.Prefix), shared)]; bytes.HasPrefix(g.Prefix, start) {
				last.Prefix = start
				last.FromStamp = min(last.FromStamp, g.FromStamp)
				last.BeforeStamp = max(last.BeforeStamp, g.BeforeStamp)
			} else {
				joined = append(joined, g)
			}
		}
		row.Gaps = joined
	}
	c.SetRow(table.PrefixExpired+tenant, row)
}
