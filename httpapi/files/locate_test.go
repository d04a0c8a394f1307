package files

import (
	"testing"

	"github.com/stretchr/testify/assert"

	"tiercel/httpapi/api"
	"tiercel/httpapi/parse"
	"tiercel/messages"
)

func TestLocate_JoinsEqualHoldersAndOmitsUnfinishedCopies(t *testing.T) {
	volumes := []*messages.VolumeRow{
		{Id: 1, State: messages.VolumeState_OPEN, Members: []*messages.VolumeMember{{Disk: "a"}, {Disk: "b"}}},
		{Id: 2, State: messages.VolumeState_OPEN, Members: []*messages.VolumeMember{{Disk: "b"}, {Disk: "a"}}},
		{Id: 3, State: messages.VolumeState_SEALED,
			Members: []*messages.VolumeMember{{Disk: "c", Verified: true}, {Disk: "d"}}},
	}
	var extents []*messages.Extent
	for _, volume := range []uint64{3, 1, 2, 3, 4, 1} {
		extents = append(extents, &messages.Extent{Volume: volume, BodyBytes: 10})
	}
	assert.Equal(t, []api.Location{
		{OffsetBytes: 15, LengthBytes: 15, NodeIDs: []string{"a", "b"}},
		{OffsetBytes: 30, LengthBytes: 10, NodeIDs: []string{"c"}},
		{OffsetBytes: 40, LengthBytes: 2, NodeIDs: []string{}},
	}, locate(&messages.ReadManifestReply{Extents: extents[1:], Start: extents[0].ContentBytes(), Volumes: volumes},
		parse.Span{From: 15, To: 42}))
}
