package license

import (
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"tiercel/cluster/model"
	"tiercel/cluster/tier"
	"tiercel/messages"
)

func clusterAt(level Level) *messages.ClusterRow {
	return &messages.ClusterRow{
		Tiers: tier.DefaultRows(), License: &messages.LicenseRow{Level: string(level), ExpiresUnixMs: 1 << 40},
	}
}

func TestExpiry_KeepsWhatTheLevelHadAndGrantsNothingNew(t *testing.T) {
	for _, level := range Levels {
		valid, expired := clusterAt(level), clusterAt(level)
		expired.License.Expired = true
		before, after := Of(valid.License), Of(expired.License)
		assert.Equal(t, SingleCopyTiers(valid), SingleCopyTiers(expired), level)
		assert.Len(t, copyWarnings(expired), len(copyWarnings(valid)), level)
		assert.NotNil(t, after.DenyWorker(1), level)
		for _, f := range Features() {
			assert.Equal(t, before.Has(f), after.Kept().Has(f), "%s, %s", level, f)
			assert.Equal(t, Of(nil).Has(f), after.Has(f), "%s, %s", level, f)
		}
		for _, tier := range model.Tiers {
			assert.Equal(t, before.DenyTier(tier) == nil, after.DenyTier(tier) == nil, "%s, tier %d", level, tier)
			assert.NotNil(t, after.DenyCopies(tier), "%s, tier %d", level, tier)
		}
	}
}

func TestReplicates_AnExplicitMinCopiesHoldsWithoutALicence(t *testing.T) {
	cluster := &messages.ClusterRow{Tiers: []*messages.TierRow{{Tier: 1, MinCopies: 2}, {Tier: 2, MinCopies: 1}}}
	assert.Equal(t, map[model.Tier]bool{1: false, 2: true, 3: true}, SingleCopyTiers(cluster))
	warnings := DescribeIn(cluster, []string{"a", "b"}, []*messages.WorkerRow{{}, {}}, time.UnixMilli(0)).Warnings
	require.Len(t, warnings, 2)
	assert.Contains(t, warnings[1].Text, "new volumes of tier 2 have one copy")
}

func TestPlaceClass_StandardNeedsNoLicenceAndNeverCostsCopies(t *testing.T) {
	for _, c := range []struct {
		level                Level
		path                 string
		class, asked, placed model.Tier
	}{
		{Free, "/cache/a", 1, 0, 1},
		{Standard, "/cache/a", 1, 0, 1},
		{Enterprise, "/cache/a", 1, 0, 1},
		{Free, "/audit/a", 1, 0, 1},
		{Standard, "/audit/a", 1, 0, 2},
		{Enterprise, "/audit/a", 1, 0, 1},
		{Free, "/audit/a", 2, 0, 2},
		{Free, "/models/a", 2, 2, 0},
		{Enterprise, "/audit/a", 2, 2, 0},
		{Standard, "/audit/a", 3, 3, 0},
	} {
		asked, placed := PlaceClass(clusterAt(c.level), c.path, c.class)
		assert.Equal(t, [2]model.Tier{c.asked, c.placed}, [2]model.Tier{asked, placed}, "%+v", c)
	}
}
