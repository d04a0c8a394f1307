package simtest

import (
	"fmt"
	"maps"
	"slices"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"tiercel/cluster/model"
	"tiercel/internal/data/edge"
	"tiercel/internal/data/recovery"
	"tiercel/messages"
)

// In the part of the log that is lost, files that nobody touched were moved to other volumes, and the old ones were
// dropped. The cluster looks for them in the old ones. For some files, the content exists only in quarantined volumes
// on the other nodes.
func TestStory_WhatCompactionMovedInALostPartOfTheLogIsReadableAgain(t *testing.T) {
	for number := range uint64(2) {
		p := newProbeOf(t, Params{Seed: 1260 + number, Nodes: 3})
		master := p.story.master()
		p.host = master
		const files = 96
		for i := range files {
			p.sendLarge(fmt.Sprintf("/models/%d", i), fmt.Sprintf("value %d", i), model.Tiers[i/4%len(model.Tiers)])
		}
		p.answered(files)
		p.story.world.Run(time.Second)
		others := []*host{p.story.other(master)}
		others = append(others, p.story.other(master, others[0]))
		old := []diskState{others[0].copyDisk(), others[1].copyDisk()}

		for _, h := range others { // their open volumes are sealed, and new ones made
			h.turnOff(false)
			p.story.world.Run(5 * time.Second)
			h.turnOn()
			require.True(t, p.story.world.RunUntil(func() bool { return h.ready && p.story.serving() }, time.Minute),
				"%s", p.story.state())
			p.story.world.Run(5 * time.Second)
		}
		kept, deleted := make(map[string]string), 0
		for i := range files {
			path := fmt.Sprintf("/models/%d", i)
			if i%4 == 0 {
				kept[path] = fmt.Sprintf("value %d", i)
				continue
			}
			deleted++
			p.send(gatewayPath, &messages.Delete{Header: p.header(), Tenant: clientTenant, Path: path})
		}
		p.answered(deleted)
		require.True(t, p.story.world.RunUntil(p.compacted, 2*time.Minute), "%v", p.volumes())
		p.story.world.Run(5 * time.Second) // the old copies are deleted

		for _, h := range p.story.hosts {
			h.turnOff(false)
		}
		for i, h := range others {
			require.NoError(t, h.putBack(old[i].disk, "log", "snapshots"))
		}
		master.staleRaftID = master.data.Dir.Identity().RaftID
		p.story.watch = newWatched() // what only the master knows begins anew
		for _, h := range others {
			h.turnOn()
		}
		require.True(t, p.story.world.RunUntil(func() bool { return others[0].ready && others[1].ready }, time.Minute),
			"%s", p.story.state())
		p.host = p.story.master()
		remove, replace := "/models/0", "/models/4" // a client does, though it cannot read them
		p.remove(remove)
		require.Nil(t, p.put(replace, "since", nil).Error)
		delete(kept, remove)
		kept[replace] = "since"
		require.NotEmpty(t, p.unreadable(p.edgeOf(p.host), kept), "%d: the log names volumes that were dropped", number)

		p.comeBackUnderAnotherID(master)
		edge := p.edgeOf(master)
		done, err := recovery.Redo(t.Context(), edge, master.node.FS())
		require.NoError(t, err)
		require.Len(t, done, 1)
		assert.Empty(t, p.unreadable(edge, kept), "%d: %+v", number, done)
		assert.Empty(t, p.value(remove))
		assert.Empty(t, p.lostAndFound())
		p.checkKept(kept)
	}
}

// unreadable reads files as a client does, and returns the first that cannot be read, or "".
func (p *probe) unreadable(client *edge.Client, files map[string]string) string {
	p.t.Helper()
	for _, path := range slices.Sorted(maps.Keys(files)) {
		file, err := client.Stat(p.t.Context(), clientTenant, path, true)
		require.NoError(p.t, err)
		var content []byte
		for _, e := range file.Row.Extents {
			if content, err = client.ReadExtent(p.t.Context(), e, 0, e.BodyBytes, content); err != nil {
				return path
			}
		}
		if err == nil {
			value, _ := p.story.values.find(crcOf(content), uint64(len(content)))
			assert.Equal(p.t, files[path], value, path)
		}
	}
	return ""
}
