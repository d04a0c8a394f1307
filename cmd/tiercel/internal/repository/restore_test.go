package repository

import (
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"tiercel/cluster/model"
	"tiercel/httpapi/api"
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
	r := &restoring{Backup: b, client: g.node.Client, o: o, name: "edited"}
	r.rules = map[string][]*messages.EncodingRule{}
	_, err = r.step(ctx, &messages.Restore{Action: messages.Restore_BEGIN, NewestVersion: b.contents.NewestVersion})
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
