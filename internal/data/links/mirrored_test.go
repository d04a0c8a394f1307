package links

import (
	"context"
	"crypto/sha256"
	"maps"
	"slices"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"tiercel/cluster/model"
	"tiercel/cluster/release"
	"tiercel/internal/data/upstream"
	"tiercel/internal/data/upstream/upstreamtest"
	"tiercel/messages"
)

// arrived is a cluster with the files of an offered release. Each read uses up the time of a call.
type arrived struct {
	oneLink
	sequential
	now      time.Time
	stored   []*messages.ListedFile
	contents []string // by volume
}

func (c *arrived) Now() time.Time { return c.now }

func (c *arrived) List(context.Context, *messages.List) (*messages.ListReply, error) {
	return &messages.ListReply{Files: c.stored}, nil
}

func (c *arrived) Stat(_ context.Context, _, path string, _ bool) (*messages.StatReply, error) {
	i := slices.IndexFunc(c.stored, func(f *messages.ListedFile) bool { return f.Path == path })
	return &messages.StatReply{Row: c.stored[i].Row}, nil
}

func (c *arrived) ReadExtent(_ context.Context, e *messages.Extent, from, to uint64, dst []byte) ([]byte, error) {
	c.now = c.now.Add(2 * stepsFor)
	return append(dst, c.contents[e.Volume][from:to]...), nil
}

// record stores some files, and returns the entry of their release.
func (c *arrived) record(files map[string]string) *messages.LinkEntry {
	r := &messages.Release{Name: release.Hash("commit"), Key: release.Hash("key"), UpstreamFiles: 3}
	for i, path := range slices.Sorted(maps.Keys(files)) {
		sum, size := sha256.Sum256([]byte(files[path])), uint64(len(files[path]))
		f := &messages.ListedFile{Path: path, Row: &messages.FileRow{
			SizeBytes: size, Digests: &messages.Digests{Sha256: sum[:]},
			Extents: []*messages.Extent{{Volume: uint64(i), BodyBytes: size}},
		}}
		release.AddFile(r, f)
		f.Path = release.FilesDir("/m/x/", r.Key) + path
		c.stored, c.contents = append(c.stored, f), append(c.contents, files[path])
	}
	return &messages.LinkEntry{Path: release.NamePath("/m/x/", r.Name), Release: r}
}

// accepts reports whether an offer reaches the catalog with the digest of its first release.
func (c *arrived) accepts(t *testing.T, entries ...*messages.LinkEntry) bool {
	s := New(Config{Cluster: c, Env: c})
	for range len(c.stored) + 1 {
		_, err := s.change(t.Context(), refOf(served),
			&messages.ChangeLink{Kind: &messages.ChangeLink_Offer{Offer: &messages.LinkEntries{Entries: entries}}})
		require.NoError(t, err)
	}
	require.NotEmpty(t, c.changes, "each call verifies a further file")
	passed := c.changes[len(c.changes)-1].GetOffer().Entries
	return len(passed) > 0 && passed[0].Release.Digest != ""
}

func TestOffer_AMirroredReleaseMustMatchItsListing(t *testing.T) {
	var listed []upstream.File
	for _, path := range []string{"a", "b", "w.bin"} {
		listed = append(listed, upstream.File{Path: path, Size: 4, Sum: upstreamtest.ObjectID(path, "good")})
	}
	type files = map[string]string
	listing := string(upstream.Listing(listed))
	for name, forged := range map[string]files{
		"an unlisted file": {model.MirrorListing: listing, "planted": "good"},
		"another SHA-1":    {model.MirrorListing: listing, "a": "good", "b": "evil"},
		"another SHA-256":  {model.MirrorListing: listing, "w.bin": "evil"},
		"another count":    {model.MirrorListing: string(upstream.Listing(listed[1:]))},
		"no listing":       {"a": "evil"},
	} {
		c := &arrived{}
		assert.False(t, c.accepts(t, c.record(forged)), name)
	}
	c := &arrived{}
	record := c.record(files{model.MirrorListing: listing, "a": "good", "w.bin": "good"})
	assert.True(t, c.accepts(t, record))
	assert.False(t, c.accepts(t, record, record), "the rest of a long offer can reach the catalog alone")
	c.stored = c.stored[:2]
	assert.False(t, c.accepts(t, record), "the last file could arrive after the check")
}

func TestCheckMirrored_ReadsOnlyInTheScopeAndOnlyOnce(t *testing.T) {
	c := &arrived{}
	listing := upstream.Listing([]upstream.File{{Path: "a", Size: 4, Sum: upstreamtest.ObjectID("a", "good")}})
	s, record := New(Config{Cluster: c, Env: c}), c.record(map[string]string{model.MirrorListing: string(listing)})
	record.Release.UpstreamFiles = 1
	for range 2 {
		_, err := s.checkMirrored(t.Context(), refOf(served), record, true)
		require.NoError(t, err)
		assert.NotEmpty(t, record.Release.Digest)
		c.stored = nil // another comparison would fail
	}
	record.Path = release.NamePath("/other/x/", record.Release.Name)
	_, err := s.checkMirrored(t.Context(), refOf(served), record, true)
	assert.ErrorContains(t, err, "outside of the link")
}
