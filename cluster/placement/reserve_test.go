package placement_test

import (
	"testing"

	"github.com/stretchr/testify/assert"

	"tiercel/cluster/placement"
)

// Snapshots can be much larger than the catalog after many files were deleted.
func TestReserve_StoredSnapshotsCountOnlyForTheirOwnShare(t *testing.T) {
	for stored, want := range map[uint64]uint64{0: 750, 20: 730, 30: 720, 5000: 720} {
		r := placement.Reserve{BaseBytes: 800, BallastBytes: 100, CatalogBytes: 10, SnapshotBytes: stored}
		assert.Equal(t, want, r.OfFileSystem(), "with %d bytes of snapshots", stored)
	}
}
