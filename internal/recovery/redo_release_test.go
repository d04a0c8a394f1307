package recovery

import (
	"maps"
	"slices"
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"tiercel/cluster/archive"
	"tiercel/cluster/model"
	"tiercel/cluster/release"
	"tiercel/messages"
)

func TestRedo_ChangesNoReleaseAndKeepsTheFilesOfALostOne(t *testing.T) {
	id := strings.Repeat("a", 40)
	deleted := []string{release.FilesDir("/m/", id) + "w", release.NamePath("/m/", "old")}
	c := &playedCluster{room: 9, files: map[string]*messages.FileRow{
		deleted[0]: {Version: 50, SizeBytes: 9}, deleted[1]: {Version: 50},
	}}
	r := &redoing{cluster: c, part: &messages.LostPart{From: 100}, gap: archive.Gap{From: 100, Common: 100}}
	published := []string{release.FilesDir("/m/", strings.Repeat("b", 40)) + "w", release.NamePath("/m/", "new")}
	for _, path := range published {
		row := &messages.FileRow{Version: 120, Meta: map[string]string{release.MetaName: "new"}}
		require.NoError(t, r.store(t.Context(), &messages.LostFile{Tenant: "t", Path: path, Row: row}, true,
			func(req *model.PutRequest) error {
				_, err := c.Put(t.Context(), req)
				return err
			}))
	}
	r.part.Paths = []uint64{pathHash("t", archive.LostPath(0, "/m/w", 100, 120, 0))}
	require.NoError(t, r.remove(t.Context()))

	assert.Equal(t, append(deleted, archive.LostPath(0, "/m/w", 100, 120, 0)), slices.Sorted(maps.Keys(c.files)))
	require.Len(t, r.named, 2)
	assert.Contains(t, r.named[0], "the release old was deleted")
	assert.Contains(t, r.named[1], "the release new was published")
}
