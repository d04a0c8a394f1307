package catalog_test

import (
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"tiercel/cluster/catalog/core"
	"tiercel/cluster/model"
	"tiercel/messages"
)

func TestPutFile_StoresTheRowAndAccountsForIt(t *testing.T) {
	r := newRig(t)
	cmd := r.put("/a", 10, 20)
	f := cmd.GetPutFile().File
	f.ContentType, f.Meta, f.TierAsked = "text/plain", map[string]string{"k": "v"}, 1
	res := r.mustDo(cmd)
	assert.Equal(t, &messages.CommandResult{Version: r.index, Created: true, ModifiedUnixMs: 5, Tier: 1}, res)

	row, ok := r.c.Stat("default", "/a")
	require.True(t, ok)
	assert.Equal(t, r.index, row.Version)
	assert.Equal(t, uint64(30), row.SizeBytes)
	assert.Equal(t, uint32(7), row.Crc32C)
	assert.Equal(t, "text/plain", row.ContentType)
	assert.Equal(t, "v", row.Meta["k"])
	assert.Equal(t, uint32(1), row.TierAsked)
	assert.Len(t, row.Extents, 2)
	bytes, files := r.used()
	assert.Equal(t, []int64{32, 1}, []int64{bytes, files}, "content and metadata")
	assert.Equal(t, int64(110), r.volume(1).LiveBytes)
	assert.Equal(t, uint64(110), r.volume(1).CommittedEnd)

	_, ok = r.c.Stat("other", "/a")
	assert.False(t, ok, "each tenant has a separate namespace")
}

func TestPutFile_WithoutATimeHasThatOfTheProposal(t *testing.T) {
	r := newRig(t)
	cmd := r.put("/a", 10)
	cmd.GetPutFile().File.ModifiedUnixMs = 0
	assert.Equal(t, int64(2000), r.mustDo(cmd).ModifiedUnixMs)
}

func TestPutFile_ReplacesAndReleasesThePreviousBytes(t *testing.T) {
	r := newRig(t)
	r.mustDo(r.put("/a", 10))
	res := r.mustDo(r.put("/a", 20))
	assert.False(t, res.Created)
	bytes, files := r.used()
	assert.Equal(t, []int64{20, 1}, []int64{bytes, files})
	assert.Equal(t, int64(60), r.volume(1).LiveBytes)
	assert.Equal(t, uint64(110), r.volume(1).CommittedEnd, "the committed end only grows")
}

func TestPutFile_OfManyExtentsHasAManifest(t *testing.T) {
	bodies := make([]uint64, 2*core.ManifestChunkExtents+5)
	for i := range bodies {
		bodies[i] = uint64(i)
	}
	for _, c := range []struct{ extents, rows int }{
		{0, 0}, {1, 0}, {core.MaxInlineExtents, 0}, {core.MaxInlineExtents + 1, 1},
		{core.ManifestChunkExtents, 1}, {core.ManifestChunkExtents + 1, 2}, {len(bodies), 3},
	} {
		r := newRig(t)
		r.mustDo(r.put("/a", bodies[:c.extents]...))
		row, _ := r.c.Stat("default", "/a")
		assert.Equal(t, c.rows, r.ix.count("m/"), "%d extents", c.extents)
		if c.rows == 0 {
			assert.Len(t, row.Extents, c.extents)
			continue
		}
		assert.Empty(t, row.Extents)
		assert.Equal(t, uint64(c.extents), row.ManifestExtents)
		held := r.c.Manifest(row.Manifest, 0, 1000)
		require.Len(t, held, c.extents)
		part := r.c.Manifest(row.Manifest, 3, 2)
		require.Len(t, part, 2)
		assert.Equal(t, uint64(3), part[0].BodyBytes)
		assert.Empty(t, r.c.Manifest(row.Manifest, uint64(c.extents), 10))
		assert.Empty(t, r.c.Manifest(row.Manifest, 1<<40, 10))

		r.mustDo(deleteFile("/a", nil))
		assert.Zero(t, r.ix.count("m/")+r.ix.count("g/"))
		assert.Zero(t, r.volume(1).LiveBytes)
	}
}

func TestPutFile_RefusesWhatNoRowShouldHold(t *testing.T) {
	long := strings.Repeat("x", 9000)
	for name, c := range map[string]struct {
		code  model.Code
		spoil func(cmd *messages.Command, f *messages.FileAttributes)
	}{
		"tenant": {model.CodeInvalidArgument,
			func(_ *messages.Command, f *messages.FileAttributes) { f.Tenant = "No" }},
		"no tenant": {model.CodeInvalidArgument,
			func(_ *messages.Command, f *messages.FileAttributes) { f.Tenant = "" }},
		"path": {model.CodeInvalidArgument,
			func(_ *messages.Command, f *messages.FileAttributes) { f.Path = "/a/../b" }},
		"nul": {model.CodeInvalidArgument,
			func(_ *messages.Command, f *messages.FileAttributes) { f.Path = "/a\x00b" }},
		"long path": {model.CodeInvalidArgument,
			func(_ *messages.Command, f *messages.FileAttributes) { f.Path = "/" + long }},
		"no tier": {model.CodeInvalidArgument,
			func(_ *messages.Command, f *messages.FileAttributes) { f.Tier = 0 }},
		"tier 4": {model.CodeInvalidArgument,
			func(_ *messages.Command, f *messages.FileAttributes) { f.Tier = 4 }},
		"tier asked": {model.CodeInvalidArgument,
			func(_ *messages.Command, f *messages.FileAttributes) { f.TierAsked = 4 }},
		"content type": {model.CodeInvalidArgument,
			func(_ *messages.Command, f *messages.FileAttributes) { f.ContentType = long }},
		"meta": {model.CodeInvalidArgument, func(_ *messages.Command, f *messages.FileAttributes) {
			f.Meta = map[string]string{"k": long}
		}},
		"not UTF-8": {model.CodeInvalidArgument,
			func(_ *messages.Command, f *messages.FileAttributes) { f.ContentType = "\xff" }},
		"key": {model.CodeInvalidArgument, func(cmd *messages.Command, _ *messages.FileAttributes) {
			cmd.IdempotencyKey = long
		}},
		"too large": {model.CodeTooLarge, func(_ *messages.Command, f *messages.FileAttributes) {
			f.SizeBytes = 5<<40 + 1
		}},
		"size, more": {model.CodeInvalidArgument,
			func(_ *messages.Command, f *messages.FileAttributes) { f.SizeBytes++ }},
		"size, less": {model.CodeInvalidArgument,
			func(_ *messages.Command, f *messages.FileAttributes) { f.SizeBytes-- }},
	} {
		t.Run(name, func(t *testing.T) {
			r := newRig(t)
			cmd := r.put("/a", 10)
			c.spoil(cmd, cmd.GetPutFile().File)
			r.refuses(c.code, cmd)
		})
	}
	newRig(t).refuses(model.CodeInvalidArgument, putFile(&messages.PutFile{}))
	newRig(t).refuses(model.CodeInvalidArgument, putFile(nil))
}

func TestPutFile_ChecksEveryExtentAgainstTheVolumeRow(t *testing.T) {
	// Volume 1 is of tier 1 and open, 2 of tier 2; 4 is sealed at 100; 5 is open
	// at generation 2 from offset 100 on.
	setup := func(t *testing.T) *rig {
		r := newRig(t)
		r.mustDo(createVolume(1, "n-1"))
		r.mustDo(createVolume(1, "n-1"))
		r.mustDo(seal(4, 1, 100))
		r.mustDo(reopen(5, 1, 100))
		return r
	}
	for name, c := range map[string]struct {
		want   model.Code
		extent *messages.Extent
	}{
		"open":                {"", &messages.Extent{Volume: 1, Generation: 1, Offset: 0, RecordBytes: 50}},
		"open, leaving a gap": {"", &messages.Extent{Volume: 1, Generation: 1, Offset: 999, RecordBytes: 50}},
		"unknown volume": {model.CodeVolumeSealed,
			&messages.Extent{Volume: 77, Generation: 1, RecordBytes: 50}},
		"another generation": {model.CodeVolumeSealed,
			&messages.Extent{Volume: 1, Generation: 2, RecordBytes: 50}},
		"another tier": {model.CodeInvalidArgument,
			&messages.Extent{Volume: 2, Generation: 1, RecordBytes: 50}},
		"sealed, up to its end": {"", &messages.Extent{Volume: 4, Generation: 1, Offset: 50, RecordBytes: 50}},
		"sealed, beyond its end": {model.CodeVolumeSealed,
			&messages.Extent{Volume: 4, Generation: 1, Offset: 51, RecordBytes: 50}},
		"reopened": {"", &messages.Extent{Volume: 5, Generation: 2, Offset: 100, RecordBytes: 50}},
		"reopened, below its start": {model.CodeVolumeSealed,
			&messages.Extent{Volume: 5, Generation: 2, Offset: 99, RecordBytes: 50}},
		"reopened, old generation": {model.CodeVolumeSealed,
			&messages.Extent{Volume: 5, Generation: 1, Offset: 0, RecordBytes: 50}},
		"no record": {model.CodeInvalidArgument, &messages.Extent{Volume: 1, Generation: 1}},
		"record too large": {model.CodeInvalidArgument,
			&messages.Extent{Volume: 1, Generation: 1, RecordBytes: 1 << 40}},
		"more content than record": {model.CodeInvalidArgument,
			&messages.Extent{Volume: 1, Generation: 1, RecordBytes: 5, BodyBytes: 6}},
		"offset that would overflow": {model.CodeInvalidArgument,
			&messages.Extent{Volume: 4, Generation: 1, Offset: 1<<64 - 10, RecordBytes: 50}},
	} {
		t.Run(name, func(t *testing.T) {
			r := setup(t)
			// One good extent before it: nothing is taken unless all pass.
			extents := append(r.extents(1, 10), c.extent)
			cmd := putFile(&messages.PutFile{File: file("/a", 10+c.extent.BodyBytes), Extents: extents})
			if c.want == "" {
				r.mustDo(cmd)
				return
			}
			r.refuses(c.want, cmd)
		})
	}
}

func TestPutFile_AcceptsThePathOfTheLongestS3Key(t *testing.T) {
	r, longest := newRig(t), "/"+strings.Repeat("x", model.MaxStoredPathBytes-1)
	r.mustDo(r.put(longest))
	r.refuses(model.CodeInvalidArgument, r.put(longest+"x"))
}
