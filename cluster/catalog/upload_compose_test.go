package catalog_test

import (
	"cmp"
	"fmt"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"tiercel/cluster/catalog/core"
	"tiercel/cluster/model"
	"tiercel/messages"
)

func beginUpload(ref *messages.MultipartRef, path string) *messages.Command {
	return changeUpload(&messages.ChangeMultipart{Action: messages.ChangeMultipart_BEGIN, Upload: ref,
		File: file(path, 0)})
}

func changeUpload(m *messages.ChangeMultipart) *messages.Command {
	m.Tenant, m.Upload = "default", cmp.Or(m.Upload, partOf("u", ""))
	return &messages.Command{Kind: &messages.Command_ChangeMultipart{ChangeMultipart: m}}
}

func partOf(upload, part string) *messages.MultipartRef {
	return &messages.MultipartRef{Name: upload, Part: part}
}

func (r *rig) putPart(ref *messages.MultipartRef, sizes ...uint64) *messages.Command {
	cmd := r.put("/label", sizes...)
	cmd.GetPutFile().File.Part = ref
	return cmd
}

// multiparts returns the name of each upload, with the number of its parts.
func (r *rig) multiparts() (all []string) {
	for _, u := range ask(r, &messages.UploadsQuery{AllBuckets: true}).Uploads {
		all = append(all, fmt.Sprint(u.Ref.Name, "=", u.Row.Parts))
	}
	return all
}

// part stores pieces of 10 bytes as a part of the upload "u", which it begins if needed.
func (r *rig) part(name string, pieces int) *messages.ComposePart {
	r.t.Helper()
	r.do(beginUpload(partOf("u", ""), "/f"))
	return &messages.ComposePart{Name: name, Version: r.mustDo(r.putPart(partOf("u", name), bodies(pieces)...)).Version}
}

func compose(f *messages.FileAttributes, parts ...*messages.ComposePart) *messages.Command {
	return &messages.Command{ProposedUnixMs: 2000, Kind: &messages.Command_ComposeFile{
		ComposeFile: &messages.ComposeFile{File: f, Upload: partOf("u", ""), Parts: parts},
	}}
}

func changeAttributes(f *messages.FileAttributes, version uint64) *messages.Command {
	cmd := compose(f)
	cmd.GetComposeFile().Upload, cmd.GetComposeFile().OwnVersion = nil, version
	return cmd
}

func TestComposeFile_TakesOverTheContentOfItsParts(t *testing.T) {
	const most = core.MaxInlineExtents
	for _, sizes := range [][]int{
		{1}, {0}, {1, 1}, {most}, {most, 1}, {0, 3, 0}, {70}, {70, 2, 130}, {1, 200}, {64, 64}, {1, 0, 65, 1},
	} {
		r := newRig(t)
		r.mustDo(r.put("/f", 10, 10))
		var parts []*messages.ComposePart
		var want []string
		pieces := 0
		for i, n := range sizes {
			p := r.part(fmt.Sprint(i), n)
			row := r.c.Part("default", partOf("u", p.Name))
			for _, e := range r.held(row) {
				want = append(want, encode(t, e))
			}
			parts, pieces = append(parts, p), pieces+n
		}
		live := r.volume(1).LiveBytes
		res := r.mustDo(compose(file("/f", uint64(10*pieces)), parts...))
		assert.False(t, res.Created)
		row, _ := r.c.Stat("default", "/f")
		assert.Equal(t, res.Version, row.Version)
		var got []string
		for _, e := range r.held(row) {
			got = append(got, encode(t, e))
		}
		assert.Equal(t, want, got, "%v", sizes)
		assert.Equal(t, live-100, r.volume(1).LiveBytes, "what the older file had is given back, and nothing else")
		bytes, files := r.used()
		assert.Equal(t, []int64{int64(10 * pieces), 1}, []int64{bytes, files})
		r.refuses(model.CodeNotFound, compose(file("/g", uint64(10*pieces)), parts...))
		r.mustDo(deleteFile("/f", nil))
		for range 10 { // manifests go in steps
			r.mustDo(createVolume(1, "n-1"))
		}
		assert.Zero(t, r.volume(1).LiveBytes)
		assert.Zero(t, r.ix.count("m/"))
	}
}

// held are all extents of a file.
func (r *rig) held(row *messages.FileRow) []*messages.Extent {
	if row.GetManifest() != 0 {
		return r.c.Manifest(row.Manifest, 0, 10_000)
	}
	return row.GetExtents()
}

func TestComposeFile_OfItselfChangesOnlyTheAttributes(t *testing.T) {
	for _, pieces := range []int{0, 2, 100} {
		r := newRig(t)
		version := r.mustDo(r.put("/parts/f", bodies(pieces)...)).Version
		before, _ := r.c.Stat("default", "/parts/f")
		f := file("/parts/f", uint64(10*pieces))
		f.Meta = map[string]string{"a": "b"}
		r.mustDo(changeAttributes(f, version))
		after, _ := r.c.Stat("default", "/parts/f")
		assert.Equal(t, f.Meta, after.Meta)
		assert.Len(t, r.held(after), pieces)
		assert.Equal(t, before.Manifest, after.Manifest)
		bytes, files := r.used()
		assert.Equal(t, []int64{int64(10*pieces + model.MetaBytes(f.Meta)), 1}, []int64{bytes, files})
	}
}

func TestComposeFile_RefusesWhatDoesNotFit(t *testing.T) {
	r := newRig(t)
	a, b := r.part("a", 1), r.part("b", 2)
	large := &messages.ComposePart{Name: "large", Version: r.mustDo(putFile(&messages.PutFile{
		File: &messages.FileAttributes{
			Tenant: "default", Path: "/label", Part: partOf("u", "large"), Tier: 2, SizeBytes: 10,
		},
		Extents: r.extents(2, 10),
	})).Version}
	older := &messages.ComposePart{Name: "a", Version: a.Version - 1}
	newer := file("/f", 30)
	newer.Conditions = &messages.Conditions{MustExist: true}
	for code, commands := range map[model.Code][]*messages.Command{
		model.CodeTooLarge: {compose(file("/f", 0)),
			compose(file("/f", 0), make([]*messages.ComposePart, model.MaxComposeParts+1)...)},
		model.CodeConflict: {compose(file("/f", 10), older),
			compose(file("/f", 10), &messages.ComposePart{Name: "none"})},
		model.CodeInvalidArgument: {compose(file("/f", 31), a, b), compose(file("/f", 10), large),
			compose(file("/f", 20), a, a)},
		model.CodePreconditionFailed: {compose(newer, a, b)},
	} {
		for _, cmd := range commands {
			r.refuses(code, cmd)
		}
	}

	r.limit(40) // the parts are within it, and so is what they become
	r.mustDo(compose(file("/f", 30), a, b))
	require.Equal(t, 1, r.ix.count("f/default\x00/f"))
}
