package compaction

import (
	"testing"

	"github.com/stretchr/testify/assert"

	"tiercel/messages"
)

func TestKeepsOriginal_OnlyForAVolumeThatIsNewerThanAllBackupsWhileNoDiskIsOffline(t *testing.T) {
	backups := []*messages.BackupPin{{Id: 10, Snapshot: 11}}
	for name, c := range map[string]struct {
		space     *Space
		createdAt uint64
		want      bool
	}{
		"it is newer":           {&Space{Backups: backups}, 12, true},
		"a backup refers to it": {&Space{Backups: backups}, 11, false},
		"there is no backup":    {&Space{}, 12, false},
		"a disk is offline":     {&Space{Backups: backups, anyOffline: true}, 12, false},
	} {
		assert.Equal(t, c.want, c.space.KeepsOriginal(&messages.VolumeRow{CreatedAt: c.createdAt, LiveBytes: 1}), name)
	}
}
