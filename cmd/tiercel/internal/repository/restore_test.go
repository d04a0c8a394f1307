package repository

import (
	"cmp"
	"maps"
	"os"
	"path/filepath"
	"slices"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	tiercel "tiercel/clients/go"
	"tiercel/cluster/catalog/table"
	"tiercel/cluster/model"
	"tiercel/httpapi/api"
	"tiercel/internal/trust/keyring"
	"tiercel/messages"
)

func (n *node) retainByDefault(dir string) {
	_, err := n.SetVersioning(n.t.Context(), api.VersioningChange{
		Prefix: dir, State: "enabled", DirectoryLock: api.DirectoryLock{
			ObjectLock: true, DefaultRetentionMode: "compliance", DefaultRetentionSeconds: 1e6,
		},
	})
	require.NoError(n.t, err)
}

func TestRestore_LocksFilesOnlyWithADefaultThatWasThereBefore(t *testing.T) {
	g := newRig(t, startNode(t))
	g.node.put(files{"new/a": "a", "live/a": "a"})
	g.node.retainByDefault("/new/")
	g.node.retainByDefault("/live/")
	g.save(nil)

	g.node = startNode(t)
	g.node.retainByDefault("/live/")
	done, err := g.restore(RestoreOptions{Scope: defaultScope})
	require.NoError(t, err)
	assert.Equal(t, []int64{2, 1, 0}, []int64{done.Files, done.Retained, done.Failed}, g.notes)
	for path, locked := range map[string]bool{"/new/a": false, "/live/a": true} {
		info, err := g.node.HeadVersion(t.Context(), path, 0)
		require.NoError(t, err)
		assert.Equal(t, locked, info.Lock != api.Lock{}, path)
	}
}

// restoreEdited restores the newest backup as if it had other entries, which this release cannot save.
func (g rig) restoreEdited(o RestoreOptions, edit func(*messages.BackupEntry)) Restored {
	repository, ctx := g.repository(), g.t.Context()
	defer repository.Close()
	b, err := repository.Open(ctx, "", Scope{})
	require.NoError(g.t, err)
	r := &restoring{Backup: b, client: g.node.Client, opt: o, uploadName: "edited"}
	r.rules, r.places = map[string][]*messages.EncodingRule{}, map[place]*releasesAt{}
	_, err = r.sendStep(ctx, &messages.Restore{Action: messages.Restore_BEGIN, NewestVersion: b.contents.NewestVersion})
	require.NoError(g.t, err)
	_, err = b.walk(ctx, defaultScope, func(e *messages.BackupEntry) error {
		if e.GetFile() == nil {
			return nil
		}
		edit(e)
		return r.add(ctx, e)
	})
	require.NoError(g.t, err)
	require.NoError(g.t, r.flush(ctx))
	return r.Restored
}

func TestRestore_CountsTheDroppedLockOfAPublicFile(t *testing.T) {
	g := newRig(t, startNode(t))
	g.save(files{"a": "a"})
	done := g.restoreEdited(RestoreOptions{Scope: defaultScope}, func(e *messages.BackupEntry) {
		row := e.GetFile().Attributes
		e.Path, row.Public, row.Lock = "/b/a", true, &messages.ObjectLock{LegalHold: new(true)}
	})
	assert.Equal(t, []int64{1, 1, 0}, []int64{done.Files, done.Unlocked, done.Private}, g.notes)
}

func TestRestore_IntoAnotherPlaceKeepsEndedRefsReserved(t *testing.T) {
	g, ctx := newRig(t, startNode(t)), t.Context()
	publish := func(name, branch string) api.Release {
		g.node.put(files{"m/llm/w": name})
		r, err := g.node.Publish(ctx, api.PublishRequest{Directory: "/m/llm/", Name: name, Branch: branch})
		require.NoError(t, err)
		return r
	}
	publish("v1", "")
	ended := publish("v2", "prod")
	_, err := g.node.TagRelease(ctx, api.TagRequest{Directory: "/m/llm/", Name: "v2", Tag: "ok"})
	require.NoError(t, err)
	require.NoError(t, g.node.DeleteRelease(ctx, "/m/llm/", "v2"))
	g.save(nil)

	g.node = startNode(t)
	for _, o := range []RestoreOptions{
		{Scope: Scope{model.DefaultTenant, "/m"}, Into: "/other"},
		{Scope: Scope{model.DefaultTenant, "/m/llm"}, Into: "/m/llm/inner"},
		{Scope: Scope{model.DefaultTenant, "/m"}}, // the inner directory must not have taken its ids
	} {
		done, err := g.restore(o)
		require.NoError(t, err)
		assert.Equal(t, []int64{1, 0}, []int64{done.Releases, done.Failed}, "%+v: %s", o, g.takeNotes())
	}
	for _, ref := range []string{"v2", "prod", "ok", ended.ID[:12]} {
		_, err := g.node.AddressOf(ctx, "/other/llm@"+ref+"/w")
		assert.Equal(t, model.CodeNotFound, model.CodeOf(err), ref)
	}
	_, err = g.node.AddressOf(ctx, "/other/llm@never/w")
	assert.NoError(t, err, "a plain path")
}

func TestRestore_KeepsABranchThatHasNoBinding(t *testing.T) {
	g, ctx := newRig(t, startNode(t)), t.Context()
	g.node.put(files{"m/llm/w": "genuine"})
	_, err := g.node.Publish(ctx, api.PublishRequest{Directory: "/m/llm/", Name: "v1", Branch: "prod"})
	require.NoError(t, err)
	// A branch of release 0.1 has no binding, so this backup leaves out their table.
	defer func(all []string) { exported = all }(exported)
	exported = slices.DeleteFunc(slices.Clone(exported), func(p string) bool { return p == table.Bindings.Prefix })
	g.save(files{"m/llm@prod/w": "planted"})

	part := Scope{model.DefaultTenant, "/m"}
	for _, o := range []RestoreOptions{{}, {Overwrite: true}, {Scope: part}, {Scope: part, Into: "/other"}} {
		g.node = startNode(t)
		done, err := g.restore(o)
		require.NoError(t, err)
		assert.Equal(t, []int64{1, 0, 0}, []int64{done.Releases, done.Kept, done.Failed}, "%+v: %s", o, g.takeNotes())
		list, err := g.node.Releases(ctx, cmp.Or(o.Into, "/m")+"/llm/")
		require.NoError(t, err)
		assert.Equal(t, []string{"prod"}, list.Releases[0].Branches, "%+v", o)
	}
}

func TestRestore_FindsAPlaceForFilesOfTheReservedDirectory(t *testing.T) {
	g := newRig(t, startNode(t))
	g.save(files{"x/f": "old"})
	g.node = startNode(t)
	reserve := func(e *messages.BackupEntry) { e.Path = "/.s3" + e.Path }
	part := Scope{model.DefaultTenant, "/.s3/x"}

	assert.EqualValues(t, 1, g.restoreEdited(RestoreOptions{Scope: part}, reserve).Failed)
	assert.Contains(t, g.takeNotes(), "--into")
	for _, o := range []RestoreOptions{{}, {Scope: defaultScope}} {
		assert.Zero(t, g.restoreEdited(o, reserve).Failed)
		assert.Contains(t, g.takeNotes(), "default:/.s3/x/f goes to /lost+found/.s3/x/f")
	}
	assert.Zero(t, g.restoreEdited(RestoreOptions{Scope: part, Into: "/y"}, reserve).Failed)
	assert.Equal(t, files{"lost+found/.s3/x/f": "old", "y/f": "old"}, g.node.files("/"))
}

// publish makes some files the current release of a directory.
func (n *node) publish(dir, name string, content files) {
	from, err := n.Stage(n.t.Context(), api.StagingRequest{Directory: dir})
	require.NoError(n.t, err)
	for file, text := range content {
		n.put(files{from[1:] + file: text})
	}
	_, err = n.Publish(n.t.Context(), api.PublishRequest{Directory: dir, Name: name, From: from})
	require.NoError(n.t, err)
}

func (n *node) currentRelease(dir string) string {
	list, err := n.Releases(n.t.Context(), dir)
	require.NoError(n.t, err)
	for _, r := range list.Releases {
		if r.Current {
			return r.Name
		}
	}
	return ""
}

func TestRestore_KeepsADirectoryOneRelease(t *testing.T) {
	v1 := files{"config": "same", "sub/weights": "old"}
	v2 := files{"config": "same", "shard-1": "new", "shard-2": "new"}
	with := func(content files, more files) files {
		content = maps.Clone(content)
		maps.Copy(content, more)
		return content
	}
	saved := with(v1, files{"notes": "next to the release"})
	base := newRig(t, startNode(t))
	base.node.publish("/saved/", "v1", v1)
	base.save(files{"saved/notes": saved["notes"]})
	remove := func(n *node, paths ...string) {
		for _, path := range paths {
			require.NoError(t, n.Delete(t.Context(), path))
		}
	}
	for name, c := range map[string]struct {
		prepare   func(n *node, dir string)
		overwrite bool
		want      files
		current   string
		kept      bool
	}{
		"an empty directory": {prepare: func(*node, string) {}, want: saved, current: "v1"},
		"the same release": {prepare: func(n *node, dir string) {
			n.publish(dir, "v1", v1)
			remove(n, dir+"config", dir+"sub/weights")
		}, want: saved, current: "v1"},
		"a newer release": {prepare: func(n *node, dir string) {
			n.publish(dir, "v2", v2)
			remove(n, dir+"config")
		}, want: v2, current: "v2", kept: true},
		"newer plain files": {prepare: func(n *node, dir string) {
			n.put(files{dir[1:] + "shard-1": "new"})
		}, want: files{"shard-1": "new"}, kept: true},
		"a newer release that is overwritten": {prepare: func(n *node, dir string) {
			n.publish(dir, "v2", v2)
			n.publish(dir, "v3", with(v2, files{"config": "other"}))
		}, overwrite: true, want: saved, current: "v1"},
		"a newer release that was edited": {prepare: func(n *node, dir string) {
			n.publish(dir, "v2", v2)
			n.put(files{dir[1:] + "shard-2": "edited"})
		}, overwrite: true, want: with(v2, files{"shard-2": "edited"}), current: "v2", kept: true},
	} {
		for how, o := range map[string]RestoreOptions{
			"in place":  {Scope: defaultScope},
			"elsewhere": {Scope: Scope{model.DefaultTenant, "/saved"}, Into: "/other/place"},
		} {
			t.Run(name+", "+how, func(t *testing.T) {
				g, dir := base.fork(t), cmp.Or(o.Into, "/saved")+"/"
				g.node, o.Overwrite = startNode(t), c.overwrite
				c.prepare(g.node, dir)
				for range 2 {
					done, err := g.restore(o)
					require.NoError(t, err)
					assert.Zero(t, done.Failed, g.notes)
					assert.Equal(t, c.kept, done.Kept > 0, g.notes)
					assert.Equal(t, c.want, g.node.files(dir))
					assert.Equal(t, c.current, g.node.currentRelease(dir))
				}
				released := &node{Client: g.node.InRelease("v1"), t: t}
				assert.Equal(t, v1, released.files(dir), "the saved release is restored in any case")
			})
		}
	}

	remove(base.node, "/saved/notes")
	one := RestoreOptions{Scope: Scope{model.DefaultTenant, "/saved/notes"}}
	_, err := base.restore(one)
	require.NoError(t, err)
	assert.Equal(t, saved, base.node.files("/saved/"), "one file next to the saved release")
	base.node.publish("/saved/", "v2", v2)
	_, err = base.restore(one)
	require.NoError(t, err)
	assert.Equal(t, v2, base.node.files("/saved/"))
	for _, o := range []RestoreOptions{
		{Scope: Scope{model.DefaultTenant, "/saved/sub"}, Overwrite: true},
		{Scope: Scope{model.DefaultTenant, "/saved/sub"}, Into: "/saved", Overwrite: true},
	} {
		done, err := base.restore(o)
		require.NoError(t, err)
		assert.Positive(t, done.Kept)
		assert.Equal(t, v2, base.node.files("/saved/"), "a part of a release")
	}
	one.Overwrite = true
	_, err = base.restore(one)
	require.NoError(t, err)
	assert.Equal(t, with(v2, files{"notes": saved["notes"]}), base.node.files("/saved/"), "only that file changes")
}

func TestRestore_LeavesTheCurrentReleaseIfTheSavedOneFails(t *testing.T) {
	base := newRig(t, startNode(t))
	base.node.publish("/m/", "v1", files{"config": "old config", "weights": "old weights"})
	id, newer := base.save(nil), files{"config": "new", "shard": "new"}
	for name, damaged := range map[string]bool{"v2": true, "v1": false} { // or else its name is taken
		g := base.fork(t)
		g.node = startNode(t)
		g.node.publish("/m/", name, newer)
		if damaged {
			g.flip(id, "old weights")
		}
		done, err := g.restore(RestoreOptions{Scope: defaultScope, Overwrite: true})
		require.NoError(t, err)
		assert.Positive(t, done.Failed+done.Kept)
		assert.Equal(t, newer, g.node.files("/m/"), g.notes)
		assert.Equal(t, name, g.node.currentRelease("/m/"))
	}
}

func TestRestore_OfEverythingCanFollowAnUrgentPart(t *testing.T) {
	g := newRig(t, startNode(t))
	g.save(files{"urgent/a": "saved", "later/b": "saved"})
	g.node = startNode(t)
	_, err := g.restore(RestoreOptions{Scope: Scope{model.DefaultTenant, "/urgent"}})
	require.NoError(t, err)
	g.node.put(files{"urgent/a": "newer"})
	_, err = g.restore(RestoreOptions{})
	require.ErrorContains(t, err, "--keep-existing")
	done, err := g.restore(RestoreOptions{KeepExisting: true})
	require.NoError(t, err)
	assert.Equal(t, []int64{1, 1, 0}, []int64{done.Files, done.Kept, done.Failed}, g.notes)
	assert.Equal(t, files{"urgent/a": "newer", "later/b": "saved"}, g.node.files("/"))
}

func TestRestore_NeedsOnlyTheKeyThatAFileWasSavedWith(t *testing.T) {
	ring := filepath.Join(t.TempDir(), "keyring")
	var text []byte
	addKey := func(name string, version uint32, tenants ...string) {
		var err error
		text, _, err = keyring.Append(text, name, version, tenants)
		require.NoError(t, err)
		require.NoError(t, os.WriteFile(ring, text, 0o600))
	}
	addKey(model.DefaultKeyName, 1)
	addKey("research", 1, model.DefaultTenant)
	g := newRig(t, startNode(t, "--keyring", ring))
	_, err := g.node.SetEncoding(t.Context(), api.EncodingRule{Prefix: "/a/", Encrypt: true, KeyName: "research"})
	require.NoError(t, err)
	want := g.saved[g.save(files{"a/secret": "encrypted", "b/plain": "plain"})]

	g.node = startNode(t)
	done, err := g.restore(RestoreOptions{})
	require.NoError(t, err)
	assert.EqualValues(t, 2, done.Failed, "the file and its rule: %v", g.notes)
	assert.Equal(t, files{"b/plain": "plain"}, g.node.files("/"), "without a keyring")

	addKey("research", 2, "others")
	g.node = startNode(t, "--keyring", ring)
	_, err = g.restore(RestoreOptions{})
	require.NoError(t, err)
	assert.Equal(t, want, g.node.files("/"), "the tenant is no longer listed: %v", g.notes)
	_, err = g.node.Put(t.Context(), "/a/new", tiercel.BytesSource([]byte("new")), tiercel.PutOptions{})
	assert.Error(t, err, "it may still not use the key")
}

func TestRestore_OfABackupOfAPrefixLeavesTheRulesAboveIt(t *testing.T) {
	g := newRig(t, startNode(t))
	keep := func(seconds uint64) []api.VersioningRule {
		rules, err := g.node.SetVersioning(t.Context(),
			api.VersioningChange{Prefix: "/site/", State: "enabled", KeepSeconds: &seconds})
		require.NoError(t, err)
		return rules.Rules
	}
	keep(60)
	g.node.put(files{"site/docs/a": "saved"})
	_, err := g.create(CreateOptions{Scope: Scope{Prefix: "/site/docs"}})
	require.NoError(t, err)
	want := keep(6000)
	_, err = g.restore(RestoreOptions{Overwrite: true})
	require.NoError(t, err)
	got, err := g.node.Versioning(t.Context())
	require.NoError(t, err)
	assert.Equal(t, want, got.Rules)
}
