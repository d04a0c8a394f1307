package recovery

import (
	"archive/tar"
	"bytes"
	"context"
	"encoding/base64"
	"io"
	"maps"
	"slices"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	"google.golang.org/protobuf/proto"

	"tiercel/cluster/archive"
	"tiercel/cluster/model"
	"tiercel/messages"
	"tiercel/store/vfs"
)

// playedCluster has one tenant. Its log continued from entry 100, without the changes that the node has.
type playedCluster struct {
	unplayed
	files     map[string]*messages.FileRow
	releases  []*messages.ListedRelease
	room      int  // so many more files fit
	unchecked bool // there is no master

	noStandby error // the result of a Barrier of tier 1
}

func (c *playedCluster) Barrier(context.Context, string) error {
	return c.noStandby
}

func (c *playedCluster) Cluster(context.Context) (*messages.ClusterStatusReply, error) {
	return &messages.ClusterStatusReply{
		Cluster: &messages.ClusterRow{TermStarts: []*messages.TermStart{{Term: 1, Index: 10}, {Term: 5, Index: 100}}},
	}, nil
}

func (c *playedCluster) Ask(context.Context, messages.Headed) (messages.Answer, error) {
	return &messages.ListQuotasReply{Quotas: []*messages.QuotaInfo{{Tenant: "t"}}}, nil
}

func (c *playedCluster) Query(_ context.Context, _ *messages.Query) (*messages.QueryReply, error) {
	rows := &messages.ReleaseRowsPage{Rows: c.releases}
	return &messages.QueryReply{ReleaseRows: rows, Parts: &messages.PartsPage{}}, nil
}

func (c *playedCluster) List(context.Context, *messages.List) (*messages.ListReply, error) {
	out := &messages.ListReply{}
	for _, path := range slices.Sorted(maps.Keys(c.files)) {
		out.Files = append(out.Files, &messages.ListedFile{Path: path, Row: c.files[path]})
	}
	return out, nil
}

func (c *playedCluster) Stat(_ context.Context, _, path string, _ bool) (*messages.StatReply, error) {
	if c.files[path] == nil {
		return nil, model.Errorf(model.CodeNotFound, "stat", "there is no %s", path)
	}
	return &messages.StatReply{Row: c.files[path], Unchecked: c.unchecked}, nil
}

func (c *playedCluster) Extents(context.Context, string, string, *messages.FileRow) ([]*messages.Extent, error) {
	return nil, nil // every file can be read
}

func (c *playedCluster) ProbeExtent(context.Context, *messages.Extent) error {
	return nil
}

func (c *playedCluster) ReadAside(context.Context, string, *messages.ReadExtent) (*messages.ReadExtentReply, error) {
	return nil, errNowhere
}

func (c *playedCluster) Put(_ context.Context, req *model.PutRequest) (*messages.PutReply, error) {
	if c.room == 0 {
		return nil, model.Errorf(model.CodeQuotaExceeded, "put", "%s does not fit", req.Path)
	}
	c.room--
	c.files[req.Path] = &messages.FileRow{
		Version: 200, SizeBytes: uint64(req.Size), Crc32C: *req.Checksum, ReplayOf: req.ReplayOf,
	}
	return &messages.PutReply{}, nil
}

func (c *playedCluster) CopyVersion(
	ctx context.Context, _ string, _ *messages.FileRow, req *model.PutRequest,
) (*messages.PutReply, error) {
	return c.Put(ctx, req)
}

func (c *playedCluster) Delete(
	_ context.Context, _, path string, _ *messages.Conditions,
) (*messages.CommandResult, error) {
	delete(c.files, path)
	c.room++
	return &messages.CommandResult{}, nil
}

// keptNew is the disk of a node that stored /new as version 120, and has given up its log.
func keptNew(t *testing.T, unsure ...*messages.LostFile) vfs.FS {
	fs := vfs.NewMemFS(1)
	k := &fileSaver{fs: fs, dir: keptPrefix + "1-100"}
	var data bytes.Buffer
	out := tar.NewWriter(&data)
	row, err := proto.Marshal(&messages.FileRow{Version: 120, SizeBytes: 3, Crc32C: 7})
	require.NoError(t, err)
	require.NoError(t, out.WriteHeader(&tar.Header{
		Typeflag: tar.TypeReg, Name: "new", Size: 3, Format: tar.FormatPAX,
		PAXRecords: map[string]string{paxRow: base64.StdEncoding.EncodeToString(row)},
	}))
	_, err = io.WriteString(out, "abc")
	require.NoError(t, err)
	require.NoError(t, out.Close())
	require.NoError(t, writeFile(fs, k.dir+"/t"+keptSuffix, func(w io.Writer) error {
		_, err := data.WriteTo(w)
		return err
	}))
	require.NoError(t, writeLostPart(fs, k.dir, &messages.LostPart{
		From: 100, Committed: 130,
		Cluster: &messages.ClusterRow{TermStarts: []*messages.TermStart{{Term: 1, Index: 10}}},
		Paths:   []uint64{pathHash("t", "/new")}, Unsure: unsure,
	}))
	return fs
}

func TestRedo_ARenamedFileThatDoesNotFitKeepsItsOldName(t *testing.T) {
	c := &playedCluster{files: map[string]*messages.FileRow{"/old": {Version: 50, SizeBytes: 3, Crc32C: 7}}}
	fs := keptNew(t)
	_, err := Redo(t.Context(), c, fs)
	assert.Equal(t, model.CodeQuotaExceeded, model.CodeOf(err))
	assert.Contains(t, c.files, "/old")

	c.room = 1
	done, err := Redo(t.Context(), c, fs)
	require.NoError(t, err)
	assert.Equal(t, []Redone{{Created: 1, Removed: 1}}, done)
	assert.Equal(t, []string{"/new"}, slices.Collect(maps.Keys(c.files)))
}

// Compaction had moved the content, so nothing but the checksum tells that it is the same file.
func TestRedo_AFileThatWasRenamedKeepsItsOldNameWhileItsContentIsNowhereElse(t *testing.T) {
	c := &playedCluster{
		files: map[string]*messages.FileRow{
			"/old": {Version: 50, SizeBytes: 5, Crc32C: 9, Extents: []*messages.Extent{{Volume: 1}}},
		}, room: 9,
	}
	fs := keptNew(t)
	part, err := readLostPart(fs, keptPrefix+"1-100")
	require.NoError(t, err)
	part.Away = []*messages.LostFile{
		{Tenant: "t", Path: "/renamed", Row: &messages.FileRow{
			Version: 120, SizeBytes: 5, Crc32C: 9, Extents: []*messages.Extent{{Volume: 2}},
		}},
	}
	part.Paths = append(part.Paths, pathHash("t", "/renamed"))
	require.NoError(t, writeLostPart(fs, keptPrefix+"1-100", part))
	done, err := Redo(t.Context(), c, fs)
	require.NoError(t, err)
	assert.Equal(t, 2, done[0].Named, "both names")
	assert.Contains(t, c.files, "/old")
}

func TestRedo_WhatIsLeftForOperatorsIsNamedOnceHoweverOftenItIsTried(t *testing.T) {
	c := &playedCluster{files: map[string]*messages.FileRow{"/deleted": {Version: 50, SizeBytes: 9, Crc32C: 9}}}
	done, err := Redo(t.Context(), c,
		keptNew(t, &messages.LostFile{Tenant: "t", Path: "/perhaps", Row: &messages.FileRow{Version: 60}}))
	require.NoError(t, err)
	require.Len(t, done, 1)
	assert.Equal(t, 1, done[0].Created, "the delete made room for it")
	assert.Equal(t, 1, done[0].Named)
}

func TestRedo_AnAnswerWithoutAMasterDecidesNothing(t *testing.T) {
	c := &playedCluster{
		files: map[string]*messages.FileRow{"/new": {Version: 120, SizeBytes: 3, Crc32C: 7}}, room: 1, unchecked: true,
	}
	fs := keptNew(t)
	_, err := Redo(t.Context(), c, fs)
	assert.Equal(t, model.CodeNoMaster, model.CodeOf(err))

	c.files, c.unchecked = map[string]*messages.FileRow{}, false // so it is for the master
	done, err := Redo(t.Context(), c, fs)
	require.NoError(t, err)
	assert.Equal(t, []Redone{{Created: 1}}, done)
}

func TestRedo_KeepsItsWorkUntilTheStandbyHasTheTier1FilesThatItFinds(t *testing.T) {
	const dir = keptPrefix + "1-100"
	for critical, kept := range map[string]string{
		"/new": "t" + keptSuffix, "/away": lostPartFile, "none": lostPartFile + storedSuffix,
	} {
		c, fs := &playedCluster{files: map[string]*messages.FileRow{}, noStandby: assert.AnError}, keptNew(t)
		for _, path := range []string{"/new", "/away"} {
			c.files[path] = &messages.FileRow{Version: 200, SizeBytes: 3, Crc32C: 7, Tier: 2}
			c.files[path].ReplayOf = (&messages.FileRow{Version: 120}).WriteID()
			if path == critical {
				c.files[path].Tier = 1
			}
		}
		part, err := readLostPart(fs, dir)
		require.NoError(t, err)
		part.Away = []*messages.LostFile{
			{Tenant: "t", Path: "/away", Row: &messages.FileRow{Version: 120, SizeBytes: 3, Crc32C: 7}},
		}
		require.NoError(t, writeLostPart(fs, dir, part))

		_, err = Redo(t.Context(), c, fs)
		assert.Equal(t, critical != "none", err != nil, "%s: %v", critical, err)
		names, err := fs.List(dir)
		require.NoError(t, err)
		assert.Contains(t, names, kept, critical)

		c.noStandby = nil
		_, err = Redo(t.Context(), c, fs)
		assert.NoError(t, err, critical)
	}
}

func TestRedo_ReplacesOtherContentWithTheSameCRC(t *testing.T) {
	c := &playedCluster{files: map[string]*messages.FileRow{"/new": {Version: 50, SizeBytes: 3, Crc32C: 7}}, room: 9}
	for _, want := range []Redone{{Replaced: 1}, {}} { // the second node has kept the same write
		done, err := Redo(t.Context(), c, keptNew(t))
		require.NoError(t, err)
		assert.Equal(t, []Redone{want}, done)
	}
}

func TestRedo_RenamesEachOfSeveralFilesWithTheSameCRC(t *testing.T) {
	c, fs := &playedCluster{files: map[string]*messages.FileRow{}, room: 9}, keptNew(t)
	part, err := readLostPart(fs, keptPrefix+"1-100")
	require.NoError(t, err)
	for i, name := range []string{"/a", "/b"} {
		records := []*messages.Extent{{Volume: uint64(i)}}
		c.files[name] = &messages.FileRow{Version: 50, SizeBytes: 5, Crc32C: 9, Extents: records}
		part.Away = append(part.Away, &messages.LostFile{Tenant: "t", Path: "/to" + name, Row: &messages.FileRow{
			Version: 120, SizeBytes: 5, Crc32C: 9, Extents: records,
		}})
	}
	require.NoError(t, writeLostPart(fs, keptPrefix+"1-100", part))
	_, err = Redo(t.Context(), c, fs)
	require.NoError(t, err)
	assert.Equal(t, []string{"/new", "/to/a", "/to/b"}, slices.Sorted(maps.Keys(c.files)))
}

// unplayed has the methods that these tests never reach.
type unplayed = Cluster

// withoutContent has lost the content of all its files.
type withoutContent struct{ *playedCluster }

func (withoutContent) Extents(context.Context, string, string, *messages.FileRow) ([]*messages.Extent, error) {
	return nil, model.Errorf(model.CodeCorrupt, "read", "a piece is lost")
}

func TestRedo_RefillsAHashedFileFromALinkOnlyIfTheHashesAreEqual(t *testing.T) {
	declaredEqual := func(version uint64, hash []byte) *messages.FileRow {
		return &messages.FileRow{
			Version: version, SizeBytes: 3, Crc32C: 7, LinkStamp: &messages.LinkStamp{Content: 9},
			Digests: &messages.Digests{Sha256: hash},
		}
	}
	a, b := bytes.Repeat([]byte("a"), 32), bytes.Repeat([]byte("b"), 32)
	for name, tc := range map[string]struct {
		stored, kept []byte
		refills      int
	}{
		"equal hashes": {a, a, 1}, "another hash": {a, b, 0}, "no proof": {a, nil, 0}, "no stored hash": {nil, b, 1},
	} {
		c := &playedCluster{files: map[string]*messages.FileRow{"/f": declaredEqual(150, tc.stored)}}
		r, puts := &redoRun{cluster: withoutContent{c}, gap: archive.Gap{From: 100, Common: 100}}, 0
		kept := &messages.LostFile{Tenant: "t", Path: "/f", Row: declaredEqual(120, tc.kept)}
		require.NoError(t, r.store(t.Context(), kept, true, func(*model.PutRequest) error { puts++; return nil }))
		assert.Equal(t, tc.refills, puts, name)
		assert.Equal(t, Redone{Refilled: tc.refills}, r.done, name)
	}
}
