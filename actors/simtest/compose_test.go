package simtest

import (
	"fmt"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"tiercel/internal/recovery"
	"tiercel/messages"
)

// Parts that were stored one by one become one file while the master dies, and somebody stores one of them again. The
// file is all of them or is not there, and a part is never lost with it.
func TestStory_AFileComposedOfOthersIsWholeOrAbsent(t *testing.T) {
	composed, refused := 0, 0
	for number := range 12 {
		p := newProbeOf(t, Params{Seed: 1400 + uint64(number), Nodes: 3, Still: true})
		p.story.world.Run(2 * time.Second)
		master := p.story.master()
		p.host = p.story.other(master)
		var whole []byte
		compose := &messages.ComposeFile{
			Directory: "/models/parts", File: &messages.FileAttributes{Tenant: clientTenant, Path: "/models/whole"},
		}
		for i := range 4 {
			name := fmt.Sprint(i)
			r := p.put("/models/parts/"+name, name, nil)
			require.Nil(t, r.Error)
			compose.Parts = append(compose.Parts, &messages.ComposePart{Name: name, Version: r.Result.Version})
			whole, compose.File.Tier = append(whole, blob(name, 100)...), r.Row.Tier
		}
		compose.File.SizeBytes, compose.File.Crc32C = uint64(len(whole)), crcOf(whole)
		p.story.values.add("whole", whole)

		replaced := number%3 == 2
		if number%6 == 5 {
			require.Nil(t, p.put("/models/parts/1", "another", nil).Error)
		}
		p.send(gatewayPath, &messages.Compose{Header: p.header(), Compose: compose, IdempotencyKey: "once"})
		if replaced {
			p.story.world.Run(time.Duration(number) * 100 * time.Microsecond)
			require.Nil(t, p.put("/models/parts/1", "another", nil).Error)
		} else {
			p.story.world.Run(time.Duration(number) * 300 * time.Microsecond)
			master.turnOff(number%2 == 0)
		}
		result := ask[*messages.MutationReply](p, gatewayPath, &messages.Compose{
			Header: p.header(), Compose: compose, IdempotencyKey: "once",
		})
		if result.Error == nil {
			composed++
			assert.Equal(t, "whole", p.value("/models/whole"))
			assert.Empty(t, p.value("/models/parts/0"))
		} else {
			refused++
			require.True(t, replaced, "%d: %v", number, result.Error)
			assert.Empty(t, p.value("/models/whole"))
			assert.Equal(t, "0", p.value("/models/parts/0"))
		}
		if replaced {
			assert.Equal(t, "another", p.value("/models/parts/1"))
		}
		if !master.node.Up() {
			master.turnOn()
		}
		p.wholeAgain("with three nodes")
		require.Empty(t, p.story.bad)
	}
	assert.Positive(t, composed)
	assert.Positive(t, refused)
}

// The compose is replayed before the deletion of its parts, even though the old master does not store all of the parts.
func TestStory_AFileComposedInALostPartOfTheLogIsMadeAgain(t *testing.T) {
	for number := range uint64(3) {
		c := newForgetfulCluster(t, 1270+number)
		c.putMany("before", 3)
		var composed []*messages.ComposeFile
		for _, dir := range []string{"/models", "/cache"} { // with all copies, and with one
			compose := &messages.ComposeFile{
				Directory: dir + "/parts", File: &messages.FileAttributes{Tenant: clientTenant, Path: dir + "/whole"},
			}
			var whole []byte
			for i := range 6 {
				name := fmt.Sprint(i)
				r := c.put(compose.Directory+"/"+name, dir+name, nil)
				require.Nil(t, r.Error)
				compose.Parts = append(compose.Parts, &messages.ComposePart{Name: name, Version: r.Result.Version})
				whole, compose.File.Tier = append(whole, blob(dir+name, 100)...), r.Row.Tier
			}
			compose.File.SizeBytes, compose.File.Crc32C = uint64(len(whole)), crcOf(whole)
			c.story.values.add("whole of "+dir, whole)
			composed = append(composed, compose)
		}
		c.story.world.Run(time.Second)
		c.beginLostPeriod()
		for _, compose := range composed {
			require.Nil(t, ask[*messages.MutationReply](c.probe, gatewayPath,
				&messages.Compose{Header: c.header(), Compose: compose}).Error)
		}
		c.putMany("last", 5) // what is confirmed behind a change makes it certain
		c.story.world.Run(time.Second)
		c.endLostPeriod()
		require.Empty(t, c.value("/models/whole"), "the cluster has forgotten it")

		c.comeBackUnderAnotherID(c.master)
		done, err := recovery.Redo(t.Context(), c.edgeOf(c.master), c.master.node.FS())
		require.NoError(t, err)
		for _, dir := range []string{"/models", "/cache"} {
			assert.Equal(t, "whole of "+dir, c.value(dir+"/whole"), "%d: %+v", number, done)
			assert.Empty(t, c.value(dir+"/parts/0"))
		}
		require.Empty(t, c.story.bad)
	}
}
