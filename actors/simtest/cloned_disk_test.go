package simtest

import (
	"fmt"
	"slices"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"tiercel/messages"
	"tiercel/store/vfs"
)

// swap mounts other content in the place of the victim, and returns what the victim had.
func (c *diskRepair) swap(content *vfs.MemFS, outage time.Duration) *vfs.MemFS {
	c.story.world.Run(10 * time.Second) // tier 3 is synced late
	c.victim.host.turnOff(false)
	before := c.victim.FS().Copy()
	c.victim.noteOnlyCopies()
	c.victim.tampered = true
	c.victim.load(content)
	c.victim.putBack()
	c.story.world.Run(outage)
	c.victim.host.turnOn()
	c.story.world.Run(30 * time.Second)
	return before
}

func (c *diskRepair) volumeWith(path string) *messages.VolumeRow {
	file, _ := c.story.masterCatalog().Stat(clientTenant, path)
	row, _ := c.story.masterCatalog().Volume(file.Extents[0].Volume)
	return row
}

func TestStory_ClonedDisk_TheOriginalBringsBackWhatItsCloneLacked(t *testing.T) {
	for _, tc := range []struct {
		name                     string
		nodes                    int
		outage                   time.Duration
		reopened, filled, copied bool
	}{
		{name: "the volume is open", nodes: 1},
		{name: "the volume was reopened after the cloning", nodes: 1, reopened: true},
		{name: "the volume was sealed after the cloning", nodes: 1, filled: true},
		{name: "the volume was sealed during the swap", nodes: 3, outage: time.Minute},
		{name: "the short copy was replicated", nodes: 3, copied: true},
	} {
		t.Run(tc.name, func(t *testing.T) {
			p := newProbeOf(t, Params{Seed: 6601, NoArchive: true, Nodes: tc.nodes, Disks: 1, Still: true, Alike: true})
			require.Nil(t, p.put("/cache/old", "old", nil).Error)
			p.story.world.Run(10 * time.Second)
			c := &diskRepair{probe: p}
			c.id = c.volumeWith("/cache/old").Members[0].Disk
			c.victim = p.story.diskOf(c.id)
			clone := c.victim.FS().Copy()
			if tc.reopened {
				c.victim.host.turnOff(false)
				p.comeBack(c.victim.host)
			}
			c.await("both files share a volume", func() bool { // the open volumes take turns
				require.Nil(t, p.put("/cache/new", "new", nil).Error)
				return c.volumeWith("/cache/old").Id == c.volumeWith("/cache/new").Id
			})
			for i := 0; tc.filled && c.volumeWith("/cache/old").State == messages.VolumeState_OPEN; i++ {
				require.Nil(t, p.put(fmt.Sprint("/cache/filler", i), "filler", nil).Error)
			}

			original := c.swap(clone, tc.outage)
			c.await("the loss is recorded", func() bool { return len(c.volumeWith("/cache/new").Lost) > 0 })
			verified := func(copies int) func() bool {
				return func() bool {
					members := c.volumeWith("/cache/new").Members
					return len(members) == copies &&
						!slices.ContainsFunc(members, func(m *messages.VolumeMember) bool { return !m.Verified })
				}
			}
			copies := 1
			if tc.copied {
				copies = 2
				require.Nil(t, ask[*messages.ChangeClusterReply](p, gatewayPath, &messages.ChangeTier{
					Header: p.header(), CopiesAsked: true,
					Tier: &messages.TierRow{Tier: 3, Copies: 2, Prefixes: []string{"/cache/"}},
				}).Error)
			}
			c.await("the rest is verified", verified(copies))

			c.swap(original, 0)
			c.await("the loss is withdrawn", func() bool { return len(c.volumeWith("/cache/new").Lost) == 0 })
			c.await("the whole volume is verified", verified(copies))
			clear(p.story.unprotected) // nothing excuses a failed read any more
			c.victim.tampered = false
			require.Equal(t, "old", p.value("/cache/old"))
			require.Equal(t, "new", p.value("/cache/new"))
			require.Empty(t, c.affected())
		})
	}
}
