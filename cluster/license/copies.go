package license

import (
	"tiercel/cluster/model"
	"tiercel/cluster/tier"
	"tiercel/messages"
)

// Replicates reports whether new content of a tier may have more than one copy. It may if the installed licence has
// that, expired or not. A tier with an explicit min_copies above 1 is replicated under any licence.
func Replicates(cluster *messages.ClusterRow, t model.Tier) bool {
	return Of(cluster.GetLicense()).Kept().replicates(t) || tier.Row(cluster.GetTiers(), t).GetMinCopies() > 1
}

// AcceptsOneCopy reports whether the licence or an explicit min_copies lets a write of a tier succeed with one copy.
func AcceptsOneCopy(cluster *messages.ClusterRow, t model.Tier) bool {
	return !Replicates(cluster, t) || tier.Row(cluster.GetTiers(), t).GetMinCopies() == 1
}

// SingleCopyTiers returns the tiers whose new volumes the licence limits to one copy.
func SingleCopyTiers(cluster *messages.ClusterRow) map[model.Tier]bool {
	out := make(map[model.Tier]bool)
	for _, t := range model.Tiers {
		out[t] = !Replicates(cluster, t)
	}
	return out
}

// Copies returns wanted, capped at 1 if the tier is not replicated.
func Copies(cluster *messages.ClusterRow, t model.Tier, wanted int) int {
	if !Replicates(cluster, t) {
		return min(wanted, 1)
	}
	return wanted
}

// PlaceClass returns the Tier and Placed of a model.PutRequest that names the S3 storage class of a tier. Only Tier
// needs a licence. Clients send STANDARD by default and repeat the class that they have read, so tier 1 and the path's
// own tier work at every level.
func PlaceClass(cluster *messages.ClusterRow, path string, class model.Tier) (asked, placed model.Tier) {
	denied := Of(cluster.GetLicense()).DenyTier(class) != nil
	// The class is not licensed, and the path is of tier 2. The file stays there if the class names that tier, or would
	// give it fewer copies.
	if denied && tier.NewTable(cluster.GetTiers()).For(path) == model.TierImportant {
		// At the level standard, tier 1 has fewer copies than tier 2.
		losesCopies := Replicates(cluster, model.TierImportant) && !Replicates(cluster, class)
		if class == model.TierImportant || losesCopies {
			return model.TierUnset, model.TierImportant
		}
	}
	if class == model.TierCritical {
		return model.TierUnset, class
	}
	return class, model.TierUnset
}
