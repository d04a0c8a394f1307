package catalog_test

import (
	"testing"

	"github.com/stretchr/testify/assert"

	"tiercel/cluster/model"
	"tiercel/cluster/settings"
	"tiercel/messages"
)

func TestMoveRecord_CountsTheMergesOfARecord(t *testing.T) {
	r, from := newRig(t), uint64(1)
	r.mustDo(r.put("/a", bodies(3)...))
	for _, c := range []struct {
		what  string
		merge bool
		below uint64
		depth uint32
	}{
		{"a merge of several records counts once", true, 1 << 30, 1},
		{"compaction keeps the count", false, 1 << 30, 1},
		{"a second merge", true, 1 << 30, 2},
		{"a large volume resets the count", false, 1, 0},
	} {
		s := settings.Defaults()
		s.MergeBelowBytes = c.below
		r.mustDo(&messages.Command{Kind: &messages.Command_SetSettings{
			SetSettings: &messages.SetSettings{Settings: s},
		}})
		to, retire := r.mustDo(createVolume(model.TierCritical, "n-1")).Id, retireVolume(from, 1)
		retire.GetRetireVolume().Merge = c.merge
		r.mustDo(seal(from, 1, r.volume(from).CommittedEnd))
		r.mustDo(retire)
		r.evacuate(from, to)
		assert.Equal(t, c.depth, r.volume(to).Merges, c.what)
		from = to
	}
}
