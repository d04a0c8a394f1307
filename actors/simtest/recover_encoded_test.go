package simtest

import (
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"tiercel/cluster/model"
	"tiercel/internal/data/recovery"
	"tiercel/messages"
)

// The cluster knows the volume, but not that it has live records.
func TestStory_CodedRecordsOfLostEntriesOutlastCompaction(t *testing.T) {
	p := newCodedProbe(t, 4317, 3, "/sessions/", model.SchemeOf(2, 1))
	master := p.story.master()
	p.host = master
	id := p.large("/sessions/old", "value of /sessions/renamed", 4000).Volumes[0].Id
	p.loseEntries(func() {
		require.Equal(t, id, p.large("/sessions/new", "value of /sessions/new", 4000).Volumes[0].Id)
		p.move("/sessions/old", "/sessions/renamed")
	})
	p.host = p.story.master()
	p.remove("/sessions/old")
	p.story.world.Run(25 * time.Second)
	require.NotEqual(t, messages.VolumeState_SEALED, p.volumes()[id].GetState())
	p.comeBackUnderAnotherID(master)

	_, err := recovery.Redo(t.Context(), p.edgeOf(master), master.node.FS())
	require.NoError(t, err)
	p.requireFound([]string{"/sessions/new", "/sessions/renamed"})
}

// convert sets the scheme of /sessions/, and returns the new volume of a file.
func (p *probe) convert(path string, scheme model.Scheme) (row *messages.VolumeRow) {
	p.t.Helper()
	p.setScheme("/sessions/", scheme)
	require.True(p.t, p.story.world.RunUntil(func() bool {
		c := p.story.masterCatalog()
		file, _ := c.Stat(clientTenant, path)
		row, _ = c.Volume(file.Extents[0].Volume)
		return row.Scheme() == scheme
	}, time.Minute))
	return row
}

// The first copy is readable before its original, the second is gone, and the third must lead back to the first.
func TestStory_ARestoreDoesNotDuplicateConvertedContent(t *testing.T) {
	const path = "/sessions/a"
	coded := model.SchemeOf(2, 1)
	p := newCodedProbe(t, 4318, 3, "/sessions/", coded)
	p.host = p.story.master()
	p.large(path, "value of "+path, 4000)
	file := p.backup()
	first := p.story.hostOf(p.convert(path, model.Replicated).Members[0].Disk)
	p.backup() // it holds the first copy
	p.story.world.Run(time.Second)
	second, member := p.convert(path, coded).Id, p.story.other(p.host)
	member.turnOff(false) // this seals the volume
	member.turnOn()
	p.untilVolume(second, "seal", allFragmentsWhole)
	p.convert(path, model.Replicated)
	require.True(t, p.story.world.RunUntil(func() bool {
		_, there := p.story.masterCatalog().Volume(second)
		return !there
	}, time.Minute))
	p.large("/sessions/newer", "value of /sessions/newer", 4000)

	hosts := p.restore(file)
	first.turnOn()
	p.story.world.Run(5 * time.Second)
	for _, h := range hosts {
		if h != first {
			h.turnOn()
		}
	}
	p.scanned()
	assert.Len(t, p.lostAndFound(), 1)
	p.requireFound([]string{"/sessions/newer"})
	p.requireThere([]string{path})
}
