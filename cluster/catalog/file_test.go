package catalog_test

import (
	"strconv"
	"testing"

	"github.com/stretchr/testify/assert"

	"tiercel/cluster/catalog"
	"tiercel/cluster/model"
	"tiercel/messages"
)

func decimal(v uint64) string { return strconv.FormatUint(v, 10) }

func hex16(v uint64) string {
	const digits = "0123456789abcdef"
	out := make([]byte, 16)
	for i := range out {
		out[15-i] = digits[v>>(4*i)&15]
	}
	return string(out)
}

func TestConditions_AreJudgedAgainstTheFileAsItIsNow(t *testing.T) {
	never := uint64(1 << 40)
	for _, c := range []struct {
		name   string
		exists bool
		cond   func(version uint64) *messages.Conditions
		put    model.Code
		delete model.Code
	}{
		{"none, absent", false, func(uint64) *messages.Conditions { return nil }, "", model.CodeNotFound},
		{"none, there", true, func(uint64) *messages.Conditions { return &messages.Conditions{} }, "", ""},
		{"must not exist, absent", false, func(uint64) *messages.Conditions {
			return &messages.Conditions{MustNotExist: true}
		}, "", model.CodeNotFound},
		{"must not exist, there", true,
			func(uint64) *messages.Conditions { return &messages.Conditions{MustNotExist: true} },
			model.CodePreconditionFailed, model.CodePreconditionFailed},
		{"must exist, absent", false,
			func(uint64) *messages.Conditions { return &messages.Conditions{MustExist: true} },
			model.CodePreconditionFailed, model.CodePreconditionFailed},
		{"must exist, there", true, func(uint64) *messages.Conditions {
			return &messages.Conditions{MustExist: true}
		}, "", ""},
		{"version, absent", false,
			func(v uint64) *messages.Conditions { return &messages.Conditions{Versions: []uint64{v}} },
			model.CodePreconditionFailed, model.CodePreconditionFailed},
		{"this version", true, func(v uint64) *messages.Conditions {
			return &messages.Conditions{Versions: []uint64{never, v}}
		}, "", ""},
		{"another version", true,
			func(uint64) *messages.Conditions { return &messages.Conditions{Versions: []uint64{never}} },
			model.CodePreconditionFailed, model.CodePreconditionFailed},
		{"version 0, absent", false,
			func(uint64) *messages.Conditions { return &messages.Conditions{Versions: []uint64{0}} },
			model.CodePreconditionFailed, model.CodePreconditionFailed},
	} {
		t.Run(c.name, func(t *testing.T) {
			for kind, want := range map[string]model.Code{"put": c.put, "delete": c.delete, "commit": c.put} {
				r := newRig(t)
				version := uint64(0)
				if c.exists {
					version = r.mustDo(r.put("/a", 10)).Version
				}
				var cmd *messages.Command
				switch kind {
				case "put":
					cmd = r.put("/a", 20)
					cmd.GetPutFile().File.Conditions = c.cond(version)
				case "delete":
					cmd = deleteFile("/a", c.cond(version))
				case "commit":
					upload := r.mustDo(r.inSession(stage(0, 0, r.extents(1, 20)))).Id
					f := file("/a", 20)
					f.Conditions = c.cond(version)
					cmd = r.inSession(commitUpload(f, upload, 1))
				}
				if want == "" {
					r.mustDo(cmd)
					continue
				}
				res := r.refuses(want, cmd)
				if want == model.CodePreconditionFailed {
					assert.Equal(t, decimal(version), res.Details["current_version"], kind)
				}
			}
		})
	}
}

func TestTierUse_FollowsEveryFileIntoOutOfAndBetweenTiers(t *testing.T) {
	r := newRig(t)
	use := func() (out []int64) {
		for _, u := range r.c.TierUse() {
			out = append(out, u.Files, u.LogicalBytes)
		}
		return out
	}
	assert.Equal(t, []int64{0, 0, 0, 0, 0, 0}, use())
	r.mustDo(r.put("/models/a", 100))
	r.mustDo(r.put("/models/b", 40, 2))
	assert.Equal(t, []int64{2, 142, 0, 0, 0, 0}, use())
	r.mustDo(r.put("/models/a", 7))
	assert.Equal(t, []int64{2, 49, 0, 0, 0, 0}, use())
	cheap := file("/models/b", 5)
	cheap.Tier, cheap.TierAsked = 3, 3
	r.mustDo(putFile(&messages.PutFile{File: cheap, Extents: r.extents(3, 5)}))
	assert.Equal(t, []int64{1, 7, 0, 0, 1, 5}, use())
	assert.Equal(t, r.c.TierUse(), catalog.New(r.ix).TierUse(), "the same after a restart")
	r.mustDo(moveFile("/models/a", "/models/b", true))
	assert.Equal(t, []int64{1, 7, 0, 0, 0, 0}, use())
	r.mustDo(deleteFile("/models/b", nil))
	assert.Equal(t, []int64{0, 0, 0, 0, 0, 0}, use())
}

func TestDeleteFile_ReleasesEverything(t *testing.T) {
	r := newRig(t)
	r.mustDo(r.put("/a", 10))
	res := r.mustDo(deleteFile("/a", nil))
	assert.Equal(t, r.index, res.Version)
	_, ok := r.c.Stat("default", "/a")
	assert.False(t, ok)
	bytes, files := r.used()
	assert.Equal(t, []int64{0, 0}, []int64{bytes, files})
	assert.Zero(t, r.volume(1).LiveBytes)
	r.refuses(model.CodeNotFound, deleteFile("/a", nil))
	r.refuses(model.CodeInvalidArgument, deleteFile("a", nil))
}

func TestMoveFile_KeepsAllButTheVersion(t *testing.T) {
	for name, bodies := range map[string][]uint64{"inline": {10}, "manifest": {1, 2, 3, 4, 5, 6}} {
		t.Run(name, func(t *testing.T) {
			r := newRig(t)
			r.mustDo(r.put("/a", bodies...))
			before, _ := r.c.Stat("default", "/a")
			bytes, files := r.used()
			live := r.volume(1).LiveBytes

			res := r.mustDo(moveFile("/a", "/b/c", false))
			assert.True(t, res.Created)
			_, ok := r.c.Stat("default", "/a")
			assert.False(t, ok)
			after, _ := r.c.Stat("default", "/b/c")
			assert.Equal(t, r.index, after.Version)
			after.Version, before.Origin = before.Version, before.OriginAt("/a")
			after.Date = before.Date // it belongs to the path
			assert.Equal(t, encode(t, before), encode(t, after))
			bytesAfter, filesAfter := r.used()
			assert.Equal(t, []int64{bytes, files, live}, []int64{bytesAfter, filesAfter, r.volume(1).LiveBytes})
		})
	}
}

func TestMoveFile_Refusals(t *testing.T) {
	r := newRig(t)
	r.mustDo(r.put("/a", 10))
	version := r.mustDo(r.put("/b", 20)).Version
	r.refuses(model.CodeNotFound, moveFile("/none", "/c", true))
	r.refuses(model.CodeInvalidArgument, moveFile("/a", "/a", true))
	r.refuses(model.CodeInvalidArgument, moveFile("/a", "/a/", true))
	r.refuses(model.CodeInvalidArgument, moveFile("a", "/c", true))
	res := r.refuses(model.CodeConflict, moveFile("/a", "/b", false))
	assert.Equal(t, decimal(version), res.Details["current_version"])

	assert.False(t, r.mustDo(moveFile("/a", "/b", true)).Created)
	bytes, files := r.used()
	assert.Equal(t, []int64{10, 1}, []int64{bytes, files})
	assert.Equal(t, int64(50), r.volume(1).LiveBytes)
}

func TestQuota_OnlyWhatRaisesUsageAboveTheLimitIsRefused(t *testing.T) {
	r := newRig(t)
	r.mustDo(r.put("/a", 60))
	r.mustDo(r.put("/b", 30))
	r.limit(100)
	res := r.refuses(model.CodeQuotaExceeded, r.put("/c", 11))
	assert.Equal(t, map[string]string{
		"reason": "quota", "tenant": "default", "limit_bytes": "100", "used_bytes": "90", "asked_bytes": "11",
	}, res.Details)
	r.mustDo(r.put("/c", 10)) // up to the limit
	r.refuses(model.CodeQuotaExceeded, r.put("/a", 61))
	r.mustDo(r.put("/a", 60)) // replaced by as much

	r.limit(50) // below the usage of 100
	r.refuses(model.CodeQuotaExceeded, r.put("/d", 1))
	r.mustDo(r.put("/d")) // an empty file raises nothing
	r.mustDo(r.put("/a", 59))
	r.mustDo(moveFile("/a", "/e", false))
	r.mustDo(moveFile("/e", "/b", true))
	r.mustDo(deleteFile("/b", nil))

	upload := r.mustDo(r.inSession(stage(0, 0, r.extents(1, 60)))).Id
	r.refuses(model.CodeQuotaExceeded, r.inSession(commitUpload(file("/u", 60), upload, 1)))
	other := putFile(&messages.PutFile{File: file("/x", 1000), Extents: r.extents(1, 1000)})
	other.GetPutFile().File.Tenant = "other"
	r.mustDo(other)
	assert.Equal(t, int64(1010), r.c.Totals().UsedBytes)
}

func TestCopy_IsRefusedWhenItsSourceHasChangedSinceItWasRead(t *testing.T) {
	for name, c := range map[string]struct {
		meanwhile func(r *rig)
		want      model.Code
	}{
		"the source is the same": {func(*rig) {}, ""},
		"it was deleted":         {func(r *rig) { r.mustDo(deleteFile("/a", nil)) }, model.CodeConflict},
		"it was replaced":        {func(r *rig) { r.mustDo(r.put("/a", 10)) }, model.CodeConflict},
		"it was moved away":      {func(r *rig) { r.mustDo(moveFile("/a", "/c", false)) }, model.CodeConflict},
	} {
		for _, kind := range []string{"put", "upload"} {
			t.Run(name+", "+kind, func(t *testing.T) {
				r := newRig(t)
				version := r.mustDo(r.put("/a", 10)).Version
				copied := r.put("/b", 10)
				cond := &messages.Conditions{Source: "/a", SourceVersion: version}
				if kind == "upload" {
					upload := r.mustDo(r.inSession(stage(0, 0, r.extents(1, 10)))).Id
					f := file("/b", 10)
					f.Conditions = cond
					copied = r.inSession(commitUpload(f, upload, 1))
				} else {
					copied.GetPutFile().File.Conditions = cond
				}
				c.meanwhile(r)
				if c.want == "" {
					r.mustDo(copied)
					return
				}
				r.refuses(c.want, copied)
				_, there := r.c.Stat("default", "/b")
				assert.False(t, there)
			})
		}
	}
}
