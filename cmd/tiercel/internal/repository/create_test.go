package repository

import (
	"context"
	"errors"
	"maps"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"tiercel/cluster/catalog/namespace"
	"tiercel/cluster/catalog/table"
	"tiercel/cluster/model"
	"tiercel/cmd/tiercel/internal/target"
	"tiercel/messages"
)

// stubWith returns a cluster with some files, each of which has one record.
func stubWith(t *testing.T, all files) *stub {
	c := newStub(t)
	c.snapshots = []rows{{table.KeyCluster: &messages.ClusterRow{}}}
	for _, path := range slices.Sorted(maps.Keys(all)) {
		c.put(path, all[path])
	}
	return c
}

// put adds a file to the first snapshot, at a new place, and returns its row.
func (c *stub) put(path, content string) *messages.FileRow {
	row := fileAt(path, content).GetFile().Attributes
	row.Extents = []*messages.Extent{{Offset: uint64(len(c.records)), BodyBytes: row.SizeBytes}}
	c.records = append(c.records, content)
	c.snapshots[0][namespace.FileKey("t", path)] = row
	return row
}

func (s *shelf) createFrom(c *stub, o CreateOptions) (Created, error) {
	r := s.command()
	r.scratch.dir = s.t.TempDir()
	return r.Create(s.t.Context(), c.client, o)
}

// extracted returns the plain files of the newest backup.
func (s *shelf) extracted() files {
	b, err := s.command().Open(s.t.Context(), "", wholeTenant)
	require.NoError(s.t, err)
	dir := s.t.TempDir()
	_, err = b.Extract(s.t.Context(), dir, ExtractOptions{Scope: wholeTenant})
	require.NoError(s.t, err)
	return readDir(s.t, dir)
}

func TestCreating_CountsWhatItSavesAndLeavesOut(t *testing.T) {
	s := emptyShelf(t)
	c := stubWith(t, files{"/a": "a", "/empty": ""})
	c.put("/old", "old").ReplacedStamp = 1
	c.put("/cache", "rebuildable").Tier = 3
	maps.Copy(c.snapshots[0], releaseRows(3))
	progress := &meter{}
	r := s.repository()
	defer r.Close()
	r.Progress = progress
	made, err := r.Create(t.Context(), c.client, CreateOptions{})
	require.NoError(t, err)
	assert.Equal(t, []uint64{3, 2, 4}, []uint64{made.Files, made.CurrentFiles, made.ContentBytes})
	assert.Equal(t, []uint64{2, 11}, []uint64{made.LeftOutFiles, made.LeftOutBytes})
	progress.assertComplete(t, 3, 4)
	assert.Equal(t, []bool{true, true}, []bool{c.reported.Complete, c.reported.Whole})
	assert.Equal(t, []string{"snapshot", "read", "release"}, c.called("snapshot", "read", "release"))
	assert.Equal(t, files{"a": "a", "empty": ""}, s.extracted())
}

func TestCreating_FailsWithoutFilesOnlyForAPart(t *testing.T) {
	for name, c := range map[string]struct {
		scope     Scope
		files     files
		err       string
		needsFile bool
	}{
		"an empty cluster": {Scope{}, nil, "", true},
		"a tenant":         {wholeTenant, files{"/d/a": ""}, "", true},
		"a prefix":         {Scope{"t", "/d"}, files{"/d/a": ""}, "", false},
		"an empty prefix":  {Scope{"t", "/e"}, files{"/d/a": ""}, "t:/e has no files", false},
	} {
		cluster := stubWith(t, c.files)
		cluster.snapshots[0][table.Access.Prefix+"1"] = sealingRow(0)
		made, err := emptyShelf(t).createFrom(cluster, CreateOptions{Scope: c.scope})
		assertError(t, c.err, err)
		assert.Equal(t, c.needsFile, made.NeedsSealingFile, name)
		assert.Equal(t, c.scope == Scope{}, cluster.reported.GetWhole(), name)
	}
}

func TestCreating_WithARecipientHidesNamesAndContent(t *testing.T) {
	s := emptyShelf(t)
	s.rig = s.encrypted()
	o := CreateOptions{Recipients: []string{s.key.Recipient().String()}}
	made, err := s.createFrom(stubWith(t, files{"/secret name": "secret content"}), o)
	require.NoError(t, err)
	assert.False(t, made.NeedsSealingFile)
	for name, data := range s.objects {
		assert.NotContains(t, string(data), "secret", name)
	}
	assert.Equal(t, files{"secret name": "secret content"}, s.extracted())
}

func TestCreating_ReadsARecordAgainUnlessAHintNamesABlobThatTheTargetHas(t *testing.T) {
	s := emptyShelf(t)
	c := stubWith(t, files{"/a": "content"})
	backUp := func(situation string, reads int) Created {
		before := len(c.called("read"))
		made, err := s.createFrom(c, CreateOptions{})
		require.NoError(t, err)
		assert.Len(t, c.called("read"), before+reads, situation)
		return made
	}
	s.addPack(0, "", 1) // a blob without an id is not the content of records that have no hint
	backUp("the first backup", 1)
	pack := ""
	for name, data := range s.objects {
		if strings.HasPrefix(name, packsDir) && strings.Contains(string(data), "content") {
			pack = strings.TrimPrefix(name, packsDir+"/")
		}
	}
	assert.EqualValues(t, len("content"), backUp("nothing has changed", 0).Packs[pack])
	c.put("/a", "content")
	backUp("the record has moved", 1)
	backUp("its new place is known", 0)
	assert.Equal(t, 1, s.copies("content"))
	delete(s.objects, packsDir+"/"+pack)
	backUp("only its hint is left", 1)
	assert.Equal(t, files{"a": "content"}, s.extracted())
}

func TestCreating_TriesARecordThreeTimesAndThenLeavesItsFileOut(t *testing.T) {
	lost := func(a *messages.BackupAnswer) { a.Pieces[0] = &messages.LinkPiece{Error: "no copy is intact"} }
	garbled := func(a *messages.BackupAnswer) { a.Pieces[0].Body[0] ^= 1 }
	short := func(a *messages.BackupAnswer) { a.Pieces = a.Pieces[1:] }
	pinLost := []error{rejection(model.CodeNotFound), rejection(model.CodeNotFound)}
	both := files{"a": "a", "b": "b"}
	for name, c := range map[string]struct {
		tamper    func(*messages.BackupAnswer)
		times     int
		faults    map[string][]error
		reads     int
		want      files
		note, err string
	}{
		"the third read succeeds": {tamper: lost, times: 2, reads: 3, want: both},
		"the cluster has lost it": {
			tamper: lost, times: 3, reads: 3, want: files{"b": "b"}, note: "no copy is intact",
		},
		"the network damages it":    {tamper: garbled, times: 3, reads: 3, want: files{"b": "b"}, note: "on the way"},
		"the response lacks it":     {tamper: short, times: 1, reads: 1, err: "does not match"},
		"the response is malformed": {faults: map[string][]error{"read": {errTrailingByte}}, reads: 1, err: "body"},
		"only the pin has expired":  {faults: map[string][]error{"renew": pinLost}, reads: 1, want: both},
		"it has moved since the pin expired": {
			tamper: lost, times: 1, faults: map[string][]error{"renew": pinLost}, reads: 1, err: "has expired",
		},
	} {
		runWithFakeClock(t, name, func(t *testing.T) {
			s := emptyShelf(t)
			cluster := stubWith(t, files{"/a": "a", "/b": "b"})
			maps.Copy(cluster.faults, c.faults)
			cluster.tamper = func(call string, answer *messages.BackupAnswer) {
				if call == "read" && c.times > 0 {
					c.times--
					c.tamper(answer)
				}
			}
			made, err := s.createFrom(cluster, CreateOptions{})
			assertError(t, c.err, err)
			assert.Len(t, cluster.called("read"), c.reads)
			s.assertNote(c.note)
			if err == nil {
				assert.EqualValues(t, 2-len(c.want), made.UnreadableFiles)
				assert.Equal(t, len(c.want) == 2, cluster.reported.Complete)
				assert.Equal(t, c.want, s.extracted())
				assert.Equal(t, len(c.want) < 2, strings.Contains(s.takeNotes(), "t:/a is not in the backup"))
			}
		})
	}
}

func TestCreating_KeepsNoManifestIfItsPacksOrItsTargetAreLost(t *testing.T) {
	condemn := func(s *shelf) {
		list := &messages.PackList{}
		for _, name := range s.names() {
			list.Packs = append(list.Packs, strings.TrimPrefix(name, packsDir+"/"))
		}
		s.add(condemnedDir, idOf(0), list)
	}
	overtake := func(s *shelf) { s.addManifest(0, func(m *messages.BackupManifest) { m.ClusterId = "other" }) }
	for name, c := range map[string]struct {
		after     string // the first operation with this prefix
		then      func(*shelf)
		err       string
		manifests int
	}{
		"a prune condemns its packs":        {"put backups", condemn, "concurrent prune", 0},
		"another cluster has made a backup": {"put backups", overtake, "another cluster", 1},
		"a pack cannot be written":          {"put owner", func(s *shelf) { s.failOn("put packs") }, "cannot write", 0},
		"only the last check fails": {
			"put backups", func(s *shelf) { s.failOn("list packs") }, "cannot list", 1,
		},
	} {
		t.Run(name, func(t *testing.T) {
			s := emptyShelf(t)
			s.fault = func(op string, do func() error) error {
				if strings.HasPrefix(op, c.after) {
					defer c.then(s)
				}
				return do()
			}
			cluster := stubWith(t, files{"/a": ""})
			_, err := s.createFrom(cluster, CreateOptions{})
			assertError(t, c.err, err)
			manifests, err := s.List(t.Context(), backupsDir)
			require.NoError(t, err)
			assert.Len(t, manifests, c.manifests)
			assert.Len(t, cluster.called("release"), 1)
			assert.Nil(t, cluster.reported)
		})
	}
}

func TestCreating_NeedsAPinnedSnapshotOfACatalog(t *testing.T) {
	for want, change := range map[string]func(*stub){
		"does not keep content": func(c *stub) { c.pin = 0 },
		"does not match":        func(c *stub) { delete(c.snapshots[0], table.KeyCluster) },
		"of the catalog": func(c *stub) {
			row := &messages.TenantRow{}
			row.ProtoReflect().SetUnknown([]byte("malformed"))
			c.snapshots[0][table.PrefixTenant+"t"] = row
		},
	} {
		s := emptyShelf(t)
		c := stubWith(t, files{"/a": ""})
		change(c)
		_, err := s.createFrom(c, CreateOptions{})
		assert.ErrorContains(t, err, want)
		assert.Empty(t, s.names(), want)
		assert.Len(t, c.called("release"), int(c.pin), want)
	}
}

func TestCreating_TakesAnotherSnapshotWhileAReleaseIsBeingActivated(t *testing.T) {
	for name, c := range map[string]struct {
		mixed, tries int
		note         string
	}{
		"no activation": {0, 1, ""},
		"a short one":   {1, 2, ""},
		"a long one":    {snapshotTries, snapshotTries, "a release was being activated in t:/m/"},
	} {
		runWithFakeClock(t, name, func(t *testing.T) {
			s := emptyShelf(t)
			cluster := stubWith(t, files{"/m/new": ""})
			mixed := activationRows("/m/", messages.ActivationRow_WRITE, false)
			mixed[namespace.FileKey("t", "/m/old")] = &messages.FileRow{}
			maps.Copy(mixed, cluster.snapshots[0])
			cluster.snapshots = append(slices.Repeat([]rows{mixed}, c.mixed), cluster.snapshots[0])
			r := s.repository()
			defer r.Close()
			start := time.Now()
			made, err := r.Create(t.Context(), cluster.client, CreateOptions{})
			require.NoError(t, err)
			assert.Equal(t, c.tries > 1, time.Since(start) > 0, "it pauses only between tries")
			assert.Len(t, cluster.called("snapshot"), c.tries)
			assert.Len(t, cluster.called("release"), c.tries)
			assert.Equal(t, c.note != "", made.Files == 2, "only the last snapshot counts")
			s.assertNote(c.note)
		})
	}
}

func TestCreating_StoresTheBlobsOfALargeAndMostlyUnusedPackAgain(t *testing.T) {
	const large = minPackBytes
	uses := func(bytes uint64, scope string) *messages.BackupManifest {
		return &messages.BackupManifest{Scope: []byte(scope), Packs: map[string]uint64{"pack": bytes}}
	}
	type manifests = []*messages.BackupManifest
	for name, c := range map[string]struct {
		bytes   int64
		earlier manifests
		reused  bool
	}{
		"less than a quarter is used":    {large, manifests{uses(large/4-1, "")}, false},
		"a quarter is used":              {large, manifests{uses(large/4, "")}, true},
		"only an older backup used more": {large, manifests{uses(large, ""), uses(1, "")}, false},
		"another series uses more":       {large, manifests{uses(large, "prefix"), uses(1, "")}, true},
		"the pack is small":              {large / 2, manifests{uses(1, "")}, true},
		"its backup was interrupted":     {large, nil, true},
	} {
		packs := map[string]target.Object{"pack": {Bytes: c.bytes}}
		dropSparse(packs, c.earlier)
		assert.Equal(t, c.reused, len(packs) == 1, name)
	}
}

// lockingShelf is a target with object lock.
type lockingShelf struct {
	*shelf
	weaker int64
	err    error
	locked []string
}

func (s *lockingShelf) RetainLike(_ context.Context, _ string, names []string) (int64, error) {
	s.locked = names
	return s.weaker, s.err
}

func TestCreating_ExtendsTheLocksOfThePacksWhoseContentItNeeds(t *testing.T) {
	for name, c := range map[string]struct {
		locks     lockingShelf
		note, err string
	}{
		"all are extended":             {},
		"some stay in governance mode": {locks: lockingShelf{weaker: 2}, note: "2 older objects"},
		"it lacks the right":           {locks: lockingShelf{err: errors.New("denied")}, err: "is stored, but"},
	} {
		s := emptyShelf(t)
		c.locks.shelf = s
		creator := s.creator()
		creator.Target = &c.locks
		creator.Packs = map[string]uint64{"content": 1, "hints": 0}
		assertError(t, c.err, creator.extendLocks(t.Context()))
		assert.Equal(t, []string{"packs/content", "index/content"}, c.locks.locked, name)
		s.assertNote(c.note)
	}
}
