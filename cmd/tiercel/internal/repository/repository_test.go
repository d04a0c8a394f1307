package repository

import (
	"bytes"
	"fmt"
	"maps"
	"path"
	"slices"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	tiercel "tiercel/clients/go"
	"tiercel/cluster/model"
	"tiercel/cmd/tiercel/internal/target"
	"tiercel/messages"
)

// packOf returns the object with the content of a small file in the newest backup.
func (g rig) packOf(file string) (name string) {
	r := g.repository()
	defer r.Close()
	b, err := r.Open(g.t.Context(), "", Scope{})
	require.NoError(g.t, err)
	_, err = b.walk(g.t.Context(), Scope{model.DefaultTenant, "/" + file}, func(e *messages.BackupEntry) error {
		name = packsDir + "/" + e.GetFile().Records[0].Blob.Pack
		return nil
	})
	require.NoError(g.t, err)
	require.Contains(g.t, g.names(), name)
	return name
}

func TestDamage_CostsOnlyItsFilesAndTheNextBackupHealsIt(t *testing.T) {
	plain := newRig(t, startNode(t))
	sealed := plain.fork(t).encrypted()
	for _, name := range []string{"a", "b"} {
		plain.save(files{name: "content of " + name})
		sealed.save(nil)
	}
	for how, base := range map[string]rig{"missing": plain, "flipped": plain, "encrypted and flipped": sealed} {
		lost := map[string][]string{base.packOf("a"): {"a", "a"}, base.packOf("b"): {"b"}} // once for each backup
		for _, name := range base.names() {
			t.Run(how+" "+name, func(t *testing.T) {
				g, data := base.fork(t), bytes.Clone(base.objects[name])
				data[len(data)-1] ^= 1
				if g.objects[name] = data; how == "missing" {
					delete(g.objects, name)
				}
				g.check(slices.Compact(slices.Clone(lost[name]))...)
				v, err := g.verify()
				require.NoError(t, err)
				assert.EqualValues(t, len(lost[name]), v.LostFiles)
				require.Len(t, g.notes, len(lost[name]))
				for i, file := range lost[name] {
					assert.Contains(t, g.notes[i], "default:/"+file+" is lost")
				}
				assert.Equal(t, strings.HasPrefix(name, packsDir), slices.Equal(v.DamagedPacks, []string{name}), v)
				assert.Equal(t, path.Dir(name) == backupsDir && how != "missing", len(v.DamagedManifests) == 1, v)
				if len(v.DamagedManifests) > 0 {
					_, err = g.prune()
					assert.Equal(t, model.CodeCorrupt, model.CodeOf(err), err)
				}
				g.save(nil)
				g.check()
				v, err = g.verify()
				require.NoError(t, err)
				assert.Empty(t, v.DamagedPacks)
				assert.Zero(t, g.deletes)
			})
		}
	}
}

// flip damages some content in the packs of one backup.
func (g rig) flip(id, content string) {
	for name, data := range g.objects {
		if at := bytes.Index(data, []byte(content)); at >= 0 && path.Dir(name) == packsDir+"/"+id {
			g.objects[name] = bytes.Clone(data)
			g.objects[name][at] ^= 1
			return
		}
	}
	require.Fail(g.t, "no pack has "+content)
}

func TestDamage_CostsNothingWhileEachBlobHasAnIntactCopy(t *testing.T) {
	g := newRig(t, startNode(t))
	verify := func(lost int64) {
		v, err := g.verify()
		require.NoError(t, err)
		require.Equal(t, lost, v.LostFiles, g.takeNotes())
	}
	first := g.save(files{"a": "content of a", "b": "content of b", "c": "content of c"})
	g.flip(first, "content of a")
	verify(1)
	second := g.save(nil)
	g.flip(second, "content of b")
	verify(0)
	third := g.save(nil)
	g.flip(third, "content of a") // only the middle copy is intact
	g.flip(third, "content of b") // only the oldest one
	verify(0)
	assert.Len(t, g.check(), 3)

	for _, id := range []string{first, second} { // as a prune that keeps only recent backups
		delete(g.objects, backupsDir+"/"+id)
	}
	_, err := g.prune()
	require.NoError(t, err)
	assert.Equal(t, []string{third}, g.check())

	require.NoError(t, g.node.Delete(t.Context(), "/a"))
	fourth := g.save(nil)
	_, err = g.prune()
	require.NoError(t, err)
	assert.Equal(t, []string{fourth}, g.check())
	assert.Zero(t, g.copies("content of a"))
}

func TestCreate_RejectsAnUnsuitableTargetAndChangesNothing(t *testing.T) {
	g := newRig(t, startNode(t)).encrypted()
	g.save(files{"secret name": "secret content"})
	for name, data := range g.objects {
		assert.NotContains(t, string(data), "secret", name)
	}
	before, keyless, foreign := g.names(), g, g
	keyless.key, foreign.node = nil, startNode(t)
	g.node.put(files{"new": "new content"})
	foreign.node.put(files{"new": "new content"})
	full := g.with(func(op string, do func() error) error {
		if strings.HasPrefix(op, "put") {
			return syscall.ENOSPC
		}
		return do()
	})
	for want, g := range map[string]rig{
		"cannot write to TARGET: no space": full, "another key": g.encrypted(),
		"use --recipient and --signing-key exactly as": keyless,
		"another cluster": foreign,
	} {
		_, err := g.create(CreateOptions{})
		assert.ErrorContains(t, err, want)
		assert.Equal(t, before, g.names(), want)
		assert.Zero(t, g.node.pins(), want)
	}
	for want, g := range map[string]rig{"cannot be decrypted": g.encrypted(), "is encrypted": keyless} {
		_, err := g.verify()
		assert.ErrorContains(t, err, want)
	}
	g.check()
}

func TestCreate_UploadsNoContentThatHasOnlyMoved(t *testing.T) {
	const content = "the only content"
	g := newRig(t, startNode(t))
	g.save(files{"a": content})
	require.NoError(t, g.node.Move(t.Context(), "/a", "/b", false))
	g.save(nil)
	assert.EqualValues(t, 1, g.readRecords.Load(), "a renamed file is not read again")
	require.NoError(t, g.node.Copy(t.Context(), "/b", "/c", int64(len(content)), false))
	g.save(files{"b": content}) // it gets a new address, as in a compaction
	g.readRecords.Store(0)
	g.save(nil)
	assert.Zero(t, g.readRecords.Load(), "the new address is remembered")
	assert.Equal(t, 1, g.copies(content))
	g.check()
}

func TestCreate_NamesAnUnreadableFileAndSavesTheRest(t *testing.T) {
	g := newRig(t, startNode(t))
	g.node.put(files{"a": "content of a", "b": "content of b", "c": "content of c"})
	g.garbled = "content of b"
	made, err := g.create(CreateOptions{})
	require.NoError(t, err)
	assert.EqualValues(t, 1, made.UnreadableFiles)
	assert.Contains(t, g.takeNotes(), "default:/b cannot be read")
	g.check("b")
}

func (n *node) pins() int {
	list, err := n.Backups(n.t.Context())
	assert.NoError(n.t, err)
	return len(list.Backups)
}

func TestCreate_RenewsItsPinUntilItEnds(t *testing.T) {
	defer func(old time.Duration) { renewEvery = old }(renewEvery)
	renewEvery = time.Millisecond
	g := newRig(t, startNode(t))
	g.with(func(op string, do func() error) error {
		if seen := g.renewals.Load(); strings.HasPrefix(op, "put "+backupsDir) {
			assert.Eventually(t, func() bool { return g.renewals.Load() > seen+2 }, 3*time.Minute, time.Millisecond)
			assert.Equal(t, 1, g.node.pins())
		}
		return do()
	}).save(files{"a": "content of a"})
	assert.Zero(t, g.node.pins())
}

func TestOptions_SelectWhatIsSavedAndRestored(t *testing.T) {
	g, scope := newRig(t, startNode(t)), Scope{model.DefaultTenant, "/d"}
	g.node.put(files{"d/a": "a", "d2/b": "b"})
	_, err := g.node.Put(t.Context(), "/d/c", tiercel.BytesSource([]byte("c")),
		tiercel.PutOptions{Tier: model.TierRebuildable})
	require.NoError(t, err)
	for _, c := range []struct {
		CreateOptions
		want    files
		leftOut uint64
	}{
		{CreateOptions{Scope: scope, Tier3: true}, files{"d/a": "a", "d/c": "c"}, 0},
		{CreateOptions{}, files{"d/a": "a", "d2/b": "b"}, 1},
	} {
		made, err := g.create(c.CreateOptions)
		require.NoError(t, err)
		assert.Equal(t, c.leftOut, made.LeftOutFiles)
		g.saved[made.Id] = c.want
	}
	g.check()

	g.node.put(files{"d/a": "newer", "d2/b": "newer"})
	want := g.node.files("/")
	for _, c := range []struct {
		RestoreOptions
		writes files
		kept   int64
	}{
		{RestoreOptions{Scope: scope}, nil, 1},
		{RestoreOptions{Scope: scope, Into: "/e"}, files{"e/a": "a"}, 0},
		{RestoreOptions{Scope: scope, Into: "/"}, files{"a": "a"}, 0},
		{RestoreOptions{Scope: scope, Overwrite: true}, files{"d/a": "a"}, 0},
		{RestoreOptions{Scope: scope, Overwrite: true}, nil, 0},
	} {
		done, err := g.restore(c.RestoreOptions)
		require.NoError(t, err)
		maps.Copy(want, c.writes)
		assert.Equal(t, want, g.node.files("/"), "%#v: %s", c, g.takeNotes())
		assert.Equal(t, []int64{int64(len(c.writes)), c.kept, 0}, []int64{done.Files, done.Kept, done.Failed}, "%#v", c)
	}
}

func TestPolicy_CountsOnlyGoodBackupsOfEachScope(t *testing.T) {
	now := time.Unix(1e9, 0)
	for _, c := range []struct {
		policy Policy
		// Hourly backups until an hour ago: good, incomplete, damaged, empty, with tier 3, of a prefix, or of another
		// cluster. Capitals are removed.
		backups string
	}{
		{Policy{Last: 2}, "GGgg"},
		{Policy{Last: 5}, "gg"},
		{Policy{Within: 2 * time.Hour}, "GGgg"},
		{Policy{Within: time.Minute}, "Gg"},
		{Policy{Last: 3, Within: time.Hour}, "Gggg"},
		{Policy{Last: 1}, "GIDgid"},
		{Policy{Last: 1}, "GgPPp"},
		{Policy{Last: 1}, "TtGgee"},
		{Policy{Last: 1}, "cGg"},
	} {
		var all []*messages.BackupManifest
		var want []string
		for i, kind := range []byte(strings.ToLower(c.backups)) {
			m := map[byte]*messages.BackupManifest{
				'g': {Packs: map[string]uint64{"usable": 1, "only hints": 0}}, 'i': {UnreadableFiles: 1},
				'd': {Packs: map[string]uint64{"missing": 1}}, 'p': {Scope: []byte("p")},
				'e': {}, 't': {Tier3: true}, 'c': {ClusterId: "other"},
			}[kind]
			if kind != 'e' {
				m.Files = 1
			}
			m.Id, m.AtUnixMs = fmt.Sprint(i), now.Add(time.Duration(i-len(c.backups))*time.Hour).UnixMilli()
			if all = append(all, m); kind != c.backups[i] {
				want = append(want, m.Id)
			}
		}
		assert.ElementsMatch(t, want, c.policy.expired(all, map[string]target.Object{"usable": {}}, now), "%+v", c)
	}
}

func TestPolicy_CountsFromTheNewestBackupIfTheClockIsFarAhead(t *testing.T) {
	const day = 24 * time.Hour
	newest := time.Unix(1e9, 0)
	var all []*messages.BackupManifest
	for _, age := range []time.Duration{9 * day, 6 * day, day, 0} {
		all = append(all, &messages.BackupManifest{Id: age.String(), Files: 1, AtUnixMs: newest.Add(-age).UnixMilli()})
	}
	assert.Equal(t, []string{all[0].Id}, Policy{Within: 7 * day}.expired(all, nil, newest.AddDate(1, 0, 0)))
}
