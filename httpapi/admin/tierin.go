package admin

import (
	"cmp"
	"slices"
	"strings"

	"google.golang.org/protobuf/proto"

	"tiercel/cluster/model"
	tiers "tiercel/cluster/tier"
	"tiercel/httpapi/files"
	"tiercel/httpapi/parse"
	"tiercel/messages"
)

// Limits of a tier's row, as the catalog has them.
const (
	maxCopies       = 16
	maxTierPatterns = 1024
)

var (
	tierFields = []string{"copies", "min_copies", "prefixes", "suffixes", "disk_preference"}
	diskTypes  = []string{"any", "nvme", "ssd", "hdd"}
)

// decodeTier applies the fields of a JSON object to a tier's row. The error lists all problems.
//
// CopiesAsked and DiskAsked make the catalog check the licence for a given field, even if its value is unchanged. A
// value that merely stays in the row is not checked, so it does not block other changes after a licence has ended.
func decodeTier(given parse.Object, cluster *messages.ClusterRow, tier model.Tier) (*messages.SetTier, error) {
	old := tiers.RowOrEmpty(cluster.GetTiers(), tier)
	row := proto.CloneOf(old)
	p := &parse.Problems{}
	// Without the condition, the fields that are not given would undo a concurrent change.
	set := &messages.SetTier{Tier: row, IfRow: old}
	for _, key := range given.Keys() {
		switch value := given[key]; key {
		case "copies":
			row.Copies = uint32(p.Whole(key, value, 1, maxCopies))
			// Only a request for more than one copy is checked against the licence.
			set.CopiesAsked = set.CopiesAsked || row.Copies > 1
		case "min_copies":
			row.MinCopies = uint32(p.Whole(key, value, 1, maxCopies))
			set.CopiesAsked = set.CopiesAsked || row.MinCopies > 1
		case "disk_preference":
			row.DiskPreference = p.OneOf(key, value, diskTypes)
			set.DiskAsked = row.DiskPreference != ""
		case "prefixes":
			row.Prefixes = p.Patterns(key, value, checkTierPrefix)
		case "suffixes":
			row.Suffixes = p.Patterns(key, value, checkTierSuffix)
		default:
			p.Add(key, "unknown field%s", parse.Suggest(key, tierFields))
		}
	}
	checkTierRow(p, row, cluster)
	if err := p.Err("change tier"); err != nil {
		return nil, err
	}
	return set, nil
}

// checkTierRow checks the row as a whole, and against the other tiers.
func checkTierRow(p *parse.Problems, row *messages.TierRow, cluster *messages.ClusterRow) {
	copies := cmp.Or(row.Copies, files.CopiesWanted(model.Tier(row.Tier), cluster.GetReplicationFactor()))
	// Compare them only if each is valid by itself.
	if row.MinCopies > copies && !p.Has("copies") && !p.Has("min_copies") {
		p.Add("min_copies", "%d is more than the %d copies that the tier wants", row.MinCopies, copies)
	}
	total := 0
	for _, other := range cluster.GetTiers() {
		if other.Tier == row.Tier {
			continue
		}
		total += len(other.Prefixes) + len(other.Suffixes)
		for _, claim := range []struct {
			field       string
			mine, other []string
		}{{"prefixes", row.Prefixes, other.Prefixes}, {"suffixes", row.Suffixes, other.Suffixes}} {
			for _, pattern := range claim.mine {
				if slices.Contains(claim.other, pattern) {
					p.Add(claim.field, "%q belongs to tier %d (%s); take it away there first", parse.Clip(pattern),
						other.Tier, model.Tier(other.Tier).Name())
				}
			}
		}
	}
	total += len(row.Prefixes) + len(row.Suffixes)
	if total > maxTierPatterns {
		p.Add("prefixes",
			"the tiers would have %d prefixes and suffixes together; at most %d are allowed", total, maxTierPatterns)
	}
}

func checkTierPrefix(prefix string) string {
	if prefix == "" || prefix[0] != '/' {
		return "a prefix begins with \"/\""
	}
	if err := model.CheckPrefix(prefix); err != nil {
		return parse.MessageOf(err)
	}
	return ""
}

func checkTierSuffix(suffix string) string {
	switch {
	case suffix == "":
		return "a suffix is not empty"
	case strings.Contains(suffix, "/"):
		return "a suffix is the end of a file name, without \"/\""
	// "/x" makes a path of the suffix, so that the rules for paths can check it.
	case model.CheckPrefix("/x"+suffix) != nil:
		return "no file name can have this suffix"
	}
	return ""
}
