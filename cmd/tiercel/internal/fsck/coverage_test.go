package fsck

import (
	"hash/crc32"
	"testing"

	"github.com/stretchr/testify/assert"

	"tiercel/messages"
)

func TestCheck_ASharedRecordDoesNotHideDamageInARecordOfNoFile(t *testing.T) {
	const content = "the content of three files"
	r := newRig(t)
	r.put("default", "/shared", 1, content)
	shared := &messages.SharedContent{Path: "/shared", VersionId: r.catalog.Applied()}
	for _, path := range []string{"/copy-1", "/copy-2"} {
		r.do(&messages.Command{ProposedUnixMs: 1, Kind: &messages.Command_PutFile{PutFile: &messages.PutFile{
			Shares: shared,
			File: &messages.FileAttributes{
				Tenant: "default", Path: path, Tier: 1, SizeBytes: uint64(len(content)),
				Crc32C: crc32.Checksum([]byte(content), castagnoli), ModifiedUnixMs: 5,
			},
		}}})
	}
	r.put("default", "/gone", 1, "was deleted")
	r.delete("/gone")
	r.put("default", "/last", 1, "x")
	r.stop(true)
	assert.True(t, r.check(false).Clean())

	flip(t, r.fs, "volumes/t1/1.vol", "was deleted")
	assert.False(t, r.check(false).Clean())
}

func TestCoverage_IsExactOnlyWithoutGapsAndOverlaps(t *testing.T) {
	for name, c := range map[string]struct {
		ranges [][2]uint64
		exact  bool
	}{
		"adjacent, out of order":    {[][2]uint64{{20, 30}, {10, 20}, {30, 40}}, true},
		"a gap":                     {[][2]uint64{{10, 20}, {30, 40}}, false},
		"a repeat as long as a gap": {[][2]uint64{{10, 20}, {10, 20}, {30, 40}}, false},
		"nothing":                   {nil, false},
	} {
		var covered coverage
		for _, r := range c.ranges {
			covered.add(r[0], r[1])
		}
		assert.Equal(t, c.exact, covered.isExactly(10, 40), name)
	}
}
