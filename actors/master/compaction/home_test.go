package compaction

import (
	"testing"

	"github.com/stretchr/testify/assert"

	"tiercel/messages"
)

func TestHomeOf_IsTheDiskOfAnOnlyCopy(t *testing.T) {
	members := []*messages.VolumeMember{{Disk: "a.1"}, {Disk: "a.2"}}
	assert.Equal(t, "a.1", homeOf(&messages.VolumeRow{Members: members[:1]}))
	assert.Empty(t, homeOf(&messages.VolumeRow{Members: members}))
}
