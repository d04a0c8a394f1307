package repository

import (
	"errors"
	"fmt"
	"maps"
	"os"
	"path"
	"path/filepath"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"tiercel/cluster/model"
	"tiercel/cluster/release"
	"tiercel/cmd/tiercel/internal/target"
	"tiercel/cmd/tiercel/internal/transfer"
	"tiercel/httpapi/api"
)

// everyStep runs a subtest for n = 1, 2, … until one fails or has fewer than n steps. next counts a step, and returns
// its distance from the n-th.
func everyStep(t *testing.T, name string, run func(t *testing.T, next func(op string) int64)) {
	for n := int64(1); ; n++ {
		var steps atomic.Int64
		if !t.Run(fmt.Sprint(name, " ", n), func(t *testing.T) {
			run(t, func(op string) int64 {
				distance := steps.Add(1) - n
				if distance == 0 {
					t.Log("at", op)
				}
				return distance
			})
		}) {
			t.FailNow()
		}
		if steps.Load() < n {
			require.Greater(t, n, int64(3), "the command has too few steps")
			return
		}
	}
}

// killing fails all calls from the n-th on. With after, the n-th takes effect first.
func killing(next func(string) int64, after bool) fault {
	return func(op string, do func() error) error {
		switch distance := next(op); {
		case distance < 0:
			return do()
		case distance == 0 && after:
			_ = do()
		}
		return errors.New("killed")
	}
}

// everyKill calls run with two rigs on a copy of the target. The command on the second one is killed.
func (g rig) everyKill(run func(t *testing.T, g, killed rig)) {
	for _, when := range []string{"before", "after"} {
		everyStep(g.t, when, func(t *testing.T, next func(string) int64) {
			g := g.fork(t)
			run(t, g, g.with(killing(next, when == "after")))
		})
	}
}

// withoutLeases returns the objects of the target, except for what killed readers have left.
func (g rig) withoutLeases() map[string][]byte {
	objects := maps.Clone(g.objects)
	maps.DeleteFunc(objects, func(name string, _ []byte) bool { return path.Dir(name) == readingDir })
	return objects
}

// withGarbage returns a target with two backups. Only the first has "old content", which the node now has again.
func withGarbage(t *testing.T) (g rig, newest string) {
	g = newRig(t, startNode(t))
	g.save(files{"a": "old content"})
	newest = g.save(files{"a": "content of a"})
	g.node.put(files{"again": "old content", "new": "new content"})
	return g, newest
}

func TestCreate_KilledAtEveryStepContinues(t *testing.T) {
	base := newRig(t, startNode(t))
	first := base.save(files{"a": "content of a", "b": "old content"})
	base.node.put(files{"b": "new content"})
	base.everyKill(func(t *testing.T, g, killed rig) {
		made, err := killed.create(CreateOptions{})
		ids := g.check()
		assert.Contains(t, ids, first)
		if err == nil {
			assert.Contains(t, ids, made.Id)
		}
		missing := 1 - g.copies("new content")
		g.readRecords.Store(0)
		g.save(nil)
		assert.Len(t, g.check(), len(ids)+1)
		assert.EqualValues(t, missing, g.readRecords.Load(), "records that the repeat has read")
		assert.Equal(t, 1, g.copies("new content"))
		assert.Zero(t, g.deletes)
	})
}

func TestVerify_KilledAtEveryStepReportsOnlyRealDamage(t *testing.T) {
	base := newRig(t, startNode(t))
	base.save(files{"a": "content of a"})
	base.save(files{"b": "content of b"})
	pack := base.packOf("b")
	delete(base.objects, pack)
	base.everyKill(func(t *testing.T, g, killed rig) {
		first, failure := killed.verify()
		v, err := g.verify()
		require.NoError(t, err)
		assert.Equal(t, []string{pack}, v.DamagedPacks)
		if failure == nil {
			assert.Equal(t, v, first)
		}
		assert.Len(t, g.names(), len(base.objects)+1, "the damage is reported once")
		assert.Len(t, g.check("b"), 2)
	})
}

func TestPrune_KilledAtEveryStepContinues(t *testing.T) {
	base, newest := withGarbage(t)
	done := base.fork(t)
	_, err := done.prune()
	require.NoError(t, err)
	require.Equal(t, []string{newest}, done.check())
	require.Zero(t, done.copies("old content"))
	base.everyKill(func(t *testing.T, g, killed rig) {
		_, _ = killed.prune()
		assert.Contains(t, g.check(), newest)
		_, err := g.prune()
		require.NoError(t, err)
		assert.Equal(t, done.names(), g.names())
	})
}

func TestExtract_KilledAtEveryStepContinues(t *testing.T) {
	base := newRig(t, startNode(t)).encrypted()
	base.save(files{"a": "content of a", "empty": ""})
	want := base.saved[base.save(files{"d/b": "content of b"})]
	base.everyKill(func(t *testing.T, g, killed rig) {
		dir := t.TempDir()
		abandoned := filepath.Join(dir, transfer.TemporaryName(release.Hash("a")))
		require.NoError(t, os.WriteFile(abandoned, []byte("cont"), 0o600))
		first, _ := killed.extract(dir)
		assert.Zero(t, first.Failed, "an outage is not damage")
		again, err := g.extract(dir)
		require.NoError(t, err)
		assert.Equal(t, want, readDir(t, dir))
		assert.Equal(t, first.Files, again.Unchanged)
		assert.Equal(t, base.objects, g.withoutLeases())
	})
}

func TestRestore_KilledAtEveryStepContinues(t *testing.T) {
	base, runs := newRig(t, startNode(t)), 0
	want := base.saved[base.save(files{"a": "shared", "d/b": "shared", "c": "single", "empty": ""})]
	base.everyKill(func(t *testing.T, g, killed rig) {
		runs++
		o := RestoreOptions{Scope: defaultScope, Into: fmt.Sprint("/run", runs)}
		_, _ = killed.restore(o)
		g.takeNotes()
		finished := g.node.files(o.Into + "/")
		again, err := g.restore(o)
		require.NoError(t, err)
		assert.Empty(t, g.notes)
		assert.Equal(t, want, g.node.files(o.Into+"/"))
		assert.EqualValues(t, len(finished), again.Unchanged)
		assert.EqualValues(t, len("shared"+"single"), g.sentBytes.Load(), "each record is sent once")
		assert.Equal(t, base.objects, g.withoutLeases())
	})
}

func TestRestore_OfEverythingSurvivesRepeatedKills(t *testing.T) {
	old := startNode(t)
	old.put(files{"m/weights": "released"})
	published, err := old.Publish(t.Context(), api.PublishRequest{Directory: "/m/", Name: "v1"})
	require.NoError(t, err)
	g, large := newRig(t, old), strings.Repeat("seven b", model.MaxExtentBytes/7+1)
	want := g.saved[g.save(files{"large": large})]
	_, err = g.restore(RestoreOptions{})
	require.Error(t, err, "the cluster is not empty")

	g.node = startNode(t)
	everyStep(t, "after", func(_ *testing.T, next func(string) int64) {
		_, err = g.with(killing(next, true)).restore(RestoreOptions{})
	})
	require.NoError(t, err)
	assert.True(t, maps.Equal(want, g.node.files("/")), "the files differ: %v", g.notes)
	assert.LessOrEqual(t, g.sentBytes.Load(), int64(len(large)+len("released")), "each record is sent once")
	list, err := g.node.Releases(t.Context(), "/m/")
	require.NoError(t, err)
	require.Len(t, list.Releases, 1, g.notes)
	assert.Equal(t, published.ID, list.Releases[0].ID)
}

// interleaving runs another command before the n-th call to the target.
func interleaving(next func(string) int64, other func()) fault {
	return func(op string, do func() error) error {
		if !strings.HasPrefix(op, "request") && next(op) == 0 {
			other()
		}
		return do()
	}
}

func TestPruneAndCreate_InterleavedAtEveryStepLoseNothing(t *testing.T) {
	base, newest := withGarbage(t)
	conflicts := 0
	everyStep(t, "prune within create", func(t *testing.T, next func(string) int64) {
		g := base.fork(t)
		made, err := g.with(interleaving(next, func() {
			_, err := g.prune()
			assert.NoError(t, err)
		})).create(CreateOptions{})
		if err != nil {
			conflicts++
			require.ErrorContains(t, err, "concurrent prune")
			assert.Equal(t, []string{newest}, g.check())
			made, err = g.create(CreateOptions{})
			require.NoError(t, err)
		}
		assert.Contains(t, g.check(), made.Id)
		assert.Equal(t, 1, g.copies("new content"))
	})
	assert.Positive(t, conflicts)
	everyStep(t, "create within prune", func(t *testing.T, next func(string) int64) {
		g, id := base.fork(t), newest
		_, err := g.with(interleaving(next, func() { id = g.save(nil) })).prune()
		require.NoError(t, err)
		assert.Contains(t, g.check(), id)
	})
}

// extractAt extracts one backup, and returns its files.
func (g rig) extractAt(id string) (files, error) {
	r := g.repository()
	defer r.Close()
	b, err := r.Open(g.t.Context(), id, defaultScope)
	if err != nil {
		return nil, err
	}
	dir := g.t.TempDir()
	_, err = b.Extract(g.t.Context(), dir, ExtractOptions{Scope: defaultScope})
	return readDir(g.t, dir), err
}

func TestPruneAndReaders_InterleavedAtEveryStepSeeNoDamage(t *testing.T) {
	base, newest := withGarbage(t)
	oldest := base.check()[0]
	prune := func(t *testing.T, g rig) func() {
		return func() {
			_, err := g.prune()
			assert.NoError(t, err)
		}
	}
	finished := 0
	everyStep(t, "prune within extract", func(t *testing.T, next func(string) int64) {
		g := base.fork(t)
		got, err := g.with(interleaving(next, prune(t, g))).extractAt(oldest)
		if model.CodeOf(err) != model.CodeNotFound { // otherwise the prune came first
			finished++
			require.NoError(t, err)
			assert.Equal(t, g.saved[oldest], got)
		}
		prune(t, g)()
		assert.Equal(t, []string{newest}, g.check())
		assert.Zero(t, g.copies("old content"))
	})
	assert.Greater(t, finished, 3)
	everyStep(t, "prune within verify", func(t *testing.T, next func(string) int64) {
		g := base.fork(t)
		v, err := g.with(interleaving(next, prune(t, g))).verify()
		require.NoError(t, err)
		assert.Empty(t, append(v.DamagedPacks, v.DamagedManifests...))
		assert.Zero(t, v.LostFiles)
		assert.NotContains(t, strings.Join(g.names(), " "), damagedDir)
	})
	everyStep(t, "prune within prune", func(t *testing.T, next func(string) int64) {
		g := base.fork(t)
		prune(t, g.with(interleaving(next, prune(t, g))))()
		assert.Equal(t, []string{newest}, g.check())
	})
	everyStep(t, "a reader begins within prune", func(t *testing.T, next func(string) int64) {
		g := base.fork(t)
		r := g.repository()
		defer r.Close()
		b, err := r.Open(t.Context(), oldest, Scope{})
		require.NoError(t, err)
		var endLease func()
		prune(t, g.with(interleaving(next, func() { endLease, _ = b.lease(t.Context()) })))()
		if endLease != nil {
			prune(t, g)()
			assert.Equal(t, 1, g.copies("old content"))
			endLease()
		}
		prune(t, g)()
		assert.Zero(t, g.copies("old content"))
	})
}

func TestLease_IsRenewedAndExpiresByTheClockOfTheTarget(t *testing.T) {
	defer func(old time.Duration) { renewLeaseEvery = old }(renewLeaseEvery)
	base, _ := withGarbage(t)
	oldest, ctx, dir := base.check()[0], t.Context(), t.TempDir()
	r := base.repository()
	defer r.Close()
	r.Target, _ = target.Open(dir, target.Options{})
	for name, data := range base.objects {
		require.NoError(t, r.Target.Put(ctx, name, data))
	}
	b, err := r.Open(ctx, oldest, Scope{})
	require.NoError(t, err)
	leases := func() []string {
		names, _ := filepath.Glob(filepath.Join(dir, readingDir, "*[^p]")) // without unfinished ones
		return names
	}
	renewLeaseEvery = time.Millisecond
	end, err := b.lease(ctx)
	require.NoError(t, err)
	seen := map[string]bool{}
	require.Eventually(t, func() bool {
		for _, name := range leases() {
			seen[name] = true
		}
		return len(seen) > 2
	}, time.Minute, time.Millisecond)
	end()
	require.Empty(t, leases())

	_, err = b.writeLease(ctx)
	require.NoError(t, err)
	manifests, _ := filepath.Glob(filepath.Join(dir, backupsDir, "*"))
	lastYear := time.Now().AddDate(-1, 0, 0) // as if the clock of the prune were a year ahead
	for _, c := range []struct {
		sinceLease time.Duration // until the newest manifest
		removed    int
	}{{leaseLasts / 2, 0}, {2 * leaseLasts, 1}} {
		require.NoError(t, os.Chtimes(leases()[0], time.Time{}, lastYear))
		for _, name := range manifests {
			require.NoError(t, os.Chtimes(name, time.Time{}, lastYear.Add(c.sinceLease)))
		}
		out, err := r.Prune(ctx, Policy{Last: 1}, false)
		require.NoError(t, err)
		assert.Len(t, out.Removed, c.removed)
		assert.Len(t, leases(), 1-c.removed)
	}
}

func TestExtract_ReadsATargetThatCannotBeWritten(t *testing.T) {
	g, newest := withGarbage(t)
	got, err := g.with(func(op string, do func() error) error {
		if strings.HasPrefix(op, "put") || strings.HasPrefix(op, "delete") {
			return os.ErrPermission
		}
		return do()
	}).extractAt(newest)
	require.NoError(t, err)
	assert.Equal(t, g.saved[newest], got)
	assert.Contains(t, g.takeNotes(), "a prune will not notice")
}

func TestCreate_OfTwoClustersInterleavedAtEveryStepGivesTheTargetToOne(t *testing.T) {
	nodes := []*node{startNode(t), startNode(t)}
	for i, n := range nodes {
		n.put(files{"a": fmt.Sprint("content of ", i)})
	}
	everyStep(t, "create within create", func(t *testing.T, next func(string) int64) {
		first := newRig(t, nodes[0])
		second := first
		second.node = nodes[1]
		errOther := errors.New("it has not run")
		_, err := first.with(interleaving(next, func() {
			_, errOther = second.create(CreateOptions{})
		})).create(CreateOptions{})
		require.True(t, (err == nil) != (errOther == nil), "%v; %v", err, errOther)
		winner, loser := first, second
		if err != nil {
			assert.ErrorContains(t, err, "another cluster")
			winner, loser = second, first
		}
		_, err = loser.create(CreateOptions{})
		assert.ErrorContains(t, err, "another cluster")
		winner.save(nil)
		assert.Len(t, winner.check(), 2)
	})
}
