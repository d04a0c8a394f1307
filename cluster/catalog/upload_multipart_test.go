package catalog_test

import (
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"tiercel/cluster/catalog/core"
	"tiercel/cluster/catalog/table"
	"tiercel/cluster/model"
	"tiercel/messages"
)

// applyBounded applies a command without the rig's slow checks, and requires that it keeps to the work budget.
func (r *rig) applyBounded(cmd *messages.Command) *messages.CommandResult {
	r.index++
	res, err := r.c.Apply(r.index, cmd)
	require.NoError(r.t, err)
	require.Less(r.t, r.c.Work().Rows, table.BudgetRows*5/4)
	return res
}

func assemble(parts ...*messages.ComposePart) *messages.Command {
	return changeUpload(
		&messages.ChangeMultipart{Action: messages.ChangeMultipart_ASSEMBLE, File: file("/f", 0), Parts: parts})
}

func TestMultipart_ManyPartsAreComposedAndRemovedInBoundedSteps(t *testing.T) {
	const count = 3000
	r := newRig(t)
	r.mustDo(beginUpload(partOf("u", ""), "/f"))
	var parts []*messages.ComposePart
	var want []*messages.Extent
	for i := range count {
		name := fmt.Sprintf("%05d", i)
		put := r.putPart(partOf("u", name), 1, 1, 1)
		parts = append(parts, &messages.ComposePart{Name: name, Version: r.applyBounded(put).Version})
		want = append(want, put.GetPutFile().Extents...)
	}
	done := compose(file("/f", 3*count), parts...)
	require.Equal(t, model.ReasonNotAssembled, r.applyBounded(done).Details[model.DetailReason])
	for r.applyBounded(assemble(parts...)).Id != 0 {
		assert.Empty(t, r.versions())
	}
	require.Empty(t, r.applyBounded(done).Code)
	assert.True(t, slices.EqualFunc(want, r.c.Extents(r.c.Version("default", "/f", 0)), table.SameRow))
	bytes, files := r.used()
	assert.Equal(t, []int64{3 * count, 1}, []int64{bytes, files})

	require.NotZero(t, r.ix.count("P/"))
	r.mustDo(beginUpload(partOf("u", ""), "/f"))
	assert.Nil(t, r.c.Part("default", partOf("u", parts[count-1].Name)), "a part of the earlier upload")
	for r.c.ExpireAfter() == time.Millisecond {
		r.applyBounded(expire())
	}
	assert.Zero(t, r.ix.count("P/")+r.ix.count("E/"))
	assert.Empty(t, r.c.Verify())
}

func TestMultipart_AnAssemblyIsUsedOnlyForItsParts(t *testing.T) {
	r := newRig(t)
	a, b := r.part("a", 70), r.part("b", 70)
	r.mustDo(assemble(a))
	newer := r.part("a", 70)
	r.refuses(model.CodeConflict, compose(file("/f", 700), a))
	r.mustDo(assemble(newer))
	want := r.c.Extents(r.c.Part("default", partOf("u", "b")))
	r.mustDo(compose(file("/f", 700), b))
	assert.True(t, slices.EqualFunc(want, r.c.Extents(r.c.Version("default", "/f", 0)), table.SameRow))
}

func TestMultipart_UploadsEndWithTheirBucket(t *testing.T) {
	r := newRig(t)
	begin := func(bucket string, name int) *messages.Command {
		cmd := beginUpload(&messages.MultipartRef{Bucket: bucket, Name: fmt.Sprint(name)}, "/"+bucket+"/k")
		cmd.GetChangeMultipart().NeedsBucket = true
		return cmd
	}
	for bucket, uploads := range map[string]int{"b": 5000, "b2": 1} {
		r.applyBounded(changeBucket(bucket, &messages.BucketRow{}, nil))
		for i := range uploads {
			r.applyBounded(begin(bucket, i))
		}
	}
	for r.applyBounded(changeBucket("b", nil, nil)).Id != 0 {
		assert.Equal(t, 2, r.ix.count("B/"))
	}
	r.refuses(model.CodeNotFound, begin("b", 0))
	assert.Equal(t, []string{"0=0"}, r.multiparts())
	assert.Empty(t, r.c.Miscounted())
}

func TestMultipart_IsNotCompletedIfAnAssembledPartIsLost(t *testing.T) {
	r := newRig(t)
	a := r.part("a", 2)
	r.mustDo(assemble(a))
	r.mustDo(seal(1, 1, 0))
	r.mustDo(truncate(1, "n-1", r.volume(1).Members[0].ReplicaGen, 50))
	r.refusesFor("upload_lost", compose(file("/f", 20), a))
}

func TestMultipart_APartThatIsSentAgainNeedsNoQuotaAndSurvivesALateRemoval(t *testing.T) {
	r := newRig(t)
	first := r.part("a", 1)
	r.limit(r.usedBytes())
	second := r.part("a", 1)
	r.mustDo(changeUpload(&messages.ChangeMultipart{
		Action: messages.ChangeMultipart_REMOVE_PARTS, Parts: []*messages.ComposePart{first},
	}))
	r.mustDo(compose(file("/f", 10), second))
}

func TestMultipart_ALongerRuleAppliesBeforeAllDeadlinesAreUpdated(t *testing.T) {
	const uploads = core.ExpiryRowsPerEntry + 1
	r := largeRig(t)
	r.applyBounded(setRule(&messages.LifecycleRule{Prefix: "/", AbortUploadsAfterSeconds: 1}))
	r.load(uploads, func(i int) *messages.Command { return beginUpload(partOf(fmt.Sprint(i), ""), "/f") })
	r.applyBounded(setRule(&messages.LifecycleRule{Prefix: "/", AbortUploadsAfterSeconds: 100}))
	r.finishInBackground()
	_, files := r.used()
	assert.EqualValues(t, uploads, files)
}

func TestMultipart_AListingStopsAtTheBudgetAndContinues(t *testing.T) {
	const uploads = 600
	r := largeRig(t)
	r.load(uploads, func(i int) *messages.Command {
		cmd := beginUpload(partOf(fmt.Sprint(i), ""), "/f")
		cmd.GetChangeMultipart().File.Meta = map[string]string{"k": strings.Repeat("v", 8000)}
		return cmd
	})
	first := ask(r, &messages.UploadsQuery{AllBuckets: true})
	require.NotEmpty(t, first.Next)
	rest := ask(r, &messages.UploadsQuery{AllBuckets: true, After: first.Next})
	assert.Equal(t, uploads, len(first.Uploads)+len(rest.Uploads))
}

func TestMultipart_PartsShareTheRecordsOfAFileAndOutliveIt(t *testing.T) {
	r := newRig(t)
	version := r.mustDo(r.put("/source", bodies(100)...)).Version
	all := r.c.Extents(r.c.Version("default", "/source", 0))
	r.mustDo(beginUpload(partOf("u", ""), "/f"))
	share := func(name string, first uint64, extents uint32, size uint64) *messages.Command {
		return changeUpload(&messages.ChangeMultipart{
			Action: messages.ChangeMultipart_SHARE_PART, Shared: &messages.SharedPart{
				Name: name, Source: &messages.SharedContent{Path: "/source", VersionId: version},
				FirstExtent: first, Extents: extents, SizeBytes: size,
			},
		})
	}
	for _, bad := range []*messages.Command{
		share("a", 0, 0, 0), share("a", 0, 65, 650), share("a", 99, 2, 10), share("a", 1<<63, 1, 10),
		share("a", 0, 1, 11), share("", 0, 1, 10),
	} {
		r.refuses(model.CodeInvalidArgument, bad)
	}
	a := &messages.ComposePart{Name: "a", Version: r.mustDo(share("a", 60, 10, 100)).Version}
	again := &messages.ComposePart{Name: "b", Version: r.mustDo(share("b", 61, 2, 20)).Version}
	bytes, _ := r.used()
	assert.EqualValues(t, 1120, bytes)

	r.mustDo(r.put("/source", 10))
	r.refuses(model.CodeConflict, share("c", 0, 1, 10))
	r.mustDo(compose(file("/f", 120), a, again))
	want := slices.Concat(all[60:70], all[61:63])
	assert.True(t, slices.EqualFunc(want, r.c.Extents(r.c.Version("default", "/f", 0)), table.SameRow))
	r.mustDo(r.put("/f", 10)) // the rig verifies the live bytes
}

func TestMultipart_APartSharesRecordsByTheirOffsetInOneVersionOfARow(t *testing.T) {
	for _, extents := range []int{core.MaxInlineExtents, 2 * core.ManifestChunkExtents} {
		r := newRig(t)
		version := r.mustDo(r.put("/source", bodies(extents)...)).Version
		all := r.c.Extents(r.c.Version("default", "/source", 0))
		r.mustDo(beginUpload(partOf("u", ""), "/f"))
		share := func(rowVersion uint64, from int) *messages.Command {
			return changeUpload(&messages.ChangeMultipart{
				Action: messages.ChangeMultipart_SHARE_PART, Shared: &messages.SharedPart{
					Name: "a", Source: &messages.SharedContent{Path: "/source", VersionId: version},
					SourceVersion: rowVersion, From: uint64(from), Extents: 2, SizeBytes: 20,
				},
			})
		}
		first := extents/2 - 1 // the two extents are in different rows of a manifest
		r.refuses(model.CodeConflict, share(version+1, 10*first))
		for _, from := range []int{10*first - 1, 10*first + 1, 10 * (extents - 1), 10 * extents, -1} {
			r.refuses(model.CodeInvalidArgument, share(version, from))
		}
		r.mustDo(share(version, 10*first))
		got := r.c.Part("default", partOf("u", "a")).Extents
		assert.True(t, slices.EqualFunc(all[first:first+2], got, table.SameRow))
	}
}

func TestMultipart_BeginsByTheRulesInTheTierOfItsPathUnlessTheSenderIsOutdated(t *testing.T) {
	r := newRig(t)
	r.mustDo(setTier(&messages.TierRow{Tier: 3, Prefixes: []string{"/cache/"}}))
	begin := func(name, path string, tier model.Tier, rulesVersion *uint64) *messages.Command {
		cmd := beginUpload(partOf(name, ""), path)
		m := cmd.GetChangeMultipart()
		m.ByRules = true
		m.File.Tier = uint32(tier)
		m.File.RulesVersion = rulesVersion
		return cmd
	}
	assert.EqualValues(t, model.TierCritical, r.mustDo(begin("a", "/f", model.TierUnset, new(uint64(0)))).Tier)
	assert.EqualValues(t, 3, r.mustDo(begin("b", "/cache/f", model.TierUnset, nil)).Tier)
	assert.EqualValues(t, model.TierCritical, r.mustDo(begin("c", "/cache/f", model.TierCritical, nil)).Tier)

	r.mustDo(&messages.Command{Kind: &messages.Command_SetEncoding{SetEncoding: &messages.SetEncoding{
		Tenant: "default", Rule: &messages.EncodingRule{Prefix: "/", Compress: true},
	}}})
	r.refuses(model.CodeConflict, begin("d", "/f", model.TierUnset, new(uint64(0))))
	r.mustDo(begin("d", "/f", model.TierUnset, &ask(r, &messages.EncodingQuery{}).Version))
}
