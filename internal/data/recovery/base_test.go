package recovery

import (
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"tiercel/cluster/archive"
	"tiercel/cluster/catalog"
	"tiercel/cluster/upgrade"
	"tiercel/messages"
	"tiercel/store/datadir"
	"tiercel/store/kv"
	"tiercel/store/snapshot"
)

// segment is a journal segment of entries without commands.
type segment struct {
	from, to uint64
	damaged  bool
}

// replayed applies segments to a catalog at log index 1. It returns the index that it reaches, and the notes.
func replayed(t *testing.T, segments []segment) (uint64, []string) {
	b := &base{cat: catalog.New(kv.NewIndex())}
	s := &sources{items: make(map[archive.Item][]piece), step: func(string) {}}
	_, err := b.cat.Apply(1, &messages.Command{Kind: &messages.Command_Bootstrap{Bootstrap: &messages.Bootstrap{
		ClusterId: "c", ReplicationFactor: 2, ClusterVersion: upgrade.Newest,
	}}})
	require.NoError(t, err)
	for _, seg := range segments {
		content := &messages.JournalSegment{ClusterId: "c", Generation: b.generation(), From: seg.from, To: seg.to}
		for index := seg.from; index <= seg.to; index++ {
			content.Entries = append(content.Entries, &messages.LogEntry{Index: index})
		}
		raw, err := messages.MarshalDeterministic(content)
		require.NoError(t, err)
		body := snapshot.PackArchive(raw)
		if seg.damaged {
			body = nil
		}
		item := archive.Item{Kind: archive.Journal, Generation: b.generation(), From: seg.from, To: seg.to}
		s.items[item] = []piece{func() ([]byte, error) { return body, nil }}
	}
	require.NoError(t, s.replayJournal(b))
	return b.cat.Applied(), s.report.Notes
}

func TestChooseBase_PrefersTheForkOfTheDirectoriesToALongerOne(t *testing.T) {
	forkAt := func(fork string, index uint64) *base {
		b := &base{cat: catalog.New(kv.NewIndex())}
		for i, cmd := range []*messages.Command{
			{Kind: &messages.Command_Bootstrap{Bootstrap: &messages.Bootstrap{
				ClusterId: "c", ReplicationFactor: 2, ClusterVersion: upgrade.Newest,
			}}},
			{Kind: &messages.Command_RaiseGeneration{
				RaiseGeneration: &messages.RaiseGeneration{Generation: 2, Fork: fork, Node: "n"},
			}},
		} {
			_, err := b.cat.Apply(uint64(i+1), cmd)
			require.NoError(t, err)
		}
		for b.cat.Applied() < index {
			_, err := b.applyBatch([]*messages.LogEntry{{Index: b.cat.Applied() + 1}})
			require.NoError(t, err)
		}
		require.Equal(t, fork, b.cat.Cluster().Fork)
		return b
	}
	abandoned, used := forkAt("f-1", 9), forkAt("f-2", 5)
	s := &sources{dirs: []*source{{node: datadir.NodeFile{Generation: 2, Fork: "f-2"}}}}
	assert.True(t, s.prefers(used, abandoned))
	assert.False(t, s.prefers(abandoned, used))
	assert.True(t, (&sources{}).prefers(abandoned, used), "without a directory that knows, the longer log wins")

	raw, err := messages.MarshalDeterministic(
		&messages.JournalSegment{ClusterId: "c", Generation: 2, Fork: "f-1", From: 6, To: 6})
	require.NoError(t, err)
	item := archive.Item{Kind: archive.Journal, Generation: 2, From: 6, To: 6}
	s.items = map[archive.Item][]piece{item: {func() ([]byte, error) { return snapshot.PackArchive(raw), nil }}}
	_, err = s.readSegment(item, used.cat.Cluster())
	assert.ErrorContains(t, err, "another recovery")
}

func TestReplay_ReportsADamagedSegmentUnlessOthersHaveItsEntries(t *testing.T) {
	merge, later := segment{2, 9, true}, segment{10, 12, false}
	for name, c := range map[string]struct {
		segments []segment
		reaches  uint64
		note     string
	}{
		"all its parts are left": {[]segment{merge, {2, 5, false}, {6, 9, false}, later}, 12, ""},
		"only a part is damaged": {[]segment{{2, 9, false}, {2, 5, true}, later}, 12, ""},
		"no part is left":        {[]segment{merge, later}, 1, "ends at 1: the segment from 2 to 9 cannot"},
		"only the first is left": {[]segment{merge, {2, 5, false}, later}, 5, "ends at 5: the segment from 2 to 9"},
		"the next is damaged":    {[]segment{merge, {2, 8, false}, {9, 9, false}, {10, 12, true}}, 9, "from 10 to 12"},
		"a part is damaged, too": {[]segment{merge, {2, 3, true}, {2, 2, false}, {3, 5, false}}, 5, "from 2 to 9"},
	} {
		reaches, notes := replayed(t, c.segments)
		assert.Equal(t, c.reaches, reaches, name)
		if c.note == "" {
			assert.Empty(t, notes, name)
		} else if assert.Len(t, notes, 1, "%s: the lost changes are not reported", name) {
			assert.Contains(t, notes[0], c.note, name)
		}
	}
}
