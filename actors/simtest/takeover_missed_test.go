package simtest

import (
	"fmt"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
)

// Both takeovers start generation 2, and skip the same number of volume ids. The random skips of their masters decide
// whose ids are higher, so the story needs several seeds.
func TestTakeOver_ScansTheVolumesOfATakeoverThatTheSurvivorHasMissed(t *testing.T) {
	seen := map[bool]bool{}
	for seed := range uint64(8) {
		t.Run(fmt.Sprint(seed), func(t *testing.T) {
			d := withStaleVoter(t, 50+seed, 3+2*int(seed%2)) // four of five hosts can write coded volumes
			s := d.story
			first, rest := s.master(), s.currentHosts()
			for _, h := range rest {
				h.turnOff(false)
			}
			d.takeOverOn(first)
			for _, h := range rest {
				switch {
				case h == first:
				case d.identity(h).HeldLog:
					d.returnAsSuccessor(h)
				default:
					h.turnOn()
				}
			}
			d.check()
			d.writeLarge("newer")
			d.thinOut()
			s.world.Run(40 * time.Second) // the volumes that compaction has emptied are dropped
			missed, others := s.masterCatalog().Cluster().NextVolume, s.currentHosts()

			d.takeOverOnStale(fateSystemDisk)
			seen[missed > s.masterCatalog().Cluster().NextVolume] = true
			for _, h := range others {
				require.True(t, d.serve(h), s.state())
			}
			// The scan never ends here: it waits for the volumes of the files that the missed generation has deleted.
			for waited := 0; waited < 60 && len(d.compareWithDisks(d.survivors)) > 0; waited++ {
				s.world.Run(time.Second)
			}
			s.world.Run(5 * time.Second) // nothing that was rescued is deleted again
			assert.Empty(t, d.compareWithDisks(d.survivors))
			assert.NotEmpty(t, d.lostAndFound())
			assert.Empty(t, s.bad)
		})
	}
	assert.Len(t, seen, 2, "the missed ids were above the survivor's in some seeds, and below them in others")
}
