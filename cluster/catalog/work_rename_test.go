package catalog_test

import (
	"fmt"
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"tiercel/cluster/catalog"
	"tiercel/cluster/model"
	"tiercel/messages"
	"tiercel/store/kv"
)

// renameRig stores files of one shape.
type renameRig struct {
	meter
	name    string
	extents uint64
	meta    map[string]string
	end     uint64
}

func newRenameRig(t *testing.T) *renameRig {
	r := &renameRig{meter: meter{t, catalog.New(kv.NewIndex())}, name: "-of-10000.safetensors", extents: 1, end: 4096}
	boot := bootstrap()
	boot.GetBootstrap().Tiers[2].Prefixes = []string{"/m/"}
	r.must(boot)
	r.must(createVolume(model.TierRebuildable, "n-1"))
	return r
}

func (r *renameRig) store(dir string, files int) {
	for n := range files {
		put := &messages.PutFile{File: file(fmt.Sprint(dir, n, r.name), r.extents)}
		put.File.Tier, put.File.Meta = 3, r.meta
		for range r.extents {
			r.end += 64
			put.Extents = append(put.Extents,
				&messages.Extent{Volume: 1, Generation: 1, Offset: r.end, RecordBytes: 64, BodyBytes: 1})
		}
		r.must(putFile(put))
	}
}

func (r *renameRig) version(dir string, state messages.VersioningState) {
	r.must(&messages.Command{Kind: &messages.Command_SetVersioning{
		SetVersioning: &messages.SetVersioning{Tenant: "default", Prefix: dir, State: state},
	}})
}

func TestRename_StaysWithinItsForecast(t *testing.T) {
	const files = 3
	long := uint64(1 << 20)
	features := []func(*renameRig){
		func(r *renameRig) { r.name = strings.Repeat("/d", 400) },
		func(r *renameRig) { r.meta = map[string]string{"k": strings.Repeat("v", 2000)} },
		func(r *renameRig) { r.extents += 3 },
		func(r *renameRig) { r.extents++ }, // with the previous one, files have manifests
		func(r *renameRig) { r.store("/m/b/", files) },
		func(r *renameRig) { r.version("/m/a/", enabled) },
		func(r *renameRig) { r.version("/m/", enabled); r.store("/m/b/", files); r.version("/m/", suspended) },
		func(r *renameRig) { r.link() },
		func(r *renameRig) {
			r.setRule(&messages.LifecycleRule{
				Prefix: "/m/", ExpireAfterSeconds: long, KeepVersionsSeconds: &long, Evict: true,
			})
		},
		func(r *renameRig) {
			r.setRule(&messages.LifecycleRule{Prefix: "/m/", KeepVersionsSeconds: &long, KeepNewestVersions: 2})
			for range 4 {
				r.store("/m/a/", files)
			}
		},
	}
	for set := range 1 << len(features) {
		if set >= 1<<9 && (set>>8&1 == 1 || (set&15 != 0 && set&15 != 15)) {
			continue // the last feature replaces the one before it, and is slow: it gets two shapes of files
		}
		r := newRenameRig(t)
		for i, add := range features {
			if set>>i&1 == 1 {
				add(r)
			}
		}
		r.store("/m/a/", files)
		for _, dirs := range [][2]string{{"/m/a/", "/m/b/"}, {"/m/b/", "/m/a/"}, {"/m/a/", "/m/b/"}} {
			expected, work := catalog.RenameWork(r.c, moveDirectory(dirs[0], dirs[1], true))
			require.NotNil(t, r.c.Version("default", dirs[1]+"0"+r.name, 0))
			assert.LessOrEqual(t, work.Rows, expected.Rows+1, "features %010b", set) // the lookup of a staging area
			assert.LessOrEqual(t, work.Bytes, expected.Bytes, "features %010b", set)
		}
		require.Empty(t, r.c.Verify())
	}
}

func TestRename_TakesTheMostFilesUnlessTheyCostMore(t *testing.T) {
	r := newRenameRig(t)
	r.setRule(&messages.LifecycleRule{Prefix: "/elsewhere/", ExpireAfterSeconds: 1})
	from, to := "/m/"+strings.Repeat("a", 60)+"/", "/m/"+strings.Repeat("b", 60)+"/"
	r.store(from, model.MaxAtomicFiles)
	assert.EqualValues(t, model.MaxAtomicFiles, r.must(moveDirectory(from, to, true)).Id)
	for _, add := range []func(){func() { r.version("/m/", enabled) }, r.link} {
		add()
		assert.Equal(t, "rename_too_large", r.apply(moveDirectory(to, from, true)).Details[model.DetailReason])
		assert.Empty(t, r.c.Page(&messages.List{Tenant: "default", Prefix: from}).Files)
	}
}

func TestRename_KeepsAFileFindableUntilItIsDeleted(t *testing.T) {
	for _, versioned := range []string{"/elsewhere/", "/m/a/"} {
		r := newRenameRig(t)
		r.version(versioned, enabled)
		r.name, r.extents = "", 2
		r.store("/m/a/", 2)
		query := &messages.RenamedQuery{Origin: r.c.Version("default", "/m/a/1", 0).OriginAt("/m/a/1")}
		find := func(tenant string) string { return r.c.Query(messages.NewQuery(tenant, query)).Renamed.GetPath() }
		r.must(moveDirectory("/m/a/", "/m/b/", true))
		r.must(moveDirectory("/m/b/", "/m/c/", true))
		assert.Equal(t, "/m/c/1", find("default"))
		assert.Empty(t, find("def"))
		r.store("/m/c/", 2)
		assert.Empty(t, find("default"))
		require.Empty(t, r.c.Verify())
	}
}
