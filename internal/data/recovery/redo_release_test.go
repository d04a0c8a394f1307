package recovery

import (
	"maps"
	"slices"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"tiercel/cluster/archive"
	"tiercel/cluster/model"
	"tiercel/cluster/release"
	"tiercel/messages"
)

func TestRedo_ChangesNoReleaseAndKeepsTheFilesOfALostOne(t *testing.T) {
	listed := func(name string, version uint64) *messages.ListedRelease {
		return &messages.ListedRelease{
			Tenant: "t", Directory: "/m/", Owner: &messages.ReleaseDirectoryRow{Current: name, Version: version},
			Row: &messages.ReleaseRow{Release: &messages.Release{Name: name}, Version: version},
		}
	}
	c := &playedCluster{room: 9, files: map[string]*messages.FileRow{}}
	c.releases = append(c.releases, listed("kept", 40), listed("old", 50), listed("later", 100))
	r := &redoRun{cluster: c, gap: archive.Gap{From: 100, Common: 100}, part: &messages.LostPart{
		From: 100, Paths: []uint64{releaseHash(c.releases[0])}, Releases: []*messages.ListedRelease{listed("new", 120)},
	}}
	f := &messages.LostFile{Tenant: "t", Path: release.FilesDir("/m/", "b") + "w", Row: &messages.FileRow{Version: 120}}
	require.NoError(t, r.store(t.Context(), f, true, func(req *model.PutRequest) error {
		_, err := c.Put(t.Context(), req)
		return err
	}))
	require.NoError(t, r.replayRemovals(t.Context()))

	assert.Equal(t, []string{archive.LostPath(0, "/m/w", 100, 120, 0)}, slices.Sorted(maps.Keys(c.files)))
	require.Len(t, r.openCases, 3)
	assert.Contains(t, r.openCases[0], "the release old was deleted")
	assert.Contains(t, r.openCases[1], `the current release was "new"`)
	assert.Contains(t, r.openCases[2], "the release new was published")
}
