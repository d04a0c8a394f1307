package tier

import (
	"cmp"
	"slices"
	"strings"

	"tiercel/cluster/model"
	"tiercel/messages"
)

// DefaultRows are the rows that bootstrap writes into the log: the canonical
// directories of docs/design.md "Tiers". Each call returns a fresh copy.
func DefaultRows() []*messages.TierRow {
	return []*messages.TierRow{
		{
			Tier:     uint32(model.TierCritical),
			Prefixes: []string{"/users/", "/projects/", "/models/", "/datasets/", "/matrices/"},
			Suffixes: []string{".emm"},
		},
		{
			Tier:     uint32(model.TierImportant),
			Prefixes: []string{"/vectors/", "/conversations/", "/sessions/", "/audit/"},
		},
		{
			Tier:     uint32(model.TierRebuildable),
			Prefixes: []string{"/cache/", "/thumbnails/", "/tmp/", "/intermediate/"},
		},
	}
}

// Table maps paths to tiers. It is never changed after NewTable, so it may be
// shared. The zero Table says critical for everything.
type Table struct {
	prefixes []rule
	suffixes []rule
}

// rule is one pattern with its tier.
type rule struct {
	pattern string
	tier    model.Tier
}

// NewTable builds a table from the rows of the cluster row. A row with an
// unknown tier, and an empty pattern, are left out: bootstrap refuses both.
func NewTable(rows []*messages.TierRow) *Table {
	t := &Table{}
	for _, row := range rows {
		tier := model.Tier(row.GetTier())
		// The conversion to a Tier truncates to 8 bits, so the original number is checked, too.
		if row.GetTier() > uint32(model.TierRebuildable) || !tier.Valid() {
			continue
		}
		t.prefixes = appendRules(t.prefixes, row.GetPrefixes(), tier)
		t.suffixes = appendRules(t.suffixes, row.GetSuffixes(), tier)
	}
	longestFirst(t.prefixes)
	longestFirst(t.suffixes)
	return t
}

// For returns the tier of a path. The longest matching suffix wins ("*.emm" in any directory), then the longest
// matching prefix; a path that nothing matches is critical. Of equal patterns the more valuable tier wins.
func (t *Table) For(path string) model.Tier {
	r, _ := t.match(path)
	return r.tier
}

// Why returns the tier of a path and the reason in words.
func (t *Table) Why(path string) (tier model.Tier, reason string) {
	r, relation := t.match(path)
	if relation == "" {
		return r.tier, "no prefix or suffix of the table matches; such a path is critical, to be safe"
	}
	return r.tier, "the path " + relation + " " + r.pattern
}

// match returns the rule that decides, and how the path relates to its pattern, or "" if none matches.
func (t *Table) match(path string) (_ rule, relation string) {
	// A staged file has the tier of the path that it gets when it is published.
	path = model.Destination(path)
	for _, r := range t.suffixes {
		if strings.HasSuffix(path, r.pattern) {
			return r, "ends in"
		}
	}
	for _, r := range t.prefixes {
		if strings.HasPrefix(path, r.pattern) {
			return r, "begins with"
		}
	}
	return rule{tier: model.TierCritical}, ""
}

// Copies is how many copies a tier has with replication factor N: critical
// N+1, important N, rebuildable one. A factor below 1 counts as 1; an unknown
// tier is treated as critical.
func Copies(tier model.Tier, replicationFactor int) int {
	n := max(replicationFactor, 1)
	switch tier {
	case model.TierImportant:
		return n
	case model.TierRebuildable:
		return 1
	}
	return n + 1
}

// Wanted returns the copies that a tier's row configures, or else Copies.
func Wanted(rows []*messages.TierRow, tier model.Tier, replicationFactor int) int {
	for _, row := range rows {
		if row.GetTier() == uint32(tier) && row.Copies > 0 {
			return int(row.Copies)
		}
	}
	return Copies(tier, replicationFactor)
}

// AllowsScheme reports whether a tier's records may be coded with a scheme. The scheme must survive as many lost disks
// as the tier's copies do. Tier 3 is never coded. It is false for model.Replicated.
func AllowsScheme(rows []*messages.TierRow, tier model.Tier, replicationFactor int, s model.Scheme) bool {
	return s.Valid() && tier.Valid() && tier != model.TierRebuildable &&
		s.Parity() >= Wanted(rows, tier, replicationFactor)-1
}

// ArchiveCopies is the least number of copies that the archive of the catalog should have, whatever the licence.
const ArchiveCopies = 2

// WantedOf returns how many copies a volume should have, capped by the licence under which it was created. A coded
// volume wants one member for each fragment.
func WantedOf(row *messages.VolumeRow, rows []*messages.TierRow, replicationFactor int) int {
	if row.Scheme().Coded() {
		return row.Scheme().Fragments()
	}
	wanted := Wanted(rows, model.Tier(row.GetTier()), replicationFactor)
	if most := int(row.GetLicensedCopies()); most > 0 {
		wanted = min(wanted, most)
	}
	if row.GetArchive() {
		return max(wanted, ArchiveCopies)
	}
	return wanted
}

// Preference is the type of disk that a tier's row prefers; empty: the tier's own.
func Preference(rows []*messages.TierRow, tier model.Tier) string {
	return Row(rows, tier).GetDiskPreference()
}

// Row returns the settings of a tier, or nil.
func Row(rows []*messages.TierRow, tier model.Tier) *messages.TierRow {
	for _, row := range rows {
		if row.GetTier() == uint32(tier) {
			return row
		}
	}
	return nil
}

// RowOrEmpty returns the settings of a tier, or a row that has only its number.
func RowOrEmpty(rows []*messages.TierRow, tier model.Tier) *messages.TierRow {
	if row := Row(rows, tier); row != nil {
		return row
	}
	return &messages.TierRow{Tier: uint32(tier)}
}

// MinCopies returns how many copies a write needs. The tier's row may set it. The default is two for tier 1 if there
// are at least two workers, and one otherwise. workers counts all that have not left, even decommissioned ones, so
// that only an operator can lower tier 1 to one copy.
func MinCopies(rows []*messages.TierRow, tier model.Tier, workers int) int {
	for _, row := range rows {
		if row.GetTier() == uint32(tier) && row.MinCopies > 0 {
			return int(row.MinCopies)
		}
	}
	if tier != model.TierCritical {
		return 1
	}
	return max(1, min(2, workers))
}

// Domains returns the argument workers of MinCopies for a cluster with this many workers. If disks are the failure
// domain (singleHost), it is always 2, however many work: a failed disk must not lower tier 1 to one copy.
func Domains(singleHost bool, workers int) int {
	if singleHost {
		return 2
	}
	return workers
}

func appendRules(rules []rule, patterns []string, tier model.Tier) []rule {
	for _, p := range patterns {
		if p != "" {
			rules = append(rules, rule{pattern: p, tier: tier})
		}
	}
	return rules
}

// longestFirst orders rules so that the first match is the right one.
func longestFirst(rules []rule) {
	slices.SortStableFunc(rules, func(a, b rule) int {
		return cmp.Or(cmp.Compare(len(b.pattern), len(a.pattern)), cmp.Compare(a.tier, b.tier))
	})
}
