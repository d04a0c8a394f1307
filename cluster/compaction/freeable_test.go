package compaction

import (
	"testing"

	"github.com/stretchr/testify/assert"

	"tiercel/messages"
)

func TestFreeable_CountsTheRecordsToMoveOnlyOnRoomyDisks(t *testing.T) {
	s := &Space{Settings: &messages.Settings{CompactDeadShare: 0.3}}
	for _, state := range []messages.VolumeState{messages.VolumeState_OPEN, messages.VolumeState_SEALED} {
		for records, worthIt := range map[int64]bool{1000: true, 1_000_000: false} {
			row := &messages.VolumeRow{
				State: state, CommittedEnd: 100 << 20, SealedEnd: 100 << 20, LiveBytes: 50 << 20, LiveRecords: records,
				Members: []*messages.VolumeMember{{Disk: "a", Verified: true}},
			}
			assert.Equal(t, worthIt, s.freeable(row, NoPressure), "%v with %d records", state, records)
			assert.True(t, s.freeable(row, LowPressure), "%v with %d records", state, records)
		}
	}
}
